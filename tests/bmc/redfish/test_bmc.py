"""Power and boot override over Redfish as states to reach, on a small BMC with faults."""

import threading
from contextlib import contextmanager

import pytest

from lab.redfish.behaviour import Etag, Mode
from lab.redfish.resources import SystemSpec, documents
from metalswarm.bmc.interface import BmcIdentity, BootDevice, BootTarget, Power
from metalswarm.errors import BmcError, BmcFault, Cancelled
from metalswarm.wait import Run
from tests.waiting import hurried

PATCH = {"method": "PATCH"}
RESET = {"method": "POST", "path": "Reset$"}
TARGETS = [target for target in BootTarget if target not in (BootTarget.REMOTE, BootTarget.DEFAULT)]


@pytest.fixture
def opened(redfish, at, make_pool):
    """(responder, bmc) with the given behaviour, for one block."""

    @contextmanager
    def _opened(seconds=60.0, run=None, **how):
        responder = redfish(**how)
        pool = make_pool(timeout=60)
        with pool.open(at(responder), deadline=(run or Run()).deadline(seconds)) as bmc:
            bmc.read()  # uses up the look that opened it, so that what a test changes is seen
            yield responder, bmc

    return _opened


def test_on_and_off_act_once_and_then_not_at_all(opened):
    with opened() as (responder, bmc):
        for _ in range(2):
            bmc.power_on()
            assert bmc.power() is Power.ON
        for _ in range(2):
            bmc.power_off(soft=0)
            assert bmc.power() is Power.OFF
        bmc.power_on()
        bmc.power_cycle()
        bmc.power_off(soft=5)
        assert responder.machine.executed == ["On", "ForceOff", "On", "ForceOff", "On", "GracefulShutdown"]


def test_409_on_the_state_that_is_held_already_is_success(opened):
    """Somebody else switches it on between our look and our command."""
    with opened() as (responder, bmc):
        responder.machine.state, responder.machine.shown = "On", ["Off"]
        bmc.power_on()
        assert responder.asked("POST", "Reset$") == 1
        assert responder.machine.executed == []


@pytest.mark.parametrize("status", [400, 500])
def test_a_refusal_that_was_carried_out_all_the_same_is_success(opened, status):
    with opened() as (responder, bmc):
        responder.fault({"match": RESET, "action": "apply", "status": status, "count": 1})
        bmc.power_on()
        responder.fault({"match": PATCH, "action": "apply", "status": status, "count": 1})
        bmc.set_boot_device(BootTarget.PXE, once=True, efi=None)
        assert bmc.boot_device().target is BootTarget.PXE
        assert responder.machine.executed == ["On"]


def test_an_acceptance_that_was_not_carried_out_is_found_out(opened):
    with opened(seconds=600, run=hurried()) as (responder, bmc):
        responder.fault({"match": RESET, "action": "ignore"})
        with pytest.raises(BmcError) as caught:
            bmc.power_on()
        assert caught.value.fault is BmcFault.NOT_APPLIED
        assert "On: HTTP 204" in str(caught.value)


@pytest.mark.parametrize("action_info", [False, True])
def test_reset_types_are_taken_from_what_the_bmc_offers(opened, action_info):
    tree = documents([SystemSpec()], action_info=action_info)
    reset = tree["/redfish/v1/Systems/1"]["Actions"]["#ComputerSystem.Reset"]
    offered = ["ForceOn", "ForceOff", "PushPowerButton"]
    if action_info:
        tree["/redfish/v1/Systems/1/ResetActionInfo"]["Parameters"][0]["AllowableValues"] = offered
    else:
        reset["ResetType@Redfish.AllowableValues"] = offered
    with opened(tree=tree) as (responder, bmc):
        bmc.power_on()
        bmc.power_off(soft=5)
        assert responder.machine.executed == ["ForceOn", "ForceOff"]


def test_a_reset_that_is_not_offered_is_not_sent_and_named(opened):
    tree = documents([SystemSpec()])
    tree["/redfish/v1/Systems/1"]["Actions"]["#ComputerSystem.Reset"]["ResetType@Redfish.AllowableValues"] = ["Nmi"]
    with opened(tree=tree) as (responder, bmc):
        with pytest.raises(BmcError, match=r"not offered by this BMC \(it offers Nmi\)") as caught:
            bmc.power_on()
        assert caught.value.fault is BmcFault.COMMAND
        assert responder.asked("POST") == responder.asked("POST", "Sessions")


def test_paused_is_an_error_with_a_plan_and_off_gets_through(opened):
    with opened() as (responder, bmc):
        responder.machine.state = "Paused"
        for ask in (bmc.power, bmc.power_on):
            with pytest.raises(BmcError, match="Paused, neither on nor off") as caught:
                ask()
            assert "console" in caught.value.next_step
        assert responder.machine.executed == []
        bmc.power_cycle()
        assert responder.machine.executed == ["ForceOff", "On"]


