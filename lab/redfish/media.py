"""Virtual media of the Redfish BMC, with the deviations of several vendors."""

import urllib.request
from collections.abc import Mapping
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import Any

from lab.redfish.http import Reply, Request, refusal

SYSTEM, MANAGER = "/redfish/v1/Systems/1", "/redfish/v1/Managers/bmc"
FIRST_DEVICE = "ServerBoot.1.FirstBootDevice"

_SECTOR, _DESCRIPTOR = 2048, 16  # ISO 9660


@dataclass
class Drive:
    """A virtual drive.

    :ivar owner: path of the system or manager that lists it.
    :ivar actions: it has the actions. Otherwise it takes a PATCH.
    :ivar refuses: status of each attempt to insert a medium; 0 to take it.
    :ivar boots: the firmware finds its medium.
    :ivar image: URL of its medium; empty for none.
    :ivar stale: media that the next reads show instead.
    """

    id: str = "CD"
    owner: str = SYSTEM
    kinds: tuple[str, ...] = ("CD", "DVD")
    actions: bool = True
    refuses: int = 0
    boots: bool = True
    image: str = ""
    stale: list[str] = field(default_factory=list)

    @property
    def path(self) -> str:
        return f"{self.owner}/VirtualMedia/{self.id}"

    def read(self) -> dict[str, Any]:
        image = self.stale.pop() if self.stale else self.image
        names = ("VirtualMedia.InsertMedia", "VirtualMedia.EjectMedia") if self.actions else ()
        return {
            "@odata.id": self.path,
            "Id": self.id,
            "MediaTypes": self.kinds,
            "Image": image or None,
            "ImageName": image.rpartition("/")[2] or None,
            "Inserted": bool(image),
            "Actions": {f"#{name}": {"target": f"{self.path}/Actions/{name}"} for name in names},
        }


@dataclass
class VirtualMedia:
    """The drives of a BMC. As on the strictest real ones, a medium needs a plain URL, `HEAD` and `Range`.

    :ivar required: parameters that an insertion must have.
    :ivar unknown: parameters that it must not have.
    :ivar lag: number of reads that still show the state before a change.
    :ivar cd_target: boot override that boots the virtual CD; empty if none does.
    :ivar attributes_at: path of the manager's attributes; empty for none.
    """

    drives: list[Drive] = field(default_factory=lambda: [Drive()])
    required: tuple[str, ...] = ()
    unknown: tuple[str, ...] = ()
    lag: int = 0
    cd_target: str = "Cd"
    attributes_at: str = ""
    attributes: dict[str, str] = field(default_factory=lambda: {FIRST_DEVICE: "Normal"})

    def add_to(self, tree: dict[str, dict[str, Any]]) -> None:
        """List the drives in the documents of their owners."""
        for drive in self.drives:
            collection = f"{drive.owner}/VirtualMedia"
            tree[drive.owner]["VirtualMedia"] = {"@odata.id": collection}
            tree.setdefault(collection, {"Members": []})["Members"].append({"@odata.id": drive.path})

    def booted(self, override: Mapping[str, str]) -> str:
        """Return the URL of the medium that UEFI firmware would boot now; empty for none."""
        enabled, target, mode = (override[f"BootSourceOverride{name}"] for name in ("Enabled", "Target", "Mode"))
        wanted = self.attributes[FIRST_DEVICE] == "VCD-DVD" if enabled == "Disabled" else target == self.cd_target
        images = (drive.image for drive in self.drives if drive.boots and {"CD", "DVD"} & {*drive.kinds})
        return next(filter(None, images), "") if wanted and mode == "UEFI" else ""

    def answer(self, path: str, request: Request) -> Reply | None:
        """Serve a request. None if it is for another resource."""
        if path == self.attributes_at:
            self.attributes |= request.body.get("Attributes", {})
            return Reply(HTTPStatus.OK, {"Attributes": self.attributes})
        resource, _, action = path.partition("/Actions/VirtualMedia.")
        drive = next((drive for drive in self.drives if drive.path == resource), None)
        if drive is None:
            return None
        if request.method == "GET":
            return Reply(HTTPStatus.OK, drive.read())
        if (request.method, bool(action)) != (("POST", True) if drive.actions else ("PATCH", False)):
            return refusal(405, "Base.1.8.OperationNotAllowed")
        if request.headers.get("content-length", "0") == "0":
            return refusal(415, "Base.1.8.MalformedJSON")
        if action == "InsertMedia" or request.body.get("Inserted"):
            return self._insert(drive, request.body)
        return self._change(drive, "") if drive.image else refusal(500, "Base.1.8.GeneralError", "Nothing is inserted")

    def _insert(self, drive: Drive, body: Mapping[str, Any]) -> Reply:
        url = str(body["Image"])
        if drive.refuses:
            return refusal(drive.refuses, "Base.1.8.ActionNotSupported")
        if missing := [name for name in self.required if not body.get(name)]:
            return refusal(400, "Base.1.8.ActionParameterMissing", arguments=["InsertMedia", missing[0]])
        if unknown := [name for name in self.unknown if name in body]:
            return refusal(400, "Base.1.8.PropertyUnknown", arguments=unknown)
        if drive.image or drive.stale:
            return refusal(500, "Base.1.8.ResourceInUse")
        if not url.endswith(".iso") or {"?", "="} & {*url}:
            return refusal(400, "Base.1.8.PropertyValueFormatError", f"{url} has a wrong format")
        if not _mounts(url):
            return refusal(500, "Base.1.8.CouldNotEstablishConnection", f"Cannot mount {url}")
        return self._change(drive, url)

    def _change(self, drive: Drive, image: str) -> Reply:
        drive.stale, drive.image = [drive.image] * self.lag, image
        return Reply(HTTPStatus.ACCEPTED if self.lag else HTTPStatus.NO_CONTENT)


def _mounts(url: str) -> bool:
    """Read the size and the first volume descriptor of a medium."""
    opener, first = urllib.request.build_opener(urllib.request.ProxyHandler({})), _DESCRIPTOR * _SECTOR
    part = f"{first}-{first + _SECTOR - 1}"
    try:
        with opener.open(urllib.request.Request(url, method="HEAD"), timeout=30) as head:
            size = head.headers["Content-Length"]
        with opener.open(urllib.request.Request(url, headers={"Range": f"bytes={part}"}), timeout=30) as sector:
            return bool(sector.headers["Content-Range"] == f"bytes {part}/{size}" and sector.read()[1:6] == b"CD001")
    except OSError:
        return False
