"""The end of an incarnation that a killed run left in the state, and a host that has another owner by now."""

from dataclasses import replace

import pytest

from metalswarm.bmc.interface import Power
from metalswarm.context import FencedHost
from metalswarm.host.marker import MarkerState
from metalswarm.machine import lifecycle
from metalswarm.machine.boot import disarm_boot
from metalswarm.machine.lifecycle import find_end
from metalswarm.machine.plan import MissingMarker
from metalswarm.machine.power import release_power
from metalswarm.settings.spec import OnLeave
from tests.unit.machine.machine import ACCESS, marker, spec
from tests.unit.small_fleet import small_fleet

PINNED = replace(ACCESS, host_key="ssh-ed25519 OLD")


@pytest.mark.parametrize(
    ("disk", "found"),
    [
        (marker(), ""),
        (marker(state=MarkerState.RELEASED), "was released already"),
        (marker(generation=2, incarnation="g2"), "has incarnation g2 already"),
        (marker(owner="shop/other"), "belongs to shop/other now"),
        (marker(owner="shop/other", state=MarkerState.RELEASED), ""),
        (MissingMarker.ABSENT, ""),
        (None, ""),
    ],
)
def test_the_marker_tells_whether_an_incarnation_has_ended(ctx, machine, disk, found) -> None:
    machine.power, machine.disk = Power.ON, disk
    assert find_end(ctx, ACCESS, "g1") == found


def test_a_reinstalled_system_is_recognised_by_its_marker_and_not_by_its_key(ctx, monkeypatch) -> None:
    new = marker(generation=2, incarnation="g2")
    seen = {PINNED: MissingMarker.ABSENT, ACCESS: new}
    monkeypatch.setattr(lifecycle, "observe_marker", lambda ctx, access: seen[access])
    assert find_end(ctx, PINNED, "g1") == "has incarnation g2 already"


def test_a_host_that_was_fenced_is_not_waited_for_again(ctx, monkeypatch) -> None:
    monkeypatch.setattr(lifecycle, "observe_marker", lambda ctx, access: pytest.fail("contacted"))
    ctx.fencing.note("n1", FencedHost("does not answer; its BMC reports power off", proven=True))
    assert find_end(ctx, ACCESS, "g1") == ""


def test_the_power_and_boot_device_of_another_owner_are_left_alone(ctx, machine, records) -> None:
    machine.power, machine.disk = Power.ON, marker(owner="shop/other")
    find_end(ctx, ACCESS, "g1")
    before = machine.device
    release_power(ctx, spec(), OnLeave.OFF)
    disarm_boot(ctx, spec(), records, installed=1, superseded=False)
    assert (machine.power, machine.device, machine.acts) == (Power.ON, before, [])


@pytest.mark.parametrize(
    ("destroys", "power", "seen", "fenced"),
    [
        (True, Power.OFF, MissingMarker.UNREACHABLE, True),
        (False, Power.OFF, MissingMarker.UNREACHABLE, False),
        (True, Power.ON, MissingMarker.UNREACHABLE, False),
        (True, None, MissingMarker.UNREACHABLE, False),
        (True, Power.OFF, MissingMarker.ABSENT, False),
    ],
)
def test_a_destroy_does_not_wait_for_a_silent_host_that_its_bmc_calls_off(
    ctx, tmp_path, monkeypatch, destroys, power, seen, fenced
) -> None:
    ctx, waits = replace(ctx, fleet=small_fleet(tmp_path)), []
    monkeypatch.setattr(lifecycle, "observe_marker", lambda ctx, access, deadline=None: waits.append(deadline) or seen)
    monkeypatch.setattr(lifecycle, "own_power", lambda ctx, bmc, deadline: power)
    assert find_end(ctx, ACCESS, "g1", destroys=destroys) == ""
    assert (ctx.fencing.known("n1") is not None) is fenced
    assert (None in waits) is not fenced, "the usual wait"
