"""Next steps for a service that does not run, from the error of its tasks and from the rest of its swarm."""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from metalswarm.cluster.preview import names_in_short
from metalswarm.docker.api import DockerApi, EngineSilent, EngineUnready
from metalswarm.docker.image import full_name
from metalswarm.model.checks import await_swarm
from metalswarm.model.constraints import with_volumes
from metalswarm.model.facts import Symptom
from metalswarm.model.finding import DOCTOR, REFRESH, Cure, Edit, Finding, Look, Run
from metalswarm.model.labels import BUILT_LABEL, FOR_HOSTS, VOLUME_LABEL
from metalswarm.model.service import Service
from metalswarm.model.service_state import KNOWN_TO_FAIL, TIME_LIMIT
from metalswarm.model.snapshot import Snapshot
from metalswarm.settings.spec import Availability, ClusterSpec, Fleet, HostSpec
from metalswarm.settings.validate import natural
from metalswarm.swarm.health.checkup import Checkup
from metalswarm.swarm.redundancy.count import Redundancy

STAYS_CLOSED = "new tasks have not corrected that"
"""Cause of a failed release whose ports a node does not forward."""

# An answer of Docker, not of the registry. Sources: Go's packages net, net/http and crypto/tls.
_NO_REGISTRY = r"dial |lookup |timeout|refused|no route|unreachable|EOF|reset by peer|handshake|certificate|exceeded"
_NO_LOGIN = r"denied|unauthorized|authentication|login"
_LIMITED = r"(?i)too ?many ?requests|rate limit|(?:status|code|HTTP):? 429\b"
_FAULTY = r"(?i)internal server error|bad gateway|unavailable|gateway time|(?:status|code|HTTP):? 5\d\d\b"
_NO_SPACE = r"no space left"
_NO_GOSSIP = Cure(
    t"run {DOCTOR}, which checks the ports between the hosts",
    remark=". If it finds nothing, restart Docker Engine on the named hosts, which restarts the containers there",
)
# Longest list of hosts in one advice.
_SHOWN = 5


@dataclass(frozen=True, kw_only=True)
class SwarmServices(Snapshot):
    """A snapshot, and what the settings and the hosts say about its services.

    :ivar digests: of the services' settings, by name.
    :ivar hosts: of the cluster in the settings, by name.
    :ivar files: first Compose file of each Docker stack, by the stack's name.
    :ivar manager: host of the manager that was asked.
    :ivar unsupplied: hosts that lack the built image of a service, by its name.
    :ivar closed_ports, redundancy, unlisted: by the service's name.
    :ivar checkups: by the task's ID.
    """

    digests: Mapping[str, str] = field(default_factory=dict)
    hosts: Mapping[str, HostSpec] = field(default_factory=dict, repr=False)
    files: Mapping[str, str] = field(default_factory=dict)
    manager: str = ""
    unsupplied: Mapping[str, Sequence[str]] = field(default_factory=dict)
    closed_ports: Mapping[str, Finding] = field(default_factory=dict)
    redundancy: Mapping[str, Redundancy] = field(default_factory=dict)
    unlisted: Mapping[str, Symptom] = field(default_factory=dict)
    checkups: Mapping[str, Checkup] = field(default_factory=dict)


def read_swarm(api: DockerApi, fleet: Fleet | None = None, cluster: str = "") -> SwarmServices:
    """Read the services and nodes of a swarm for :func:`advise`.

    :param fleet: settings; without them, an advice names no file.
    :param cluster: its id.
    """
    settings = settings_of(fleet, fleet.clusters.get(cluster)) if fleet else {}
    try:
        return SwarmServices(api.services(), nodes=api.nodes(), manager=api.host, **settings)
    except EngineSilent, EngineUnready:  # the manager stopped after the error that needs an advice
        return SwarmServices(manager=api.host, **settings)


def settings_of(fleet: Fleet, cluster: ClusterSpec | None) -> dict[str, Any]:
    """Return the fields of :class:`SwarmServices` that come from the settings."""
    if cluster is None:
        return {}
    hosts = {host.name: host for host in fleet.members(cluster.id)}
    return {"hosts": hosts, "files": {name: stack.files[0] for name, stack in cluster.stacks.items()}}


def find_cure(seen: SwarmServices, name: str, error: str) -> Cure:
    """Return what to do about the error of a service's tasks.

    :param name: of the service in Docker.
    """
    return _Case(seen, name, error, seen.by_name.get(name)).cure()


def advise(seen: SwarmServices, name: str, error: str) -> str:
    """Return that cure as the next step of an error."""
    return find_cure(seen, name, error).text()


def needs_login(answer: str) -> bool:
    """Return True if Docker's error says that the registry wants a login."""
    return bool(re.search(f"{_NO_LOGIN}|no basic auth", answer)) and not re.search(_LIMITED, answer)


