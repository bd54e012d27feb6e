"""The test runner, with the real pytest on small test modules."""

import json
import os
import re
import signal
import subprocess
import sys
import time
from dataclasses import replace
from pathlib import Path

import pytest

from tools.cache import ROOT, ToolError
from tools.jobs import Job, run_jobs
from tools.testing import commands
from tools.testing.checkout import fingerprint, written_within
from tools.testing.plan import Group, groups_of
from tools.testing.results import is_success, summary
from tools.testing.run import Check, Run, read_results

PYTEST = [sys.executable, "-m", "pytest", "-p", "tests.suites"]


@pytest.fixture
def run(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("CI", raising=False)
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    return Run(tmp_path / "results.json", tmp_path)


def module(text, path="test_a.py"):
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).write_text(f"import os, pytest\n{text}\n")
    return Check(path, [*PYTEST, path], 1)


def shell(name, script, seconds=0, size=1):
    return Check(name, ["sh", "-c", script], seconds, size)


@pytest.mark.parametrize(
    ("ci", "last"), [("", "1 passed, 0 failed, 2 skipped"), ("true", "1 passed, 2 failed, 0 skipped")]
)
def test_a_skipped_test_is_no_success_and_fails_in_ci(run, monkeypatch, ci, last):
    monkeypatch.setenv("CI", ci)
    text = "def test_a(): ...\ndef test_b(): pytest.skip('no docker')\n"
    run.check([module(text + "@pytest.mark.skipif(True, reason='no sshd')\ndef test_c(): ...")], lanes=1)
    assert summary(run.results)[-1] == last
    assert not is_success(run.results)


def test_errors_outside_of_tests_count_as_failures(run):
    teardown = module("@pytest.fixture\ndef lab():\n yield\n raise OSError\ndef test_a(lab): ...")
    run.check([teardown, module("import nothing", "test_b.py"), shell("lint", "exit 2")], lanes=1)
    assert summary(run.results) == [
        "failed: test_a.py::test_a",
        "failed: test_b.py",
        "failed: lint (exit code 2)",
        "0 flaky, 0 left out",
        "0 passed, 3 failed, 0 skipped",
    ]


def test_a_second_run_tells_flaky_tests_from_broken_ones(run):
    checks = [module("def test_a(): assert os.path.exists('ran') or os.mkdir('ran')"), shell("broken", "exit 1")]
    run.check(checks, lanes=1)
    run.retry(checks)
    assert summary(run.results) == [
        "flaky: test_a.py::test_a",
        "failed: broken (exit code 1)",
        "1 flaky, 0 left out",
        "1 passed, 1 failed, 0 skipped",
    ]


@pytest.fixture
def full_run(run, tmp_path, monkeypatch):
    """Give `make test-full` on a prepared machine, with one module as its only job."""
    for name in ("_require", "_quick", "_integration"):
        monkeypatch.setattr(commands, name, lambda *_: None)
    for name in ("_RESULTS", "_DURATIONS", "LOGS"):
        monkeypatch.setattr(commands, name, tmp_path / name)
    monkeypatch.setattr(commands, "fingerprint", lambda _: "")
    monkeypatch.setattr(commands, "_prepared", lambda *_: True)
    monkeypatch.setattr(commands, "_groups", lambda *_: [Group("long", "a", "test_a.py")])
    monkeypatch.setenv("PATH", os.environ["PATH"])  # the run extends it

    def run_all(text):
        check = module(text)
        monkeypatch.setattr(commands, "_of_group", lambda _: check)
        return commands.run_tests(commands.SUITES)

    return run_all


def test_a_flaky_test_fails_the_full_run(full_run, capsys):
    assert full_run("def test_a(): assert os.path.exists('ran') or os.mkdir('ran')\ndef test_b(): ...") == 1
    assert capsys.readouterr().out.splitlines()[-3:] == [
        "failed: test_a.py::test_a (flaky: passed at a second attempt)",
        "1 flaky, 0 left out",
        "1 passed, 1 failed, 0 skipped",
    ]


