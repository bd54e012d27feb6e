"""Settings of the last update in the real state: kept by an `up` alone, also by one that failed."""

import json
import subprocess
import sys
from typing import Any

import pytest

from tests.engine.project import CHECKOUT, Project
from tests.engine.test_refused_plan import PARTS, all_managers_reinstalled
from tests.unit.small_fleet import document, write_inventory

pytestmark = pytest.mark.engine

BREAKING = """

def fail(self, props, before):
    if props["host"] == os.environ.get("BROKEN_HOST"):
        raise RuntimeError("broken")
    return dict(self.made)


HostReady.apply = fail
"""
ASK = """
import json
from metalswarm.project.stack import open_last_update
last = open_last_update("dev")
hosts = {name: host.assignment for name, host in last.fleet.hosts.items()}
print(json.dumps([hosts, last.credentials.seed().hex(), last.note]))
"""


@pytest.fixture
def stack(project: Project, tmp_path) -> Project:
    project.name = "metalswarm"
    project.environment |= {
        "LINK_LOG": str(tmp_path / "log"),
        "PULUMI_RUN_PROGRAM": "true",
    }
    (tmp_path / "log").write_text("")
    project.folder.mkdir()
    write_inventory(project.folder)
    program = "import parts\n" + (CHECKOUT / "__main__.py").read_text()
    return project.create(program, modules={"parts.py": PARTS + BREAKING})


def compared(stack: Project, **variables: str) -> tuple[dict[str, str], str]:
    """Return what `metalswarm status` compares the hosts with, and its note."""
    environment = {**stack.variables, **variables}
    command = [sys.executable, "-c", ASK]
    done = subprocess.run(command, cwd=stack.folder, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    hosts, seed, note = json.loads(done.stdout)
    assert seed == b"ABCABCABCABCABCABCABCABCABCABCAB".hex()
    return hosts, note


def edit(stack: Project, wanted: dict[str, Any]) -> None:
    stack.config({"metalswarm:fleet": json.dumps(wanted)})


def test_the_last_update_counts_and_not_an_edit_a_refresh_or_a_refused_plan(stack: Project) -> None:
    edit(stack, document())
    before = {"n1": "blue", "n2": "blue", "n3": "docker", "n4": "free"}
    hosts, note = compared(stack)
    assert (hosts, note.partition(",")[0]) == (before, "this stack has no update yet")
    stack.up().expect()
    assert compared(stack) == (before, "")

    wanted = document()
    wanted["pools"]["engines"]["hosts"] = ["n3", "n5"]
    edit(stack, wanted)
    stack.preview().expect()
    stack.refresh().expect()
    hosts, note = compared(stack)
    assert (hosts, note.partition(" (")[2].partition(")")[0]) == (before, "hosts n5")

    edit(stack, all_managers_reinstalled())
    stack.up().expect(ok=False)
    assert "(hosts n1, n2)" in compared(stack)[1]

    edit(stack, wanted)
    stack.environment["BROKEN_HOST"] = "n5"
    stack.up().expect(ok=False)
    assert compared(stack) == ({**before, "n5": "docker"}, ""), "wanted, though it failed"

    edit(stack, document())
    hosts, note = compared(stack, PULUMI_BACKEND_URL="file:///nowhere")
    assert hosts == before
    assert "/nowhere" in note
    assert note.endswith("The hosts are compared with the files")
