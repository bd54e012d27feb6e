"""Docker stacks as managers list them, beside the settings and the last update."""

import json
from dataclasses import replace

import pytest

from metalswarm.commands.status.last_update import DeployedService
from metalswarm.commands.status.stacks import StackStatus, compare_stacks
from metalswarm.deployment.drift import digest_services
from metalswarm.model.node import Node
from metalswarm.model.service import Service
from metalswarm.model.task import Task
from metalswarm.settings.spec import HostSpec
from metalswarm.swarm.supervision.advice import SwarmServices, settings_of
from tests.unit.small_fleet import document, small_fleet

SEED = b"seed"
NODES = [Node(name, name, "worker") for name in ("n4", "n5")]


def service(name: str, *, replicas: int = 1, image: str = "shop:1", **labels: str) -> Service:
    labels = labels or {"com.docker.stack.namespace": name.partition("_")[0]}
    container = {"ContainerSpec": {"Image": image}, "ForceUpdate": 0}
    spec = {"Name": name, "Labels": labels, "TaskTemplate": container, "Mode": {"Replicated": {"Replicas": replicas}}}
    return Service.of({"ID": f"id-{name}", "Spec": spec, "CreatedAt": "2026-12-23T18:00:00Z"})


def task(service: str, state: str = "running", error: str = "", *, second: int = 0) -> Task:
    entry = {
        "ID": f"{service}{second}",
        "ServiceID": f"id-{service}",
        "Slot": 1,
        "NodeID": "n4",
        "DesiredState": "running" if state in ("running", "pending") else "shutdown",
        "CreatedAt": f"2026-12-23T18:00:{second:02}Z",
        "Status": {"State": state, "Err": error},
    }
    return Task.of(entry)


def compared(
    services: list[Service], tasks: list[Task], deployed: list[Service] | None = None
) -> dict[str, StackStatus]:
    """Compare a cluster whose settings have the stacks `shop` and `wiki`."""
    wanted = ("wiki", "shop")
    seen = SwarmServices(services, tasks, NODES, digests=digest_services(services, wanted, SEED), manager="n1")
    before = services if deployed is None else deployed
    replicas = {one.name: one.replicas for one in before}
    digests = digest_services(before, wanted, SEED)
    known = {name: DeployedService(digest, replicas[name]) for name, digest in digests.items()}
    return {stack.name: stack for stack in compare_stacks("blue", wanted, seen, known)}


def told(stack: StackStatus) -> list[str]:
    return [problem.text for problem in stack.faults()]


def test_running_and_wanted_tasks_of_all_services_are_counted() -> None:
    found = compared([service("shop_web"), service("shop_db", replicas=2)], [task("shop_web"), task("shop_db")])
    shop = found["shop"]
    assert (shop.tasks.state, shop.tasks.good, shop.settings.state) == ("2 of 3", None, "applied")
    assert told(shop) == [], "a task that starts is no error"


def test_a_stack_that_is_missing_is_an_error_and_one_of_somebody_else_is_none() -> None:
    found = compared([service("shop_web"), service("other_web")], [task("shop_web")])
    assert list(found) == ["shop", "wiki", "other"]
    assert [stack.settings.good for stack in found.values()] == [True, False, None]
    assert [told(stack) for stack in found.values()] == [[], ["stack wiki in blue: does not exist"], []]


@pytest.mark.parametrize(
    ("error", "advice"),
    [
        ("No such image: shop:2", "metalswarm image push shop:2"),
        ("no suitable node (scheduling constraints not satisfied on 5 nodes)", "labels"),
        ("host-mode port already in use on 1 node", "a host can publish a port once"),
        ("no suitable node (insufficient resources on 5 nodes)", "reservations"),
        ("no suitable node (max replicas per node limit exceed)", "max_replicas_per_node"),
        ("no suitable node (missing plugin on 5 nodes)", "plugin"),
        (
            'invalid mount config for type "bind": bind source path does not exist: /srv/a',
            "metalswarm ssh n4 'mkdir -p /srv/a'",
        ),
        ("task: non-zero exit (3)", "`metalswarm ssh n1 'docker service logs --tail 100 shop_web'`"),
        ("task: non-zero exit (137): dockerexec: unhealthy container", "healthcheck"),
        ("something new", "run `metalswarm ssh n1 'docker service ps --no-trunc shop_web'`"),
    ],
)
def test_an_error_of_swarm_has_its_own_next_step(error: str, advice: str) -> None:
    failed = task("shop_web", "pending" if error.startswith(("no suitable", "host-mode")) else "rejected", error)
    (problem,) = compared([service("shop_web")], [failed])["shop"].faults()
    assert problem.text == f"service shop_web in blue: 0 of 1 tasks run: {error}"
    assert advice in problem.next_step()


def test_services_that_somebody_changed_or_removed_are_drift() -> None:
    before = [service("shop_web"), service("shop_db")]
    (shop, *_) = compared([service("shop_web", image="shop:2")], [task("shop_web")], before).values()
    assert shop.settings.to_dict() == {"state": "changed by hand", "good": False, "detail": ""}
    assert told(shop) == ["service shop_web in blue: changed by hand", "service shop_db in blue: removed by hand"]