def test_a_repeated_full_run_still_reports_a_flaky_test(full_run, monkeypatch):
    monkeypatch.setattr(commands, "fingerprint", lambda _: "abc-def")
    monkeypatch.setattr(commands, "written_within", lambda *_: ())
    monkeypatch.setattr(commands, "_lock", lambda: os.open(os.devnull, os.O_RDONLY))
    text = "def test_a(): assert os.path.exists('ran') or os.mkdir('ran')"
    assert [full_run(text), full_run(text)] == [1, 1]
    assert not commands._DURATIONS.exists()


def test_a_crash_at_the_first_attempt_fails_the_full_run_and_leaves_the_passed_tests(full_run, capsys):
    assert full_run("def test_a(): os.path.exists('ran') or os.mkdir('ran') or os._exit(3)") == 1
    assert capsys.readouterr().out.splitlines()[-2:] == ["1 flaky, 0 left out", "1 passed, 1 failed, 0 skipped"]


@pytest.mark.parametrize(("limit", "is_saved"), [(600, True), (-1, False)])
def test_times_are_saved_unless_make_test_would_reject_them(full_run, monkeypatch, limit, is_saved):
    monkeypatch.setattr("tools.testing.plan._LONGEST", limit)
    assert full_run("def test_a(): ...") == 0
    assert commands._DURATIONS.exists() is is_saved


def lab_job(name, *marks):
    return Group("long", f"lab/{name}", f"tests/lab/test_{name}.py", marks=frozenset(marks))


@pytest.mark.parametrize(("marks", "is_slow"), [((), True), (("lengthy",), False)])
def test_a_slow_job_is_named_unless_it_is_marked_as_lengthy(run, monkeypatch, marks, is_slow):
    monkeypatch.setattr("tools.testing.plan._LONGEST", -1)
    run.check([replace(commands._of_group(lab_job("a", *marks)), command=["true"])], lanes=1)
    assert summary(run.results)[0].startswith("slow: lab/a (long)") is is_slow


def test_emulated_jobs_start_with_the_longest_and_end_with_those_that_run_alone(run, monkeypatch):
    groups, started = [lab_job("production", "alone", "emulated"), lab_job("tutorial", "alone")], []
    groups += [lab_job(name, "emulated") for name in ("console", "over_ssh", "netboot")]
    monkeypatch.setattr(commands, "_prepared", lambda *_: True)
    monkeypatch.setattr(commands, "_groups", lambda *_: groups)
    durations = {"lab/production (long)": 4000, "lab/over_ssh (long)": 2000, "lab/netboot (long)": 400}
    monkeypatch.setattr(commands, "_durations", lambda: durations)
    monkeypatch.setattr(run, "check", lambda checks, **_: started.extend(check.name for check in checks))
    monkeypatch.setattr(run, "retry", lambda *_, **__: None)
    commands._long(run, None, None, None)
    assert started == [f"lab/{name} (long)" for name in ("over_ssh", "netboot", "console", "production", "tutorial")]


def test_the_full_run_prints_the_new_seeds_that_it_plays(full_run, capsys):
    text = (
        "import tests.simulator.test_random_histories as histories\n"
        "histories.assert_histories_pass = lambda first, count: os.mkdir(f'{first} to {first + count - 1}')\n"
        "test_new_seeds = histories.test_new_seeds"
    )
    assert full_run(text) == 0
    (played,) = Path().glob("* to *")
    lines = capsys.readouterr().out.splitlines()
    assert lines.count(f"playing seeds {played}") == 2
    assert lines[-3] == f"playing seeds {played}", "the summary, which a resumed run prints too"


def test_a_failure_stands_if_there_is_no_time_for_a_second_run(run):
    checks = [shell("broken", "exit 1")]
    run.check(checks, lanes=1)
    run.retry(checks, until=time.monotonic())
    assert run.results["broken"].failed


