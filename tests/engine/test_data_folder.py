"""Two checkouts with the same `folder`, like a workstation and a CI runner that deletes its checkout after each job."""

import json
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from tests.engine.fakemetal.stack import create_stack
from tests.engine.project import Project
from tests.unit.small_fleet import document, write_inventory
from tests.waiting import gone, wait_for

pytestmark = pytest.mark.engine

ASK = """
import json
from metalswarm.project.stack import open_last_update
last = open_last_update("dev")
print(json.dumps({"updating": last.updating, "killed": last.killed, "installing": last.installing}))
"""
BEGUN = "n4 DockerEngine begins"


@pytest.fixture
def share(tmp_path: Path) -> Path:
    """What all machines reach: hosts, the backend with the state, and the data folder."""
    (tmp_path / "share" / "data").mkdir(parents=True)
    return tmp_path / "share"


@pytest.fixture
def runner(share: Path, tmp_path: Path, pulumi_bin: Path) -> Project:
    """A checkout without an update."""
    project = create_stack(tmp_path / "runner", pulumi_bin)
    shutil.move(project.state, share / "state")
    project.state.symlink_to(share / "state")
    project.environment |= {"FAKE_METAL": str(share), "PULUMI_RUN_PROGRAM": "true"}
    write_inventory(project.folder, **{f"n{number}": {"blank": True} for number in (1, 2, 4)})
    want(project, share / "data")
    return project


def want(project: Project, folder: Path | None) -> None:
    wanted = document()
    wanted["clusters"]["blue"]["backup"] = {"automatic": False}
    del wanted["pools"]["engines"]
    wanted["pools"]["spare"] = {"purpose": "docker", "hosts": ["n4"], "generation": 1}
    project.config({"metalswarm:fleet": json.dumps({**wanted, **({"folder": str(folder)} if folder else {})})})


def clone(project: Project, name: str) -> Project:
    """Give another machine a checkout of the same commit. It has no `.metalswarm`."""
    folder = project.folder.with_name(name)
    shutil.copytree(project.folder, folder, symlinks=True, ignore=shutil.ignore_patterns(".metalswarm", "home"))
    return Project(folder, project.pulumi, project.name, dict(project.environment))


def seen(project: Project) -> dict[str, Any]:
    """Return what `metalswarm status` knows before it asks the hosts."""
    done = subprocess.run(
        [sys.executable, "-c", ASK], cwd=project.folder, env=project.variables, capture_output=True, text=True
    )
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def test_another_checkout_finishes_the_update_of_a_runner_that_is_gone(runner: Project, share: Path) -> None:
    runner.environment |= {"KILL": "engine", "KILL_AT": BEGUN}
    runner.up().expect(ok=False)
    wait_for("the provider server has ended", lambda: gone(share / "reached"))
    assert not (runner.folder / ".metalswarm" / "ledger").exists()
    del runner.environment["KILL_AT"]
    workstation = clone(runner, "workstation")
    shutil.rmtree(runner.folder)

    workstation.run("cancel", "--yes", "--stack", "dev").expect()
    assert "n4" in seen(workstation)["killed"]
    before = {path: path.read_bytes() for path in (share / "data").rglob("*") if path.is_file()}
    assert "the last run was killed while it changed" in workstation.preview().expect().output
    assert {path: path.read_bytes() for path in (share / "data").rglob("*") if path.is_file()} == before

    workstation.up().expect()
    hosts = json.loads((share / "world.json").read_text())["hosts"]
    assert {name: host["installs"] for name, host in hosts.items()} == dict.fromkeys(("n1", "n2", "n4"), 1)
    assert seen(workstation) == {"updating": False, "killed": [], "installing": []}
    again = workstation.preview().expect()
    assert set(again.changes) == {"same"}
    assert "killed" not in again.output


def test_another_checkout_sees_that_an_update_runs(runner: Project, share: Path) -> None:
    workstation = clone(runner, "workstation")
    runner.environment |= {"KILL": "nobody", "KILL_AT": BEGUN}
    engine = runner.start("up", "--yes", "--skip-preview", "--stack", "dev")
    try:
        wait_for("n4 gets its engine", (share / "reached").exists)
        assert seen(workstation)["updating"]
        assert "killed" not in workstation.preview().expect().output
        os.kill(engine.pid, signal.SIGINT)
        engine.communicate(timeout=60)
    finally:
        engine.kill()
    assert not seen(workstation)["updating"]


def test_an_update_waits_until_the_data_of_earlier_ones_is_moved(runner: Project, share: Path) -> None:
    want(runner, None)
    runner.up().expect()
    records = runner.folder / ".metalswarm" / "ledger" / "metalswarm.dev" / "n1.json"
    assert records.exists()

    want(runner, share / "data")
    assert "An update will be refused" in runner.preview().expect().output
    assert records.exists()
    refused = runner.up().expect(ok=False)
    assert "data of earlier updates is still in" in refused.output
    command = next(line for line in refused.output.splitlines() if "next: `(cd " in line).split("`")[1]
    subprocess.run(command, shell=True, check=True)
    assert set(runner.up().expect().changes) == {"same"}
    assert (share / "data" / "ledger" / "metalswarm.dev" / "n1.json").exists()


def test_a_state_in_a_bucket_needs_checkpoints_or_a_shared_folder(runner: Project) -> None:
    # Only the program gets this address, and nothing connects to it.
    bucket = 'import os\nos.environ["PULUMI_BACKEND_URL"] = "s3://team?region=eu"\nimport metalswarm\nmetalswarm.run()'
    runner.write(bucket)
    want(runner, None)
    assert "the state in s3://team would be saved only at the end" in runner.preview().expect(ok=False).output
