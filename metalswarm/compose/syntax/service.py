"""The settings of one service, with Docker's defaults, and the service that Swarm would make of them."""

import re
from collections.abc import Mapping
from typing import Any

from metalswarm.model.entries import Entry, part
from metalswarm.model.labels import NAMESPACE
from metalswarm.model.service import MODES, Service

_API_MODES = {mode: key for key, mode in MODES.items()}
_NANOSECONDS = {"h": 3600e9, "m": 60e9, "s": 1e9, "ms": 1e6, "us": 1e3, "µs": 1e3, "ns": 1}


class ServiceSettings:
    """A service as `docker stack config` prints it."""

    def __init__(self, settings: Mapping[str, Any]) -> None:
        self.settings = settings

    @property
    def deploy(self) -> Mapping[str, Any]:
        return self.settings.get("deploy") or {}

    @property
    def labels(self) -> Mapping[str, str]:
        """Labels of the service and of its containers."""
        return {**(self.settings.get("labels") or {}), **(self.deploy.get("labels") or {})}

    @property
    def mode(self) -> str:
        return str(self.deploy.get("mode") or "replicated")

    @property
    def is_per_node(self) -> bool:
        return self.mode.startswith("global")

    @property
    def replicas(self) -> int:
        return int(self.deploy.get("replicas", 1))

    @property
    def declared(self) -> Service:
        """The service without its name, for the questions about its settings."""
        return declared_service("", self.settings)


def health_check_of(settings: Entry) -> Entry:
    """Return the health check of a service; nothing for one that is turned off."""
    check = part(settings, "healthcheck")
    return {} if check.get("disable") or check.get("test") == ["NONE"] else check


def declared_services(stack: str, normal: Entry) -> list[Service]:
    """Return the services of a Docker stack, from the result of `docker stack config`."""
    return [declared_service(f"{stack}_{key}", settings, stack) for key, settings in part(normal, "services").items()]


def declared_service(name: str, settings: Entry, stack: str = "") -> Service:
    """Return a service in its normal form as Swarm would list it, with its name as its ID.

    It has no mounts, networks, secrets, configs or health check, and of the times only the restart delay.
    """
    deploy = part(settings, "deploy")
    restart, reserved = part(deploy, "restart_policy"), part(deploy, "resources", "reservations")
    ports = [
        {"PublishedPort": port.get("published"), "Protocol": port.get("protocol"), "PublishMode": port.get("mode")}
        for port in settings.get("ports") or ()
    ]
    template = {
        "ContainerSpec": {"Image": settings.get("image", ""), "Labels": settings.get("labels")},
        "Placement": {"Constraints": part(deploy, "placement").get("constraints")},
        "Resources": {"Reservations": _reservations(reserved)},
        "RestartPolicy": {
            "Condition": restart.get("condition"),
            "Delay": _nanoseconds(str(restart.get("delay", ""))),
            "MaxAttempts": restart.get("max_attempts"),
        },
    }
    spec = {
        "Name": name,
        "Labels": {**part(deploy, "labels"), NAMESPACE: stack},
        "Mode": {_API_MODES.get(deploy.get("mode", ""), "Replicated"): {"Replicas": deploy.get("replicas", 1)}},
        "TaskTemplate": template,
        "UpdateConfig": _update_config(part(deploy, "update_config")),
        "RollbackConfig": _update_config(part(deploy, "rollback_config")),
        "EndpointSpec": {"Ports": ports},
    }
    return Service(name, spec)


def _reservations(reserved: Entry) -> Entry:
    try:
        cpus = float(reserved.get("cpus") or 0)
    except ValueError:  # `docker stack config` passes any text on, and the checks of the file refuse it.
        cpus = 0
    return reserved and {"NanoCPUs": cpus * 1e9, "MemoryBytes": reserved.get("memory")}


def _update_config(settings: Entry) -> Entry:
    order, action = settings.get("order"), settings.get("failure_action")
    return {"Parallelism": settings.get("parallelism", 1), "Order": order, "FailureAction": action}


def _nanoseconds(duration: str) -> float:
    """Read a duration as Go writes it, like `1m30s` or `500ms`."""
    return sum(float(number) * _NANOSECONDS[unit] for number, unit in re.findall(r"([\d.]+)([mnuµ]?s|[hm])", duration))
