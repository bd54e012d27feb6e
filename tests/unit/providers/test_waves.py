"""When the place of a reinstalled host is taken, and when it is free again."""

from pathlib import Path

import pytest

from metalswarm.cluster.fleet_plan import last_resource
from metalswarm.components.internal.inputs import host_inputs
from metalswarm.errors import Cancelled, HostError, HostFault
from metalswarm.host.spec import ReadySpec
from metalswarm.providers.host_ready import HostReadyProvider
from metalswarm.providers.manager_node import ManagerNodeProvider
from metalswarm.providers.resource import HostResource
from metalswarm.providers.swarm_node import SwarmNodeProvider
from metalswarm.rollout.reinstall import note_failure
from metalswarm.runtime.provider.process import process
from metalswarm.stackengine.spec import ManagerNodeSpec
from tests.unit.providers.wire import arriving
from tests.unit.small_fleet import OWNER, document, small_fleet


class Taken(HostResource):
    def apply(self, props, before):
        if props.get("bad"):
            raise HostError("no answer", fault=HostFault.TIMEOUT, host=props["host"])
        return {}

    def delete_remote(self, props):
        if props.get("bad"):
            raise HostError("stuck", fault=HostFault.TIMEOUT, host=props["host"])

    def identity(self, props):
        return "x"


class ManagerNodeLike(Taken):
    """Called as the engine's last link is."""

    def _kind(self):
        return "ManagerNode"


@pytest.fixture
def taken(monkeypatch, fleet):
    """A process in which the program has asked for n1 and n2, and no swarm is dialled."""
    monkeypatch.setattr("metalswarm.rollout.reinstall.ReachableManagers.open", lambda self, swarm, **_: nothing())
    for host in ("n1", "n2"):
        process.remember("host", host)
    return process.ctx(OWNER).slots


def nothing():
    from contextlib import nullcontext

    return nullcontext(None)


def props(host, **more):
    return arriving({"host": host, "owner": OWNER, "cluster": "blue", **more})


def test_a_new_life_holds_its_place_from_the_first_link_that_goes_to_the_last_that_stands(taken) -> None:
    Taken().delete("x", props("n1"))
    assert taken.holds("n1")
    Taken().delete("x", props("n1"))
    assert taken.acts("n1") == 1, "one place for the whole chain"
    Taken().create(props("n1"))
    assert taken.holds("n1")
    ManagerNodeLike().create(props("n1"))
    assert not taken.holds("n1")


def test_a_host_that_moves_or_goes_takes_no_place(taken, begin) -> None:
    Taken().delete("x", props("n2", cluster="green"))
    assert not taken.holds("n2")
    Taken().delete("x", arriving({"host": "n2", "owner": OWNER}))
    assert not taken.holds("n2"), "a link that names no home, of a host that was free"
    Taken().delete("x", props("n3"))
    assert not taken.holds("n3"), "it left the program"


def test_a_removed_container_manager_takes_no_slot(begin, taken, act) -> None:
    """The slot is released when the last resource exists again, and none of these hosts gets a new one."""
    without = document()
    without["clusters"]["blue"]["manager"] = {"driver": "none"}
    begin(without)
    act("metalswarm.stackengine.node.remove_manager_node")
    for host in ("n1", "n2"):
        process.remember("host", host)
        gone = host_inputs(ManagerNodeSpec, small_fleet(Path.cwd()), host, parent_id=f"{host}/g1/ready")
        ManagerNodeProvider().delete("x", arriving(gone))
        assert not process.ctx(OWNER).slots.holds(host)


@pytest.mark.parametrize(
    ("first", "more", "takes"),
    [
        ("Power", {}, False),
        ("DockerEngine", {}, False),
        ("Hook", {"moment": "after ready"}, False),
        ("Hook", {"moment": "after join"}, True),
        ("ConsulMember", {}, True),
    ],
)
def test_a_host_that_never_joined_its_cluster_takes_no_slot(taken, monkeypatch, first, more, takes) -> None:
    """Others may wait for it to form a new cluster."""
    monkeypatch.setattr(Taken, "_kind", lambda self: first)
    Taken().delete("x", props("n1", **more))
    assert taken.holds("n1") is takes


def test_a_free_host_that_is_switched_off_takes_no_slot(taken, act) -> None:
    act("metalswarm.machine.lifecycle.end_incarnation")
    process.remember("host", "n4")
    on = document()
    on["pools"]["spare"]["power"] = "on"
    ready = host_inputs(ReadySpec, small_fleet(Path.cwd(), on), "n4", parent_id="n4/g1/power")
    HostReadyProvider().delete("x", arriving({**ready, "machine_id": "m4"}))
    assert not taken.holds("n4")


@pytest.mark.parametrize("link", [Taken().create, lambda given: Taken().delete("x", given)])
def test_a_failure_stops_the_waves_that_the_host_is_in(taken, link, monkeypatch) -> None:
    monkeypatch.setattr(process.stalls, "stuck", lambda *args, **kw: None)
    Taken().delete("x", props("n1"))
    with pytest.raises(HostError):
        link(props("n1", bad=True))
    assert taken.has_stopped("n1")
    assert taken.failures() == {"n1"}


def test_a_failed_barrier_stops_the_chains_of_its_cluster(taken, fleet) -> None:
    Taken().delete("x", props("n1"))
    note_failure(taken, {"owner": OWNER, "cluster": "green"}, HostError("no leader", fault=HostFault.TIMEOUT))
    assert not taken.has_stopped("n1")
    note_failure(taken, {"owner": OWNER, "cluster": "blue"}, HostError("no leader", fault=HostFault.TIMEOUT))
    assert taken.has_stopped("n1")


def test_an_interrupt_is_nobodys_failure(taken, fleet) -> None:
    Taken().delete("x", props("n1"))
    note_failure(taken, props("n1"), Cancelled("cancelled"))
    assert not taken.failures()


def test_the_last_link_of_each_kind_of_host(begin) -> None:
    fleet = begin()
    assert last_resource(fleet, fleet.hosts["n2"]) == ManagerNodeProvider().__class__.__name__.removesuffix("Provider")
    assert last_resource(fleet, fleet.hosts["n3"]) == "DockerEngine"
    assert last_resource(fleet, fleet.hosts["n4"]) == "Power"
    plain = document()
    plain["clusters"]["blue"]["manager"] = {"driver": "none"}
    fleet = begin(plain)
    assert last_resource(fleet, fleet.hosts["n2"]) == SwarmNodeProvider()._kind()


@pytest.mark.parametrize("operation", [Taken().create, lambda given: Taken().update("x", props("n1"), given)])
def test_a_failure_is_recorded_before_any_operation_has_read_the_settings(fleet, operation) -> None:
    """The repetition of a failed update has no change of the plan, so a host's operation is the first."""
    with pytest.raises(Exception, match="no answer"):
        operation(props("n1", bad=True))
    assert process.ctx(OWNER).slots.has_failed("n1")


def test_the_first_operation_of_a_run_counts_as_under_way(fleet, monkeypatch) -> None:
    """Otherwise the hosts that wait for a long installation give up."""
    monkeypatch.setattr(Taken, "apply", lambda *_: {"counted": process.ctx(OWNER).slots.is_under_way("n1")})
    assert Taken().create(props("n1")).outs["counted"]
    assert not process.ctx(OWNER).slots.is_under_way("n1")
