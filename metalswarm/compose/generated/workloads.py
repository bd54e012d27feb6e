"""The Docker stack `workloads`: a Compose file made from the key `workloads` of a cluster's settings."""

import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from metalswarm.compose.source import Source
from metalswarm.compose.syntax.document import write_document
from metalswarm.compose.syntax.names import WORKLOADS, volume_name
from metalswarm.compose.syntax.variables import escape
from metalswarm.settings.problems import Problems
from metalswarm.settings.spec import ClusterSpec

_MOUNT = r"([^:]+):(/[^:]*)(?::(ro|rw))?"

Entry = dict[str, Any]


def translate_workloads(
    cluster: ClusterSpec, root: Path, values: Mapping[str, str], problems: Problems
) -> Source | None:
    """Return the Docker stack, or None after adding a problem.

    Networks, volumes, secrets and configs have the names in Docker that they had before there were Docker stacks.

    :param root: the project's folder.
    :param values: secrets by profile.
    """
    before = len(problems.lines)
    place = f"clusters.{cluster.name}.workloads"
    document = dict(cluster.workloads)
    attached: dict[str, bytes] = {}
    for kind in ("secrets", "configs"):
        for name, entry in (document.get(kind) or {}).items():
            where, written = f"{place}.{kind}.{name}", entry or {}
            try:
                if written.get("file"):
                    attached[f"{kind}/{name}"] = (root / str(written["file"])).read_bytes()
                elif "content" in written:
                    attached[f"{kind}/{name}"] = str(written["content"]).encode()
                elif not written:
                    attached[f"{kind}/{name}"] = values[name].encode()
            except OSError as error:
                what, allowed = f"cannot be read ({error.strerror})", "a path relative to the project's directory"
                problems.add(f"{where}.file", what, allowed, value=written["file"])
            except KeyError:
                problems.add(where, "has no value", f"the secret metalswarm:secret-{name}")
    if len(problems.lines) > before:
        return None
    document |= {
        kind: {name: convert(name, dict(entry or {})) for name, entry in (document.get(kind) or {}).items()}
        for kind, convert in (("networks", _network), ("volumes", _volume), ("services", _service))
    }
    for path in attached:
        kind, _, name = path.partition("/")
        entry = document[kind][name] or {}
        kept = {key: value for key, value in entry.items() if key != "content"}
        document[kind] = {**document[kind], name: {"name": name, **kept, "file": f"./{path}"}}
    return Source(WORKLOADS, {"workloads.json": write_document(escape(document))}, attached, place=place)


def _network(name: str, network: Entry) -> Entry:
    if network.get("external"):
        return network
    if network.pop("encrypted", False):
        network["driver_opts"] = {**network.get("driver_opts", {}), "encrypted": ""}
    if subnet := network.pop("subnet", None):
        network["ipam"] = {"config": [{"subnet": subnet}]}
    return {"name": name, **network}


def _volume(name: str, volume: Entry) -> Entry:
    if volume.get("external"):
        return volume
    return {"name": volume_name(name, volume.get("driver") or "local", volume.get("driver_opts") or {}), **volume}


def _service(_: str, service: Entry) -> Entry:
    if isinstance(mounts := service.get("volumes"), list):
        service["volumes"] = [_mount(mount) for mount in mounts]
    deploy = dict(service.get("deploy") or {})
    if placement := dict(deploy.get("placement") or {}):
        if spread := placement.pop("spread", None):
            placement["preferences"] = [{"spread": label} for label in spread]
        deploy["placement"] = placement
    # Before there were Docker stacks, these were labels of the service.
    if labels := {**service.get("labels", {}), **deploy.get("labels", {})}:
        deploy["labels"] = labels
    return {**service, "deploy": deploy}


def _mount(mount: Any) -> Any:
    # Docker would read the volume in v:/data as a drive of Windows.
    if isinstance(mount, str) and (found := re.fullmatch(_MOUNT, mount)):
        mount = {"source": found[1], "target": found[2], "read_only": found[3] == "ro"}
    if isinstance(mount, Mapping) and "type" not in mount:
        kind = "bind" if str(mount.get("source", "")).startswith("/") else "volume"
        return {"type": kind, **mount}
    return mount
