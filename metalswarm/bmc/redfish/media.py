"""Virtual CD drives of a system (DSP0268, `VirtualMedia`)."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from pathlib import PurePosixPath
from typing import Any

from metalswarm.bmc.errors import AGAIN, OTHER_METHOD, RESTART, Unlicensed, advice, failure
from metalswarm.bmc.quirks import Treatment
from metalswarm.bmc.redfish.auth import needs_license
from metalswarm.bmc.redfish.changes import etag_of
from metalswarm.bmc.redfish.connection import RedfishConnection, patch
from metalswarm.bmc.redfish.http import Answer, object_at
from metalswarm.bmc.redfish.systems import link_to, member_paths
from metalswarm.errors import BmcError, BmcFault
from metalswarm.wait import Pending, wait_until

_INSERT, _EJECT = "InsertMedia", "EjectMedia"
_ATTEMPTS = 6  # of a request that the BMC refuses for the moment
_PAUSE = 3.0
_SHOWS_WITHIN = 60.0  # seconds until an accepted change must be visible
_NOT_FOUND = 404


@dataclass(frozen=True)
class _Drive:
    path: str
    shown: Mapping[str, Any]
    etag: str

    def __str__(self) -> str:
        return self.path.removeprefix("/redfish/v1/")

    @property
    def is_optical(self) -> bool:
        kinds = self.shown.get("MediaTypes")
        return isinstance(kinds, list) and ("CD" in kinds or "DVD" in kinds)

    @property
    def is_loaded(self) -> bool:
        return self.shown.get("Inserted") is True

    def holds(self, name: str) -> bool:
        """Return True if the name of its medium contains this text, or if the BMC does not show the name."""
        shown = f"{self.shown.get('Image') or ''}{self.shown.get('ImageName') or ''}"
        return self.is_loaded and (name in shown or not shown)

    def target(self, action: str) -> str:
        """Return the path of an action. Empty if the drive lacks it."""
        return str(object_at(self.shown, "Actions", f"#VirtualMedia.{action}").get("target") or "")


def _demanded(answer: Answer, url: str) -> dict[str, object]:
    """Return the optional parameters that a refusal names. Some BMCs require what others refuse."""
    groups: tuple[dict[str, object], ...] = (
        {"TransferProtocolType": url.partition(":")[0].upper()},
        {"TransferMethod": "Stream"},
        {"UserName": "none", "Password": "none"},
        {"Inserted": True},
        {"WriteProtected": True},
    )
    named = (group for group in groups if any(name.encode() in answer.body for name in group))
    return {name: value for group in named for name, value in group.items()}


def _has_several_servers(manager: Mapping[str, Any]) -> bool:
    servers = object_at(manager, "Links").get("ManagerForServers")
    return isinstance(servers, list) and len(servers) > 1


class RedfishMedia:
    """Implementation of :class:`metalswarm.bmc.interface.VirtualMedia`."""

    def __init__(self, connection: RedfishConnection, system: Mapping[str, Any], treatment: Treatment) -> None:
        self._connection = connection
        self._address = connection.address
        self._system = system
        self._treatment = treatment

    def check(self) -> None:
        if not self._paths:
            raise failure(
                self._address,
                BmcFault.COMMAND,
                "has no virtual CD drive for this server",
                next_step=advice(
                    f"enable virtual media on the BMC's web page {{page}}, which may need a license. {OTHER_METHOD}",
                    self._address,
                ),
            )

    def insert(self, url: str) -> None:
        self.check()
        name = PurePosixPath(url).stem
        self._connection.conceal(name)
        # The firmware could boot another drive's medium. A drive that looks empty may still be connected.
        for path in self._paths:
            self._empty(self._read(path))
        tried: list[str] = []
        for path in self._paths[:1] if self._treatment.first_drive_only else self._paths:
            if self._load(path, url, name, tried):
                return
        server = "/".join(url.split("/")[:3])
        raise failure(
            self._address,
            BmcFault.COMMAND,
            f"does not insert a virtual CD from {server}",
            tried=tried,
            next_step=f"allow connections from the BMC to {server}, then {AGAIN}. If BMCs reach the boot host at "
            "another address, or only over HTTPS, set `boot.media_url` in the stack file",
        )

    def eject(self, name: str) -> None:
        for drive in map(self._read, self._paths):
            if drive.holds(name):
                self._empty(drive)

    @cached_property
    def _paths(self) -> list[str]:
        """The optical drives, in the order in which they are tried."""
        try:
            drives = [self._read(path) for path in dict.fromkeys(self._listed())]
        except Unlicensed as error:
            raise self._unlicensed(error.seen) from None
        drives.sort(key=lambda drive: not drive.target(_INSERT))
        return [drive.path for drive in drives if drive.is_optical]

    def _listed(self) -> Iterator[str]:
        """Yield the drives of the system, then those of its manager, unless other servers share them."""
        path = link_to(self._system, "Links", "ManagedBy")
        manager = self._connection.get(path).json() if path else {}
        owners = [self._system] if _has_several_servers(manager) else [self._system, manager]
        for collection in filter(None, (link_to(owner, "VirtualMedia") for owner in owners)):
            try:
                yield from sorted(member_paths(self._connection, collection))
            except BmcError as error:
                if error.code != _NOT_FOUND:
                    raise

    def _read(self, path: str) -> _Drive:
        answer = self._connection.get(path)
        return _Drive(path, answer.json(), etag_of(answer))

    def _load(self, path: str, url: str, name: str, tried: list[str]) -> bool:
        """Insert the medium, and read it back. Return False if this drive does not take it."""
        drive = self._read(path)
        body: dict[str, object] = {"Image": url} if drive.target(_INSERT) else {"Image": url, "Inserted": True}
        attempts = _ATTEMPTS
        while attempts:
            answer = self._send(drive, _INSERT, body, tried)
            if answer is not None and answer.ok:
                return self._shows(path, name, tried)
            if answer is not None and (more := _demanded(answer, url)).keys() - body.keys():
                body |= more
                continue
            if not self._pause_after(answer):
                return False
            if self._read(path).holds(name):
                return True
            attempts -= 1
        return False

    def _empty(self, drive: _Drive) -> None:
        """Eject the medium, and read that back. An empty drive may refuse it."""
        has_action = bool(drive.target(_EJECT))
        if not (has_action or drive.is_loaded):
            return
        tried: list[str] = []
        for _ in range(_ATTEMPTS):
            answer = self._send(drive, _EJECT, {} if has_action else {"Image": None, "Inserted": False}, tried)
            if not drive.is_loaded or not self._read(drive.path).is_loaded:
                return
            if not self._pause_after(answer):
                break
        if not self._shows(drive.path, "", tried):
            cure = (
                f"disconnect the virtual media on the BMC's web page {{page}}, then {AGAIN}. If that fails, {RESTART}"
            )
            what = f"does not eject the medium of {drive}"
            raise failure(self._address, BmcFault.NOT_APPLIED, what, tried=tried, next_step=advice(cure, self._address))

    def _send(self, drive: _Drive, action: str, body: Mapping[str, object], tried: list[str]) -> Answer | None:
        """Call an action, or change the properties of a drive that lacks it. None if the answer is lost."""
        connection, what = self._connection, f"{action} of {drive}"
        try:
            if target := drive.target(action):
                answer = connection.request("POST", target, f"call {what}", body=body, repeatable=False)
            else:
                answer = patch(connection, "virtual CD", lambda: (body, drive.path, self._read(drive.path).etag), tried)
        except Unlicensed as error:
            raise self._unlicensed(error.seen) from None
        except BmcError as error:
            if error.fault is not BmcFault.TIMEOUT or connection.deadline.passed:
                raise
            tried.append(f"{what}: no answer")
            return None
        if needs_license(answer):
            raise self._unlicensed(connection.describe(answer))
        tried.append(f"{what}: {connection.describe(answer)}")
        return answer

    def _pause_after(self, answer: Answer | None) -> bool:
        """Pause if the request may succeed later. Return False if the answer is final, or no time is left."""
        asked = _PAUSE if answer is None else self._connection.retry_after(answer)
        deadline = self._connection.deadline
        if asked is None or max(asked, _PAUSE) >= deadline.remaining:
            return False
        deadline.run.pause(max(asked, _PAUSE), host=self._address.host)
        return True

    def _shows(self, path: str, name: str, tried: list[str]) -> bool:
        """Wait until a drive holds the medium with this name, or none if the name is empty."""

        def probe() -> bool | Pending:
            drive = self._read(path)
            is_done = drive.holds(name) if name else not drive.is_loaded
            return is_done or Pending(f"{drive} {'has its former medium' if drive.is_loaded else 'is empty'}", False)

        state, deadline = "inserted" if name else "ejected", self._connection.deadline.within(_SHOWS_WITHIN)
        if wait_until(f"its virtual CD is {state}", probe, deadline=deadline, host=self._address.host):
            return True
        tried.append(f"read back for {deadline}: not {state}")
        return False

    def _unlicensed(self, seen: str | None) -> BmcError:
        cure = advice(f"install the license on the BMC's web page {{page}}. {OTHER_METHOD}", self._address)
        return failure(self._address, BmcFault.COMMAND, "needs a license for virtual media", seen=seen, next_step=cure)
