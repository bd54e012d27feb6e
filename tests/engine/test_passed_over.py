"""An operation that waits for a host learns that the real engine will not get to that host."""

import json
from pathlib import Path

import pytest

from tests.engine.project import Project

pytestmark = pytest.mark.engine

PARTS = """
from pathlib import Path

from pulumi.dynamic import CheckResult, CreateResult, Resource, ResourceProvider

from metalswarm.cluster.rollout_state.registrations import RegistrationsFile
from metalswarm.runtime.provider.process import process
from metalswarm.wait import Pending, Run, wait_until


def await_(what, holds):
    wait_until(what, lambda: holds() or Pending("no"), deadline=Run().deadline(90), interval=0.1)


class Provider(ResourceProvider):
    def check(self, olds, news):
        process.remember("cluster", "blue")
        return CheckResult(news, [])

    def create(self, props):
        if "host" in props:
            with process.slots.under_way(props["host"]):
                await_("the deployment has begun", Path("waiting").exists)
        else:
            process.slots.follow(RegistrationsFile(Path.cwd(), "probe/dev"))
            Path("waiting").touch()
            await_("n2 is passed over", lambda: process.slots.is_passed_over("n2"))
            Path("ended").touch()
        return CreateResult("id", props)


class Power(Resource, module="metalswarm", name="Power"):
    pass


class DockerStacks(Resource, module="metalswarm", name="DockerStacks"):
    pass
"""

PROGRAM = """
import pulumi
from metalswarm.runtime.program import registration
from metalswarm.runtime.program.exiting import exit_cleanly
from metalswarm.runtime.program.settle import settle
from parts import DockerStacks, Power, Provider


async def main():
    registration._SILENT_SECONDS = 2
    registration.skip_dependents()
    DockerStacks(Provider(), "blue", {"cluster": "blue"})
    first = Power(Provider(), "n1", {"host": "n1"})
    Power(Provider(), "n2", {"host": "n2"}, pulumi.ResourceOptions(depends_on=[first]))
    exit_cleanly()
    await settle("probe/dev")


pulumi.run(main)
"""


@pytest.fixture
def stack(tmp_path: Path, pulumi_bin: Path) -> Project:
    project = Project(tmp_path, pulumi_bin, environment={"PULUMI_CONTINUE_ON_ERROR": "true"})
    return project.create(PROGRAM, modules={"parts.py": PARTS})


def test_a_wait_ends_when_the_host_violates_a_saved_plan(stack: Project) -> None:
    path = stack.folder / "plan.json"
    stack.preview("--save-plan", str(path)).expect()
    plan = json.loads(path.read_text())
    (urn,) = (urn for urn in plan["resourcePlans"] if urn.endswith("Power::n2"))
    plan["resourcePlans"][urn]["goal"]["protect"] = True
    path.write_text(json.dumps(plan))
    outcome = stack.up("--plan", str(path)).expect(ok=False)
    assert "Power::n2 violates plan" in outcome.output
    assert (stack.folder / "ended").exists(), outcome.output


def test_a_wait_ends_when_the_host_is_excluded(stack: Project) -> None:
    stack.up("--exclude", "**::n2").expect()
    assert (stack.folder / "ended").exists()
    assert not list((stack.folder / ".metalswarm" / "run").glob("*"))
