"""The program with the newest Pulumi SDK that pyproject.toml allows, and with the newest CLI."""

import json

import pytest

from metalswarm.commands.review.events import read_preview
from tests.engine.fakemetal.stack import create_stack
from tests.engine.test_program_exit import assert_no_crash, settings
from tests.engine.test_refused_plan import stack as stack  # the fixture
from tests.unit.small_fleet import document, write_inventory
from tools.environment import newest_environment
from tools.pulumi import NEWEST_VERSION, newest_pulumi

pytestmark = pytest.mark.engine


@pytest.fixture
def project(project):
    project.virtualenv = newest_environment()
    return project


def test_the_newest_sdk_updates_all_hosts_but_the_one_that_fails(stack) -> None:
    stack.config({"metalswarm:fleet": json.dumps(document())})
    assert stack.preview().expect().changes["create"]

    stack.environment["FAILS"] = "HostReady n3"
    outcome, notes = stack.up_with(document())
    outcome.expect(ok=False)
    assert "act ManagerNode n2" in notes
    assert "act DockerEngine n3" not in notes
    said = [event["message"] for event in outcome.diagnostics("error") if "stopped at" in event["message"]]
    assert [line for line in "".join(said).splitlines() if "stopped at" in line] == [
        "n3: stopped at HostReady; its other resources were skipped"
    ]
    assert "n3: no answer on port 22" in outcome.output
    assert "Traceback" not in outcome.output

    del stack.environment["FAILS"]
    outcome, notes = stack.up_with(document())
    outcome.expect()
    assert {note.split()[-1] for note in notes} == {"n3"}
    assert set(stack.preview().expect().changes) == {"same"}


@pytest.mark.full
def test_the_life_of_a_cluster_with_the_newest_cli_and_sdk(tmp_path) -> None:
    stack = create_stack(tmp_path / "project", newest_pulumi(), virtualenv=newest_environment())
    stack.environment["PULUMI_HIDE_NOTIFICATIONS"] = "true"  # the CLI would fetch them
    assert stack.run("version").expect().output.strip() == f"v{NEWEST_VERSION}"

    def nodes():
        return sorted(node["host"] for node in json.loads((stack.folder / "world.json").read_text())["nodes"].values())

    write_inventory(stack.folder, n1={"blank": True}, n2={"blank": True})
    settings(stack, "n1")
    stack.up().expect()
    settings(stack, "n1", "n9")
    refused = stack.preview().expect(ok=False)
    assert_no_crash(refused.output)
    assert "n9" in read_preview(refused.events).refusals[0]

    settings(stack, "n1", "n2")
    stack.environment |= {"KILL_AT": "n2 HostReady begins", "KILL": "interrupted engine"}
    assert_no_crash(stack.up().expect(ok=False).output)
    del stack.environment["KILL_AT"], stack.environment["KILL"]
    stack.up().expect()
    assert nodes() == ["n1", "n2"]

    settings(stack, "n1")
    stack.preview("--save-plan", "plan.json").expect()
    stack.up("--plan", "plan.json").expect()
    assert set(stack.preview().expect().changes) == {"same"}

    program = (stack.folder / "__main__.py").read_text()
    stack.write("import pulumi\n")
    stack.up().expect(ok=False)
    assert nodes() == ["n1"]
    stack.write(program)
    stack.destroy().expect()
    assert not stack.resources()
