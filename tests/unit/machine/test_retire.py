"""Other metal under a host's name: what the old one, its BMC and what is remembered of it come to."""

from dataclasses import replace

import pytest

from metalswarm.bmc.interface import BootDevice, BootTarget, Power
from metalswarm.commands.cluster_backup import recover
from metalswarm.errors import BmcError, HostError, HostFault, SettingsError
from metalswarm.host.spec import ReadySpec
from metalswarm.machine.boot import disarm_boot, keep_boot
from metalswarm.machine.lifecycle import end_incarnation
from metalswarm.machine.observe import is_off
from metalswarm.machine.power import keep_power, reach_power, release_power, settle_restore
from metalswarm.settings.spec import HostFacts, OnLeave, PowerRestore, PowerState
from metalswarm.stored.host_records import HostRecord
from tests.unit.machine.machine import ACCESS, BMC, GUID, OWNER, spec

OTHER = "c3" * 8 + "d4" * 8
PXE_ONCE = BootDevice(BootTarget.PXE, once=True)


def stands(ctx, name, bmc):
    facts = HostFacts(name, ACCESS, bmc, None, None, (), None, None, False, False, False)
    return replace(ctx, fleet=replace(ctx.fleet, unmanaged={name: facts}))


def replaced(ctx):
    """The run in which n1 gets other metal, whose BMC is at another address."""
    return replace(stands(ctx, "n1", replace(BMC, address="10.9.0.99")), _replaced={"n1"})


def test_a_bmc_of_another_machine_is_not_touched(ctx, machine) -> None:
    machine.device, machine.power = BootDevice(BootTarget.DISK), Power.ON
    with pytest.raises(HostError) as caught:
        keep_boot(ctx, spec(), 1, guid=OTHER)
    assert caught.value.fault is HostFault.NOT_OURS
    assert (machine.device, machine.acts) == (BootDevice(BootTarget.DISK), [])
    assert keep_boot(ctx, spec(), 1, guid=GUID).guid == GUID
    assert keep_boot(ctx, spec(), 1).guid == GUID, "learnt where it was not known"


@pytest.mark.parametrize("state", list(Power))
def test_a_bmc_found_elsewhere_switches_nothing(ctx, machine, records, state) -> None:
    machine.power, machine.device = state, PXE_ONCE
    assert keep_power(ctx, spec(), records, moved=True) == state.value
    assert (machine.acts, machine.device) == ([], PXE_ONCE)


def test_within_a_life_a_network_boot_that_waits_cycles_nothing(ctx, machine, records) -> None:
    machine.power, machine.device = Power.ON, PXE_ONCE
    assert keep_power(ctx, spec(), records, moved=False) == "on"
    assert machine.acts == []
    assert keep_power(ctx, spec(power=PowerState.OFF), records, moved=False) == "off"
    assert machine.acts == ["soft off"]


def test_a_network_boot_that_somebody_left_does_not_install_a_host_that_was_off(ctx, machine, records) -> None:
    machine.device = PXE_ONCE
    keep_power(ctx, spec(), records, moved=False)
    assert machine.acts == ["on"]
    machine.power, machine.device = Power.OFF, PXE_ONCE
    records.note_boot("n1", "g1", installing=True)
    keep_power(ctx, spec(), records, moved=False)
    assert machine.acts == ["on", "on", "installs"]


def test_another_machine_at_the_bmcs_address_is_not_installed(ctx, machine, records) -> None:
    machine.power, machine.device = Power.ON, BootDevice(BootTarget.DISK)
    with pytest.raises(HostError, match="belongs to another machine than before"):
        disarm_boot(ctx, spec(), records, installed=1, superseded=True, guid=OTHER)
    disarm_boot(ctx, spec(), records, installed=1, superseded=False, guid=OTHER)
    assert (machine.device, machine.acts) == (BootDevice(BootTarget.DISK), [])


def test_the_old_metal_is_switched_off_and_forgotten(ctx, machine, records) -> None:
    machine.power, machine.device = Power.ON, PXE_ONCE
    records.write("n1", HostRecord(1, machine_id="m1", host_key="k"))
    disarm_boot(replaced(ctx), spec(), records, installed=1, superseded=True, guid=GUID)
    assert (machine.acts, machine.power) == (["soft off"], Power.OFF)
    assert records.read("n1") is None