def test_tests_beyond_the_time_budget_are_counted_and_none_at_all_is_no_success(run):
    checks = [shell("too long", "exit 1", 100, 7), shell("slower than usual", "exec sleep 100", size=2)]
    run.check(checks, lanes=2, until=time.monotonic() + 1)
    assert summary(run.results)[0].startswith("0 flaky, 9 left out")
    assert not is_success(run.results)


def test_an_interrupted_run_repeats_only_what_has_not_passed(run, tmp_path):
    checks = [
        shell("passes", "echo a >>ran"),
        shell("fails", "echo b >>ran; test -e second"),
        shell("interrupted", "echo c >>ran; test -e second || { kill -INT $PPID; while :; do :; done; }"),
        shell("later", "echo d >>ran"),
    ]
    with pytest.raises(KeyboardInterrupt):
        run.check(checks, lanes=1)
    assert summary(read_results(tmp_path / "results.json"))[-1] == "0 passed, 3 failed, 0 skipped"
    Path("second").touch()
    resumed = Run(tmp_path / "results.json", tmp_path, resume=True)
    resumed.check(checks, lanes=1)
    assert Path("ran").read_text().split() == [*"abcbcd"]
    assert [result.complete for result in resumed.results.values()] == [True] * 4


@pytest.mark.parametrize("body", ["pytest.exit('early', 0)", "pytest.xfail()"])
def test_exit_code_0_is_not_enough(run, body):
    run.check([module(f"def test_a(): {body}")], lanes=1)
    assert not run.results["test_a.py"].complete


@pytest.mark.parametrize("body", ["pytest.exit('early', 0)", "os._exit(0)"])
def test_a_job_of_unknown_size_that_ends_early_fails(run, body):
    run.check([module(f"def test_a(): ...\ndef test_b(): {body}\ndef test_c(): assert 0")], lanes=1)
    assert run.results["test_a.py"].failed == ["test_a.py ended before its last test"]


def test_options_of_the_shell_deselect_no_test(run, monkeypatch):
    monkeypatch.setenv("PYTEST_ADDOPTS", "-k one")
    run.check([module("def test_one(): ...\ndef test_two(): assert 0")], lanes=1)
    assert run.results["test_a.py"].failed == ["test_a.py::test_two"]


def test_a_job_that_has_passed_on_edited_code_is_not_resumed(run, tmp_path):
    first = Run(tmp_path / "results.json", tmp_path, is_same_code=lambda: not Path("edited").exists())
    first.check([shell("before", "true"), shell("after", "touch edited")], lanes=1)
    assert list(Run(tmp_path / "results.json", tmp_path, resume=True).results) == ["before"]


def test_an_edit_that_is_reverted_within_a_job_fails_only_that_job(run, tmp_path):
    subprocess.run("git init && echo old >code && git add code", shell=True, cwd=tmp_path, check=True)
    os.utime(tmp_path / "code", (0, 0))
    watched = Run(tmp_path / "results.json", tmp_path, written_within=lambda seconds: written_within(tmp_path, seconds))
    # The kernel's time for files may lag by a tick, which is longer than this job.
    edit = 'echo new >code; echo old >code; touch -d "@$(date +%s.%N)" code'
    watched.check([shell("before", "true"), shell("during", edit), shell("after", "true")], lanes=1)
    failed = [failure for result in watched.results.values() for failure in result.failed]
    assert failed == ["during has run while code was edited"]


def test_every_test_module_is_in_a_directory_that_the_suites_run():
    folders = {path.relative_to(ROOT / "tests").parts[0] for path in (ROOT / "tests").rglob("test_*.py")}
    assert folders == {"bmc", "engine", "lab", "simulator", "unit"}


def test_a_job_that_hangs_fails(run, monkeypatch):
    monkeypatch.setattr("tools.testing.run._TIMEOUT", 0)
    run.check([shell("hangs", "exec sleep 100")], lanes=1)
    assert run.results["hangs"].failed


