import pytest

from metalswarm.bmc.interface import BootDevice, BootTarget, Power
from metalswarm.errors import BmcError, HostError, HostFault
from metalswarm.host.marker import MarkerState
from metalswarm.machine.boot import BootResult, arm_boot, boot_again, disarm_boot, keep_boot, lasting_device
from metalswarm.machine.plan import MissingMarker
from metalswarm.machine.power import reach_power
from metalswarm.settings.spec import PowerState
from metalswarm.stored.host_records import HostRecord, HostRecords
from tests.unit.machine.machine import BMC, GUID, marker, spec

PXE_ONCE = BootDevice(BootTarget.PXE, once=True)
DEFAULT = BootDevice(BootTarget.DEFAULT)


def test_a_blank_host_is_armed_and_left_off(ctx, machine, records) -> None:
    assert arm_boot(ctx, spec(blank=True), records) == BootResult("default", 1, GUID, "")
    assert (machine.device, machine.power, machine.acts) == (PXE_ONCE, Power.OFF, [])
    assert records.read("n1") == HostRecord(0, armed="g1", prepared=True)
    assert arm_boot(ctx, spec(blank=True), records) == BootResult("default", 1, GUID, ""), "after a crash: armed again"


def test_a_running_host_of_ours_is_left_alone(ctx, machine, records) -> None:
    machine.power, machine.disk = Power.ON, marker()
    assert arm_boot(ctx, spec(blank=True), records) == BootResult("default", 1, GUID)
    assert (machine.device, machine.acts) == (DEFAULT, [])
    assert records.read("n1") is None


def test_a_raised_generation_is_armed_and_power_is_not_touched(ctx, machine, records) -> None:
    machine.power, machine.disk = Power.ON, marker()
    arm_boot(ctx, spec(generation=2), records)
    assert (machine.device, machine.acts) == (PXE_ONCE, [])


@pytest.mark.parametrize("disk", [marker(owner="lab/dev"), MissingMarker.ABSENT, None])
def test_what_runs_and_is_not_known_to_be_ours_is_refused_untouched(ctx, machine, records, disk) -> None:
    machine.power, machine.disk = Power.ON, disk
    with pytest.raises(HostError) as caught:
        arm_boot(ctx, spec(blank=True), records)
    assert caught.value.fault is HostFault.NOT_OURS
    assert (machine.device, machine.acts, records.read("n1")) == (DEFAULT, [], None)


def test_a_disk_that_answers_a_probe_is_kept(ctx, machine, records) -> None:
    machine.disk = marker()
    assert arm_boot(ctx, spec(), records) == BootResult("default", 1, GUID)
    assert (machine.device, machine.acts) == (DEFAULT, ["on"])
    assert records.read("n1") is None


def test_a_silent_disk_is_erased_only_if_the_inventory_allows_it(ctx, machine, records) -> None:
    with pytest.raises(HostError, match="so its disks may hold data") as refused:
        arm_boot(ctx, spec(), records)
    assert "blank: true" in str(refused.value.next_step)
    assert (machine.device, machine.acts) == (DEFAULT, ["on"])
    arm_boot(ctx, spec(blank=True), records)
    assert machine.device == PXE_ONCE


def test_an_install_that_was_interrupted_is_prepared_again(ctx, machine, records) -> None:
    machine.power = Power.ON
    records.write("n1", HostRecord(0, armed="g1"))
    arm_boot(ctx, spec(), records)
    assert machine.device == PXE_ONCE


def test_another_life_that_was_armed_is_no_leave_to_install_this_one(ctx, machine, records) -> None:
    machine.power = Power.ON
    records.write("n1", HostRecord(0, armed="g0"))
    with pytest.raises(HostError, match="does not answer"):
        arm_boot(ctx, spec(), records)


def test_a_host_that_is_off_is_started_from_its_disk_where_the_ledger_knows_it(ctx, machine, records) -> None:
    records.write("n1", HostRecord(1))
    assert arm_boot(ctx, spec(blank=True), records) == BootResult("default", 1, GUID)
    assert machine.device == DEFAULT


def test_within_a_life_only_a_lasting_device_is_put_back(ctx, machine, records) -> None:
    machine.device = BootDevice(BootTarget.DISK)
    assert keep_boot(ctx, spec(), 1) == BootResult("default", 1, GUID)
    assert machine.device == DEFAULT
    machine.device = PXE_ONCE
    keep_boot(ctx, spec(), 1)
    assert machine.device == PXE_ONCE, "it may be the install that begins this incarnation"


