"""Boot from the virtual CD: by the standard's override, or by attributes of the manager where `Cd` is a real drive."""

from dataclasses import dataclass
from functools import cached_property
from typing import Any, Protocol

from metalswarm.bmc.errors import OTHER_METHOD, LastingOnly, failure
from metalswarm.bmc.interface import BootDevice, BootTarget
from metalswarm.bmc.quirks import Treatment
from metalswarm.bmc.redfish.boot import encode_override, refused_target
from metalswarm.bmc.redfish.changes import etag_of, store
from metalswarm.bmc.redfish.connection import RedfishConnection, patch
from metalswarm.bmc.redfish.http import object_at
from metalswarm.errors import BmcError, BmcFault

_FIRST, _ONCE = "ServerBoot.1.FirstBootDevice", "ServerBoot.1.BootOnce"
_VIRTUAL_CD, _NORMAL = "VCD-DVD", "Normal"


class _System(Protocol):
    def boot_device(self) -> BootDevice: ...

    def set_boot_device(self, target: BootTarget, *, once: bool, efi: bool | None) -> None: ...

    def read_boot(self) -> tuple[dict[str, Any], str, str]: ...


@dataclass
class _CdBoot:
    system: _System
    connection: RedfishConnection

    def is_legacy(self) -> bool:
        return self.system.read_boot()[0].get("BootSourceOverrideMode") == "Legacy"

    def _not_offered(self, reason: str) -> BmcError:
        what, cure = "offers no UEFI boot from a virtual CD", f"update the BMC's firmware. {OTHER_METHOD}"
        return failure(self.connection.address, BmcFault.COMMAND, what, seen=reason, next_step=cure)


@dataclass
class OverrideBoot(_CdBoot):
    """Implementation of :class:`metalswarm.bmc.interface.CdBoot` by the boot override."""

    treatment: Treatment

    def check(self) -> None:
        if (reason := self._refusal(once=True)) and self._refusal(once=False):
            raise self._not_offered(reason)

    def request(self) -> None:
        try:
            self.system.set_boot_device(BootTarget.OPTICAL, once=not self._refusal(once=True), efi=True)
        except LastingOnly:
            self.system.set_boot_device(BootTarget.OPTICAL, once=False, efi=True)

    def withdraw(self) -> None:
        if self.system.boot_device().target is BootTarget.OPTICAL:
            self.system.set_boot_device(BootTarget.DEFAULT, once=False, efi=None)

    def _refusal(self, *, once: bool) -> str | None:
        boot = self.system.read_boot()[0]
        return refused_target(boot, encode_override(BootDevice(BootTarget.OPTICAL, once, True), boot, self.treatment))


@dataclass
class AttributeBoot(_CdBoot):
    """Implementation of :class:`metalswarm.bmc.interface.CdBoot` by the attributes of an iDRAC.

    :ivar manager: its path.
    """

    manager: str

    def check(self) -> None:
        if not self._path:
            raise self._not_offered(f"its manager has no attribute {_FIRST}")
        if self.is_legacy():
            raise failure(
                self.connection.address,
                BmcFault.COMMAND,
                "cannot switch its server from legacy BIOS to UEFI for a virtual CD",
                next_step=f"set the boot mode UEFI in the server's firmware. {OTHER_METHOD}",
            )

    def request(self) -> None:
        self.system.set_boot_device(BootTarget.DEFAULT, once=False, efi=None)
        self._store({_FIRST: _VIRTUAL_CD, _ONCE: "Enabled"})

    def withdraw(self) -> None:
        if self._path and self._first_device(self._path) == _VIRTUAL_CD:
            self._store({_FIRST: _NORMAL})

    @cached_property
    def _path(self) -> str:
        """The resource with the attributes, which depends on the firmware. Empty if there is none."""
        manager = self.manager.rstrip("/")
        paths = (f"{manager}/Oem/Dell/DellAttributes/{manager.rpartition('/')[2]}", f"{manager}/Attributes")
        return next(filter(self._first_device, paths), "")

    def _first_device(self, path: str) -> str:
        """Read the attribute in upper case, because firmware versions spell it differently. Empty if it is missing."""
        answer = self.connection.request("GET", path, f"read {path}")
        if self.connection.retry_after(answer) is not None:
            raise self.connection.refusal(answer, f"does not return {path}")
        return str(object_at(answer.json(), "Attributes").get(_FIRST) or "").upper()

    def _store(self, values: dict[str, str]) -> None:
        connection, path, wanted = self.connection, self._path, values[_FIRST]
        tried: list[str] = []

        def change() -> tuple[dict[str, Any], str, str]:
            return {"Attributes": values}, path, etag_of(connection.get(path))

        seen, _ = store(
            connection,
            _FIRST,
            wanted,
            look=lambda: self._first_device(path),
            fits=lambda shown: shown == wanted.upper(),
            write=lambda: patch(connection, "first boot device", change, tried),
            tried=tried,
        )
        if seen != wanted.upper():
            what = f"did not store the first boot device {wanted}"
            raise failure(connection.address, BmcFault.NOT_APPLIED, what, tried=tried, seen=seen)
