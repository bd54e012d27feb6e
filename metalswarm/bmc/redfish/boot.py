"""Boot override of a ComputerSystem (DSP0268, `Boot`)."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Protocol

from metalswarm.bmc.errors import AGAIN, MAY_INSTALL, RESTART, LastingOnly, advice, failure
from metalswarm.bmc.interface import BootDevice, BootTarget
from metalswarm.bmc.quirks import BootMode, Treatment
from metalswarm.bmc.redfish.auth import describe
from metalswarm.bmc.redfish.changes import store
from metalswarm.bmc.redfish.connection import RedfishConnection, patch
from metalswarm.bmc.redfish.http import Answer
from metalswarm.errors import BmcError, BmcFault, Cancelled

_TARGETS = {
    BootTarget.PXE: "Pxe",
    BootTarget.DISK: "Hdd",
    BootTarget.SAFE: "Utilities",
    BootTarget.DIAGNOSTICS: "Diags",
    BootTarget.OPTICAL: "Cd",
    BootTarget.SETUP: "BiosSetup",
    BootTarget.USB: "Usb",
}

_MEANINGS = {word: target for target, word in _TARGETS.items()} | {
    "None": BootTarget.DEFAULT,
    "UsbCd": BootTarget.OPTICAL,
    "Floppy": BootTarget.USB,
    "UefiHttp": BootTarget.PXE,
    "UefiShell": BootTarget.SAFE,
    "RemoteDrive": BootTarget.REMOTE,
    "UefiTarget": BootTarget.REMOTE,
    "UefiBootNext": BootTarget.REMOTE,
    "SDCard": BootTarget.REMOTE,
    "Recovery": BootTarget.REMOTE,
}
_ALLOWABLE = "BootSourceOverrideTarget@Redfish.AllowableValues"
_ENABLED = "BootSourceOverrideEnabled"
_ENABLED_ALLOWABLE = f"{_ENABLED}@Redfish.AllowableValues"
_MODE = "BootSourceOverrideMode"
_MODE_ALLOWABLE = "BootSourceOverrideMode@Redfish.AllowableValues"
_UEFI, _LEGACY = "UEFI", "Legacy"

Override = dict[str, str]


def refused_target(boot: Mapping[str, Any], override: Override) -> str | None:
    """Explain why the BMC's lists do not allow an override. None if they do."""
    for key, listed in (
        ("BootSourceOverrideTarget", _ALLOWABLE),
        (_ENABLED, _ENABLED_ALLOWABLE),
        (_MODE, _MODE_ALLOWABLE),
    ):
        offered, wanted = boot.get(listed), override.get(key)
        # The lists may omit the values that disable an override.
        if isinstance(offered, list) and offered and wanted and wanted not in ("None", "Disabled", *map(str, offered)):
            return f"{key} {wanted} is not among {', '.join(map(str, offered))}"
    return None


def encode_override(
    device: BootDevice, boot: Mapping[str, Any], treatment: Treatment, *, whole: bool = False, first_mode: str = ""
) -> Override:
    """Encode the override as properties to write.

    The mode is sent only if it changes, because some BMCs refuse a mode that is set already.

    :param boot: the current `Boot` object. Its mode is kept, and its lists select the target's name.
    :param whole: send the mode also if it does not change, because some BMCs demand all properties.
    :param first_mode: the mode to keep, if an earlier attempt may have changed that of `boot`.
    :raises ValueError: the target cannot be set.
    """
    if device.target is BootTarget.DEFAULT:
        override = {
            "BootSourceOverrideEnabled": "Disabled",
            "BootSourceOverrideTarget": treatment.cleared_target,
        }
    elif device.target not in _TARGETS:
        raise ValueError(f"boot target {device.target} cannot be set; allowed: default, {', '.join(_TARGETS)}")
    else:
        word = _TARGETS[device.target]
        offered = boot.get(_ALLOWABLE)
        if device.target is BootTarget.OPTICAL and isinstance(offered, list) and treatment.optical in offered:
            word = treatment.optical
        override = {
            "BootSourceOverrideEnabled": "Once" if device.once else "Continuous",
            "BootSourceOverrideTarget": word,
        }
    shown = str(boot.get(_MODE) or "")
    mode = _asked_mode(device) or first_mode or shown
    # A BMC without this property refuses it.
    has_mode = shown or _MODE_ALLOWABLE in boot
    if has_mode and mode and (whole or treatment.boot_mode is BootMode.SEND or mode != shown):
        override[_MODE] = mode
    return override