def test_an_install_that_the_host_ignored_is_tried_again(ctx, machine, records) -> None:
    arm_boot(ctx, spec(blank=True), records)
    machine.obeys_pxe = False
    reach_power(ctx, spec(blank=True), records)
    assert machine.shows() is MissingMarker.UNREACHABLE
    machine.obeys_pxe = True
    assert boot_again(ctx, spec(blank=True), records)
    reach_power(ctx, spec(blank=True), records)
    assert machine.acts == ["on", "off", "on", "installs"]
    assert not boot_again(ctx, spec(blank=True), records), "it answers by now"


def test_a_life_ends_with_its_override_and_what_was_known_of_it(ctx, machine, records) -> None:
    machine.device = PXE_ONCE
    records.write("n1", HostRecord(1))
    disarm_boot(ctx, spec(), records, installed=2, superseded=True)
    assert (machine.device, records.read("n1")) == (DEFAULT, HostRecord(2))
    disarm_boot(ctx, spec(), records, installed=2, superseded=False)
    assert records.read("n1") is None


def test_a_bmc_that_is_silent_keeps_a_life_from_ending_unless_the_host_is_lost(ctx, machine, records) -> None:
    machine.silent = True
    records.write("n1", HostRecord(1))
    with pytest.raises(BmcError):
        disarm_boot(ctx, spec(), records, installed=1, superseded=False)
    assert records.read("n1") == HostRecord(1)
    disarm_boot(ctx, spec(lost=True), records, installed=1, superseded=False)
    assert records.read("n1") is None


def test_a_pending_one_shot_is_no_state(ctx, machine) -> None:
    machine.device = PXE_ONCE
    assert lasting_device(ctx, spec(), BMC) == "default"
    machine.device = BootDevice(BootTarget.PXE)
    assert lasting_device(ctx, spec(), BMC) == "pxe"


def test_what_another_owner_released_is_installed_only_where_its_disks_may_go(ctx, machine, records) -> None:
    machine.power, machine.disk = Power.ON, marker(owner="lab/dev", state=MarkerState.RELEASED)
    with pytest.raises(HostError):
        arm_boot(ctx, spec(), records)
    assert arm_boot(ctx, spec(generation=0), records).installed == 0


def test_a_spare_that_is_off_is_not_touched(ctx, machine, records) -> None:
    assert arm_boot(ctx, spec(power=PowerState.OFF), records) == BootResult("default", 0, GUID)
    assert machine.acts == []


@pytest.mark.parametrize(("generation", "device"), [(2, DEFAULT), (1, PXE_ONCE)])
def test_a_host_that_another_workstation_may_have_installed_is_started_before_it_is_erased(
    ctx, machine, records, monkeypatch, generation, device
) -> None:
    records.write("n1", HostRecord(1))
    monkeypatch.setattr(HostRecords, "_confirmed", set())  # as in a later run
    machine.disk = marker(generation=generation)
    assert arm_boot(ctx, spec(generation=2), records).installed == 2
    assert (machine.device, machine.acts) == (device, ["on"])


@pytest.mark.parametrize("power", list(Power))
@pytest.mark.parametrize("disk", [None, MissingMarker.ABSENT])
@pytest.mark.parametrize("record", [HostRecord(1), HostRecord(1, wipe=True), HostRecord(1, armed="g1")])
def test_a_record_of_an_earlier_run_does_not_allow_erasing_an_unknown_system(
    ctx, machine, records, monkeypatch, power, disk, record
) -> None:
    records.write("n1", record)
    monkeypatch.setattr(HostRecords, "_confirmed", set())
    machine.power, machine.disk = power, disk
    with pytest.raises(HostError) as caught:
        arm_boot(ctx, spec(generation=2), records)
    assert (caught.value.fault, machine.device) == (HostFault.NOT_OURS, DEFAULT)
    assert "`hosts.n1.blank: true`" in caught.value.next_step
    machine.power = Power.OFF
    HostRecords._confirmed.clear()
    arm_boot(ctx, spec(generation=2, blank=True), records)
    assert machine.device == PXE_ONCE


def test_a_probe_that_found_another_owner_does_not_count_as_silence_later(ctx, machine, records, monkeypatch) -> None:
    records.write("n1", HostRecord(1))
    machine.disk = marker(owner="lab/dev")
    for _ in range(2):
        monkeypatch.setattr(HostRecords, "_confirmed", set())
        machine.power = Power.OFF
        with pytest.raises(HostError, match="belongs to lab/dev"):
            arm_boot(ctx, spec(generation=2, blank=True), records)