def test_a_job_that_is_known_to_be_long_gets_more_than_the_usual_time(run, monkeypatch):
    monkeypatch.setattr("tools.testing.run._TIMEOUT", 0)
    run.check([shell("long", "exec sleep 1", seconds=3000)], lanes=1)
    assert run.results["long"].complete


def test_only_marked_jobs_run_alone(run, monkeypatch):
    jobs = []
    monkeypatch.setattr("tools.testing.run.run_jobs", lambda given, *_, **__: jobs.extend(given))
    groups = [lab_job("production", "alone", "emulated"), lab_job("tutorial", "alone"), lab_job("netboot", "emulated")]
    run.check([commands._of_group(group) for group in groups], lanes=2)
    assert [job.alone for job in jobs] == [True, True, False]


def test_a_second_run_in_one_checkout_is_refused(tmp_path, monkeypatch):
    monkeypatch.setattr(commands, "_RESULTS", tmp_path)
    with os.fdopen(commands._lock(), "w"), pytest.raises(ToolError, match="tests still run"):
        commands._lock()


def test_a_run_is_not_resumed_on_other_code(tmp_path):
    commit = "git -c user.name=a -c user.email=a@example.net commit --allow-empty -m"
    seen = []
    for step in ("git init", f"{commit} 1", "echo a >f", "echo b >f", f"git add f; {commit} 2", "echo c >f"):
        subprocess.run(step, shell=True, cwd=tmp_path, check=True)
        seen.append(fingerprint(tmp_path))
    assert (seen[0], len(set(seen)), seen[-1]) == ("", 6, fingerprint(tmp_path))


def test_a_run_is_resumed_in_another_clone_of_its_commit(tmp_path):
    git = "git -c user.name=a -c user.email=a@example.net"
    first = f"git init -q a && cd a && echo x >Pulumi.dev.yaml && git add . && {git} commit -qm one"
    subprocess.run(first, shell=True, cwd=tmp_path, check=True)
    tested = fingerprint(tmp_path / "a")
    later = f"{git} -C a commit -q --allow-empty -m two && git clone -q a b && git -C b checkout -q HEAD~"
    subprocess.run(later, shell=True, cwd=tmp_path, check=True)
    assert fingerprint(tmp_path / "b") == tested != fingerprint(tmp_path / "a")


def test_a_run_is_not_resumed_after_the_demo_s_stack_file_was_staged(tmp_path):
    commit = "git add .; git -c user.name=a -c user.email=a@example.net commit -m 1"
    edit = "echo a >>Pulumi.dev.yaml"
    subprocess.run(f"git init; {edit}; {commit}; {edit}", shell=True, cwd=tmp_path, check=True)
    before = fingerprint(tmp_path)
    subprocess.run(["git", "add", "."], cwd=tmp_path, check=True)
    assert fingerprint(tmp_path) != before


def test_a_test_that_passes_only_after_a_resume_is_flaky(run, tmp_path):
    checks = [module("def test_a(): assert os.path.exists('second')")]
    run.check(checks, lanes=1)
    Path("second").touch()
    Run(tmp_path / "results.json", tmp_path, resume=True)  # interrupted during its preparation
    resumed = Run(tmp_path / "results.json", tmp_path, resume=True)
    resumed.check(checks, lanes=1)
    assert summary(resumed.results)[::2] == ["flaky: test_a.py::test_a", "1 passed, 0 failed, 0 skipped"]


def test_failures_before_an_interruption_and_crashes_are_flaky_after_a_resume(run, tmp_path):
    interrupt = "os.path.exists('second') or (os.kill(os.getppid(), 2), __import__('signal').pause())"
    tests = module(f"def test_a(): assert os.path.exists('second')\ndef test_b(): {interrupt}")
    checks = [shell("crashes", "test -e second || kill -KILL $$"), tests]
    with pytest.raises(KeyboardInterrupt):
        run.check(checks, lanes=1)
    Path("second").touch()
    resumed = Run(tmp_path / "results.json", tmp_path, resume=True)
    resumed.check(checks, lanes=1)
    assert summary(resumed.results)[:3] == [
        "flaky: crashes (exit code -9)",
        "flaky: test_a.py::test_a",
        "2 flaky, 0 left out",
    ]


