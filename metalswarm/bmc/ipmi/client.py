"""BMC over IPMI."""

from collections.abc import Iterator
from dataclasses import replace
from functools import cached_property

from metalswarm.bmc.errors import AGAIN, MAY_INSTALL, RESTART, advice, failure, other_policy
from metalswarm.bmc.interface import BmcIdentity, BootDevice, BootTarget, Event, Health, Part, Power, Versions, worst
from metalswarm.bmc.ipmi import commands as bootflags
from metalswarm.bmc.ipmi.commands import (
    GET_CHASSIS_STATUS,
    GET_DEVICE_ID,
    GET_DEVICE_ID_BYTES,
    NO_COMMAND,
    NOT_NOW,
    DeviceId,
    chassis_control,
    decode_device_id,
    decode_power,
    describe,
    require,
    spell_guid,
)
from metalswarm.bmc.ipmi.connection import IpmiConnection
from metalswarm.bmc.ipmi.mailbox import read_mailbox, write_mailbox
from metalswarm.bmc.power import RETRY, ChassisControl, Outcome, switch_cycle, switch_off, switch_on
from metalswarm.bmc.quirks import Device, Treatment, manufacturer_name, treatment_of
from metalswarm.bmc.rmcp.packets import Request
from metalswarm.errors import BmcError, BmcFault
from metalswarm.settings.spec import PowerRestore

# pyghmi loads slowly, and updates do not need it.
lazy from metalswarm.bmc.ipmi.fru import read_fru
lazy from metalswarm.bmc.ipmi.health import Sensors

_SET_POLICY = 0x06
# Values of Set Power Restore Policy, and of bits 6:5 of the chassis status.
_NUMBERS = {PowerRestore.OFF: 0, PowerRestore.PREVIOUS: 1, PowerRestore.ON: 2}
_POLICIES = {number: policy for policy, number in _NUMBERS.items()}
_ATTEMPTS = 3
_SETTLE = 1.0
_CHASSIS, _IDENTIFY = 0x00, 0x04
# The longest time that every BMC takes. Lighting the LED without an end is optional.
_IDENTIFY_SECONDS = 255


def decode_restore(data: bytes) -> PowerRestore | None:
    """Decode the policy from the data of Get Chassis Status. None if the BMC reports it as unknown."""
    return _POLICIES.get(data[0] >> 5 & 0x03)


def set_restore_request(policy: PowerRestore) -> Request:
    return Request(0x00, _SET_POLICY, bytes((_NUMBERS[policy],)))


def decode_supported(data: bytes) -> tuple[PowerRestore, ...]:
    """List the policies that a BMC supports, from its answer to a set."""
    return tuple(policy for policy, number in _NUMBERS.items() if data[0] >> number & 1)


_BOOT_ATTEMPTS = 3
_PRIVILEGE, _UNSPECIFIED = 0xD4, 0xFF
_OVER_REDFISH = "If the BMC has Redfish, `hosts.{host}.bmc.protocol: redfish` in the inventory may work"


