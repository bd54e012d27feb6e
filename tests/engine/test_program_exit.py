"""Refusals, failures, interruptions and saved plans, with Pulumi's own script for running a Python program."""

import json
from pathlib import Path

import pytest

from metalswarm.commands.review.events import read_preview
from tests.engine.fakemetal.stack import create_stack
from tests.engine.project import Project
from tests.unit.small_fleet import document, write_inventory

pytestmark = pytest.mark.engine

FAILING_LAST = """
import pulumi.dynamic


class Failing(pulumi.dynamic.ResourceProvider):
    def delete(self, id_, props):
        from metalswarm.errors import MetalError

        raise MetalError("it is still in use")

    def create(self, props):
        return pulumi.dynamic.CreateResult("one", {})


class Own(pulumi.dynamic.Resource):
    pass


def add(built):
    Own(Failing(), "own", {})
"""


def settings(project: Project, *hosts: str) -> None:
    wanted = document()
    wanted["clusters"]["blue"]["backup"] = {"automatic": False}
    wanted["pools"] = {"core": {**wanted["pools"]["core"], "hosts": list(hosts)}}
    project.config({"metalswarm:fleet": json.dumps(wanted)})


@pytest.fixture(scope="module")
def built(tmp_path_factory: pytest.TempPathFactory, pulumi_bin: Path) -> Project:
    project = create_stack(tmp_path_factory.mktemp("built") / "project", pulumi_bin)
    write_inventory(project.folder, n1={"blank": True}, n2={"blank": True})
    settings(project, "n1")
    project.preview("--save-plan", "plan.json").expect()
    project.up("--plan", "plan.json").expect()
    return project


@pytest.fixture
def stack(built: Project, tmp_path: Path) -> Project:
    return built.copy(tmp_path / "project")


def assert_no_crash(output: str) -> None:
    for word in ("Traceback", "unhandled", "non-zero exit code", "KeyboardInterrupt"):
        assert word not in output


def test_a_saved_plan_is_applied_to_a_running_cluster(stack: Project) -> None:
    settings(stack, "n1", "n2")
    stack.preview("--save-plan", "plan.json").expect()
    assert stack.up("--plan", "plan.json").expect().changes["create"]
    assert set(stack.preview("--expect-no-changes").expect().changes) == {"same"}
    stack.run("up", "--yes", "--strict", "--stack", "dev").expect()
    (swarm,) = [one for one in stack.export()["resources"] if one["type"].endswith(":SwarmCluster")]
    assert swarm["outputs"]["observed"]["names"]["service"] == ["web"]


def test_invalid_settings_are_the_only_error(stack: Project) -> None:
    settings(stack, "n1", "n9")
    refused = stack.preview().expect(ok=False)
    assert_no_crash(refused.output)
    (reason,) = read_preview(refused.events).refusals
    assert "n9" in reason


def test_an_interrupted_update_prints_no_traceback(stack: Project) -> None:
    settings(stack, "n1", "n2")
    stack.environment |= {"KILL_AT": "n2 HostReady begins", "KILL": "interrupted engine"}
    assert_no_crash(stack.up().expect(ok=False).output)


def test_a_callback_imports_modules_of_the_project_and_a_failure_after_the_program_is_no_crash(stack: Project) -> None:
    program = (stack.folder / "__main__.py").read_text()
    own = "def own(built):\n    import parts\n\n    parts.add(built)\n\n\nmetalswarm.run(own)"
    stack.write(program.replace("metalswarm.run()", own), modules={"parts.py": FAILING_LAST})
    stack.up().expect()
    assert "own" in stack.resources()
    stack.write(program)
    failed = stack.up().expect(ok=False)
    assert "it is still in use" in failed.output
    assert_no_crash(failed.output)


def test_a_program_can_catch_a_refusal_and_its_exit_handlers_run(stack: Project) -> None:
    settings(stack, "n9")
    stack.write(
        "import atexit, pathlib, pulumi, metalswarm\n"
        "atexit.register(pathlib.Path('ended').touch)\n"
        "try:\n    metalswarm.run()\nexcept pulumi.RunError:\n    raise pulumi.RunError('ask the platform team')\n"
    )
    assert read_preview(stack.preview().expect(ok=False).events).refusals == ("ask the platform team",)
    assert (stack.folder / "ended").exists()


@pytest.mark.parametrize("call", ["metalswarm.run()", "metalswarm.DockerHost('n1', address='10.0.0.1', bmc='none')"])
def test_an_exit_before_the_hosts_are_registered_is_a_failure(stack: Project, call: str) -> None:
    stack.write(f"import sys, metalswarm\n{call}\nsys.exit(0)\n")
    refused = stack.preview().expect(ok=False)
    assert "has called `sys.exit` before its hosts were registered" in refused.output
    assert "delete" not in refused.changes


def test_a_secret_that_is_too_large_for_the_configuration_fits_into_a_file(stack: Project) -> None:
    """The error and the fix in docs/failures/recovery.md."""
    wanted = json.loads(stack.run("config", "get", "metalswarm:fleet", "--stack", "dev").expect().output)
    wanted["pools"]["core"]["hooks"] = {"licence": {"after": "ready", "run": "cat", "stdin": "licence"}}
    large = "x" * 135_000
    (stack.folder / "licence").write_text(large)
    stack.environment["METALSWARM_HOOK_LICENCE_FILE"] = str(stack.folder / "licence")
    stack.config({"metalswarm:fleet": json.dumps(wanted)})
    stack.preview().expect()
    stack.config({"metalswarm:hook-licence": large})
    assert "argument list too long" in stack.preview().expect(ok=False).output
