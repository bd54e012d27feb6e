"""A service, and the questions about its settings. Source: Docker Engine API reference, Service."""

from __future__ import annotations

import math
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property

from metalswarm.model.constraints import bound_volumes, read_constraint
from metalswarm.model.entries import Entry, part, sortable
from metalswarm.model.labels import MIN_REPLICAS, NAMESPACE, OWNER_LABEL, SCHEDULE_LABEL, TIMEOUT_LABEL
from metalswarm.model.node import Node
from metalswarm.model.task import forced_updates, run_of
from metalswarm.model.volume import Mount

MODES = {"Replicated": "replicated", "Global": "global", "ReplicatedJob": "replicated-job", "GlobalJob": "global-job"}
"""Compose's name of each mode of the API."""

_NANO = 1e9
_SHORTEST_SCHEDULE_SECONDS = 60
# Docker's defaults for `stop_grace_period`, for the interval and the timeout of a health check, and for its retries.
_GRACE_SECONDS, _CHECK_SECONDS, _CHECK_RETRIES = 10, 30.0, 3
_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}


def is_job_mode(mode: str) -> bool:
    return mode.endswith("-job")


def seconds_in(duration: str) -> int:
    """Read a time limit like `90s`, `10m` or `1h30m`; 0 for any other text."""
    match = re.fullmatch(r"(?:([0-9]+)h)?(?:([0-9]+)m)?(?:([0-9]+)s)?", duration)
    hours, minutes, seconds = map(int, match.groups("0")) if match else (0, 0, 0)
    return 3600 * hours + 60 * minutes + seconds


