"""Killed runs: a person does what the screen says, and the next run continues or takes back what was begun."""

import pytest

from tests.lab.advice import Person
from tests.lab.running_up import RunningUp
from tests.lab.stack import LabStack
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = (
    "providers",
    "metalswarm/runtime/provider",
    "metalswarm/runtime/program/settle.py",
    "metalswarm/machine/unsaved.py",
    "metalswarm/stored/journal.py",
)

AGENT = "/var/tmp/agent"


@pytest.fixture(scope="module")
def stack(small_stack: LabStack) -> LabStack:
    """Bring up a manager and a worker; the third host is spare and off."""
    small_stack.project.environment["PULUMI_RUN_PROGRAM"] = "true"  # as in .envrc
    pool = {"cluster": "blue", "generation": 1, "on_destroy": "off"}
    small_stack.fleet["pools"] = {
        "core": {**pool, "hosts": ["n1"]},
        "web": {**pool, "hosts": ["n2"]},
        "spare": {"purpose": "free", "hosts": ["n3"], "generation": 1, "power": "off"},
    }
    # A second `rm` would fail.
    small_stack.fleet["hooks"] = {"agent": {"after": "ready", "run": f"touch {AGENT}", "delete": f"rm {AGENT}"}}
    small_stack.up().expect()
    return small_stack


def members(stack: LabStack) -> list[set[str]]:
    """Return the nodes of the swarm, and those of Consul."""
    return [set(stack.swarm_nodes()), {node["Node"] for node in stack.consul("/v1/catalog/nodes")}]


def join_until(stack: LabStack, running: list[RunningUp]) -> RunningUp:
    """Move n3 into the swarm, and return while `pulumi up` waits for it."""
    stack.move("n3", "web")
    running.append(RunningUp(stack))
    running[-1].until("SwarmNode n3 creating", seconds=300)
    return running[-1]


def test_a_host_that_was_joining_when_the_update_was_killed_leaves_again(
    stack: LabStack, running: list[RunningUp]
) -> None:
    person = Person(stack)
    systems = person.systems("n1", "n2")
    killed = join_until(stack, running)
    wait_for("n3 is in the swarm", lambda: "n3" in stack.swarm_nodes(), seconds=60)
    killed.kill()
    stack.move("n3", "spare")
    stack._write()

    assert person.cure() in ([], ["`pulumi cancel`"])
    person.assert_cured()
    assert members(stack) == [{"n1", "n2"}, {"n1", "n2"}]
    assert not stack.lab.host("n3").status().power
    assert person.systems("n1", "n2") == systems


def test_an_update_whose_provider_process_was_killed_says_so_once(stack: LabStack, running: list[RunningUp]) -> None:
    person = Person(stack)
    killed = join_until(stack, running)
    killed.kill_provider()
    assert killed.interrupt(seconds=60, times=0)
    output = "".join(killed.output)
    assert output.partition("Diagnostics:")[2].count("the provider process ended too early") == 1
    assert output.partition("Diagnostics:")[2].count("next: ") == 1
    assert "next: run the same command again" in output

    assert person.cure(steps=0) == []
    person.assert_cured()
    assert members(stack) == [{"n1", "n2", "n3"}, {"n1", "n2", "n3"}]


def test_a_killed_destroy_does_not_repeat_the_commands_of_hooks(stack: LabStack, running: list[RunningUp]) -> None:
    person = Person(stack)
    running.append(RunningUp(stack, "destroy"))
    running[0].until("Hook n2.agent deleted", seconds=300)
    running[0].kill()
    assert stack.ssh("n2", f"test -e {AGENT}; echo $?") == "1"

    assert person.cure("pulumi destroy") in ([], ["`pulumi cancel`"])
    person.record()
    assert stack.project.resources() == {}
    assert not any(stack.lab.host(name).status().power for name in ("n1", "n2", "n3"))
