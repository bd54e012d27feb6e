"""Which volumes are bound, and which host gets them."""

from dataclasses import replace

import pytest

from metalswarm.compose.services.volumes import Consumer, consumers_in
from metalswarm.model.constraints import with_volumes
from metalswarm.model.node import Node
from metalswarm.model.service import Service
from metalswarm.model.volume import Binding
from metalswarm.swarm.tasks.placement import only_here
from metalswarm.volumes.decisions.plan import choose_hosts, find_groups, unbound_data
from metalswarm.volumes.records.observe import consumer_of
from metalswarm.volumes.spec import Group, Host
from tests.docker_entries import plain_service

DB = Consumer("db", volumes=("data",), written=("data",))
NAMED = {"type": "volume", "source": "data", "target": "/data"}
NODES = [Node(name, name, "worker", memory=8) for name in ("n1", "n2", "n3")]
HOSTS = N1, N2, N3 = [Host(node.host, node, takes=True) for node in NODES]


@pytest.mark.parametrize(
    ("mount", "volume", "deploy", "bound", "warning"),
    [
        (NAMED, {}, {}, "shop_data", ""),
        (NAMED, {}, {"replicas": 0}, "shop_data", ""),
        (NAMED, {"name": "old", "external": True}, {}, "old", ""),
        ({**NAMED, "read_only": True}, {}, {}, "", ""),
        (NAMED, {"labels": {"metalswarm.disposable": "true"}}, {}, "", ""),
        (NAMED, {"driver": "ceph"}, {}, "", ""),
        (NAMED, {"driver_opts": {"type": "nfs", "device": ":/export"}}, {}, "", ""),
        (NAMED, {"driver_opts": {"type": "cifs", "device": "//nas/share"}}, {}, "", ""),
        (NAMED, {"driver_opts": {"o": "bind", "device": "/srv"}}, {}, "", "volume shop_data on /srv"),
        (NAMED, {"name": "data-{{.Task.Slot}}"}, {}, "", "volume data-{{.Task.Slot}}"),
        (NAMED, {}, {"replicas": 2}, "", "volume shop_data (several replicas)"),
        (NAMED, {}, {"mode": "global"}, "", "volume shop_data (global service)"),
        ({**NAMED, "source": ""}, {}, {}, "", "anonymous volume /data"),
        ({"type": "bind", "source": "/srv"}, {}, {}, "", "bind mount /srv"),
        ({"type": "bind", "source": "/srv", "read_only": True}, {}, {}, "", ""),
        ({"type": "bind", "source": "/var/run/docker.sock"}, {}, {}, "", ""),
        ({"type": "bind", "source": "/srv/agent.sock"}, {}, {}, "", ""),
        ({"type": "bind", "source": "/lib/modules"}, {}, {}, "", ""),
        ({"type": "bind", "source": "/srv"}, {}, {"labels": {"metalswarm.pinned": "true"}}, "shop_db.pinned", ""),
    ],
)
def test_a_mount_is_bound_or_warned_of_or_needs_nothing(mount, volume, deploy, bound, warning):
    (db,) = consumers_in(
        "shop", {"services": {"db": {"volumes": [mount], "deploy": deploy}}, "volumes": {"data": volume}}
    )
    volumes = [name for group in find_groups([db], (), HOSTS) for name in group.volumes]
    assert "".join(volumes) == bound
    assert "".join(unbound_data(db, volumes)).replace(" of service shop_db", "") == warning


def test_a_service_that_was_deployed_by_hand_is_not_bound_by_a_deployment():
    template = {"ContainerSpec": {"Mounts": [{"Type": "volume", "Source": "data"}]}}
    db = consumer_of(Service("1", {"Name": "db", "TaskTemplate": template}), by_hand=True)
    assert not find_groups([db], (), HOSTS)
    assert [*unbound_data(db, ())] == ["volume data of service db (deployed by hand)"]


def test_services_stay_together_through_a_chain_of_volumes():
    dump, upload = Consumer("dump", volumes=("data", "out"), written=("out",)), Consumer("upload", volumes=("out",))
    assert find_groups([upload, DB, dump], ["unused"], HOSTS) == [
        Group(("data", "out"), (DB, dump, upload)),
        Group(("unused",)),
    ]


def test_services_that_are_pinned_apart_keep_their_own_volumes():
    pinned = [replace(DB, name=host, constraints=(f"node.hostname == {host}",)) for host in ("n1", "n2")]
    assert not find_groups(pinned, (), HOSTS)
    assert find_groups(pinned, ["data"], HOSTS), "a bound volume is not split"


def chosen(*hosts, db=DB, leaving="n1"):
    return [one.name for one in choose_hosts(Group(("data",), (db,)), {"data": Binding("n1")}, hosts, leaving=leaving)]


def test_a_volume_stays_on_a_host_that_is_only_down():
    assert chosen(replace(N1, takes=False), N2, leaving="") == ["n1"]


def test_a_volume_prefers_a_host_that_is_ready_and_will_not_be_erased():
    assert chosen(N1, replace(N2, erased=True), N3) == ["n3", "n2"]
    assert chosen(N1, replace(N2, takes=False, comes=True), N3) == ["n3", "n2"]
    assert chosen(N1, replace(N2, takes=False), replace(N3, keeps=False)) == []


@pytest.mark.parametrize("need", [{"memory": 5}, {"ports": ("80/tcp",)}])
def test_no_volume_moves_to_a_host_without_room_for_its_service(need):
    assert chosen(N1, replace(N2, tasks=(Consumer("web", **need),)), N3, db=replace(DB, **need)) == ["n3"]


def test_a_binding_does_not_count_as_a_placement_that_needs_the_host():
    home = replace(NODES[0], labels={"metalswarm.volume.data": "here"})
    assert not only_here([plain_service("1", "db", 1, *with_volumes((), ["data"]))], [home, NODES[1]], "n1")
