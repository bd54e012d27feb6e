"""Refusals of definitions that Docker would refuse later, after other services have changed."""

import re
from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any

from metalswarm.cluster.preview import names_in_short
from metalswarm.compose.checked import CheckedService, CheckedStack
from metalswarm.compose.source import Fault
from metalswarm.compose.syntax.document import entries
from metalswarm.compose.syntax.variables import WITH_COMPOSE, substitute

# Source of these rules: swarmkit, manager/controlapi and api/validation.
_NAME = re.compile(r"[a-zA-Z0-9](?:[-_]*[a-zA-Z0-9]+)*")
_LONGEST_NAME = 63
_LEAST_MEMORY = 4 * 2**20
_CONTENT_KIB = {"secrets": 500, "configs": 1000}
# Source: distribution/reference.
_IMAGE = re.compile(r"(?:[^/]*[.:A-Z][^/]*/|localhost/)?[a-z0-9][a-z0-9._/-]*(?::\w[\w.-]*)?(?:@\w+:[0-9a-f]+)?")
# Source: moby, libnetwork/drivers. Their networks exist on one host.
_LOCAL_DRIVERS = ("bridge", "host", "ipvlan", "macvlan", "none")


def check_files(stack: CheckedStack) -> None:
    """Check what the files show without their normal form."""
    faults = list(stack.source.faults)
    images: dict[str, bool] = {}
    mounts: dict[tuple[str, str], str] = {}
    for document in stack.documents.values():
        for name, service in entries(document, "services"):
            images[name] = images.get(name, False) or bool(service.get("image"))
            volumes = service.get("volumes")
            for volume in volumes if isinstance(volumes, list) else ():
                source, target = _mount(volume, stack.source.environment)
                mounts[name, target] = source
    for name in (name for name, given in images.items() if not given):
        allowed = "the name of an image that you have built and pushed, or given to the hosts: metalswarm image push"
        stack.refuse(("services", name, "image"), "is missing, and Swarm builds none", allowed)
    for (name, _), source in mounts.items():
        if source.startswith((".", "~")):
            allowed = "`configs` or `secrets` for files, a volume for data, or an absolute path on the hosts"
            if source.startswith(".") and not stack.source.place:
                allowed += f"; {WITH_COMPOSE} makes a config of a file"
            faults.append(Fault(("services", name, "volumes"), "exists only on this machine", allowed, source))
    for fault in _once_per_mount(faults):
        stack.refuse(fault.path, fault.what, fault.allowed, value=fault.value)


def _once_per_mount(faults: Sequence[Fault]) -> Iterator[Fault]:
    """Merge the faults of a mount that several services have, as from a YAML anchor."""
    equal: dict[Fault, list[Fault]] = {}
    for fault in faults:
        is_mount = fault.path[2:] == ("volumes",)
        equal.setdefault(fault._replace(path=()) if is_mount else fault, []).append(fault)
    for first, *repeats in equal.values():
        others = sorted({str(fault.path[1]) for fault in repeats if fault.path != first.path})
        yield first._replace(what=f"{first.what} (also in {names_in_short(others)})") if others else first


def _mount(volume: Any, environment: Mapping[str, str]) -> tuple[str, str]:
    """Return source and target of a mount. The source of a volume is a name."""
    if isinstance(volume, Mapping):
        source = substitute(str(volume.get("source") or ""), environment)
        relative = volume.get("type") == "bind" and not source.startswith(("/", "~"))
        return (f"./{source.removeprefix('./')}" if relative else source), str(volume.get("target"))
    source, _, rest = substitute(str(volume), environment).partition(":")
    return (source, rest.partition(":")[0]) if rest else ("", source)