def test_a_failure_that_the_interruption_causes_is_not_flaky_after_a_resume(run, tmp_path):
    check = module(
        "def test_a():\n"
        " try: os.path.exists('second') or (os.kill(os.getppid(), 2), __import__('signal').pause())\n"
        " finally: assert os.path.exists('second')"
    )
    with pytest.raises(KeyboardInterrupt):
        run.check([check], lanes=1)
    Path("second").touch()
    resumed = Run(tmp_path / "results.json", tmp_path, resume=True)
    resumed.check([check], lanes=1)
    assert summary(resumed.results) == ["0 flaky, 0 left out", "1 passed, 0 failed, 0 skipped"]


@pytest.mark.parametrize(
    "text",
    ["assert os.path.exists('second')\ndef test_a(): ...", "def test_a(): os.path.exists('second') or os._exit(0)"],
    ids=["import", "early end"],
)
def test_a_job_that_failed_outside_its_tests_is_flaky_after_a_resume(run, tmp_path, text):
    checks = [module(text)]
    run.check(checks, lanes=1)
    Path("second").touch()
    resumed = Run(tmp_path / "results.json", tmp_path, resume=True)
    resumed.check(checks, lanes=1)
    assert summary(resumed.results)[-2] == "1 flaky, 0 left out"


def test_a_signal_after_the_last_job_interrupts_the_run(tmp_path):
    with pytest.raises(KeyboardInterrupt):
        run_jobs([Job("last", ["true"])], tmp_path, ended=lambda _: signal.raise_signal(signal.SIGINT))


def test_a_test_that_fails_only_in_the_second_run_is_named(run):
    checks = [
        module("def test_a(): assert os.path.exists('second')\ndef test_b(): assert not os.path.exists('second')")
    ]
    run.check(checks, lanes=1)
    Path("second").touch()
    run.retry(checks)
    assert run.results["test_a.py"].failed == ["test_a.py::test_a", "test_a.py::test_b"]
    assert summary(run.results)[-1] == "0 passed, 2 failed, 0 skipped"


def test_a_failure_that_the_first_run_did_not_reach_leaves_its_passed_tests(run):
    checks = [module("def test_a(): ...\ndef test_b(): os.path.exists('second') or os._exit(3)\ndef test_c(): 1 / 0")]
    run.check(checks, lanes=1)
    Path("second").touch()
    run.retry(checks)
    assert summary(run.results)[-1] == "1 passed, 2 failed, 0 skipped"


def test_a_test_that_fails_and_then_crashes_is_not_flaky(run, tmp_path):
    checks = [module("def test_a(): assert os.path.exists('second') and os._exit(3)")]
    run.check(checks, lanes=1)
    Path("second").touch()
    resumed = Run(tmp_path / "results.json", tmp_path, resume=True)
    resumed.check(checks, lanes=1)
    assert summary(resumed.results)[:2] == ["failed: test_a.py (exit code 3)", "0 flaky, 0 left out"]


def test_damaged_results_are_named_and_kept(tmp_path):
    (tmp_path / "results.json").write_text('{"lint": {"pass')
    with pytest.raises(ToolError, match=r"results\.json(?s:.*)copy it again"):
        Run(tmp_path / "results.json", tmp_path, resume=True)
    assert (tmp_path / "results.json").read_text() == '{"lint": {"pass'


