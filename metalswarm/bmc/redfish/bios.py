"""BIOS attributes of a system (DSP0268, Bios) and their pending values (DSP0266, "Settings resource")."""

from collections.abc import Mapping
from functools import cached_property
from typing import Any

from metalswarm.bmc.errors import AGAIN, RESTART, advice, failure
from metalswarm.bmc.interface import BiosValue
from metalswarm.bmc.quirks import Treatment
from metalswarm.bmc.redfish.auth import describe, names_any
from metalswarm.bmc.redfish.changes import etag_of, store
from metalswarm.bmc.redfish.connection import RedfishConnection, patch
from metalswarm.bmc.redfish.http import Answer, object_at
from metalswarm.bmc.redfish.systems import link_to
from metalswarm.errors import BUSY_CODES, BmcError, BmcFault

_SETTINGS, _ON_RESET = "@Redfish.Settings", "OnReset"
_NAME = "pending BIOS settings"
_NOT_FOUND = (404, 405)


class RedfishBios:
    """Implementation of :class:`metalswarm.bmc.interface.Bios`.

    :param path: of the system's Bios resource.
    """

    def __init__(self, connection: RedfishConnection, path: str, treatment: Treatment) -> None:
        self._connection = connection
        self._path = path
        self._treatment = treatment

    @cached_property
    def _resource(self) -> dict[str, Any]:
        return self._connection.get(self._path).json()

    @property
    def _settings(self) -> str:
        name = self._treatment.bios_settings
        unlinked = f"{self._path.rstrip('/')}/{name}" if name else ""
        return link_to(self._resource, _SETTINGS, "SettingsObject") or unlinked

    @property
    def writable(self) -> bool:
        return bool(self._settings)

    def current(self) -> dict[str, BiosValue | None]:
        return _attributes(self._resource)

    def stage(self, wanted: Mapping[str, BiosValue]) -> None:
        tried: list[str] = []
        missing, answer = store(
            self._connection,
            _NAME,
            _listed(wanted),
            look=lambda: self._missing(wanted)[0],
            fits=lambda changes: not changes,
            write=lambda: patch(self._connection, _NAME, lambda: self._change(wanted), tried),
            tried=tried,
        )
        if missing and answer is not None:
            raise self._failure(missing, answer, tried)

    def _missing(self, wanted: Mapping[str, BiosValue]) -> tuple[dict[str, BiosValue], str]:
        """Return the wanted values that the next boot would not set, and the ETag of the pending ones."""
        answer = self._connection.request("GET", self._settings, f"read {self._settings}")
        # Some BMCs create the resource with the first pending value.
        if not answer.ok and answer.status not in _NOT_FOUND:
            raise self._connection.refusal(answer, f"does not return {self._settings}")
        # It lists all attributes, or only the changed ones.
        coming = self.current() | _attributes(answer.json())
        missing = {name: value for name, value in wanted.items() if coming.get(name) != value}
        return missing, etag_of(answer) if answer.ok else ""

    def _change(self, wanted: Mapping[str, BiosValue]) -> tuple[Mapping[str, Any], str, str]:
        missing, tag = self._missing(wanted)
        body: dict[str, Any] = {"Attributes": missing}
        offered = object_at(self._resource, _SETTINGS).get("SupportedApplyTimes")
        if isinstance(offered, list) and _ON_RESET in offered:
            body["@Redfish.SettingsApplyTime"] = {"ApplyTime": _ON_RESET}
        return body, self._settings, tag

    def _failure(self, missing: Mapping[str, BiosValue], answer: Answer, tried: list[str]) -> BmcError:
        address, listed = self._connection.address, _listed(missing)
        fault, what = BmcFault.COMMAND, f"refuses the BIOS settings {listed}"
        step = (
            "correct `bios` for {host} in the stack file. The BMC's web page {page} shows the allowed values. A "
            "setting may be read-only, or depend on another one"
        )
        if answer.ok:
            fault, what = BmcFault.NOT_APPLIED, f"accepts the BIOS settings {listed}, but does not show them as pending"
            step += f". If the values are allowed, {RESTART}"
        elif names_any(answer, self._treatment.bios_pending):
            what += ", because other BIOS changes are pending"
            step = f"delete the pending BIOS job on the BMC's web page {{page}}, then {AGAIN}. To apply that job "
            step += "instead, reboot {host}"
        elif self._connection.retry_after(answer) is not None:
            fault = BmcFault.TIMEOUT if answer.status in BUSY_CODES else fault
            what, step = (
                f"cannot change the BIOS settings {listed} now",
                f"wait until {{host}} has booted, then {AGAIN}",
            )
        elif answer.status in _NOT_FOUND:
            what = f"takes no changes of BIOS settings at {self._settings}: {listed}"
            step = "change them in the server's BIOS setup, or update the BMC's firmware"
        code = None if answer.ok else answer.status
        return failure(
            address, fault, what, tried=tried, seen=describe(answer), code=code, next_step=advice(step, address)
        )


def _attributes(resource: Mapping[str, Any]) -> dict[str, BiosValue | None]:
    items = object_at(resource, "Attributes").items()
    return {name: value if isinstance(value, str | int) else None for name, value in items}


def _listed(values: Mapping[str, BiosValue]) -> str:
    return ", ".join(f"{name}: {value}" for name, value in values.items())
