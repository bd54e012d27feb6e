"""A cluster with one manager and two workers, each in a pool of its own, and a Docker stack on it."""

from pathlib import Path
from typing import Any

import yaml

from lab.api import Lab
from tests.lab.stack import LabStack

WORKERS = ("n2", "n3")
IDLE = {"image": "busybox:1.37", "command": "sleep 1d", "stop_grace_period": "1s"}
ON_WORKERS = {"mode": "global", "placement": {"constraints": ["node.role == worker"]}}


def two_pools(lab: Lab, pulumi: Path) -> LabStack:
    stack = LabStack(lab.spec.directory / "stack", pulumi, lab)
    stack.fleet["clusters"]["blue"] |= {"managers": ["n1"], "manager": {"driver": "none"}}
    pool = {"cluster": "blue", "generation": 1, "on_destroy": "off"}
    stack.fleet["pools"] = {host: {**pool, "hosts": [host]} for host in ("n1", *WORKERS)}
    return stack


def set_services(stack: LabStack, **services: dict[str, Any]) -> None:
    (stack.project.folder / "app.yml").write_text(yaml.safe_dump({"services": services}))
    stack.fleet["clusters"]["blue"]["stacks"] = {"app": "app.yml"}


def edit_workers(stack: LabStack, **keys: Any) -> None:
    """Set keys of the workers' pools. None removes a key."""
    pools = stack.fleet["pools"]
    for host in WORKERS:
        pools[host] = {key: value for key, value in (pools[host] | keys).items() if value is not None}


def out_of_service(stack: LabStack) -> dict[str, str]:
    """Return the availability of the nodes that are not active."""
    return {host: one["availability"] for host, one in stack.swarm_nodes().items() if one["availability"] != "active"}


def running(stack: LabStack, service: str) -> set[str]:
    """Return the workers with a container of the service."""
    return {host for host in WORKERS if stack.ssh(host, f"docker ps --quiet --filter name=app_{service}")}
