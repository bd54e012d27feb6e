"""Translation of what a service mounts: volumes, paths of the hosts, files of this machine, and memory."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Collection, Mapping, Sequence
from typing import Any

from metalswarm.compose.translated import Local, Service, Translated
from metalswarm.compose.volumes import ONE_HOST, PINNED, consumers_in

__all__ = ["files", "is_local", "pin_services", "shm_size", "tmpfs", "volumes"]

_LARGEST_CONFIG = 1000 * 1024
# Docker mounts each tmpfs like this.
_TMPFS_DEFAULTS = ("", "rw", "noexec", "nosuid", "nodev", "mode=1777")
_SIZE = re.compile(r"size=(\d+)([kmg]?)", re.IGNORECASE)
_ENGINE = ("/var/run/docker.sock", "/run/docker.sock")


def is_local(mount: Mapping[str, Any]) -> bool:
    """Return True if a mount names a path of this machine, and not one of the hosts."""
    return mount.get("type") == "bind" and not str(mount.get("source", "/")).startswith("/")


def volumes(service: Service, mounts: Sequence[Mapping[str, Any]]) -> None:
    for mount in mounts:
        kind, target = mount["type"], mount["target"]
        options = dict(mount.get(kind) or {})
        options.pop("create_host_path", None)
        if is_local(mount):
            _local(service, mount, service.stack.local[mount["source"]])
            continue
        if kind == "bind" and not mount.get("source"):
            service.refuse("volumes", "is a bind mount without a source", "a path in `source`", target)
            continue
        if kind not in ("bind", "volume", "tmpfs") or "subpath" in options:
            what = "has a subpath" if "subpath" in options else f"has the type {kind}"
            service.refuse(
                "volumes", f"{what}, which `docker stack` lacks", "a whole volume, a bind or a tmpfs", target
            )
            continue
        for key in options.keys() - {"propagation", "nocopy", "size"}:
            service.ignore(f"{key} of {target}")
        kept = {key: options[key] for key in ("propagation", "nocopy") if key in options}
        kept |= {"size": int(options["size"])} if "size" in options else {}
        same = {key: mount[key] for key in ("type", "source", "target", "read_only") if mount.get(key)}
        service.add("volumes", {**same, **({kind: kept} if kept else {})})
        if kind == "volume" and not mount.get("source"):
            service.note(
                f"{target} of {service.name} is an anonymous volume, so each new task starts with an empty one"
            )
        elif mount.get("source") in _ENGINE:
            service.note(f"{service.name} sees only the containers of its own host through {mount['source']}")


def _local(service: Service, mount: Mapping[str, Any], local: Local) -> None:
    """Make configs of a file, or of the files in a read-only directory. Anything else is data."""
    target, read_only = mount["target"], mount.get("read_only")
    if why := _unfit(local, is_read_only=bool(read_only)):
        # Services that share a directory must share its volume, and no other directory may get that volume.
        suggested = service.stack.suggested
        taken = {*suggested.values(), *(service.stack.read.get("volumes") or ())}
        volume = suggested.setdefault(local.path, _free_name(service, target, taken))
        allowed = f"a named volume (`{volume}:{target}`, and `{volume}:` in the top-level `volumes`), "
        allowed += "or an absolute path on the hosts"
        if local.is_directory and local.files and not read_only:
            allowed = f"`:ro` if it holds configuration files, {allowed}"
        what = f"is not on the hosts, and cannot become a config ({why})"
        if local.is_missing and not read_only:
            what = "is neither on the hosts nor a file on this machine, and a relative directory cannot hold data"
        service.refuse("volumes", what, allowed, mount["source"])
        return
    configs = service.stack.section("configs")
    for below, file in local.files.items():
        if not file.content:
            service.note(f"{posixpath.join(local.path, below)} is left out, because Docker refuses an empty config")
            continue
        place = posixpath.join(target, below) if below else target
        name = _free_name(service, place, {*configs, *(service.stack.read.get("configs") or ())})
        path = posixpath.join(local.path, below) if below else local.path
        configs[name], service.stack.attached[path] = {"file": path}, file.content
        service.add("configs", {"source": name, "target": place, "mode": 0o555 if file.is_executable else 0o444})
    if local.is_directory:
        service.note(f"the files of {local.path} become configs, next to those that the image has in {target}")
    elif not read_only:
        service.note(f"{local.path} becomes a config, so {service.name} cannot write to {target}")


def _unfit(local: Local, *, is_read_only: bool) -> str:
    """Return why a path cannot become configs; empty if it can."""
    sizes = [len(file.content) for file in local.files.values()]
    if local.is_directory and not is_read_only:
        return "it is a writable directory"
    if local.error or not any(sizes):
        return local.error or "it is empty"
    return f"a config holds less than {_LARGEST_CONFIG // 1024} KiB" if max(sizes) >= _LARGEST_CONFIG else ""


def _free_name(service: Service, target: str, taken: Collection[str]) -> str:
    first = name = re.sub(r"[^A-Za-z0-9]+", "-", f"{service.name}-{posixpath.basename(target)}").strip("-")
    count = 1
    while name in taken:
        count += 1
        name = f"{first}-{count}"
    return name


def tmpfs(service: Service, given: Sequence[str]) -> None:
    for text in given:
        target, _, options = text.partition(":")
        mount: dict[str, Any] = {"type": "tmpfs", "target": target}
        for option in options.split(","):
            if size := _SIZE.fullmatch(option):
                mount["tmpfs"] = {"size": int(size[1]) * 1024 ** " kmg".index(size[2].lower() or " ")}
            elif option == "ro":
                mount["read_only"] = True
            elif option == "exec":
                what = "has the option exec, but Swarm runs no program from a tmpfs"
                service.refuse("tmpfs", what, "no exec, or a volume", target)
            elif option not in _TMPFS_DEFAULTS:
                service.ignore(f"{option} of {target}")
        service.add("volumes", mount)


def shm_size(service: Service, size: str) -> None:
    # As with Compose, a mount of the user wins.
    mounts = [mount["target"] for mount in service.read.get("volumes") or ()]
    if "/dev/shm" not in (*mounts, *(text.partition(":")[0] for text in service.read.get("tmpfs") or ())):  # noqa: S108
        service.add("volumes", {"type": "tmpfs", "target": "/dev/shm", "tmpfs": {"size": int(size)}})  # noqa: S108


def files(service: Service, kind: str) -> None:
    """Translate the secrets or configs of a service. Newer versions of Compose write the mode as text."""
    for used in service.read[kind]:
        mode = {"mode": int(used["mode"], 8)} if isinstance(used.get("mode"), str) else {}
        service.add(kind, {**used, **mode})


def pin_services(result: Translated, services: Sequence[Service]) -> None:
    """Keep each service with data in a path of its host on that host, unless the file says otherwise."""
    users: dict[str, list[str]] = {}
    for service, one in zip(services, consumers_in(result.stack, result.document), strict=True):
        labels = {**service.keys.get("labels", {}), **service.keys.get("deploy", {}).get("labels", {})}
        paths = [what for what in one.other_data if not what.startswith("anonymous")]
        if PINNED in labels or one.obstacle or not paths or any(map(ONE_HOST.match, one.constraints)):
            continue
        service.at("deploy", "labels")[PINNED] = "true"
        service.note(
            f"{service.name} stays on its first host, which must have the directory of its {' and '.join(paths)}. "
            f'If all hosts share it, add `{PINNED}: "false"` to its `deploy.labels`'
        )
        for path in paths:
            users.setdefault(path, []).append(service.name)
    for service in services:
        for mount in service.keys.get("volumes", ()):
            if service.name not in (names := users.get(f"bind mount {mount.get('source')}", [service.name])):
                names.append(service.name)
    for path, names in users.items():
        if len(names) > 1:
            together = "To keep them together, use a named volume, or constrain them to one `node.hostname`"
            result.notes.append(f"{' and '.join(names)} share the {path}, but may run on different hosts. {together}")
