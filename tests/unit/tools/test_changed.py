"""`make test-changed` in a small repository. Each job is a shell script that stands in for its test module."""

import json
import os
import subprocess
from pathlib import Path

import pytest

from tools.cache import ToolError
from tools.testing import commands
from tools.testing.checkout import content_digest
from tools.testing.passed import PassedJobs
from tools.testing.plan import Group
from tools.testing.results import Result

COMMIT = "git add -A && git -c user.name=a -c user.email=a@example.net commit -q --allow-empty -m next"
SWARM = Group("long", "swarm", "tests/swarm.sh", ("src/swarm",))
GROUPS = [
    SWARM,
    Group("long", "volumes", "tests/volumes.sh", ("src/volumes.py",)),
    Group("long", "story", "tests/story.sh", ("src/volumes.py",), marks=frozenset({"story"})),
    Group("long", "without_covers", "tests/without_covers.sh"),
]
ALWAYS, ALL = {"story", "without_covers"}, {group.job for group in GROUPS}
# Arguments: the suite, the job, its module, and the file for results.
PYTEST = """echo "${2#*=}" >>out/ran; sh "$3" && echo '["test", "passed", ""]' >"${4#*=}" """


def sh(command):
    subprocess.run(command, shell=True, check=True)


def recorded():
    return {name.removesuffix(" (long)") for name in json.loads(Path("tests/passed.json").read_text())}


@pytest.fixture(autouse=True)
def root(tmp_path, monkeypatch):
    root = tmp_path / "first"
    root.mkdir()
    monkeypatch.chdir(root)
    files = " ".join(["src/swarm/join.py src/swarms.py src/volumes.py", *(group.path for group in GROUPS)])
    sh(f"git init -q && mkdir -p src/swarm tests && touch {files} && echo {{}} >tests/passed.json")
    sh(f"printf 'out\\n*.pyc\\n' >.gitignore && {COMMIT}")
    return root


@pytest.fixture
def make(monkeypatch):
    """Give a function that runs the tests in the current directory, and returns the exit code and the jobs that ran."""
    for name in ("_require", "_quick", "_integration"):
        monkeypatch.setattr(commands, name, lambda *_: None)
    monkeypatch.setattr(commands, "_prepared", lambda *_: True)
    monkeypatch.setattr(commands, "_groups", lambda *_: GROUPS)
    monkeypatch.setattr(commands, "_durations", dict)
    monkeypatch.setattr(commands, "_lock", lambda: os.open(os.devnull, os.O_RDONLY))
    monkeypatch.setattr(commands, "_PYTEST", ("sh", "-c", PYTEST, "pytest"))
    monkeypatch.setattr(commands, "written_within", lambda *_: ())
    monkeypatch.setattr(os, "environ", dict(os.environ))

    def make(suites=commands.SUITES, **options):
        monkeypatch.setattr(commands, "ROOT", Path.cwd())
        for name in ("_RESULTS", "_DURATIONS", "LOGS"):
            monkeypatch.setattr(commands, name, Path.cwd() / "out" / name)
        sh("mkdir -p out && : >out/ran")
        return commands.run_tests(suites, **options), set(Path("out/ran").read_text().split())

    return make


def test_a_new_clone_runs_the_stories_and_the_jobs_of_changed_sources(make, root, monkeypatch):
    assert make(only_due=True) == (0, ALL)
    sh(f"{COMMIT} && git clone -q . ../second")
    monkeypatch.chdir(root.parent / "second")
    assert make(only_due=True) == (0, ALWAYS)
    sh("echo new >src/swarm/join.py")
    assert make(only_due=True) == (0, {*ALWAYS, "swarm"})


def test_a_full_run_continues_with_the_other_jobs_and_alone_saves_the_times(make):
    assert make() == (0, ALL)
    commands._DURATIONS.unlink()
    assert make(only_due=True) == (0, ALWAYS)
    assert not commands._DURATIONS.exists()
    assert make() == (0, ALL - ALWAYS)
    assert len(json.loads(commands._DURATIONS.read_text())) == len(ALL)