def decode_override(boot: Mapping[str, Any]) -> BootDevice:
    """Decode the current override.

    :raises ValueError: a value that the standard does not have.
    """
    enabled, word = str(boot.get("BootSourceOverrideEnabled") or "Disabled"), boot.get("BootSourceOverrideTarget")
    if enabled not in ("Disabled", "Once", "Continuous"):
        raise ValueError(f"BootSourceOverrideEnabled is {enabled!r}")
    if enabled == "Disabled" or word in (None, "None"):
        return BootDevice(BootTarget.DEFAULT)
    target = _MEANINGS.get(str(word))
    if target is None:
        raise ValueError(f"BootSourceOverrideTarget is {word!r}")
    efi = boot[_MODE] == _UEFI if boot.get(_MODE) else None
    return BootDevice(target, once=enabled == "Once", efi=efi, http=word == "UefiHttp")


def fits(seen: BootDevice, wanted: BootDevice) -> bool:
    """Return True if the override that was read back fits. If no mode was requested, any mode fits."""
    if wanted.target is BootTarget.DEFAULT:
        return seen.target is BootTarget.DEFAULT
    return (seen.target, seen.once, seen.http) == (wanted.target, wanted.once, False) and seen.has_mode(wanted.efi)


def _asked_mode(device: BootDevice) -> str | None:
    """Return the requested boot mode. None if not requested or without an override."""
    if device.target is BootTarget.DEFAULT or device.efi is None:
        return None
    return _UEFI if device.efi else _LEGACY


class _Boot(Protocol):
    def boot_device(self) -> BootDevice: ...

    def read_boot(self) -> tuple[dict[str, Any], str, str]: ...


def set_override(bmc: _Boot, connection: RedfishConnection, wanted: BootDevice, treatment: Treatment) -> None:
    """Set the boot override and read it back. A network boot that fails is undone, because it could erase the server.

    :raises BmcError: NOT_APPLIED: accepted but not stored. COMMAND: refused or not offered by this BMC.
    """
    original: dict[str, Any] = {}
    try:
        _store(bmc, connection, wanted, treatment, original)
    except (BmcError, Cancelled) as error:
        if wanted.target is BootTarget.PXE and original and not _restore(bmc, connection, original, treatment):
            error.next_step = f"{error.next_step}. {advice(MAY_INSTALL, connection.address)}"
        raise


def _store(
    bmc: _Boot, connection: RedfishConnection, wanted: BootDevice, treatment: Treatment, original: dict[str, Any]
) -> None:
    """Write the override until it reads back. For `original`, see :func:`_write`."""

    def is_final(shown: BootDevice) -> bool:
        changed = bool(original) and shown != decode_override(original)
        return fits(shown, wanted) or (changed and _became_lasting(shown, wanted))

    tried: list[str] = []
    seen, answer = store(
        connection,
        "boot override",
        wanted,
        look=bmc.boot_device,
        fits=is_final,
        write=lambda: _write(bmc, connection, wanted, treatment, tried, original),
        tried=tried,
    )
    if fits(seen, wanted):
        return
    refused = answer is not None and not answer.ok
    raise failure(
        connection.address,
        BmcFault.COMMAND if refused else BmcFault.NOT_APPLIED,
        f"{'refuses' if refused else 'did not store'} boot device {wanted}",
        tried=tried,
        seen=f"boot device {seen}",
        code=answer.status if answer is not None else None,
        next_step=advice(_hint(seen, wanted, describe(answer) if answer else ""), connection.address),
        kind=LastingOnly if _became_lasting(seen, wanted) else BmcError,
    )


