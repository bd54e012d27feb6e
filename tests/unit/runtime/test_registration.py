"""What is registered after a resource has failed."""

from types import SimpleNamespace

import pytest
from pulumi.runtime.proto import resource_pb2

from metalswarm.cluster.rollout_state.plan import Group, Slot
from metalswarm.cluster.rollout_state.registrations import Registrations, RegistrationsFile
from metalswarm.cluster.rollout_state.slots import FailedHosts, RolloutSlots, WaveStopped
from metalswarm.errors import ClusterError
from metalswarm.runtime.program import registration
from metalswarm.stored.resource import OURS


def test_what_depends_on_a_failed_resource_never_reaches_the_engine(monkeypatch: pytest.MonkeyPatch) -> None:
    reached = []

    def register(request: resource_pb2.RegisterResourceRequest) -> resource_pb2.RegisterResourceResponse:
        reached.append(request.name)
        result = resource_pb2.Result.FAIL if request.name == "n1" else resource_pb2.Result.SUCCESS
        return resource_pb2.RegisterResourceResponse(urn=request.name, id="old", result=result)

    monitor = SimpleNamespace(RegisterResource=register)
    monkeypatch.setattr(registration, "get_monitor", lambda: monitor)
    registration.skip_dependents()

    def answer(name: str, **edges: object) -> resource_pb2.RegisterResourceResponse:
        return monitor.RegisterResource(resource_pb2.RegisterResourceRequest(name=name, **edges))

    assert not answer("n1").id
    for edges in ({"dependencies": ["n0", "n1"]}, {"parent": "n1"}, {"provider": "n1::id"}):
        with pytest.raises(registration.Skipped, match="above depends on") as skipped:
            answer("above", **edges)
        assert skipped.value.failed == {"n1"}
    assert answer("n2", dependencies=["n0"]).id == "old"
    assert reached == ["n1", "n2"]


def test_the_provider_learns_which_hosts_the_engine_passes_over(monkeypatch: pytest.MonkeyPatch, tmp_path) -> None:
    slots, file = RolloutSlots(), RegistrationsFile(tmp_path, "shop/dev")
    slots.follow(RegistrationsFile(tmp_path, "shop/dev"))
    ids = {"n1": "n1/g1/node", "n2": "", "n3": ""}
    during = []

    def register(request: resource_pb2.RegisterResourceRequest) -> resource_pb2.RegisterResourceResponse:
        if request.name == "n4":
            during.append(registration.read_registrations().unanswered)
            monkeypatch.setattr(registration, "_SILENT_SECONDS", -1)
            during.append(registration.read_registrations().unanswered)
        return resource_pb2.RegisterResourceResponse(urn=request.name, id=ids.get(request.name, "id"))

    monitor = SimpleNamespace(RegisterResource=register)
    monkeypatch.setattr(registration, "get_monitor", lambda: monitor)
    registration.skip_dependents()
    for host, kind in {"n1": "SwarmNode", "n2": "Power", "n3": "Hook", "n4": "Power"}.items():
        request = resource_pb2.RegisterResourceRequest(name=host, type=OURS + kind)
        request.object.update({"host": host})
        monitor.RegisterResource(request)
    file.write(registration.read_registrations())
    assert during == [{}, {"n4": "Power"}]
    assert [host for host in ("n1", "n2", "n3", "n4") if slots.is_passed_over(host)] == ["n2"]
    assert [host for host in ("n1", "n2", "n3", "n4") if slots.is_untouched(host)] == ["n1"]

    later_run = RolloutSlots()
    later_run.follow(RegistrationsFile(tmp_path, "shop/dev"))
    assert not later_run.is_passed_over("n2")


def test_a_long_operation_is_not_taken_for_a_stopped_engine() -> None:
    slots = RolloutSlots(registrations=lambda: Registrations(unanswered={"n4": "BootDevice"}))
    assert slots.is_passed_over("n5")
    with slots.under_way("n4"):
        assert not slots.is_passed_over("n5")
    assert not slots.is_passed_over("n5"), "the next operation of a replacement is about to begin"


def test_a_manager_that_waits_for_its_successor_is_no_sign_of_a_stopped_engine() -> None:
    slots = RolloutSlots(registrations=lambda: Registrations(unanswered={"n1": "BootDevice"}))
    with slots.awaiting_others("n1"):
        assert not slots.is_passed_over("n5")


def test_a_stopped_engine_ends_the_waits_for_a_rollout_slot_and_for_a_layer() -> None:
    slots, pool, now = RolloutSlots(), Group("pool web", 1), [0.0]
    assert slots.take(Slot("n4", 0, pool)) is True
    assert slots.take(Slot("n5", 1, pool)) is not True
    slots.registrations = lambda: Registrations(unanswered={"n4": "Power"})
    with pytest.raises(WaveStopped, match="Pulumi has stopped the update before Power of n4"):
        slots.take(Slot("n5", 1, pool))
    failures = FailedHosts("the swarm of blue", slots, lambda: now[0])
    assert failures.among(["n4"]) == []
    now[0] = 21
    with pytest.raises(ClusterError, match="correct the error that Pulumi shows"):
        failures.among(["n4"])