def test_a_state_that_is_not_in_the_standard_is_an_error_too(opened):
    with opened() as (responder, bmc):
        responder.machine.state = "Hibernating"
        with pytest.raises(BmcError, match="Hibernating"):
            bmc.power()


def test_states_on_their_way_are_waited_for(opened):
    with opened() as (responder, bmc):
        responder.machine.state, responder.machine.shown = "On", ["PoweringOn"]
        bmc.power_on()
        responder.machine.state, responder.machine.shown = "Off", ["PoweringOff"]
        assert bmc.power() is Power.OFF
        responder.machine.state, responder.machine.shown = "Off", ["PoweringOff"]
        bmc.power_off(soft=5)
        responder.machine.state, responder.machine.shown = "Off", ["PoweringOff"]
        bmc.power_on()  # an "on" that comes before off is true would be lost
        assert responder.machine.executed == ["On"]


def test_a_lost_answer_to_a_reset_is_settled_by_reading_the_state(opened):
    with opened() as (responder, bmc):
        responder.fault({"match": RESET, "action": "lose", "count": 1})
        bmc.power_on()
        assert responder.machine.executed == ["On"]


def test_a_reset_that_hangs_is_not_sent_twice_when_it_was_carried_out(opened):
    with opened(seconds=200, run=hurried()) as (responder, bmc):
        responder.fault({"match": RESET, "action": "hang", "count": 1})
        responder.machine.shown = ["Off"]
        responder.machine.state = "On"
        bmc.power_on()
        assert responder.asked("POST", "Reset$") == 1


@pytest.mark.parametrize("once", [True, False])
@pytest.mark.parametrize("settings", [True, False])
def test_boot_device_is_set_and_read_back(opened, once, settings):
    with opened(seconds=60, tree=documents([SystemSpec()], settings=settings)) as (responder, bmc):
        for target in TARGETS:
            for efi in (True, False):
                bmc.set_boot_device(target, once=once, efi=efi)
                seen = bmc.boot_device()
                assert (seen.target, seen.once) == (target, once)
                assert seen.efi or not efi
        bmc.set_boot_device(BootTarget.DEFAULT, once=False, efi=None)
        assert bmc.boot_device() == BootDevice(BootTarget.DEFAULT)
        assert responder.machine.override["BootSourceOverrideEnabled"] == "Disabled"


def test_a_change_goes_to_the_future_state_address_where_the_system_names_one(opened):
    with opened(tree=documents([SystemSpec()], settings=True)) as (responder, bmc):
        bmc.set_boot_device(BootTarget.PXE, once=True, efi=None)
        assert responder.asked("PATCH", "/Systems/1/SD$") == responder.asked("PATCH") == 1


def test_a_settings_resource_without_a_boot_override_is_left_alone(opened):
    tree = documents([SystemSpec()], settings=True)
    tree["/redfish/v1/Systems/1/SD"]["Boot"] = {"BootOrder": []}
    with opened(tree=tree) as (responder, bmc):
        bmc.set_boot_device(BootTarget.PXE, once=True, efi=None)
        assert responder.asked("PATCH", "/Systems/1$") == responder.asked("PATCH") == 1


def test_an_override_that_is_accepted_and_not_kept_is_found_out_and_power_left_alone(opened):
    with opened(seconds=600, run=hurried()) as (responder, bmc):
        responder.fault({"match": PATCH, "action": "ignore"})
        with pytest.raises(BmcError) as caught:
            bmc.set_boot_device(BootTarget.PXE, once=True, efi=None)
        assert caught.value.fault is BmcFault.NOT_APPLIED
        assert " ".join(caught.value.tried).count("read back default") == 3
        assert "tried: 3x boot override" in str(caught.value)
        assert responder.machine.executed == []


def test_an_override_lost_once_is_set_again(opened):
    with opened(seconds=600, run=hurried()) as (responder, bmc):
        responder.fault({"match": PATCH, "action": "ignore", "count": 1})
        bmc.set_boot_device(BootTarget.PXE, once=True, efi=None)
        assert bmc.boot_device().once


def test_once_that_became_lasting_is_found_out(opened):
    """What is asked for once and shown as lasting would install for ever."""
    with opened(seconds=600, run=hurried()) as (responder, bmc):
        keep = responder.machine.set_boot
        responder.machine.set_boot = lambda o: keep({**o, "BootSourceOverrideEnabled": "Continuous"})
        with pytest.raises(BmcError, match=r"did not store boot device pxe \(once") as caught:
            bmc.set_boot_device(BootTarget.PXE, once=True, efi=None)
        assert "read back pxe (lasting" in str(caught.value)