def _became_lasting(seen: BootDevice, wanted: BootDevice) -> bool:
    may_install = wanted.once and wanted.target in (BootTarget.PXE, BootTarget.OPTICAL)
    return may_install and fits(seen, replace(wanted, once=False))


def _restore(bmc: _Boot, connection: RedfishConnection, original: dict[str, Any], treatment: Treatment) -> bool:
    """Write the original override and boot mode again, if they have changed. Return False if that fails."""
    former = decode_override(original)
    if former.target is BootTarget.REMOTE or former.http:  # cannot be set
        former = BootDevice(BootTarget.DEFAULT)
    try:
        with connection.cleaning_up():
            if bmc.read_boot()[0].get(_MODE) != original.get(_MODE):
                _write(bmc, connection, former, treatment, [], original)
            _store(bmc, connection, replace(former, efi=None), treatment, original)
    except BmcError:
        return False
    return True


def _write(
    bmc: _Boot,
    connection: RedfishConnection,
    wanted: BootDevice,
    treatment: Treatment,
    tried: list[str],
    original: dict[str, Any],
) -> Answer:
    """Write the override. If the BMC refuses it without the boot mode, write it with the present mode.

    :param original: receives the `Boot` object from before the first attempt.
    """

    def override(*, whole: bool) -> tuple[dict[str, Any], str, str]:
        boot, path, tag = bmc.read_boot()
        first_mode = str(original.get(_MODE) or "")
        try:
            encoded = encode_override(wanted, boot, treatment, whole=whole, first_mode=first_mode)
        except ValueError as error:
            raise _not_offered(connection, wanted, str(error)) from None
        if (reason := refused_target(boot, encoded)) is not None:
            raise _not_offered(connection, wanted, reason)
        if not original:
            original.update(boot)
        sent.append(encoded)
        return {"Boot": encoded}, path, tag

    sent: list[Override] = []
    answer = patch(connection, "boot override", lambda: override(whole=False), tried)
    if answer.ok or connection.retry_after(answer) is not None or _MODE in sent[-1]:
        return answer
    boot, _, _ = bmc.read_boot()
    if _MODE not in encode_override(wanted, boot, treatment, whole=True) or fits(bmc.boot_device(), wanted):
        return answer
    tried.append(f"boot override {wanted} without {_MODE}: {describe(answer)}")
    return patch(connection, "boot override", lambda: override(whole=True), tried)


def _hint(seen: BootDevice, wanted: BootDevice, answer: str) -> str:
    unchanged = "The machine's power was not changed"
    by_hand = (
        "set the boot mode in the machine's firmware, and remove `boot_mode` of {host} and of its pool from the stack "
        "file"
    )
    if wanted.efi is not None and replace(seen, efi=wanted.efi) == wanted:
        return f"{by_hand}. Only the boot mode differs. {unchanged}"
    if _became_lasting(seen, wanted):
        return (
            "set `hosts.{host}.bmc.protocol: ipmi` in the inventory, or let the boot service install the host (`boot` "
            f"and `system`). This BMC has no override for a single boot, so every start would install it. {unchanged}"
        )
    if _MODE in answer:
        cure = "set `hosts.{host}.boot_mode: uefi` in the stack file" if wanted.efi is None else by_hand
        return f"{cure}, because the BMC refuses {_MODE}. {unchanged}"
    return f"{RESTART}, then {AGAIN}. {unchanged}"


def _not_offered(connection: RedfishConnection, wanted: BootDevice, reason: str) -> BmcError:
    way_out = "set `hosts.{host}.bmc.protocol: ipmi` in the inventory, or update the BMC's firmware"
    if not wanted.once and reason.startswith(_ENABLED):
        way_out = (
            "set `hosts.{host}.boot_device: default` in the stack file, because this BMC has no lasting boot device. "
            f"Put {wanted.target} first in the boot order of the machine's firmware"
        )
    return failure(
        connection.address,
        BmcFault.COMMAND,
        f"does not offer boot device {wanted}",
        seen=reason,
        next_step=advice(f"{way_out}. Nothing was changed", connection.address),
    )