@dataclass(frozen=True)
class Service:
    """A service in the managers' list, or one that :mod:`metalswarm.compose.syntax.service` has read from a file.

    Read it through its properties. `spec`, `template` and `container` are for digests, and for writing a spec back.

    :ivar version: of `spec`; required for an update.
    :ivar previous_spec: before its last update. Swarm forgets it when a rollback begins.
    :ivar update_state: of its last update or rollback. It is empty for a moment after each change.
    :ivar created, updated, update_started, job_started: sortable times; the last one only in Swarm's job modes.
    :ivar endpoint: the ports and addresses that Swarm has assigned.
    """

    id: str
    spec: Entry = field(repr=False)
    version: int = 0
    previous_spec: Entry | None = field(default=None, repr=False)
    update_state: str = ""
    update_message: str = ""
    created: str = ""
    updated: str = ""
    update_started: str = ""
    job_started: str = ""
    endpoint: Entry = field(default_factory=dict, repr=False)

    @classmethod
    def of(cls, entry: Entry) -> Service:
        update = part(entry, "UpdateStatus")
        return cls(
            id=entry.get("ID", ""),
            spec=entry["Spec"],
            version=part(entry, "Version").get("Index", 0),
            previous_spec=entry.get("PreviousSpec"),
            update_state=update.get("State") or "",
            update_message=update.get("Message") or "",
            created=sortable(entry.get("CreatedAt")),
            updated=sortable(entry.get("UpdatedAt")),
            update_started=sortable(update.get("StartedAt")),
            job_started=sortable(part(entry, "JobStatus").get("LastExecution")),
            endpoint=part(entry, "Endpoint"),
        )

    @property
    def name(self) -> str:
        return str(self.spec["Name"])

    @property
    def labels(self) -> Mapping[str, str]:
        return part(self.spec, "Labels")

    @property
    def all_labels(self) -> Mapping[str, str]:
        """Labels of the service and of its containers."""
        return {**part(self.container, "Labels"), **self.labels}

    @property
    def stack(self) -> str:
        """Name of its Docker stack; empty without one."""
        return self.labels.get(NAMESPACE, "")

    @property
    def owner(self) -> str:
        """The `project/stack` that has deployed it; empty also after a `docker stack deploy` by hand."""
        return self.labels.get(OWNER_LABEL, "")

    @property
    def template(self) -> Entry:
        return part(self.spec, "TaskTemplate")

    @property
    def container(self) -> Entry:
        return part(self.template, "ContainerSpec")

    @property
    def image(self) -> str:
        return str(self.container.get("Image", ""))

    @property
    def image_name(self) -> str:
        """Its image without the digest."""
        return self.image.partition("@")[0]

    @property
    def has_log_driver(self) -> bool:
        return bool(self.template.get("LogDriver"))

    # Modes and restarts

    @property
    def swarm_mode(self) -> str:
        """Mode in which Swarm runs it.

        A job of ours is a replicated or global service whose completed tasks do not restart. Swarm's own job modes are
        not safe: a manager that has led twice starts each task twice, and then repeats the job without end
        (moby/moby#53632). Other programs may still have created jobs in those modes.
        """
        return MODES[next(iter(part(self.spec, "Mode")), "Replicated")]

    @cached_property
    def mode(self) -> str:
        """Mode that its Compose file would have."""
        return f"{self.swarm_mode.removesuffix('-job')}-job" if self.run else self.swarm_mode

    @property
    def run(self) -> str:
        """See :func:`run_of`."""
        return run_of(self.template)

    @property
    def is_job(self) -> bool:
        return is_job_mode(self.mode)

    @property
    def is_global(self) -> bool:
        """False for a global job."""
        return self.mode == "global"

    @property
    def is_per_node(self) -> bool:
        """True for a global service, and for a global job."""
        return self.mode.startswith("global")

    @property
    def scale(self) -> int:
        """Number of tasks in its spec, also of a job or a scheduled run; 0 if it has one on each node."""
        if self.is_per_node:
            return 0
        mode: Entry = next(iter(part(self.spec, "Mode").values()), {})
        return int(mode.get("Replicas", mode.get("TotalCompletions", mode.get("MaxConcurrent", 1))))

    @property
    def replicas(self) -> int | None:
        """None for a global service or a job. A scheduled run is no replica, which an update would place again."""
        if self.schedule:
            return 0
        return self.scale if self.mode == "replicated" else None

    @property
    def completions(self) -> int:
        """Number of tasks of a replicated job that must complete; 0 for other services."""
        return self.scale if self.is_job else 0

    @property
    def minimum(self) -> int:
        """Number of healthy replicas that it keeps; 0 without a valid label."""
        value = str(self.labels.get(MIN_REPLICAS, ""))
        return int(value) if value.isascii() and value.isdigit() else 0

    @property
    def schedule(self) -> str:
        """Cron expression of a scheduled job; empty for other services."""
        runs_once = self.swarm_mode == "replicated" and self._restart_condition == "none"
        return self.labels.get(SCHEDULE_LABEL, "") if runs_once else ""

    @property
    def time_limit(self) -> int:
        """Seconds for which a run of a job may last; 0 without a limit."""
        return seconds_in(self.labels.get(TIMEOUT_LABEL, ""))

    @property
    def max_restarts(self) -> float:
        """The number of restarts that Swarm gives a replica that has failed."""
        limit = part(self.template, "RestartPolicy").get("MaxAttempts")
        return 0 if self._restart_condition == "none" else limit or math.inf

    @property
    def is_meant_to_end(self) -> bool:
        """True if its tasks do one piece of work, which must be neither cut off nor done twice."""
        return self.is_job or self._restart_condition == "none" or self._has_long_delay

    @property
    def is_server(self) -> bool:
        """True if its tasks should keep running. With `on-failure`, a long delay only follows a crash."""
        return not (self.is_job or self._restart_condition == "none" or self.is_periodic)

    @property
    def may_rest(self) -> bool:
        """True if it lacks nothing while its last task has completed."""
        return self._restart_condition != "any" or self._has_long_delay

    @property
    def is_periodic(self) -> bool:
        """True if its restart delay is its schedule."""
        return self._restart_condition == "any" and self._has_long_delay

    @property
    def is_endless(self) -> bool:
        """True if Swarm restarts every task that ends, and not as its schedule."""
        return self._restart_condition == "any" and self.max_restarts == math.inf and not self._has_long_delay

    @property
    def _restart_condition(self) -> str:
        return part(self.template, "RestartPolicy").get("Condition") or "any"

    @property
    def _has_long_delay(self) -> bool:
        return _seconds(part(self.template, "RestartPolicy"), "Delay") >= _SHORTEST_SCHEDULE_SECONDS

    # Updates

    @property
    def starts_first(self) -> bool:
        """True if an update starts each new task before it stops the old one."""
        return part(self.spec, "UpdateConfig").get("Order") == "start-first"

    @property
    def rollback_starts_first(self) -> bool:
        return part(self.spec, "RollbackConfig").get("Order") == "start-first"

    @property
    def rolls_back(self) -> bool:
        """True if Swarm undoes an update that fails."""
        return part(self.spec, "UpdateConfig").get("FailureAction") == "rollback"

    @property
    def parallelism(self) -> int:
        """Number of tasks that an update replaces at a time; 0 means all."""
        return int(part(self.spec, "UpdateConfig").get("Parallelism", 1))

    @property
    def update_delay(self) -> float:
        return _seconds(part(self.spec, "UpdateConfig"), "Delay")

    @property
    def monitor_seconds(self) -> float:
        """Time for which Swarm watches each new task; 0 means Swarm's default."""
        return _seconds(part(self.spec, "UpdateConfig"), "Monitor")

    @property
    def grace_seconds(self) -> int:
        """Time after which Swarm kills a container that it has asked to stop."""
        return int(self.container.get("StopGracePeriod", _GRACE_SECONDS * _NANO) // _NANO)

    @property
    def previous(self) -> Service | None:
        """The service as a rollback would make it."""
        return replace(self, spec=self.previous_spec, previous_spec=None) if self.previous_spec else None

    @property
    def changed_at(self) -> str:
        """Sortable time at which its tasks began to change. Later writes, like the end of an update, do not count."""
        return self.job_started or self.update_started or (self.created if self.previous_spec is None else self.updated)

    @property
    def is_updating(self) -> bool:
        """True while Swarm replaces its tasks, also in a rollback."""
        return self.update_state in ("updating", "rollback_started")

    @property
    def is_paused(self) -> bool:
        """True if Swarm has stopped an update or a rollback at a failure."""
        return self.update_state in ("paused", "rollback_paused")

    @property
    def has_failed_update(self) -> bool:
        return self.is_paused or self.update_state in ("rollback_started", "rollback_completed")

    # Health check. Without one in the spec, the image may still have one.

    @property
    def has_health_check(self) -> bool:
        test: Sequence[str] = part(self.container, "Healthcheck").get("Test") or ["NONE"]
        return test[0] != "NONE"

    @property
    def start_period(self) -> float:
        """Seconds in which a failed health check does not count."""
        return _seconds(part(self.container, "Healthcheck"), "StartPeriod")

    @property
    def start_interval(self) -> float:
        return _seconds(part(self.container, "Healthcheck"), "StartInterval")

    @property
    def seconds_until_unhealthy(self) -> float:
        """Time after which Swarm ends a task that never passes its health check; 0 without one."""
        if not (check := part(self.container, "Healthcheck")):
            return 0.0
        attempt = sum(_seconds(check, key) or _CHECK_SECONDS for key in ("Interval", "Timeout"))
        return self.start_period + int(check.get("Retries") or _CHECK_RETRIES) * attempt

    # Placement

    @cached_property
    def constraints(self) -> tuple[str, ...]:
        return tuple(part(self.template, "Placement").get("Constraints") or ())

    @property
    def has_preferences(self) -> bool:
        return bool(part(self.template, "Placement").get("Preferences"))

    @property
    def reservations(self) -> tuple[int, int]:
        """Billionths of a CPU, and bytes of memory, that each task reserves."""
        reserved = part(self.template, "Resources", "Reservations")
        return int(reserved.get("NanoCPUs") or 0), int(reserved.get("MemoryBytes") or 0)

    @property
    def has_reservations(self) -> bool:
        """True also for generic resources, such as GPUs."""
        return bool(part(self.template, "Resources", "Reservations"))

    def fits(self, node: Node) -> bool:
        """Return True if constraints and platform allow the service on a node. Resources and ports are ignored."""
        platforms = part(self.template, "Placement").get("Platforms")
        runs = not (platforms and node.os) or any(_is_platform_of(node, platform) for platform in platforms)
        return runs and all(node.meets(read_constraint(text)) for text in self.constraints)

    # Data

    @property
    def bound_volumes(self) -> set[str]:
        """Volumes that keep it on their host."""
        return bound_volumes(self.constraints)

    @property
    def mounts(self) -> list[Mount]:
        return [*map(Mount.of, self.container.get("Mounts") or ())]

    @property
    def written_volumes(self) -> set[str]:
        return {mount.source for mount in self.mounts if mount.kind == "volume" and not mount.read_only}

    @property
    def input_ids(self) -> set[str]:
        """IDs of its secrets and configs."""
        secrets, configs = (self.container.get(key) or () for key in ("Secrets", "Configs"))
        return {*(secret["SecretID"] for secret in secrets), *(config["ConfigID"] for config in configs)}

    # Networks

    @property
    def networks(self) -> set[str]:
        """IDs of the networks in its spec."""
        return {network["Target"] for network in self.template.get("Networks") or self.spec.get("Networks") or ()}

    @property
    def balanced_networks(self) -> set[str]:
        """IDs of the networks in which it has a virtual address, including the ingress network."""
        return {address["NetworkID"] for address in self.endpoint.get("VirtualIPs") or ()}

    @property
    def port_specs(self) -> Sequence[Entry]:
        return part(self.spec, "EndpointSpec").get("Ports") or []

    @property
    def ingress_ports(self) -> frozenset[tuple[int, str]]:
        """Number and protocol of the fixed ports that every node publishes."""
        return frozenset(_published(self.port_specs, "ingress"))

    @property
    def host_ports(self) -> frozenset[tuple[int, str]]:
        """Number and protocol of the fixed ports that only the hosts of its tasks publish."""
        return frozenset(_published(self.port_specs, "host"))

    @property
    def ingress_targets(self) -> dict[str, str]:
        """The container's port behind each ingress port, as in `80/tcp`, also if Swarm has chosen the number."""
        ports = _published(self.endpoint.get("Ports") or (), "ingress").items()
        return {f"{number}/{protocol}": f"{target}/{protocol}" for (number, protocol), target in ports}

    # Edits, for `service_update`

    def with_spec(self, **parts: object) -> Service:
        return replace(self, spec={**self.spec, **parts})

    def with_template(self, **parts: object) -> Service:
        return self.with_spec(TaskTemplate={**self.template, **parts})

    def with_container(self, **parts: object) -> Service:
        return self.with_template(ContainerSpec={**self.container, **parts})

    def with_placement(self, **parts: object) -> Service:
        return self.with_template(Placement={**part(self.template, "Placement"), **parts})

    def with_constraints(self, constraints: Iterable[str]) -> Service:
        return self.with_placement(Constraints=[*constraints])

    def with_labels(self, labels: Mapping[str, str]) -> Service:
        """Return the service with these labels in addition."""
        return self.with_spec(Labels={**self.labels, **labels})

    def scaled(self, replicas: int) -> Service:
        return self.with_spec(Mode={"Replicated": {"Replicas": replicas}})

    def stopping_first(self) -> Service:
        orders = {"UpdateConfig": self.starts_first, "RollbackConfig": self.rollback_starts_first}
        return self.with_spec(**{key: {**self.spec[key], "Order": "stop-first"} for key in orders if orders[key]})

    def restarted(self) -> Service:
        """Return the service as `docker service update --force` writes it."""
        return self.with_template(ForceUpdate=forced_updates(self.template) + 1)


def _seconds(settings: Entry, key: str) -> float:
    return float(settings.get(key) or 0) / _NANO


def _published(ports: Iterable[Entry], mode: str) -> dict[tuple[int, str], int | None]:
    """Return the container's port by the number and protocol of each published port in a mode."""
    return {
        (int(port["PublishedPort"]), port.get("Protocol") or "tcp"): port.get("TargetPort")
        for port in ports
        if port.get("PublishedPort") and (port.get("PublishMode") or "ingress") == mode
    }


def _is_platform_of(node: Node, platform: Entry) -> bool:
    """Source: swarmkit, manager/scheduler/filter.go (PlatformFilter)."""
    wanted, own = (_ARCHITECTURES.get(arch, arch) for arch in (platform.get("Architecture") or node.arch, node.arch))
    return (platform.get("OS") or node.os) == node.os and wanted == own
