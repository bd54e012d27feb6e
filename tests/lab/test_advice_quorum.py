"""Two of three managers are lost for good: the command and the edits on the screen bring the cluster back."""

import base64
from collections.abc import Iterator
from pathlib import Path

import pytest

from lab.api import Lab
from tests.lab.advice import Person, advice_of, parts_of
from tests.lab.labs import small_lab
from tests.lab.stack import LabStack

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/commands/cluster_backup", "metalswarm/cli/recover.py")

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


def test_two_managers_that_are_lost_for_good_are_installed_again(stack: LabStack) -> None:
    person = Person(stack)
    page = {"Name": "page", "Data": base64.b64encode(b"hello").decode()}
    stack.docker("/configs/create", method="POST", json=page)
    for host in ("n1", "n4"):
        stack.ssh(host, "docker volume create orders")
    before = person.systems(*HOSTS)
    for host in ("n2", "n3"):
        stack.lab.host(host).kill()
        stack.lab.host(host).unplug()
    advised = advice_of(person.run("metalswarm status").stdout)
    assert parts_of(advised) == [("metalswarm recover blue",)], advised
    # Without an answer of the BMCs, only a person knows that both hosts are off.
    ((command,),) = parts_of(advice_of(person.run("metalswarm recover blue").stdout))
    assert command == "metalswarm recover blue --dead n2 --dead n3"
    for host in ("n2", "n3"):
        stack.lab.host(host).plug()

    person.follow(command)

    person.assert_cured()
    after = person.systems(*HOSTS)
    assert {host for host, system in after.items() if system != before[host]} == {"n2", "n3"}
    assert [config["Spec"]["Name"] for config in stack.docker("/configs", host="n3")] == ["page"]
    assert [stack.ssh(host, "docker volume ls --quiet") for host in ("n1", "n4")] == ["orders", "orders"]