@pytest.mark.parametrize("again", ["exit 1", "rm out/broken; exit 1"], ids=["broken", "flaky"])
def test_a_job_that_has_failed_on_unchanged_sources_runs_until_it_passes(make, again):
    Path(SWARM.path).write_text(f"[ ! -e out/broken ] || {{ {again}; }}")
    assert make() == (0, ALL)
    sh("touch out/broken")
    assert make() == (1, ALL)
    sh(f"rm -f out/broken && {COMMIT}")
    assert make(only_due=True) == (0, {*ALWAYS, "swarm"})


def test_a_run_for_one_folder_is_recorded_and_keeps_the_other_entries(make):
    assert make(["long"], folder="src/swarm") == (0, {"swarm"})
    assert make(["long"], folder="src/volumes.py") == (0, {"volumes", "story"})
    assert recorded() == {"swarm", "volumes", "story"}


def test_a_run_with_a_time_budget_neither_selects_nor_records(make):
    make(["long"], folder="src/swarm")
    assert make(["long"], minutes=60) == (0, ALL)
    assert recorded() == {"swarm"}


def test_a_job_whose_sources_were_edited_during_the_run_is_not_recorded(make):
    Path(SWARM.path).write_text("echo new >src/swarm/join.py")
    assert make(["long"]) == (0, ALL)
    assert recorded() == {"volumes", "story"}


@pytest.mark.parametrize("result", [Result(skipped=["no root"]), Result(left_out=1), Result(failed=["did not finish"])])
def test_a_job_without_a_verdict_keeps_its_entry_and_gets_no_new_one(root, result):
    PassedJobs(root, GROUPS).record(SWARM.name, result)
    assert PassedJobs(root, GROUPS).is_due(SWARM)
    PassedJobs(root, GROUPS).record(SWARM.name, Result(passed=1))
    PassedJobs(root, GROUPS).record(SWARM.name, result)
    assert not PassedJobs(root, GROUPS).is_due(SWARM)


@pytest.mark.parametrize(
    ("edit", "counts"),
    [
        ("echo new >src/swarm/join.py", True),
        ("echo new >tests/swarm.sh", True),
        ("touch src/swarm/new.py", True),
        ("rm src/swarm/join.py", True),
        ("git mv src/swarm/join.py src/swarm/leave.py", True),
        ("touch src/swarm/join.py src/swarm/join.pyc", False),
        ("echo new >src/swarms.py", False),
    ],
)
def test_only_the_content_of_the_module_and_of_covered_files_counts(root, edit, counts):
    before = content_digest(root, SWARM.sources)
    sh(edit)
    edited = content_digest(root, SWARM.sources)
    sh(COMMIT)
    assert (edited != before, content_digest(root, SWARM.sources)) == (counts, edited)


def test_outside_a_repository_every_job_is_due(root, monkeypatch):
    monkeypatch.setenv("GIT_CEILING_DIRECTORIES", str(root.parent))
    sh("rm -rf .git")
    PassedJobs(root, GROUPS).record(SWARM.name, Result(passed=1))
    assert PassedJobs(root, GROUPS).is_due(SWARM)
    assert recorded() == set()


def test_the_entry_of_a_deleted_job_is_dropped(root):
    Path("tests/passed.json").write_text('{"deleted (long)": "0"}')
    PassedJobs(root, GROUPS).record(SWARM.name, Result(passed=1))
    assert recorded() == {"swarm"}


def test_a_merge_conflict_in_the_record_is_named(root):
    Path("tests/passed.json").write_text("{\n<<<<<<< HEAD\n")
    with pytest.raises(ToolError, match=r"passed\.json(?s:.*)either side"):
        PassedJobs(root, GROUPS)