def test_the_tasks_of_a_service_that_was_removed_by_hand_are_missing() -> None:
    web, worker, agent = service("shop_web"), service("shop_worker", replicas=2), service("shop_agent")
    agent = agent.with_spec(Mode={"Global": {}})
    shop = compared([web], [task("shop_web")], [web, worker])["shop"]
    assert (shop.tasks.state, shop.tasks.good) == ("1 of 3", False)
    shop = compared([web], [task("shop_web")], [web, agent])["shop"]
    assert (shop.tasks.state, shop.tasks.good) == ("1 of 1, without shop_agent", False)


def test_a_global_service_should_run_on_each_host_of_the_settings_that_fits(tmp_path) -> None:
    """Swarm counts only nodes that are up, so a service without any would look complete."""
    wanted = document()
    wanted["pools"]["core"]["hosts"] = ["n1"]
    wanted["pools"]["web"] = {"purpose": "swarm", "cluster": "blue", "hosts": ["n3", "n5"], "labels": {"web": "yes"}}
    del wanted["pools"]["engines"]
    fleet = small_fleet(tmp_path, wanted)
    web = service("hello_web").with_spec(Mode={"Global": {}}).with_constraints(["node.labels.web == yes"])
    n1 = Node("n1", "n1", "manager", os="linux", arch="x86_64")
    n3, n5 = (replace(n1, id=name, name=name, wanted_role="worker", labels={"web": "yes"}) for name in ("n3", "n5"))
    tasks = [replace(task("hello_web", second=i), node=f"n{i}", slot=0) for i in (3, 5)]

    def seen(*nodes: Node, **hosts: HostSpec) -> tuple[str, bool | None, list[tuple[str, str]]]:
        known = settings_of(fleet, fleet.clusters["blue"])
        known["hosts"] |= hosts
        (hello,) = compare_stacks("blue", ["hello"], SwarmServices([web], tasks, nodes, **known), {})
        return hello.tasks.state, hello.tasks.good, [(one.text, one.next_step()) for one in hello.faults()]

    def missing(count: int, *hosts: str) -> tuple[str, str]:
        names = ", ".join(hosts)
        return (
            f"service hello_web in blue: {count} of 2 tasks run, missing on {names}",
            f"run `pulumi up --refresh`: it starts the service hello_web on {names}",
        )

    off3, off5 = replace(n3, state="down"), replace(n5, state="down")
    assert seen(n1, n3, n5) == ("2 of 2", True, [])
    assert seen(n1, off3, off5) == ("0 of 2", False, [missing(0, "n3", "n5")])
    assert seen(n1, n3, off5) == ("1 of 2", False, [missing(1, "n5")])
    assert seen(n1, n3) == ("1 of 2", False, [missing(1, "n5")]), "its node was removed"
    assert seen(n1, n3, n5, replace(off5, id="old")) == ("2 of 2", True, []), "an old entry of a host that is back"
    held = replace(fleet.hosts["n5"], hold="RMA 4711")
    assert seen(n1, n3, off5, n5=held) == ("1 of 1", True, [])


def test_a_removed_service_is_found_if_the_name_of_its_stack_has_an_underscore() -> None:
    found = compare_stacks("blue", ("my", "my_shop"), SwarmServices(), {"my_shop_web": DeployedService("digest")})
    assert [(stack.name, [one.name for one in stack.services]) for stack in found] == [
        ("my", []),
        ("my_shop", ["my_shop_web"]),
    ]


def test_a_forced_update_is_no_drift() -> None:
    forced = service("shop_web").with_template(ForceUpdate=7)
    assert told(compared([forced], [task("shop_web")], [service("shop_web")])["shop"]) == []


def test_services_of_releases_without_docker_stacks_count_as_workloads() -> None:
    old = service("web", **{"metalswarm.stack": "metalswarm/dev"})
    (stack,) = compare_stacks("blue", ("workloads",), SwarmServices([old], [task("web")]), {})
    assert (stack.name, stack.tasks.state, told(stack)) == ("workloads", "1 of 1", [])


def test_what_a_machine_reads() -> None:
    found = compared([service("shop_web")], [task("shop_web", "rejected", "No such image: shop:1")])["shop"].to_dict()
    assert json.loads(json.dumps(found)) == found
    assert (found["name"], found["cluster"], found["tasks"]["good"]) == ("shop", "blue", False)
    (one,) = found["services"]
    assert (one["name"], one["running"], one["wanted"]) == ("shop_web", 0, 1)
    assert one["error"].endswith("No such image: shop:1")


@pytest.mark.parametrize(
    ("is_open", "error", "shown"),
    [
        (False, "no suitable node (1 node not available for new tasks)", "waits for n4, which has its data"),
        (True, "no suitable node (insufficient resources on 1 node)", "no suitable node (insufficient resources"),
    ],
)
def test_a_bound_service_names_the_host_that_it_waits_for(is_open: bool, error: str, shown: str) -> None:
    db = service("shop_db").with_constraints(["node.labels.metalswarm.volume.shop_data == here"])
    home = replace(NODES[0], state="ready" if is_open else "down", labels={"metalswarm.volume.shop_data": "here"})
    seen = SwarmServices([db], [task("shop_db", "pending", error)], [home, NODES[1]])
    (stack,) = compare_stacks("blue", ["shop"], seen, {})
    (problem,) = stack.faults()
    assert problem.text.startswith(f"service shop_db in blue: 0 of 1 tasks run: {shown}")
    assert problem.next_step().startswith("bring n4 back") is not is_open