def pull_advice(image: str, answer: str, host: str = "the host") -> str:
    """Return what to do about a failed pull of an image whose name is correct.

    :param answer: Docker's error.
    """
    registry = full_name(image).partition("/")[0]
    login = f"add a valid login for {registry} to `registries`"
    if re.search(_NO_SPACE, answer):
        return f"free disk space in Docker's data directory on {host}"
    if re.search(_LIMITED, answer):
        cure = f"wait until the rate limit of the registry {registry} has ended, or {login}"
    elif re.search(_FAULTY, answer):
        cure = f"wait until the registry {registry} works again"
    elif re.search(_NO_REGISTRY, answer):
        cure = f"check that the registry {registry} is running, and that {host} can reach it"
    elif re.search(_NO_LOGIN, answer):
        cure = login
    else:
        cure = f"push {image} to the registry {registry} again"
    # An image from the workstation has no digest.
    return cure if "@" in image else f"{cure}; or {_push(image)}"


def _push(image: str) -> Cure:
    return Cure(t"run {Run('metalswarm image push', image)}, which sends it from your local Docker to all hosts")


@dataclass(frozen=True)
class _Case:
    """One service with its error. The service is None if it is gone."""

    seen: SwarmServices
    name: str
    error: str
    service: Service | None

    def cure(self) -> Cure:
        # Sources: swarmkit, manager/scheduler/filter.go (Explain); moby, daemon/cluster/executor/container/errors.go.
        steps: Sequence[tuple[str, Callable[[re.Match[str]], Cure | Look]]] = (
            # The last output of a container is part of these errors. So they come first.
            (r"unhealthy container", lambda _: self._edit_by_logs("correct `healthcheck`, or what it checks,")),
            (r"non-zero exit \(137\)", lambda _: self._edit_by_logs("raise `resources.limits.memory`")),
            (TIME_LIMIT, lambda _: self._edit("correct the job, or raise `metalswarm.timeout`,")),
            (f"non-zero exit|{KNOWN_TO_FAIL}", self._crash),
            (r"^(manually requested )?rollback( completed)?$", self._rolled_back),
            (r"No such image: ([^\s()]+)(?: \((.*)\))?", self._image),
            (r"port already in use", self._port),
            (r"(?:address already in use|port is already allocated)(?: \((.*)\))?", self._taken_port),
            (STAYS_CLOSED, lambda _: _NO_GOSSIP),
            (r"max replicas per node", lambda _: self._enlarge("raise `max_replicas_per_node`")),
            (r"insufficient resources", self._resources),
            (r"missing plugin", lambda _: Look(f"install the plugin that {self.name} needs on the hosts")),
            (r"unsupported platform", lambda _: self._edit("set an image for the processor of the hosts as `image`")),
            (r"bind source path does not exist: (\S+)", self._folder),
            # Swarm also counts nodes that the service does not want. So the other reasons come first.
            (r"not available for new tasks|constraints not satisfied", self._placement),
        )
        for pattern, step in steps:
            if match := re.search(pattern, self.error):
                return Cure(step(match))
        return Cure(t"run {self._docker(f'service ps --no-trunc {self.name}')}, which shows the error of each task")

    def _crash(self, _: re.Match[str]) -> Cure:
        is_built = self.service is not None and BUILT_LABEL in self.service.labels
        return self._edit_by_logs("correct the code or the configuration" if is_built else "correct the configuration")

    def _resources(self, _: re.Match[str]) -> Cure:
        cure = self._enlarge("lower `resources.reservations`")
        if not (self.service and self.service.starts_first):
            return cure
        room = ". Its update needs room for one more task, unless you set `update_config.order: stop-first`"
        return Cure(cure, remark=room)

    def _edit(self, what: str) -> Look:
        """Return the edit of the service, with its name and file as the user has written them."""
        stack = self.service.stack if self.service else ""
        if file := self.seen.files.get(stack):
            return Look(f"{what} of the service `{self.name.removeprefix(f'{stack}_')}` in {file}")
        return Look(f"{what} of the service {self.name}")

    def _edit_by_logs(self, what: str) -> Cure:
        logs = self._docker(f"service logs --tail 100 {self.name}")
        return Cure(self._edit(what), remark=t". {logs} shows its output")

    def _docker(self, command: str) -> Run:
        return Run.on_host(self.seen.manager, f"docker {command}")

    def _rolled_back(self, _: re.Match[str]) -> Cure:
        keep = t". To keep the rollback, {self._edit('first change the settings')}"
        return Cure(t"run {REFRESH}, which deploys {self.name} as its file says", remark=keep)

    def _image(self, match: re.Match[str]) -> Cure:
        image, answer, edit = match[1], match[2] or "", self._edit("correct `image`")
        if self.service and self.service.labels.get(BUILT_LABEL) == FOR_HOSTS:
            return Cure(t"run {REFRESH}, which sends the image to the hosts that lack it")
        if any(re.search(cause, answer) for cause in (_LIMITED, _FAULTY, _NO_SPACE)):
            return Cure(pull_advice(image, answer))
        if "@" in image and not answer:  # the registry had the image when Docker resolved its digest
            return Cure(t"run {self._docker(f'pull {image}')}, which shows the answer of the registry")
        if "@" in image and re.search(_NO_REGISTRY, answer):
            return Cure(pull_advice(image, answer))
        if not answer or re.search(_NO_REGISTRY, answer):
            return Cure(_push(image), remark=t"; or {edit}")
        if re.search(_NO_LOGIN, answer):
            return Cure(t"{edit}, or add the login of its registry to `registries`")
        return Cure(t"{edit}, because the registry does not have {image}")

    def _reopen(self) -> Cure | None:
        """Return the cure for hosts that somebody has closed for the service; None if there are none."""
        hosts = sorted(_closed(self.service, self.seen)) if self.service else []
        return Cure(t"run {REFRESH}, which lets {names_in_short(hosts)} run tasks again") if hosts else None

    def _bring_back(self, name: str) -> Edit | Look:
        host = self.seen.hosts.get(name)
        if host and not host.hold and host.availability is not Availability.ACTIVE:
            return Edit(f"pools.{host.pool}.availability", "active")
        return Look(f"bring {name} back")

    def _enlarge(self, what: str) -> Cure:
        return self._reopen() or Cure(t"{self._edit(what)}, or add workers")

    def _placement(self, _: re.Match[str]) -> Cure:
        edit = self._edit("correct `placement`")
        if self.service is None:
            return Cure(edit)
        service, reopen = self.service, self._reopen()
        for volume in sorted(service.bound_volumes):
            for node in self.seen.nodes:
                if f"{VOLUME_LABEL}{volume}" in node.labels and not node.open:
                    waits = f". {service.name} waits for {node.host}, which has volume {volume}"
                    heal = t". If {node.host} is dead, run {Run('metalswarm heal', node.host)}"
                    return Cure(reopen or self._bring_back(node.host), remark=(waits, heal))
        if reopen:
            return reopen
        free = service.with_constraints(with_volumes(service.constraints))
        if service.bound_volumes and any(node.open and free.fits(node) for node in self.seen.nodes):
            return Cure(t"run {REFRESH}, which brings {service.name} and its volumes to one host")
        unmet = [
            one
            for one in with_volumes(service.constraints)
            if not any(node.open and service.with_constraints((one,)).fits(node) for node in self.seen.nodes)
        ]
        lacking = " and ".join(unmet) or "all it asks for"
        return Cure(t"{edit}, or the `labels` of a pool: no active host has {lacking}")

    def _port(self, _: re.Match[str]) -> Cure:
        own = self.service.host_ports if self.service else frozenset()
        for other in self.seen.services:
            if other.name != self.name and (ports := own & other.host_ports):
                edit = self._edit(f"change the published port {min(ports)[0]}")
                return Cure(t"{edit}, because service {other.name} has it too")
        is_global, ready = self.service and self.service.is_global, {node.id for node in self.seen.nodes if node.open}
        if self.service and is_global and self.service.starts_first:
            return Cure(t"{self._edit('remove `order: start-first`')}: a host can publish a port once")
        if is_global or any(task.is_ending and task.node in ready for task in self.seen.tasks_of(self.name)):
            return self._reopen() or await_swarm(f"stopping an old task of {self.name}, which still has the port")
        edit = self._edit("lower `replicas`")
        return self._reopen() or Cure(t"{edit}, or add workers: a host can publish a port once")

    def _taken_port(self, match: re.Match[str]) -> Cure:
        user = match[1] or "another program"
        return Cure(t"{self._edit('change the published port')}, or end what uses it: {user}")

    def _folder(self, match: re.Match[str]) -> Cure:
        service = self.service
        hosts = sorted(node.host for node in self.seen.nodes if node.open and service and service.fits(node))
        if not hosts or len(hosts) > _SHOWN:
            return Cure(Look(f"create {match[1]} on the hosts, for example with a hook"))
        commands = Cure.join(" and ", (Run.on_host(host, f"mkdir -p {match[1]}") for host in hosts))
        return Cure(t"run {commands}", remark="; or mount it there")


def missing_hosts(service: Service, seen: SwarmServices) -> list[str]:
    """Return the hosts on which a global service should run, and whose nodes take no task; none for other services."""
    if not service.is_global:
        return []
    takes = {node.host for node in seen.nodes if node.open and service.fits(node)}
    listed = {node.host for node in seen.nodes}
    # A host without a node counts with the platform of another one.
    gone = [
        replace(node, id="", name=name, state="down", address="", labels={}, engine_labels={})
        for node in seen.nodes[:1]
        for name in seen.hosts.keys() - listed
    ]
    return sorted({*_closed(service, replace(seen, nodes=[*seen.nodes, *gone]))} - takes, key=natural)


def _closed(service: Service, seen: SwarmServices) -> Iterator[str]:
    """Yield hosts that could run a service if their nodes were as the settings say."""
    for node in seen.nodes:
        host = seen.hosts.get(node.host)
        if host is None or host.hold or host.availability is not Availability.ACTIVE:
            continue
        role = "manager" if host.is_manager else "worker"
        wanted = replace(node, labels={**node.labels, **host.labels}, wanted_role=role)
        if service.fits(wanted) and not (node.open and service.fits(node)):
            yield node.host
