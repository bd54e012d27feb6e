"""The temporary service of `metalswarm run`. Only a service gets Swarm's secrets, and networks that are not attachable.

Swarm starts a task before anybody can attach to it, and cannot close its input. So the task only waits, and the user's
command runs in it by `docker exec`. It waits in the host's own bash, because an image need not have a shell.
"""

import re
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import PurePosixPath
from typing import Any

from metalswarm.commands.containers.listing import Listing
from metalswarm.compose.services.volumes import is_system_path
from metalswarm.errors import ClusterError, InputError
from metalswarm.host.script import HostScript
from metalswarm.model.entries import Entry, part
from metalswarm.model.labels import JOB_LABEL, ONE_OFF_LABEL
from metalswarm.model.node import Node
from metalswarm.model.service import Service

BASH = "/bin/bash"
_IDLE = HostScript.load("metalswarm.commands.containers", "idle.sh")
_LENT = "/.metalswarm"
_PRELOAD = "LD_PRELOAD"


@dataclass(frozen=True)
class Port:
    """A port of the container's host, and the container's port behind it."""

    published: int
    target: int
    protocol: str

    @classmethod
    def parse(cls, text: str) -> Port:
        """Read a value of `--publish`."""
        parts = re.fullmatch(r"([1-9][0-9]{0,4}):([1-9][0-9]{0,4})(?:/(tcp|udp))?", text)
        if not parts or max(int(parts[1]), int(parts[2])) > 65535:
            allowed = "8080:80 or 5353:53/udp, without an address, because Swarm publishes on all of a host's addresses"
            raise InputError([f"--publish = {text}: is not valid; allowed: {allowed}"])
        return cls(int(parts[1]), int(parts[2]), parts[3] or "tcp")


@dataclass(frozen=True)
class Request:
    """The arguments of `metalswarm run`."""

    command: Sequence[str] = ()
    entrypoint: str | None = None
    variables: Mapping[str, str] = field(default_factory=dict, repr=False)
    user: str | None = None
    workdir: str | None = None
    write_volumes: bool = False
    ports: Sequence[Port] = ()


def choose_node(listing: Listing, service: Service, reachable: Sequence[str]) -> Node:
    """Prefer the node of the service's latest task, which has its image and its data."""
    nodes = [node for node in listing.nodes if node.open and node.host in reachable and service.fits(node)]
    if not nodes:
        raise ClusterError(
            f"no available host meets the constraints of service {service.name}",
            next_step="run `metalswarm status`, which names the cause",
        )
    ranks = sorted((other.is_running, other.task.created, other.task.node) for other in listing.containers(service))
    latest = {node: position for position, (_, _, node) in enumerate(ranks, 1)}
    return max(nodes, key=lambda node: latest.get(node.id, 0))


def written_data(service: Service) -> list[str]:
    """Return the volumes and host paths that a service can write to."""
    written = (mount.source for mount in service.mounts if mount.source and not mount.read_only)
    return [source for source in written if not is_system_path(source)]


def one_off_spec(service: Service, request: Request, node: str, suffix: str, ldd: str) -> dict[str, Any]:
    """Return a copy of a service that gets none of its requests: without its ports, aliases, host name or labels.

    :param ldd: output of `ldd` for bash on that node.
    """
    ports = [
        {"PublishedPort": port.published, "TargetPort": port.target, "Protocol": port.protocol, "PublishMode": "host"}
        for port in request.ports
    ]
    return {
        "Name": f"{service.name[:50]}-run-{suffix}",
        "Labels": {ONE_OFF_LABEL: service.name},
        "Mode": {"Replicated": {"Replicas": 1}},
        "EndpointSpec": {"Mode": "dnsrr", **({"Ports": ports} if ports else {})},
        "TaskTemplate": {
            "ContainerSpec": _idle_container(service, request, re.findall(r"(/\S+) \(0x", ldd)),
            "Networks": [{"Target": network} for network in sorted(service.networks)],
            "Placement": {"Constraints": [*service.constraints, f"node.id == {node}"]},
            "Resources": {"Limits": part(service.template, "Resources").get("Limits")},
            "RestartPolicy": {"Condition": "none"},
        },
    }


def _idle_container(service: Service, request: Request, libraries: Sequence[str]) -> dict[str, Any]:
    original = service.container
    protected = () if request.write_volumes else written_data(service)
    mounts = [
        {**mount, "ReadOnly": True} if mount.get("Source") in protected else mount
        for mount in original.get("Mounts", ())
    ]
    lent = {path: f"{_LENT}/{PurePosixPath(path).name}" for path in (BASH, *libraries)}
    mounts += [{"Type": "bind", "Source": path, "Target": target, "ReadOnly": True} for path, target in lent.items()]
    loader = next(target for target in lent.values() if target.startswith(f"{_LENT}/ld"))
    return {
        **{key: value for key, value in original.items() if key not in ("Args", "Hostname", "TTY")},
        "Labels": {JOB_LABEL: "true"},
        "Command": [loader, "--library-path", _LENT, lent[BASH], "--norc", "-p", "-c", _IDLE.text],
        # The image's libraries may not fit the host's bash.
        "Env": [*original.get("Env", ()), f"{_PRELOAD}="],
        "Mounts": mounts,
        "User": request.user or original.get("User", ""),
        "Dir": request.workdir or original.get("Dir", ""),
        "OpenStdin": True,
        "StopSignal": "SIGTERM",
        "Healthcheck": {"Test": ["NONE"]},
    }


def command_of(service: Service, image: Entry, request: Request) -> list[str]:
    """Return entrypoint and command, by Compose's rules: a new entrypoint drops the command that came with the old.

    :param image: its configuration.
    """
    container = service.container
    if request.entrypoint is not None:
        entrypoint, usual = _split(request.entrypoint), None
    elif container.get("Command"):
        entrypoint, usual = container["Command"], container.get("Args")
    else:
        entrypoint, usual = image.get("Entrypoint") or [], container.get("Args") or image.get("Cmd")
    if command := [*entrypoint, *(request.command or usual or ())]:
        return command
    raise InputError(["COMMAND: is missing, and the service has none; allowed: a program in the image"])


def _split(entrypoint: str) -> list[str]:
    try:
        return shlex.split(entrypoint)
    except ValueError as error:
        raise InputError([f"--entrypoint = {entrypoint}: {error}; allowed: words as in a shell"]) from None


def variables_of(service: Service, image: Entry, request: Request) -> dict[str, str]:
    """Return the variables that the command has in addition to those of the waiting task."""
    settings = (text.partition("=") for text in (*(image.get("Env") or ()), *service.container.get("Env", ())))
    return {**{name: value for name, _, value in settings if name == _PRELOAD}, **request.variables}
