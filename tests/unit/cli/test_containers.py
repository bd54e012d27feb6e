"""`ps`, `logs`, `exec` and `run` find the right container, and a one-off container disturbs no service."""

import json
from dataclasses import replace
from typing import Any

import pytest
from typer.testing import CliRunner

from metalswarm.cli.main import app
from metalswarm.commands.containers.execution import read_variables
from metalswarm.commands.containers.listing import Listing
from metalswarm.commands.containers.one_off_plan import (
    Port,
    Request,
    choose_node,
    command_of,
    one_off_spec,
)
from metalswarm.errors import ClusterError, InputError
from metalswarm.model.labels import NAMESPACE
from metalswarm.model.node import Node
from metalswarm.model.service import Service
from metalswarm.model.task import Task
from metalswarm.swarm.tasks.one_offs import abandoned_runs

NODES = [Node(name, name, "worker") for name in ("n1", "n2", "n3")]
LDD = "linux-vdso.so.1 (0x1)\nlibc.so.6 => /lib64/libc.so.6 (0x2)\n/lib/ld-linux-aarch64.so.1 (0x3)\n"


def service(name: str, **container: Any) -> Service:
    spec = {"Name": name, "Labels": {NAMESPACE: name.partition("_")[0]}, "Mode": {"Replicated": {"Replicas": 1}}}
    return Service(name, {**spec, "TaskTemplate": {"ContainerSpec": container}})


def task(minute: int, node: str, state: str = "running", wanted: str = "running", slot: int = 1) -> Task:
    entry = {
        "ID": str(minute),
        "ServiceID": "shop_web",
        "NodeID": node,
        "Slot": slot,
        "CreatedAt": f"2027-01-01T00:0{minute}:00Z",
        "DesiredState": wanted,
        "Spec": {},
        "Status": {"State": state, "ContainerStatus": {"ContainerID": f"c{minute}"}},
    }
    return Task.of(entry)


def test_a_short_name_must_be_unique() -> None:
    web, db, other = services = [*map(service, ("shop_web", "shop_db", "wiki_db"))]
    listing = Listing(services, (), NODES)
    assert listing.select(["web", "wiki_db"]) == [web, other]
    assert listing.select(["shop", "web"]) == [web, db]
    with pytest.raises(ClusterError, match=r"use one of shop_db, wiki_db$"):
        listing.service("db")
    with pytest.raises(ClusterError, match="no such service: wbe"):
        listing.select(["wbe"])


def test_a_task_on_a_dead_host_is_not_entered() -> None:
    web = service("shop_web")
    tasks = [task(1, "n1", wanted="shutdown"), task(2, "n3", "failed", "shutdown", slot=2), task(3, "n2", slot=2)]
    listing = Listing([web], tasks, NODES)
    container = listing.running(web, None)
    assert listing.running(web, None, container.host) == container
    with pytest.raises(ClusterError, match="is not running on n9"):
        listing.running(web, None, "n9")
    assert (container.name, container.host, container.restarts) == ("shop_web.2", "n2", 1)
    assert choose_node(listing, web, ["n1", "n2", "n3"]).host == "n2"
    with pytest.raises(ClusterError, match="no running replica 1"):
        listing.running(web, 1)


def test_exec_between_scheduled_runs_advises_a_new_container() -> None:
    report = service("shop_report")
    report.spec["Labels"] |= {"metalswarm.schedule": "@daily"}
    with pytest.raises(ClusterError, match="`metalswarm run shop_report sh`"):
        Listing([report], (), NODES).running(report, None)


def test_run_never_starts_away_from_the_data() -> None:
    db = service("shop_db")
    db.spec["TaskTemplate"]["Placement"] = {"Constraints": ["node.labels.metalswarm.volume.data == here"]}
    listing = Listing([db], (), [NODES[0], replace(NODES[1], labels={"metalswarm.volume.data": "here"})])
    assert choose_node(listing, db, ["n1", "n2"]).host == "n2"
    with pytest.raises(ClusterError, match="no available host"):
        choose_node(listing, db, ["n1"])


