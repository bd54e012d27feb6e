"""Ownership marker: a file on the host with its owner and incarnation. A reinstall removes it."""

import json
from dataclasses import asdict, dataclass, replace
from enum import StrEnum

from metalswarm.advice import on_host
from metalswarm.errors import HostError, HostFault
from metalswarm.ssh.session import Ssh

MARKER_PATH = "/var/lib/metalswarm/marker.json"
_FORMAT = 1


class MarkerState(StrEnum):
    CLAIMED = "claimed"
    RELEASED = "released"


@dataclass(frozen=True)
class Marker:
    """Content of the ownership marker.

    :ivar owner: `project/stack`.
    :ivar host: inventory name.
    :ivar generation: minimum number of installs by this owner.
    :ivar incarnation: see :func:`metalswarm.machine.spec.generation_of`.
    :ivar wipe: set at release: the owner requires a reinstall.
    :ivar machine_id: machine id of the system that the marker was written for.
    :ivar volumes_of: the stack that the volumes on the host belong to, if that is not `owner`.
    """

    owner: str
    host: str
    generation: int
    incarnation: str
    state: MarkerState
    wipe: bool
    machine_id: str
    volumes_of: str = ""

    @property
    def data_owner(self) -> str:
        return self.volumes_of or self.owner

    def with_data_of(self, stack: str) -> Marker:
        return replace(self, volumes_of="" if stack == self.owner else stack)

    def to_json(self) -> str:
        """Format the file's text: sorted, one key in each line."""
        fields = {key: value for key, value in asdict(self).items() if value or key != "volumes_of"}
        return json.dumps({"format": _FORMAT, **fields}, indent=1, sort_keys=True) + "\n"


def read_marker(ssh: Ssh) -> Marker | None:
    """Read the marker. None if the host has none.

    :raises HostError: NOT_OURS: the marker cannot be read. It then never counts as missing.
    """
    content = ssh.read(MARKER_PATH)
    return None if content is None else parse_marker(content, host=ssh.access.host)


def write_marker(ssh: Ssh, marker: Marker) -> bool:
    """Write the marker atomically. Return True if it changed."""
    return ssh.write(MARKER_PATH, marker.to_json(), mode=0o644)


def parse_marker(content: bytes, *, host: str) -> Marker:
    """Parse a marker. Ignores unknown keys.

    :raises HostError: NOT_OURS: invalid, incomplete, or of a newer format.
    """
    try:
        data = json.loads(content)
        if not isinstance(data, dict):
            raise ValueError("not a map")
        written = data.get("format")
        if written != _FORMAT:
            raise ValueError(f"format {written!r}; this version reads {_FORMAT}")
        owner, generation, wipe = data["owner"], data["generation"], data.get("wipe", False)
        if not isinstance(owner, str) or not owner or isinstance(generation, bool) or not isinstance(generation, int):
            raise ValueError("owner or generation has a wrong type")
        if not isinstance(wipe, bool):
            raise ValueError("wipe has a wrong type")
        return Marker(
            owner=owner,
            host=str(data["host"]),
            generation=generation,
            incarnation=str(data["incarnation"]),
            state=MarkerState(data["state"]),
            wipe=wipe,
            machine_id=str(data["machine_id"]),
            volumes_of=str(data.get("volumes_of", "")),
        )
    except (ValueError, KeyError) as error:
        cause = f"no {error}" if isinstance(error, KeyError) else str(error)
        raise HostError(
            "the host's ownership marker cannot be read, so its owner is unknown",
            fault=HostFault.NOT_OURS,
            host=host,
            tried=[f"read {MARKER_PATH}"],
            seen=f"{cause}; it begins with {content[:80]!r}",
            next_step=f"if no other stack uses the host, run {on_host(host, f'rm {MARKER_PATH}')}. The next run "
            "writes a new marker",
        ) from None
