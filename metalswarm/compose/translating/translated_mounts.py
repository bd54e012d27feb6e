"""Translation of what a service mounts: volumes, paths of the hosts, files of this machine, and memory."""

import posixpath
import re
from collections.abc import Mapping, Sequence
from typing import Any

from metalswarm.compose.services.volumes import is_disposable
from metalswarm.compose.translating.translated import LARGEST_CONFIG, TOO_LARGE, Local, LocalFile, Service
from metalswarm.model.labels import MIN_REPLICAS

# Docker mounts each tmpfs like this.
_TMPFS_DEFAULTS = ("", "rw", "noexec", "nosuid", "nodev", "mode=1777")
_OPEN_MODE = re.compile("mode=0?1?777")
_PERMISSIVE_OPTIONS = (
    ("mode", 0o777),
    ("mode", 0o1777),
    ("mode", 1777),
    ("recursive", "enabled"),
    ("recursive", "writable"),
)
_SIZE = re.compile(r"size=(\d+)([kmg]?)", re.IGNORECASE)
PRIVATE_KEY = re.compile(rb"-----BEGIN [A-Z0-9 ]*PRIVATE KEY")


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
        for key in sorted(options.keys() - {"propagation", "nocopy", "size"}):
            if (key, options[key]) in _PERMISSIVE_OPTIONS or key not in ("mode", "recursive"):
                service.ignore(f"{key} of {target}")
            else:
                _refuse_option(service, "volumes", key, target)
        kept = {key: options[key] for key in ("propagation", "nocopy") if key in options}
        kept |= {"size": int(options["size"])} if "size" in options else {}
        same = {key: mount[key] for key in ("type", "source", "target", "read_only") if mount.get(key)}
        service.add("volumes", {**same, **({kind: kept} if kept else {})})


def _refuse_option(service: Service, key: str, option: str, target: str) -> None:
    service.refuse(key, f"has a restriction in `{option}`, which Swarm would drop", "the mount without it", target)


def name_anonymous_volumes(service: Service) -> None:
    """Compose hands an anonymous volume on to the next container. In Swarm, only a named one outlasts its task."""
    for mount in service.settings.get("volumes", ()):
        if mount["type"] != "volume" or "source" in mount or mount.get("read_only"):
            continue
        # Other replicas are refused later.
        has_own_host = service.replicas < 2 or MIN_REPLICAS in service.labels
        if has_own_host and not is_disposable(service.labels, mount["target"]):
            mount["source"] = service.new_volume(mount["target"])


def _local(service: Service, mount: Mapping[str, Any], local: Local) -> None:
    """Make configs of a file, or of the files in a read-only directory. Anything else is data."""
    target, read_only = mount["target"], mount.get("read_only")
    if why := _unfit(local, is_read_only=bool(read_only)):
        service.refuse("volumes", *_explain_unfit(service, mount, local, why), mount["source"])
        return
    if not local.is_directory:
        kind = _attach(service, local.path, target, local.files[""])
        if not read_only:
            service.note(f"{local.path} becomes a {kind}, so {service.name} cannot write to {target}")
        return
    for below, file in local.files.items():
        path = posixpath.join(local.path, below)
        if file.content:
            _attach(service, path, posixpath.join(target, below), file)
        else:
            service.note(f"{path} is left out, because Docker refuses an empty config")
    service.note(f"the files of {local.path} become configs, next to the image's own files in {target}")


def _attach(service: Service, path: str, target: str, file: LocalFile) -> str:
    """Mount a file of this machine. Return `config`, or `secret` for a private key."""
    stack, is_key = service.stack, PRIVATE_KEY.search(file.content)
    kind = "secret" if is_key else "config"
    # The permissions differ between clones, so they must not change the document.
    if is_key or file.is_private:
        service.note(
            f"{path} becomes a {kind} that all users in the container can read. To restrict it, list it in `secrets` "
            "with `uid` and `mode: 0400`"
        )
    section = stack.section(f"{kind}s")
    name = service.free_name(posixpath.basename(target), {*section, *(stack.read.get(f"{kind}s") or ())})
    section[name], stack.attached[path] = {"file": path}, file.content
    service.add(f"{kind}s", {"source": name, "target": target, "mode": 0o555 if file.is_executable else 0o444})
    return kind


def _explain_unfit(service: Service, mount: Mapping[str, Any], local: Local, why: str) -> tuple[str, str]:
    """Return the problem of a path that cannot become configs, and what is allowed."""
    target, read_only = mount["target"], mount.get("read_only")
    on_hosts = "or an absolute path on the hosts"
    looks_like_file = posixpath.splitext(target)[1] not in ("", ".d")
    if local.is_missing and (read_only or looks_like_file):
        return f"is missing: there is no {local.path} on this machine", f"a path that exists here, {on_hosts}"
    what = f"is not on the hosts, and cannot become a config ({why})"
    if "" in local.files:
        return what, f"a small file with content, a named volume for its directory if it holds data, {on_hosts}"
    # Services that share a directory must share its volume, and no other directory may get that volume.
    suggested = service.stack.suggested
    taken = {*suggested.values(), *(service.stack.read.get("volumes") or ())}
    volume = suggested.setdefault(local.path, service.free_name(posixpath.basename(target), taken))
    allowed = f"a named volume (`{volume}:{target}`, and `{volume}:` in the top-level `volumes`), {on_hosts}"
    if local.files and not read_only:
        allowed = f"`:ro` if it holds configuration files, {allowed}"
    if local.is_missing:
        what = "is neither on the hosts nor a file on this machine, and a relative directory cannot hold data"
    return what, allowed


def _unfit(local: Local, *, is_read_only: bool) -> str:
    """Return why a path cannot become configs; empty if it can."""
    sizes = [len(file.content) for file in local.files.values()]
    if local.is_directory and not is_read_only:
        return "it is a writable directory"
    if local.error or not any(sizes):
        return local.error or "it is empty"
    return TOO_LARGE if max(sizes) >= LARGEST_CONFIG else ""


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
            elif option.startswith(("mode=", "size=", "nr_")) and not _OPEN_MODE.fullmatch(option):
                _refuse_option(service, "tmpfs", option.partition("=")[0], target)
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