def check_objects(stack: CheckedStack) -> None:
    """Check networks, secrets and configs."""
    for kind, largest in _CONTENT_KIB.items():
        for name, entry in (stack.normal.get(kind) or {}).items():
            content = stack.source.attached.get(entry.get("file") or "")
            if content is not None and not 0 < len(content) < largest * 1024:
                what = "is too large for Docker" if content else "is empty"
                stack.refuse((kind, name, "file"), what, f"1 byte to {largest} KiB", value=entry["file"])
    for kind in ("networks", "volumes", *_CONTENT_KIB):
        for name, entry in (stack.normal.get(kind) or {}).items():
            known = str((entry or {}).get("name") or "")
            if stack.source.written and stack.source.holds_secret(known) and not entry.get("external"):
                what = "has a secret or a value from .env, but previews and the state show names"
                stack.refuse((kind, name, "name"), what, "a variable from `environment` of the stack", value=known)
    for name, known, entry in stack.networks():
        if entry.get("driver") in _LOCAL_DRIVERS:
            what = "is a driver for networks of one host, and Swarm refuses its services"
            helps = f", or {WITH_COMPOSE}" if entry["driver"] == "bridge" and not stack.source.place else ""
            stack.refuse(("networks", name, "driver"), what, f"overlay, or no driver{helps}", value=entry["driver"])
        if wrong := _wrong_name(known):
            stack.refuse(("networks", name), *wrong, value=known)


def check_service(service: CheckedService) -> None:
    """Check the definition of a service."""
    for kind in ("networks", "volumes", "secrets", "configs"):
        known = {*(service.stack.normal.get(kind) or {}), *(["default"] if kind == "networks" else [])}
        for name in _references(service, kind):
            if name not in known:
                allowed = ", ".join(sorted(known)) or f"a name in the file's own `{kind}`"
                service.refuse((kind,), "is not defined in the file", allowed, value=name)
    for fault in (*_faults(service), *_repeated_targets(service)):
        service.refuse(fault.path, fault.what, fault.allowed, value=fault.value)


def _references(service: CheckedService, kind: str) -> Collection[str]:
    given = service.settings.get(kind) or ()
    if kind == "volumes":
        return [one["source"] for one in given if one.get("type") == "volume" and one.get("source")]
    return list(given) if kind == "networks" else [one.get("source", "") for one in given]


def _faults(service: CheckedService) -> Iterator[Fault]:
    deploy, image = service.deploy, service.settings.get("image") or ""
    if wrong := _wrong_name(f"{service.stack.name}_{service.name}"):
        yield Fault((), *wrong, f"{service.stack.name}_{service.name}")
    if image and not _IMAGE.fullmatch(image):
        yield Fault(("image",), "is not an image", "a name in small letters, like registry.example.net/shop:4", image)
    if service.mode.startswith("global") and "replicas" in deploy:
        yield Fault(
            ("deploy", "replicas"), f"has no meaning in mode {service.mode}", "no replicas, or mode: replicated"
        )
    if service.declared.is_job and deploy.get("update_config"):
        yield Fault(("deploy", "update_config"), "has no meaning for a job", "no update_config")
    if deploy.get("endpoint_mode") == "dnsrr" and any(port.get("mode") != "host" for port in service.ports):
        what, allowed = "cannot be combined with ports in ingress mode", "vip, or ports with mode: host"
        yield Fault(("deploy", "endpoint_mode"), what, allowed, "dnsrr")
    # Source: moby, daemon/cluster/executor/container: portBindings keeps the last one.
    direct = Counter(
        (port["target"], port.get("protocol") or "tcp") for port in service.ports if port.get("mode") == "host"
    )
    for target, _ in (port for port, times in direct.items() if times > 1):
        what = "is the target of two ports in host mode, and Docker would publish only one"
        yield Fault(("ports",), what, "one port in host mode for each target; the others in ingress mode", target)
    for kind, amount in (deploy.get("resources") or {}).items():
        memory = int((amount or {}).get("memory") or _LEAST_MEMORY)
        if memory < _LEAST_MEMORY:
            path = ("deploy", "resources", kind, "memory")
            yield Fault(path, "is too little for Docker", "at least 4M", f"{memory} bytes")


def _repeated_targets(service: CheckedService) -> Iterator[Fault]:
    """Yield places in the container that two volumes or files have."""
    for kind in ("volumes", "secrets", "configs"):
        targets = [str(one.get("target") or one.get("source")) for one in service.settings.get(kind) or ()]
        for target, times in Counter(targets).items():
            if times > 1:
                yield Fault((kind,), "is the target of two", "one target for each", target)


def _wrong_name(name: str) -> tuple[str, str] | None:
    """Return the problem of a name in Docker, and what is allowed."""
    if len(name) > _LONGEST_NAME:
        return "is too long", f"{_LONGEST_NAME} characters with the name of the stack"
    return None if _NAME.fullmatch(name) else ("is a name that Swarm refuses", "letters, digits, - and _")