def test_a_list_of_the_tests_of_other_code_is_refused(run, tmp_path, monkeypatch):
    for name, value in {"_RESULTS": tmp_path, "LOGS": tmp_path, "_PYTEST": PYTEST}.items():
        monkeypatch.setattr(commands, name, value)
    module("def test_one(): ...")
    with pytest.raises(ToolError, match="the code has changed"):
        commands._groups(Run(tmp_path / "other.json", tmp_path, is_same_code=lambda: False), "quick", "test_a.py")


def test_options_of_the_shell_remove_no_job(run, tmp_path, monkeypatch):
    for name, value in {"_RESULTS": tmp_path, "LOGS": tmp_path, "_PYTEST": PYTEST}.items():
        monkeypatch.setattr(commands, name, value)
    monkeypatch.setenv("PYTEST_ADDOPTS", "-k one")
    module("def test_one(): ...\ndef test_two(): ...")
    assert [group.size for group in commands._groups(run, "quick", "test_a.py")] == [2]


def test_each_test_has_one_suite_and_one_job(run):
    def marked(*marks):
        return "".join(f"@pytest.mark.{mark}\ndef test_{at}(): ...\n" for at, mark in enumerate(marks))

    module(marked("other", "root", "skipif(False, reason='')", "full"), "tests/unit/test_a.py")
    module(marked("other", "quick"), "tests/engine/test_b.py")
    module("COVERS = ('lab',)\n" + marked("smoke", "story", "alone", "job", "job('x')"), "tests/lab/test_c.py")
    subprocess.run([*PYTEST, "--collect-only", "--listing=all.json"], check=True)
    groups = groups_of(json.loads(Path("all.json").read_text()))
    assert [f"{group.suite}: {group.name}: {group.size}" for group in groups] == [
        "integration: engine/b: 1",
        "quick: engine/b: 1",
        "integration: lab/c: 1",
        "long: lab/c (long): 2",
        "long: lab/c 3 (long): 1",
        "long: lab/c x (long): 1",
        "quick: unit/a: 1",
        "integration: unit/a: 2",
        "long: unit/a (long): 1",
    ]
    assert groups[3].covers == ("lab",)
    assert [group.marks for group in groups[2:5]] == [set(), {"story", "alone"}, set()]


@pytest.mark.parametrize("suites", [["integration"], ["long"], commands.SUITES])
def test_tests_that_need_root_are_refused_without_it(monkeypatch, suites):
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    with pytest.raises(ToolError, match="not root"):
        commands.run_tests(suites)


def test_every_ci_run_has_the_programs_and_states_of_released_versions():
    released = {path: path.read_text() for path in ROOT.glob("tests/**/test_released*.py")}
    assert {"test_released.py", "test_released_services.py", "test_released_data.py"} <= {p.name for p in released}
    for name, text in released.items():
        assert not re.search(r"mark\.(full|root|skip|lab)", text), name
    assert "mark.quick" in (ROOT / "tests/engine/test_released.py").read_text(), "`make test` has the newest release"


@pytest.mark.parametrize("apt", ["exit 0", "exit 100", "kill -TERM $PPID"])
def test_installing_sshd_removes_its_own_mask_and_no_other(tmp_path, apt):
    systemctl = 'case "$*" in show*service) echo not-found;; show*) echo masked;; -*) ;; *) echo "$*";; esac'
    for name, text in {"dpkg-query": "exit 1", "apt-get": apt, "systemctl": systemctl, "grep": "exit 1"}.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / name).chmod(0o755)
    script = ["/bin/sh", ROOT / "tools/testing/install.sh"]
    done = subprocess.run(script, env={"PATH": str(tmp_path)}, capture_output=True, text=True)
    assert done.stdout.splitlines() == [
        "mask --runtime ssh.service",
        "mask --runtime knot.service",
        "installing Debian packages: dnsmasq-base rsync nftables restic openssh-server knot",
        "unmask --runtime ssh.service",
        "disable ssh.service",
        "unmask --runtime knot.service",
        "disable knot.service",
    ]
    assert (done.returncode == 0) == (apt == "exit 0")
