"""Next steps for services that do not run."""

from dataclasses import replace
from pathlib import Path

import pytest

from metalswarm.model.labels import BUILT_LABEL, FOR_HOSTS
from metalswarm.model.node import Node
from metalswarm.model.service import Service
from metalswarm.swarm.supervision.advice import SwarmServices, advise, settings_of
from tests.unit.small_fleet import document, small_fleet


def service(name: str, *constraints: str, port: int = 0) -> Service:
    template = {"Placement": {"Constraints": list(constraints)}}
    ports = [{"PublishedPort": port, "TargetPort": 80, "PublishMode": "host", "Protocol": "tcp"}] if port else []
    labels = {"com.docker.stack.namespace": name.partition("_")[0]}
    spec = {"Name": name, "Labels": labels, "TaskTemplate": template, "Mode": {"Replicated": {"Replicas": 1}}}
    return Service(name, {**spec, "EndpointSpec": {"Ports": ports}})


def node(name: str, *, is_open: bool = True, **labels: str) -> Node:
    return Node(name, name, availability="active" if is_open else "drain", labels=labels)


NO_PLACE = "no suitable node (scheduling constraints not satisfied on 2 nodes)"
SEEN = SwarmServices(
    [service("shop_web", "node.labels.tier == web", port=80), service("hello", port=80), service("shop_db", port=81)],
    nodes=[node("n4"), node("n5")],
    files={"shop": "stacks/shop.yml"},
    manager="n1",
)


@pytest.mark.parametrize(
    ("name", "error", "advice"),
    [
        (
            "shop_web",
            "No such image: shop:2 (dial tcp: lookup registry-1.docker.io: no such host)",
            "run `metalswarm image push shop:2`, which sends it from your local Docker to all hosts; "
            "or correct `image` of the service `web` in stacks/shop.yml",
        ),
        (
            "shop_web",
            "No such image: shop:2 (manifest unknown)",
            "correct `image` of the service `web` in stacks/shop.yml, because the registry does not have shop:2",
        ),
        (
            "hello",
            "No such image: shop:2 (pull access denied for shop, repository does not exist or may require 'login')",
            "correct `image` of the service hello, or add the login of its registry to `registries`",
        ),
        (
            "shop_web",
            "no suitable node (scheduling constraints not satisfied on 4 nodes; host-mode port already in use on 1)",
            "change the published port 80 of the service `web` in stacks/shop.yml, because service hello has it too",
        ),
        (
            "shop_db",
            "no suitable node (host-mode port already in use on 2 nodes)",
            "lower `replicas` of the service `db` in stacks/shop.yml, or add workers: a host can publish a port once",
        ),
        (
            "shop_db",
            "driver failed: Bind for 0.0.0.0:81 failed: port is already allocated (nginx (nginx.service) on n4)",
            "change the published port of the service `db` in stacks/shop.yml, or end what uses it: "
            "nginx (nginx.service) on n4",
        ),
        (
            "shop_web",
            NO_PLACE,
            "correct `placement` of the service `web` in stacks/shop.yml, or the `labels` of a pool: "
            "no active host has node.labels.tier == web",
        ),
        (
            "shop_db",
            "task: non-zero exit (1) (bind: address already in use)",
            "correct the configuration of the service `db` in stacks/shop.yml. "
            "`metalswarm ssh n1 'docker service logs --tail 100 shop_db'` shows its output",
        ),
        (
            "shop_db",
            "",
            "run `metalswarm ssh n1 'docker service ps --no-trunc shop_db'`, which shows the error of each task",
        ),
    ],
)
def test_the_advice_fits_the_cause(name: str, error: str, advice: str) -> None:
    assert advise(SEEN, name, error) == advice


@pytest.mark.parametrize(
    ("answer", "cure"),
    [
        ("toomanyrequests: pull limit", "wait until the rate limit of the registry r.test:5000 has ended"),
        ("unexpected status from HEAD request: 429 Too Many Requests", "wait until the rate limit"),
        ("received unexpected HTTP status: 503 Service Unavailable", "wait until the registry r.test:5000 works"),
        ("dial tcp 192.0.2.1:5000: connect: connection refused", "check that the registry r.test:5000 is running"),
        ("write /var/lib/docker/tmp/blob: no space left on device", "free disk space"),
        ("", "run `metalswarm ssh n1 'docker pull r.test:5000/db:1@sha256:"),
    ],
)
def test_a_failing_registry_is_not_blamed_on_the_name_of_the_image(answer: str, cure: str) -> None:
    error = f"No such image: r.test:5000/db:1@sha256:{'4290' * 16}" + (f" ({answer})" if answer else "")
    advice = advise(SEEN, "shop_db", error)
    assert advice.startswith(cure)
    assert "correct `image`" not in advice


def test_hosts_that_somebody_has_drained_or_relabelled_come_back_with_a_refresh(tmp_path: Path) -> None:
    wanted = document()
    wanted["pools"]["core"]["labels"] = {"tier": "web"}
    fleet = small_fleet(tmp_path, wanted)
    seen = SwarmServices([service("web", "node.labels.tier == web")], **settings_of(fleet, fleet.clusters["blue"]))
    for there in (node("n2", is_open=False, tier="web"), node("n2")):
        assert advise(replace(seen, nodes=[there]), "web", NO_PLACE) == (
            "run `pulumi up --refresh`, which lets n2 run tasks again"
        )
    full = "no suitable node (1 node not available for new tasks; host-mode port already in use on 1 node)"
    assert advise(replace(seen, nodes=[node("n2")]), "web", full).endswith("which lets n2 run tasks again")
    held = replace(seen, nodes=[node("n2")], hosts={"n2": replace(seen.hosts["n2"], hold="RMA 4711")})
    assert advise(held, "web", NO_PLACE).startswith("correct `placement`"), "a host on hold does not come back"


@pytest.mark.parametrize("order", ["start-first", "stop-first"])
def test_a_release_without_room_for_both_versions_names_the_order(order: str) -> None:
    web = service("shop_web").with_spec(UpdateConfig={"Order": order})
    swarm = SwarmServices([web], nodes=[node("n4")], files=SEEN.files, manager="n1")
    step = advise(swarm, "shop_web", "no suitable node (insufficient resources on 1 node)")
    assert "lower `resources.reservations`" in step
    assert ("`update_config.order: stop-first`" in step) == (order == "start-first")


def test_a_built_service_may_have_crashed_because_of_its_code():
    built = service("shop_web").with_labels({BUILT_LABEL: FOR_HOSTS})
    advice = advise(SwarmServices([built], files={"shop": "shop.yml"}), "shop_web", "task: non-zero exit (1)")
    assert advice.startswith("correct the code or the configuration of the service `web` in shop.yml")