@pytest.mark.parametrize("asked", [False, True])
def test_run_gets_no_requests_and_writes_only_when_asked(asked: bool) -> None:
    mounts = [{"Type": "volume", "Source": "data"}, {"Type": "bind", "Source": "/srv"}, {"Type": "tmpfs"}]
    db = service("shop_db", Mounts=mounts, Hostname="public", Labels={"traefik.rule": "public"})
    db.spec["Labels"] |= {"metalswarm.domain": "public"}
    db.spec["EndpointSpec"] = {"Ports": [{"Name": "public"}]}
    db.spec["TaskTemplate"]["Networks"] = [{"Target": "back", "Aliases": ["public"]}]
    spec = one_off_spec(db, Request(write_volumes=asked), "n1", "a", LDD)
    assert "public" not in json.dumps(spec)
    writable = [mount for mount in spec["TaskTemplate"]["ContainerSpec"]["Mounts"] if not mount.get("ReadOnly")]
    assert writable == (mounts if asked else mounts[2:])


def test_only_ended_runs_are_cleaned_up() -> None:
    web = service("shop_web")
    run = Service("shop_web", one_off_spec(web, Request(), "n1", "a", LDD))
    running, ended = task(1, "n1", wanted="complete"), task(1, "n1", "complete", "complete")
    assert [abandoned_runs(Listing([run], tasks, NODES)) for tasks in ([], [running], [ended])] == [[], [], [run]]
    assert not abandoned_runs(Listing([web], [ended], NODES))


@pytest.mark.parametrize(
    ("container", "request_", "command"),
    [
        ({}, Request(), "init serve"),
        ({"Args": ["work"]}, Request(), "init work"),
        ({"Args": ["work"]}, Request(["sh"]), "init sh"),
        ({"Command": ["own"]}, Request(), "own"),
        ({"Args": ["work"]}, Request(entrypoint="sh -e"), "sh -e"),
        ({}, Request(["ls"], entrypoint=""), "ls"),
    ],
)
def test_run_chooses_the_command_as_compose_does(container: dict[str, Any], request_: Request, command: str) -> None:
    image = {"Entrypoint": ["init"], "Cmd": ["serve"]}
    assert command_of(service("shop_web", **container), image, request_) == command.split()


def test_variables_come_from_the_option_or_the_shell() -> None:
    assert read_variables(["A=b=c", "B", "C", "D="], {"B": "1", "D": "2"}) == {"A": "b=c", "B": "1", "D": ""}
    with pytest.raises(InputError, match="--env B: is not valid"):
        read_variables(["B"], {"B": "1\nC=2"})


@pytest.mark.parametrize("line", ["logs -n few", "logs -f --until 1m", "exec web", "ps --format xml"])
def test_bad_arguments_are_refused_before_any_connection(line: str) -> None:
    assert CliRunner().invoke(app, line.split()).exit_code == 2


@pytest.mark.parametrize("option", ["-d", "-v .:/code", "--service-ports", "--build"])
def test_run_explains_the_options_of_compose_that_it_lacks(option: str) -> None:
    result = CliRunner().invoke(app, f"run {option} web".split())
    assert result.exit_code == 2
    assert "because" in result.output


def test_run_publishes_a_port_only_on_its_own_host() -> None:
    spec = one_off_spec(service("shop_web"), Request(ports=[Port.parse("5353:53/udp")]), "n1", "abc", LDD)
    port = {"PublishedPort": 5353, "TargetPort": 53, "Protocol": "udp", "PublishMode": "host"}
    assert spec["EndpointSpec"]["Ports"] == [port]


@pytest.mark.parametrize("text", ["127.0.0.1:8080:80", "80", "0:80", "80:65536"])
def test_a_port_that_swarm_would_publish_differently_is_refused(text: str) -> None:
    with pytest.raises(InputError, match="allowed: 8080:80"):
        Port.parse(text)
