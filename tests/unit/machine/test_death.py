"""Reached, or found dead once a run and switched off."""

from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from metalswarm.bmc.interface import Power
from metalswarm.context import Context, FencedHost, Fencing
from metalswarm.errors import BmcError, BmcFault, HostError, HostFault, PlanRefused
from metalswarm.machine.fencing import connect_or_fence, fence_evicted
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.wait import Run
from tests.unit.machine.machine import GUID, Machine
from tests.unit.small_fleet import small_fleet

SILENT = HostError("does not answer", fault=HostFault.UNREACHABLE, host="n1", seen="no answer in time")


class Metal:
    """SSH and BMC of every host: what they say, and how often they were asked."""

    def __init__(self) -> None:
        self.ssh, self.bmcs, self.fencing = self, self, Fencing()
        self.error: HostError | None = SILENT
        self.bmc_error: BmcError | None = None
        self.power = Power.ON
        self.asked = 0

    def connect(self, access: Any, *, deadline: Any, auth_grace: float = 0) -> str:
        self.asked += 1
        if self.error:
            raise self.error
        return "ssh"

    @contextmanager
    def open(self, address: Any, *, deadline: Any):
        if self.bmc_error:
            raise self.bmc_error
        yield self

    def guid(self) -> str:
        return GUID

    def power_off(self, *, soft: float) -> None:
        assert soft == 0
        self.power = Power.OFF


@pytest.fixture
def metal() -> Metal:
    return Metal()


def ctx(metal: Metal, folder: Path, **facts: Any) -> Context:
    return Context(small_fleet(folder, **facts), Credentials.from_config({}, {}), Run(), metal)  # type: ignore[arg-type]


def test_a_silent_host_is_switched_off_and_waited_for_once(metal: Metal, tmp_path: Path) -> None:
    here = ctx(metal, tmp_path)
    death = connect_or_fence(here, here.access("n1"))
    assert death == FencedHost("does not answer; its BMC reports power off", proven=True)
    assert metal.power is Power.OFF
    assert connect_or_fence(here.with_run(Run()), here.access("n1")) is death
    assert metal.asked == 1
    metal.error = None
    here.fencing.forget("n1")
    assert connect_or_fence(here, here.access("n1")) == "ssh", "its next incarnation is asked anew"


@pytest.mark.parametrize("host", ["n1", "n5"])
def test_without_a_bmc_that_obeys_nothing_is_proven(metal: Metal, tmp_path: Path, host: str) -> None:
    metal.bmc_error = BmcError("no answer", fault=BmcFault.TIMEOUT)
    here = ctx(metal, tmp_path, n5={"bmc": "none"})
    death = connect_or_fence(here, here.access(host))
    assert isinstance(death, FencedHost)
    assert not death.proven
    with pytest.raises(HostError, match="its services may still run") as left:
        death.check_left(host)
    assert "lost: true" in str(left.value)
    assert metal.power is Power.ON


def test_another_system_is_neither_switched_off_nor_logged_in_to(metal: Metal, tmp_path: Path) -> None:
    metal.error = HostError("host key does not match", fault=HostFault.HOST_KEY, host="n1", seen="ssh-ed25519 SHA256:x")
    here = ctx(metal, tmp_path)
    death = connect_or_fence(here, here.access("n1"))
    assert isinstance(death, FencedHost)
    assert (death.proven, death.other_system, metal.power) == (False, True, Power.ON)
    death.check_left("n1")


@pytest.mark.parametrize(
    "error",
    [
        HostError("refused", fault=HostFault.AUTH, host="n1"),
        HostError("host key does not match", fault=HostFault.HOST_KEY, host="jump host 10.0.0.9", seen="ssh-ed25519 x"),
        HostError("no", fault=HostFault.SETUP, host="n1", seen="through jump host 10.0.0.9: no answer in time"),
    ],
)
def test_what_says_nothing_about_the_host_is_an_error(metal: Metal, tmp_path: Path, error: HostError) -> None:
    metal.error = error
    here = ctx(metal, tmp_path)
    with pytest.raises(HostError):
        connect_or_fence(here, here.access("n1"))
    assert (metal.power, here.fencing.known("n1")) == (Power.ON, None)


@pytest.mark.parametrize("facts", [{"lost": True}, {"hold": "RMA", "evict": True}])
def test_a_host_given_up_is_asked_nothing(metal: Metal, tmp_path: Path, facts: dict[str, Any]) -> None:
    here = ctx(metal, tmp_path, n1=facts)
    death = connect_or_fence(here, here.access("n1"))
    assert isinstance(death, FencedHost)
    assert death.proven
    assert (metal.asked, metal.power) == (0, Power.ON)


def test_another_machine_at_the_address_of_the_bmc_is_not_switched_off(metal: Metal, tmp_path: Path) -> None:
    here = replace(ctx(metal, tmp_path), known_guid=lambda host: "c3" * 8 + "d4" * 8)
    death = connect_or_fence(here, here.access("n1"))
    assert "belongs to another machine" in death.how
    assert (death.proven, metal.power) == (False, Power.ON)


def evict(metal: Metal, server: Machine, folder: Path) -> None:
    """Run the fencing of an update that gives n2 `fence: bmc`. This server answers at the address of its BMC."""
    before, metal.bmcs, server.power = small_fleet(folder), server, Power.ON
    here = ctx(metal, folder, n2={"hold": "dead", "evict": True, "fence": "bmc"})
    fence_evicted(replace(here, known_guid=lambda host: GUID), before)


def test_an_eviction_cuts_the_power_of_a_silent_host(metal: Metal, machine: Machine, tmp_path: Path) -> None:
    evict(metal, machine, tmp_path)
    assert machine.acts == ["off"]


def test_an_eviction_does_not_cut_the_power_of_another_server(metal: Metal, machine: Machine, tmp_path: Path) -> None:
    machine.guid = "c3" * 8 + "d4" * 8
    with pytest.raises(HostError, match="belongs to another machine"):
        evict(metal, machine, tmp_path)
    assert machine.acts == []


def test_an_eviction_does_not_cut_the_power_of_a_running_host(metal: Metal, machine: Machine, tmp_path: Path) -> None:
    metal.error = None
    with pytest.raises(PlanRefused, match="answers over SSH"):
        evict(metal, machine, tmp_path)
    assert machine.acts == []