class IpmiBmc:
    """Implementation of :class:`metalswarm.bmc.interface.Bmc`. Made by the pool; used by one thread at a time.

    :param connection: opened by :meth:`open`.
    """

    reads_sensors = True

    def __init__(self, connection: IpmiConnection) -> None:
        self._connection = connection
        self.address = connection.address

    def open(self) -> None:
        """Log in.

        :raises BmcError: see :meth:`IpmiConnection.open`.
        """
        self._connection.open()

    def power(self) -> Power:
        return self.read()

    def power_on(self) -> None:
        switch_on(self, self._connection.deadline)

    def power_off(self, *, soft: float) -> None:
        switch_off(self, self._connection.deadline, soft=soft)

    def power_cycle(self) -> None:
        switch_cycle(self, self._connection.deadline)

    def identify(self, *, on: bool) -> None:
        """Light the identify LED for four minutes, or turn it off (IPMI 2.0, section 28.5).

        :raises BmcError: COMMAND: the BMC refuses it.
        """
        what = "Chassis Identify"
        reply = self._connection.request(Request(_CHASSIS, _IDENTIFY, bytes((_IDENTIFY_SECONDS if on else 0,))), what)
        if reply.code:
            raise failure(
                self.address,
                BmcFault.COMMAND,
                "refuses to switch the identify LED",
                tried=[what],
                seen=describe(reply.code),
                code=reply.code,
                next_step=advice("switch the LED on the BMC's web page {page}", self.address),
            )

    def read(self) -> Power:
        """Read the power state."""
        return decode_power(self._connection.obtain(GET_CHASSIS_STATUS, "Get Chassis Status", 1))

    def send(self, action: ChassisControl) -> Outcome:
        """Send one chassis control command.

        :raises BmcError: PRIVILEGE, UNREACHABLE, or a login error; never for a lost answer.
        """
        request = chassis_control(action)
        try:
            reply = self._connection.request(request, str(action))
        except BmcError as error:
            if error.fault is BmcFault.TIMEOUT and not self._connection.deadline.passed:
                return Outcome("no answer", None, RETRY)
            raise
        if reply.code == _PRIVILEGE:
            require(self.address, str(action), reply)
        if reply.code == 0:
            return Outcome("accepted", 0)
        unspecified = reply.code == _UNSPECIFIED
        retry_after = RETRY if unspecified or reply.code in NOT_NOW else None
        return Outcome(f"refused: {describe(reply.code)}", reply.code, retry_after, unspecified)

    def boot_device(self) -> BootDevice:
        data = self._boot_flags()
        try:
            return bootflags.decode_boot_flags(data, self._treatment())
        except ValueError as error:
            raise failure(
                self.address, BmcFault.PROTOCOL, "returned invalid boot flags", seen=f"{error}: {data.hex(' ')}"
            ) from None

    def drops_boot_flags(self) -> bool:
        what = "Get System Boot Options (valid bit clearing)"
        return not bootflags.keeps_boot_flags(self._connection.request(bootflags.GET_VALID_BIT_CLEARING, what))

    def _boot_flags(self) -> bytes:
        return self._connection.obtain(
            bootflags.GET_BOOT_FLAGS, "Get System Boot Options", bootflags.GET_BOOT_FLAGS_BYTES
        )

    def _last_mode(self) -> bool:
        mode = bootflags.last_boot_mode(self._boot_flags())
        if mode is None:
            self._connection.deadline.run.progress(
                f"{self.address.host}: its boot mode is unknown, so a legacy boot is requested. If the server needs "
                f"UEFI, set `hosts.{self.address.host}.boot_mode: uefi` in the stack file"
            )
        return bool(mode)

    def set_boot_device(self, target: BootTarget, *, once: bool, efi: bool | None) -> None:
        wanted = BootDevice(target)
        if target is not BootTarget.DEFAULT:
            # IPMI has one bit for UEFI. Without it the mode is legacy; "either" does not exist.
            wanted = BootDevice(target, once, self._last_mode() if efi is None else efi)
        flags = bootflags.encode_boot_flags(wanted, self._treatment())
        tried: list[str] = []
        seen = wanted
        for _ in range(_BOOT_ATTEMPTS):
            for name, request in bootflags.preparations():
                reply = self._connection.request(request, f"Set System Boot Options ({name})")
                if reply.code:  # optional parameters; the boot flags are read back below
                    tried.append(f"{name}: {describe(reply.code)}")
            self._connection.obtain(bootflags.set_boot_flags(flags), "Set System Boot Options (boot flags)")
            seen = self.boot_device()
            if seen == wanted or (efi is None and replace(seen, efi=wanted.efi) == wanted):
                return
            tried.append(f"boot flags {flags.hex(' ')}: accepted, read back {seen}")
        next_step = _next_step(seen, wanted)
        if seen.target is target is BootTarget.PXE:  # stored in another form, and could erase the server
            try:
                self.set_boot_device(BootTarget.DEFAULT, once=False, efi=None)
            except BmcError:
                next_step += f". {MAY_INSTALL}"
        raise failure(
            self.address,
            BmcFault.NOT_APPLIED,
            f"boot device is not {wanted}",
            tried=tried,
            seen=f"boot device {seen}",
            next_step=advice(next_step, self.address),
        )

    def power_restore(self) -> PowerRestore | None:
        return decode_restore(self._connection.obtain(GET_CHASSIS_STATUS, "Get Chassis Status", 1))

    def set_power_restore(self, policy: PowerRestore) -> None:
        """Set the power restore policy and read it back. Some BMCs need a second attempt.

        :raises BmcError: COMMAND: refused or not supported. NOT_APPLIED: the BMC reports another policy.
        """
        what = "Set Power Restore Policy"
        tried: list[str] = []
        seen = None
        for _ in range(_ATTEMPTS):
            reply = self._connection.request(set_restore_request(policy), what)
            supported = decode_supported(reply.data) if reply.data and not reply.code else ()
            if reply.code in NO_COMMAND:
                raise failure(
                    self.address,
                    BmcFault.COMMAND,
                    "does not support setting the power restore policy over IPMI",
                    tried=[*tried, what],
                    seen=describe(reply.code),
                    code=reply.code,
                    next_step=f"{other_policy(self.address)}. {advice(_OVER_REDFISH, self.address)}",
                )
            if reply.code or (supported and policy not in supported):
                known = f"; supported: {', '.join(supported)}" if supported else ""
                raise failure(
                    self.address,
                    BmcFault.COMMAND,
                    f"refuses the power restore policy {policy}",
                    tried=[*tried, what],
                    seen=f"{describe(reply.code)}{known}",
                    code=reply.code or None,
                    next_step=other_policy(self.address, supported),
                )
            seen = self.power_restore()
            if seen is policy:
                return
            tried.append(f"{what} {policy}: accepted, read back {seen or 'unknown'}")
            self._connection.deadline.run.pause(
                min(_SETTLE, self._connection.deadline.remaining), host=self.address.host
            )
        raise failure(
            self.address,
            BmcFault.NOT_APPLIED,
            f"power restore policy is not {policy}",
            tried=tried,
            seen=f"power restore policy {seen or 'unknown'}",
            next_step=other_policy(self.address),
        )

    def mailbox(self) -> bytes | None:
        return read_mailbox(self._connection)

    def set_mailbox(self, content: bytes) -> bool:
        return write_mailbox(self._connection, content)

    def identity(self) -> BmcIdentity:
        device = self._device
        return BmcIdentity(manufacturer_name(device.manufacturer), f"{device.product:#06x}", device.firmware)

    def raw_answers(self) -> dict[str, object]:
        """Read the answers on which quirks depend, in the format of `tests/recorded`. None identifies the server."""
        requests = {
            "get_device_id": GET_DEVICE_ID,
            "get_chassis_status": GET_CHASSIS_STATUS,
            "get_boot_flags": bootflags.GET_BOOT_FLAGS,
        }
        replies = {name: self._connection.request(request, name) for name, request in requests.items()}
        answers = {name: [reply.data.hex()] for name, reply in replies.items() if not reply.code}
        return {**answers, "refused": {name: reply.code for name, reply in replies.items() if reply.code}}

    def guid(self) -> str:
        return spell_guid(self._connection.guid)

    def health(self) -> Health | None:
        return worst(part.health for part in self._sensors.parts)

    def failing_parts(self) -> Iterator[Part]:
        return (part for part in self._sensors.parts if part.health is not Health.OK)

    def events(self, most: int) -> tuple[Event, ...]:
        return self._sensors.events(most)

    def versions(self) -> Versions:
        # Some vendors use one product id for all models.
        identity, fru = self.identity(), read_fru(self._connection)
        return Versions(f"{identity.manufacturer} {fru.product or identity.product}", "", identity.firmware)

    @cached_property
    def _sensors(self) -> Sensors:
        return Sensors(self._connection)

    @cached_property
    def _device(self) -> DeviceId:
        return decode_device_id(self._connection.obtain(GET_DEVICE_ID, "Get Device ID", GET_DEVICE_ID_BYTES))

    def _treatment(self) -> Treatment:
        device = self._device
        return treatment_of(
            Device(enterprise=device.manufacturer, product=f"{device.product:#06x}", firmware=device.firmware)
        )

    def close(self) -> None:
        self._connection.close()


def _next_step(seen: BootDevice, wanted: BootDevice) -> str:
    """Choose the next step for boot flags that the BMC did not store."""
    if replace(seen, efi=wanted.efi) != wanted:
        return f"{RESTART}, then {AGAIN}. The machine's power was not changed. If it fails again, update the firmware"
    if wanted.efi:
        return (
            "set the boot mode to UEFI in the machine's firmware, and remove `boot_mode` of {host} and of its pool "
            "from the stack file. This BMC ignores the UEFI flag. The machine's power was not changed. " + _OVER_REDFISH
        )
    return (
        "set `hosts.{host}.boot_mode: uefi` in the stack file, because this BMC keeps the UEFI flag. The machine's "
        f"power was not changed. For a legacy boot, set it in the machine's firmware, then {AGAIN}"
    )