@pytest.mark.parametrize("what", ["another machine answers", "the address is another host's", "it is the new one's"])
def test_a_machine_that_is_not_known_to_be_the_old_one_is_left_alone(ctx, machine, records, what) -> None:
    machine.power = Power.ON
    run, guid = replaced(ctx), GUID
    if what == "another machine answers":
        guid = OTHER
    elif what == "the address is another host's":
        run = replace(stands(ctx, "n7", BMC), _replaced={"n1"})
    else:
        run, guid = replace(stands(ctx, "n1", BMC), _replaced={"n1"}), ""
    disarm_boot(run, spec(), records, installed=1, superseded=True, guid=guid)
    assert (machine.acts, machine.power) == ([], Power.ON)


def test_an_old_bmc_that_is_dead_stops_nothing(ctx, machine, records) -> None:
    machine.silent = True
    disarm_boot(replaced(ctx), spec(), records, installed=1, superseded=True, guid=GUID)
    with pytest.raises(BmcError):
        disarm_boot(ctx, spec(), records, installed=1, superseded=True, guid=GUID)


@pytest.mark.parametrize("fault", [HostFault.HOST_KEY, HostFault.UNREACHABLE, HostFault.AUTH])
def test_a_life_on_metal_that_is_gone_ends_without_it(ctx, records, monkeypatch, fault) -> None:
    def refuse(*args, **kwargs):
        raise HostError("no", fault=fault, host="n1")

    monkeypatch.setattr("metalswarm.machine.lifecycle.release_host", refuse)
    records.write("n1", HostRecord(1, machine_id="m1", host_key="k"))
    ready = ReadySpec("n1", OWNER, (), 5, 1, 1, generation=1, incarnation="g1")
    more = {"machine_id": "m1", "wipe": False, "bmc": None, "lost": False}
    end_incarnation(replaced(ctx), ACCESS, ready, records, **more)
    assert records.read("n1") is None
    with pytest.raises(HostError):
        end_incarnation(ctx, ACCESS, ready, records, **more)


@pytest.fixture
def moved(ctx, machine):
    """A run in which the state has another GUID than the BMC at the host's address."""
    machine.power = Power.ON
    return replace(stands(ctx, "n1", BMC), known_guid=lambda host: OTHER)


def test_another_machine_is_not_switched_when_the_host_leaves_or_drifts(moved, machine, records) -> None:
    release_power(moved, spec(), OnLeave.OFF)
    with pytest.raises(HostError, match="so it is not reinstalled"):
        release_power(moved, spec(), OnLeave.REINSTALL)
    with pytest.raises(HostError, match="belongs to another machine"):
        keep_power(moved, spec(power=PowerState.OFF), records, moved=False)
    assert (machine.acts, machine.device.target) == ([], BootTarget.DEFAULT)
    release_power(replace(moved, known_guid=lambda host: GUID), spec(), OnLeave.OFF)
    assert machine.acts == ["soft off"]


def test_a_recovery_does_not_switch_another_machine_off(moved, machine) -> None:
    with pytest.raises(HostError, match="belongs to another machine"):
        recover._fence(moved, "n1")
    assert machine.acts == []


def test_the_power_of_another_machine_proves_nothing(moved, machine) -> None:
    machine.power = Power.OFF
    assert (recover._power(moved, "n1"), is_off(moved, BMC)) == ("", False)
    own = replace(moved, known_guid=lambda host: GUID)
    assert (recover._power(own, "n1"), is_off(own, BMC)) == ("off", True)


def test_a_resumed_run_changes_nothing_on_another_machine(moved, machine, records) -> None:
    with pytest.raises(HostError, match="belongs to another machine"):
        reach_power(moved, spec(power=PowerState.OFF), records)
    with pytest.raises(HostError, match="belongs to another machine"):
        settle_restore(moved, spec(power_restore=PowerRestore.ON))
    assert machine.acts == []


@pytest.mark.parametrize("seen", ["", "00" * 16, "serial:AB12"])
def test_a_bmc_that_no_longer_reports_its_guid_reinstalls_nothing(moved, machine, seen) -> None:
    machine.guid = seen
    with pytest.raises(HostError, match="no longer reports the GUID"):
        release_power(moved, spec(), OnLeave.REINSTALL)
    assert machine.acts == []


def test_without_the_state_a_bmc_with_a_guid_is_not_switched(moved, machine) -> None:
    def unreadable(host):
        raise SettingsError(["pulumi stack export: access denied"])

    with pytest.raises(HostError, match="unknown whether the BMC") as caught:
        release_power(replace(moved, known_guid=unreadable), spec(), OnLeave.OFF)
    assert (caught.value.seen, machine.acts) == ("pulumi stack export: access denied", [])
