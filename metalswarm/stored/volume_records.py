"""The data on a cluster's hosts as the last update or refresh saw it, for commands that contact no host."""

import hashlib
import json
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path

from metalswarm.compose.services.volumes import Consumer
from metalswarm.local.local_files import write_file
from metalswarm.paths import is_dir
from metalswarm.settings.codec import decode, encode
from metalswarm.settings.spec import Fleet


@dataclass(frozen=True)
class Known:
    """Content of a file in the data folder. It can raise a doubt about a silent host, and never ends one.

    :ivar members: result of :func:`digest_members`. It differs if another machine has changed the cluster since.
    :ivar hosts: by bound volume.
    :ivar consumers: services with a bound volume.
    :ivar by_hand: names of the services that are in no Docker stack of the settings.
    :ivar remote: volumes with another driver or mount options.
    :ivar unbound: hosts by the description of data that is not bound.
    :ivar anonymous: paths of anonymous volumes, by service.
    :ivar devices: path of each remote volume whose data is on its host after all.
    :ivar warned: those of `unbound` that have had their warning.
    :ivar homes: by volume, the hosts to which it was bound, until they answer that they have no usable copy.
    :ivar rivals: by volume, the hosts with different copies, until an update has found the current one.
    :ivar replaced: by host, the volumes whose copy there was replaced by a backup, until the host answers without it.
    :ivar replicas: by volume of a service with a minimum, the hosts on which that service has run.
    :ivar image_volumes: the volumes that the services have from their images.
    """

    members: str = ""
    hosts: Mapping[str, str] = field(default_factory=dict)
    consumers: tuple[Consumer, ...] = ()
    by_hand: tuple[str, ...] = ()
    remote: tuple[str, ...] = ()
    unbound: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    anonymous: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    warned: tuple[str, ...] = ()
    devices: Mapping[str, str] = field(default_factory=dict)
    homes: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    rivals: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    replaced: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    replicas: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    image_volumes: Mapping[str, Mapping[str, str]] = field(default_factory=dict)


def digest_members(fleet: Fleet, cluster: str) -> str:
    """Return a digest of the host settings that make volumes move."""
    members = {
        host.name: (host.generation, dict(host.labels), host.is_manager, host.availability, host.given_up)
        for host in fleet.members(cluster)
    }
    return hashlib.sha256(json.dumps(members, sort_keys=True).encode()).hexdigest()[:16]


def _path(fleet: Fleet, cluster: str, root: Path) -> Path:
    return fleet.data(root).records / "volumes" / f"{cluster}.json"


def read_known(fleet: Fleet, cluster: str, root: Path) -> Known:
    """Read the file. Without a readable one, nothing is known, and previews say so.

    :param root: the project's folder.
    """
    try:
        return decode(Known, json.loads(_path(fleet, cluster, root).read_text(encoding="utf-8")))
    except OSError, ValueError:
        return Known()


def count_data(fleet: Fleet, root: Path) -> Counter[str]:
    """Return the number of volumes and writable bind mounts on each host."""
    known = [read_known(fleet, cluster, root) for cluster in fleet.clusters]
    return Counter(host for one in known for hosts in (one.hosts.values(), *one.unbound.values()) for host in hosts)


def forget_homes(fleet: Fleet, cluster: str, root: Path) -> None:
    """Note that a cluster is deleted on purpose, so that its volumes do not hold up a new one."""
    if (known := read_known(fleet, cluster, root)).homes or known.rivals or known.replicas:
        write_known(fleet, cluster, root, replace(known, homes={}, rivals={}, replicas={}))


def write_known(fleet: Fleet, cluster: str, root: Path, known: Known) -> None:
    """Write the file, unless the data folder is missing: a refresh may run without its share."""
    if is_dir(fleet.data(root).path):
        write_file(_path(fleet, cluster, root), json.dumps(encode(known)))
