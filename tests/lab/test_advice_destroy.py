"""Clusters and stacks that are deleted: what the screen names first, and the advice of each refusal."""

import copy
import re

import pytest

from tests.lab.advice import Person, parts_of
from tests.lab.stack import LabStack

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = ("metalswarm/cluster", "metalswarm/rollout/destroying.py", "providers/fleet_plan.py")

SERVICE = "docker service create --quiet --detach --no-resolve-image --replicas 0 --name {} metalswarm/probe:1"


@pytest.fixture(scope="module")
def stack(small_stack: LabStack) -> LabStack:
    pool = {"cluster": "blue", "generation": 1, "on_destroy": "off"}
    small_stack.fleet["pools"] = {
        "core": {**pool, "hosts": ["n1", "n2"]},
        "spare": {"purpose": "free", "hosts": ["n3"], "generation": 1, "power": "off"},
    }
    small_stack.up().expect()
    small_stack.ssh("n1", "docker service rm shop cart", check=False)  # of an earlier run, if the lab was kept
    return small_stack


def remove_cluster(stack: LabStack) -> None:
    stack.fleet["clusters"] = {}
    stack.fleet["pools"]["core"] = {"purpose": "ready", "hosts": ["n1", "n2"], "generation": 1, "on_destroy": "off"}
    stack._write()


def services(stack: LabStack) -> set[str]:
    return set(stack.ssh("n1", "docker service ls --format '{{.Name}}'").split())


def test_a_cluster_that_was_removed_by_mistake_keeps_its_new_services(stack: LabStack) -> None:
    stack.ssh("n1", SERVICE.format("shop"))
    person, before = Person(stack), copy.deepcopy(stack.fleet)
    systems = person.systems("n1", "n2")
    remove_cluster(stack)

    def put_back() -> None:
        stack.fleet = before
        stack._write()

    (advice,) = person.cure(look="put `clusters.blue` back into the stack file", act=put_back, steps=1)
    assert "set `limits.dissolve: [blue]`" in advice, "for those who mean it"
    assert "last seen: no update has read the services of blue yet" in "".join(stack.said)
    person.assert_cured()
    assert services(stack) == {"shop"}
    assert person.systems("n1", "n2") == systems


def test_a_cluster_is_deleted_with_a_new_service_only_after_its_name_was_read(stack: LabStack) -> None:
    stack.fleet["clusters"]["blue"]["backup"] = {"keep": 3, "volumes": "none"}
    stack.up().expect()  # an update notes the services of the clusters
    stack.ssh("n1", SERVICE.format("cart"))
    person = Person(stack)
    remove_cluster(stack)
    refused = person.run("pulumi up").stdout
    assert re.search(r"last seen: blue had 1 service \(shop\) on \d{4}-\d\d-\d\d \d\d:\d\d UTC", refused), refused

    stack.fleet["limits"] = {**stack.fleet.get("limits", {}), "dissolve": ["blue"]}
    stack._write()
    refused = person.run("pulumi up").stdout
    assert "blue is not deleted: it has got 1 service (cart) since 20" in refused, refused
    assert services(stack) == {"cart", "shop"}, "nothing was deleted"

    advice = refused.partition("next: put `clusters.blue` back")[2].partition("To delete blue all the same")[2]
    (edit,) = parts_of(" ".join(advice.split()))
    assert edit == ("set", "limits.dissolve: [blue, blue/cart]", "the stack file")
    person.edit(*edit)
    assert person.cure(steps=0) == []
    person.assert_cured()
    assert stack.ssh("n1", "systemctl is-active docker", check=False) == "inactive"
