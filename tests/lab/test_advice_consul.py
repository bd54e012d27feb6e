"""Faults of Consul on a running cluster: the advice on the screen cures each of them."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from lab.api import Lab
from tests.lab.advice import Person
from tests.lab.labs import small_lab
from tests.lab.running_up import RunningUp
from tests.lab.stack import LabStack

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = ("metalswarm/consul", "providers/consul_member.py", "providers/formed.py")

HOSTS = ["n1", "n2", "n3", "n4", "n5"]


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with small_lab(hosts=5) as lab:
        yield lab


@pytest.fixture(scope="module")
def stack(lab: Lab, pulumi_bin: Path) -> LabStack:
    """Run n1 to n3 as managers and Consul servers, n4 and n5 as workers."""
    stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
    stack.fleet["hosts"] = {}
    stack.fleet["clusters"]["blue"]["manager"] = {"driver": "none"}
    stack.fleet["pools"] = {"core": {"cluster": "blue", "hosts": HOSTS, "generation": 1}}
    stack.up().expect()
    return stack


@pytest.mark.parametrize("host", ["n5", "n2"], ids=["worker", "server"])
def test_consul_that_was_stopped_is_started(stack: LabStack, host: str) -> None:
    person = Person(stack)
    stack.ssh(host, "systemctl stop consul")
    person.cure("metalswarm status", steps=1)
    assert stack.ssh(host, "systemctl is-active consul") == "active"
    person.assert_cured()


def test_an_update_without_refresh_starts_consul_instead_of_waiting_for_it(stack: LabStack) -> None:
    person = Person(stack)
    stopped = ("n2", "n3", "n5")
    for host in stopped:
        stack.ssh(host, "systemctl stop consul")
    stack.fleet["hosts"]["n5"] = {"labels": {"floor": "2"}}
    stack._write()
    person.cure("pulumi up", steps=0)
    for host in stopped:
        assert f"{host}: Consul was stopped, starting it" in stack.said[-1]
    person.assert_cured()


def test_an_exchange_of_managers_that_was_killed_is_finished(stack: LabStack, running: list[RunningUp]) -> None:
    person = Person(stack)
    before = person.systems(*HOSTS)
    stack.fleet["clusters"]["blue"]["managers"] = ["n2", "n3", "n4"]
    running.append(RunningUp(stack))
    running[0].until("ConsulMember n4 updated", seconds=300)
    running[0].kill()
    # The next run meets an election.
    leader = stack.consul("/v1/status/leader", host="n2").partition(":")[0]
    stack.ssh(next(name for name in HOSTS if stack.address(name) == leader), "systemctl restart consul")
    person.cure("pulumi up")
    assert person.systems(*HOSTS) == before
    servers = stack.consul("/v1/operator/raft/configuration", host="n2")["Servers"]
    assert sorted(server["Node"] for server in servers) == ["n2", "n3", "n4"]
    managers = [name for name, node in stack.swarm_nodes("n2").items() if node["role"] == "manager"]
    assert sorted(managers) == ["n2", "n3", "n4"]
    person.assert_cured()
