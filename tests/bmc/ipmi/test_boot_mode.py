"""UEFI or legacy asked for over both protocols: what goes over the wire, and a BMC that does not keep it."""

import pytest

from lab.bmc.chassis import BootFlags
from lab.redfish.behaviour import Mode
from lab.redfish.resources import SystemSpec, documents
from metalswarm.bmc.interface import BootDevice, BootTarget
from metalswarm.bmc.quirks import BOOK, BootMode, Treatment
from metalswarm.bmc.redfish.boot import decode_override, encode_override, fits
from metalswarm.errors import BmcError, BmcFault
from metalswarm.wait import Run
from tests.bmc.ipmi.conftest import address_of
from tests.bmc.redfish.conftest import at, certificate, make_pool, redfish  # noqa: F401
from tests.bmc.redfish.test_bmc import hurried

_VALID, _UEFI_BIT = 0x80, 0x20
SHOWN = {"BootSourceOverrideMode": "Legacy"}


@pytest.mark.parametrize(("efi", "first"), [(True, "a0"), (False, "80"), (None, "80")])
def test_the_flag_over_ipmi_byte_for_byte(start, pool, driver, efi, first) -> None:
    """IPMI 2.0, table 28-14, parameter 5: bit 5 of the first byte is the mode, and there is none for "either"."""
    responder = start()
    with pool.open(address_of(responder, driver), deadline=Run().deadline(20)) as bmc:
        bmc.set_boot_device(BootTarget.PXE, once=True, efi=efi)
        assert responder.flags.hex() == f"{first}04000000"
        assert bmc.boot_device() == BootDevice(BootTarget.PXE, once=True, efi=bool(efi))


@pytest.mark.parametrize(
    ("last", "sent"),
    [("e008000000", "a0"), ("2004000000", "a0"), ("0004000000", "80"), ("0000000000", "80")],
)
def test_without_a_mode_ipmi_repeats_that_of_the_last_boot_flags(start, pool, driver, last, sent) -> None:
    responder = start()
    responder.flags = bytes.fromhex(last)
    with pool.open(address_of(responder, driver), deadline=Run().deadline(20)) as bmc:
        bmc.set_boot_device(BootTarget.PXE, once=True, efi=None)
    assert responder.flags.hex() == f"{sent}04000000"


@pytest.mark.parametrize(
    ("efi", "change", "next_step"),
    [
        (True, lambda first: first & ~_UEFI_BIT, "remove `boot_mode` of n1 and of its pool from the stack file"),
        (False, lambda first: first | _UEFI_BIT, "set `hosts.n1.boot_mode: uefi` in the stack file"),
        (
            True,
            lambda first: first & ~_VALID,
            "restart the BMC on its web page https://127.0.0.1, or unplug the server",
        ),
    ],
)
def test_a_mode_that_is_not_kept_over_ipmi_is_found_out_and_its_cure_named(
    start, pool, driver, efi, change, next_step
) -> None:
    responder = start()
    kept = responder.memory.set_flags

    def keep(flags: bytes, *, lasting: bool) -> None:
        kept(bytes((change(flags[0]), *flags[1:])), lasting=lasting)

    responder.memory.set_flags = keep
    with pool.open(address_of(responder, driver), deadline=hurried().deadline(600)) as bmc:
        with pytest.raises(BmcError) as caught:
            bmc.set_boot_device(BootTarget.PXE, once=True, efi=efi)
        assert bmc.boot_device().target is BootTarget.DEFAULT, "the refused network boot is taken back"
        bmc.set_boot_device(BootTarget.DEFAULT, once=False, efi=efi)
    assert caught.value.fault is BmcFault.NOT_APPLIED
    assert next_step in caught.value.next_step
    assert "power was not changed" in caught.value.next_step
    assert responder.executed == []
    assert BootFlags(responder.flags).data == bytes((change(0), 0, 0, 0, 0))


@pytest.mark.parametrize(
    ("rule", "efi", "sent"),
    [
        (BootMode.IF_NEEDED, True, "UEFI"),
        (BootMode.IF_NEEDED, False, None),  # the present mode, which some BMCs refuse
        (BootMode.IF_NEEDED, None, None),
        (BootMode.SEND, True, "UEFI"),
        (BootMode.SEND, None, "Legacy"),
    ],
)
def test_the_mode_over_redfish_as_the_family_wants_it(rule, efi, sent) -> None:
    body = encode_override(BootDevice(BootTarget.PXE, True, efi), SHOWN, Treatment(boot_mode=rule))
    assert body == {
        "BootSourceOverrideEnabled": "Once",
        "BootSourceOverrideTarget": "Pxe",
        **({"BootSourceOverrideMode": sent} if sent else {}),
    }
    cleared = encode_override(BootDevice(BootTarget.DEFAULT), SHOWN, BOOK)
    assert "BootSourceOverrideMode" not in cleared


@pytest.mark.parametrize(
    ("shown", "fitting"), [("UEFI", {True, None}), ("Legacy", {False, None}), (None, {True, None})]
)
def test_a_mode_that_is_asked_for_has_to_be_shown_by_a_bmc_that_has_one(shown, fitting) -> None:
    boot = {"BootSourceOverrideEnabled": "Once", "BootSourceOverrideTarget": "Pxe", "BootSourceOverrideMode": shown}
    seen = decode_override(boot)
    assert {efi for efi in (True, False, None) if fits(seen, BootDevice(BootTarget.PXE, True, efi))} == fitting


def test_over_redfish_a_mode_is_set_kept_or_an_error_with_its_cure(redfish, at, make_pool) -> None:  # noqa: F811
    def ask(responder, efi: bool | None) -> None:
        with make_pool(timeout=60).open(at(responder), deadline=hurried().deadline(600)) as bmc:
            bmc.set_boot_device(BootTarget.PXE, once=True, efi=efi)

    taken = redfish()
    for efi, word in ((False, "Legacy"), (True, "UEFI"), (None, "UEFI")):
        ask(taken, efi)
        assert taken.machine.override["BootSourceOverrideMode"] == word

    refusing = redfish(mode=Mode.REFUSED)
    with pytest.raises(BmcError, match="read only property") as caught:
        ask(refusing, False)
    assert "remove `boot_mode` of n1 and of its pool from the stack file" in caught.value.next_step
    ask(refusing, None)
    ask(refusing, True)

    dropping = redfish()
    keep = dropping.machine.set_boot
    dropping.machine.set_boot = lambda override: keep({**override, "BootSourceOverrideMode": "Legacy"})
    with pytest.raises(BmcError, match="did not store boot device") as caught:
        ask(dropping, True)
    assert caught.value.next_step.startswith(
        "set the boot mode in the machine's firmware, and remove `boot_mode` of n1"
    )
    assert "Only the boot mode differs" in caught.value.next_step
    assert dropping.machine.executed == []

    tree = documents([SystemSpec()])
    tree["/redfish/v1/Systems/1"]["Boot"]["BootSourceOverrideMode@Redfish.AllowableValues"] = ["UEFI"]
    only = redfish(tree=tree)
    with pytest.raises(BmcError, match="BootSourceOverrideMode Legacy is not among UEFI"):
        ask(only, False)
    assert only.asked("PATCH") == 0
