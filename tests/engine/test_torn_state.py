"""State that a kill or a power cut left half written: each command of Metalswarm prints the command that repairs it."""

import json
import re
import subprocess
import sys

import pytest

from tests.engine.project import CHECKOUT, Project

pytestmark = pytest.mark.engine

RECOVERY = (CHECKOUT / "docs/failures/recovery.md").read_text(encoding="utf-8")


def advice(project: Project, command: str) -> str:
    """Return the command after the last `next:` of a `metalswarm` command."""
    done = subprocess.run(
        [sys.executable, "-m", "metalswarm.cli.main", command, "--stack", "dev"],
        cwd=project.folder,
        env=project.variables,
        capture_output=True,
        text=True,
        timeout=120,
    )
    found = re.search(r".*next: `([^`]+)`", " ".join((done.stdout + done.stderr).split()))
    assert found, done.stdout + done.stderr
    return found[1]


def test_a_half_written_state_is_repaired_without_a_loss(project: Project) -> None:
    # A folder without `metadata=skip` has files of attributes.
    project.environment["PULUMI_BACKEND_URL"] = f"file://{project.state}"
    project.create("import pulumi\npulumi.export('greeting', 'hello')\n")
    # `status` contacts no host on hold.
    (project.folder / "inventory.yaml").write_text("hosts: {n1: {address: 127.0.0.1, bmc: none, hold: away}}")
    fleet = {"inventory": ["inventory.yaml"], "pools": {"core": {"purpose": "free", "hosts": ["n1"]}}}
    project.config({"metalswarm:fleet": json.dumps(fleet)})
    project.up().expect()
    state = project.checkpoint
    attributes = state.with_name("dev.json.attrs")
    for torn, message in (
        (attributes, "failed to load checkpoint: EOF"),
        (state, "unexpected end of JSON input"),
    ):
        whole = state.read_text()
        torn.write_text("")
        # Pulumi ends before it starts the program, so the documents explain its message.
        refused = project.up().expect(ok=False)
        assert message in refused.output
        assert message in RECOVERY
        repair = advice(project, "status")
        assert advice(project, "plan") == repair
        subprocess.run(["bash", "-c", repair], cwd=project.folder, check=True)
        assert state.read_text() == whole
        assert project.up().expect().changes == {"same": 1}