@pytest.mark.parametrize("etag", list(Etag))
def test_every_kind_of_etag_is_served(opened, etag):
    with opened(etag=etag) as (_, bmc):
        for target in (BootTarget.PXE, BootTarget.DISK):
            bmc.set_boot_device(target, once=False, efi=None)
            assert bmc.boot_device().target is target


def test_an_etag_that_changed_meanwhile_is_read_anew_once(opened):
    with opened(etag=Etag.REQUIRED) as (responder, bmc):
        responder.fault({"match": PATCH, "action": "answer", "status": 412, "count": 1})
        bmc.set_boot_device(BootTarget.PXE, once=True, efi=None)
        assert responder.asked("PATCH") == 2


@pytest.mark.parametrize("efi", [None, True, False])
def test_a_bmc_that_demands_the_boot_mode_gets_the_present_one_or_the_wanted_one(opened, efi):
    """ASRock Rack and AMI refuse an override without it."""
    with opened(mode=Mode.REQUIRED) as (responder, bmc):
        bmc.set_boot_device(BootTarget.PXE, once=True, efi=efi)
        assert responder.machine.override["BootSourceOverrideMode"] == ("Legacy" if efi is False else "UEFI")
        bmc.set_boot_device(BootTarget.DEFAULT, once=False, efi=None)
        assert bmc.boot_device().target is BootTarget.DEFAULT


def test_a_bmc_without_a_boot_mode_is_asked_for_none_and_has_uefi(opened):
    tree = documents([SystemSpec()])
    tree["/redfish/v1/Systems/1"]["Boot"]["BootSourceOverrideEnabled"] = "Disabled"  # shows what it has, and no mode
    with opened(mode=Mode.REFUSED, tree=tree) as (_, bmc):
        bmc.set_boot_device(BootTarget.PXE, once=True, efi=True)
        assert bmc.boot_device() == BootDevice(BootTarget.PXE, once=True, efi=None)
        with pytest.raises(BmcError, match="Only the boot mode differs"):
            bmc.set_boot_device(BootTarget.PXE, once=True, efi=False)


def test_a_bmc_without_a_lasting_boot_device_is_told_the_way_out(opened):
    tree = documents([SystemSpec()])
    tree["/redfish/v1/Systems/1"]["Boot"]["BootSourceOverrideEnabled@Redfish.AllowableValues"] = ["Once", "Disabled"]
    with opened(tree=tree) as (responder, bmc):
        with pytest.raises(BmcError, match="Continuous is not among Once, Disabled") as caught:
            bmc.set_boot_device(BootTarget.DISK, once=False, efi=None)
        assert "boot order" in caught.value.next_step
        assert "boot_device: default" in caught.value.next_step
        assert responder.asked("PATCH") == 0


def test_a_pending_http_boot_is_a_network_boot_but_not_the_wanted_one(opened):
    with opened() as (responder, bmc):
        responder.machine.override |= {"BootSourceOverrideEnabled": "Once", "BootSourceOverrideTarget": "UefiHttp"}
        assert bmc.boot_device().installs
        bmc.set_boot_device(BootTarget.PXE, once=True, efi=None)
        assert responder.machine.override["BootSourceOverrideTarget"] == "Pxe"


def test_a_target_that_is_not_offered_is_not_asked_for(opened):
    tree = documents([SystemSpec()])
    tree["/redfish/v1/Systems/1"]["Boot"]["BootSourceOverrideTarget@Redfish.AllowableValues"] = ["Hdd", "Cd"]
    with opened(tree=tree) as (responder, bmc):
        with pytest.raises(BmcError, match="Pxe is not among Hdd, Cd"):
            bmc.set_boot_device(BootTarget.PXE, once=True, efi=None)
        assert responder.asked("PATCH") == 0


def test_identity_and_guid(opened):
    with opened() as (_, bmc):
        assert bmc.identity() == BmcIdentity("Metalswarm Lab", "Small BMC", "1.2.3")
        assert bmc.guid() == "uuid:4c4c4544-0042-4b10-8056-b7c04f4a3132"


def test_a_uuid_that_nobody_set_gives_way_to_the_serial(opened):
    for serial, guid in (("S1", "serial:S1"), ("", "")):
        empty = SystemSpec(uuid="00000000-0000-0000-0000-000000000000", serial=serial)
        with opened(tree=documents([empty])) as (_, bmc):
            assert bmc.guid() == guid


def test_cancel_ends_a_wait_for_an_answer(opened):
    run = Run()
    with opened(seconds=60, run=run) as (responder, bmc):
        responder.fault({"match": {"path": "Systems/1"}, "action": "hang"})
        threading.Timer(0.3, run.cancel.set).start()
        with pytest.raises(Cancelled):
            bmc.power_on()
