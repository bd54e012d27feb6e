"""Where a service may run, by swarm's own rules, and which node is its last."""

from dataclasses import replace

import pytest

from metalswarm.model.node import Node
from metalswarm.swarm.tasks.placement import only_here
from tests.docker_entries import plain_service

WEB = Node(
    "a", "n4", address="10.0.0.4", os="linux", arch="x86_64", labels={"tier": "Web"}, engine_labels={"ssd": "yes"}
)
ANY = plain_service("s", "shop", 2)


@pytest.mark.parametrize(
    ("constraint", "met"),
    [
        ("node.labels.tier==web", True),
        ("node.labels.tier == web", True),
        ("node.labels.tier!=web", False),
        ("node.labels.tier==db", False),
        ("node.labels.floor!=2", True),
        ("node.labels.floor==2", False),
        ("node.role==worker", True),
        ("node.role!=manager", True),
        ("node.hostname==n4", True),
        ("node.id==b", False),
        ("node.ip==10.0.0.0/24", True),
        ("node.ip!=10.0.0.4", False),
        ("node.platform.os==linux", True),
        ("engine.labels.ssd==yes", True),
        ("node.colour==red", False),
        ("node.colour!=red", False),
        ("nonsense", False),
    ],
)
def test_a_constraint(constraint: str, met: bool) -> None:
    assert ANY.with_constraints([constraint]).fits(WEB) is met


@pytest.mark.parametrize(
    ("platforms", "met"),
    [
        ((), True),
        ((("linux", "amd64"),), True),
        ((("linux", "arm64"), ("linux", "")), True),
        ((("linux", "arm64"),), False),
    ],
)
def test_a_platform(platforms: tuple[tuple[str, str], ...], met: bool) -> None:
    listed = [{"OS": system, "Architecture": arch} for system, arch in platforms]
    assert ANY.with_placement(Platforms=listed).fits(WEB) is met


def test_the_last_place_of_a_service() -> None:
    other = replace(WEB, id="b", name="n5")
    boss = replace(WEB, id="c", name="n1", wanted_role="manager", labels={})
    web, none, agent = (
        plain_service(name, name, replicas, "node.labels.tier==web")
        for name, replicas in (("web", 2), ("asleep", 0), ("agent", None))
    )
    services = (web, ANY, none, agent)
    assert only_here(services, (WEB, other, boss), "a") == ()
    assert only_here(services, (WEB, replace(other, availability="drain"), boss), "a") == (web,)
    assert only_here(services, (WEB,), "a") == (ANY, web), "without any other node it is everybody's last"
    assert only_here(services, (boss,), "a") == (), "it is listed no more"
    assert only_here(services, (replace(WEB, labels={}), boss), "a") == (), "it never was a place for web"
