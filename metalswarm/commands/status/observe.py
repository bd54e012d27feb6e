"""Queries to all hosts in parallel, then to their clusters through the hosts that answered. Nothing is changed."""

from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from typing import Any

from metalswarm.advice import UP
from metalswarm.cluster.verdict import Check
from metalswarm.commands.status.ask_host import (
    SILENT,
    Answer,
    HostAnswers,
    ask_host,
    presence_of,
    show_installation,
    try_ask,
)
from metalswarm.commands.status.checkups import read_all_checkups
from metalswarm.commands.status.evicted import running_check
from metalswarm.commands.status.findings import NOT_ASKED, Code, HostStatus, faulty, upkeep_of
from metalswarm.commands.status.hardware import QUICK_SECONDS, complete_health
from metalswarm.commands.status.last_update import DeployedService
from metalswarm.commands.status.next_step import lost_majority
from metalswarm.commands.status.overlay import find_cut_off, without_overlay
from metalswarm.commands.status.parallel import ask_all
from metalswarm.commands.status.portainer import PortainerStatus, observe_portainer
from metalswarm.commands.status.report import (
    FleetStatus,
    accepting_check,
    consul_check,
    engine_check,
    locked_check,
    power_check,
    ready_check,
    swarm_check,
    with_swarm_error,
)
from metalswarm.commands.status.stacks import StackStatus, compare_stacks
from metalswarm.commands.status.strangers import fixed_settings, unknown_members, unknown_nodes
from metalswarm.compose.stacks import stack_names
from metalswarm.consul.connect import leader_api
from metalswarm.consul.spec import MemberSpec
from metalswarm.consul.state import CatalogMember, read_settled_catalog
from metalswarm.context import Context
from metalswarm.deployment.builds.stock import find_missing
from metalswarm.deployment.drift import digest_services
from metalswarm.deployment.ingress import port_problems
from metalswarm.docker.api import DockerApi
from metalswarm.errors import ClusterError
from metalswarm.features.floating.spec import candidates
from metalswarm.features.status import ClusterView, FeatureStatus, observe_cluster_features
from metalswarm.model.finding import Finding, Severity
from metalswarm.model.node import Node
from metalswarm.model.task import tasks_by_service
from metalswarm.parallel import in_background
from metalswarm.pki.expiry import expiries_of, expiry_findings
from metalswarm.settings.spec import ClusterSpec, Fleet, HostSpec
from metalswarm.stackengine.driver import RingNode
from metalswarm.stackengine.ring import read_nodes
from metalswarm.swarm.health.tasks import as_starting, describe_unlisted, find_ailing
from metalswarm.swarm.managers import open_manager
from metalswarm.swarm.plan import LocalState
from metalswarm.swarm.redundancy.observe import count_replicas
from metalswarm.swarm.state import SwarmState, View
from metalswarm.swarm.supervision.advice import SwarmServices, read_swarm
from metalswarm.swarm.supervision.steady import read_clock
from metalswarm.swarm.tasks.task_errors import TaskErrors
from metalswarm.volumes.inspecting.status import VolumeState, VolumeStatus, observe_volumes

# Limits for the examination of all hosts, and then of all clusters.
_HOSTS_SECONDS = 60.0
_CLUSTERS_SECONDS = 45.0
# A cluster that exceeds its limit loses all answers, so the wait for Consul's next check ends well before.
_RECHECK_SECONDS = _CLUSTERS_SECONDS - 10
# restic needs 45 s to report an unreachable backup server, and three managers try in turn.
_FEATURES_SECONDS = 150.0
# A cluster without a leader elects one within a few seconds.
_LEADER_SECONDS = 10.0


@dataclass(frozen=True)
class _ClusterAnswers:
    """Answers of one cluster.

    :ivar settings: those that its swarm has had since its creation.
    :ivar cut_off: the hosts that have lost the overlay network, each with those that it does not reach.
    """

    consul: Answer[dict[str, CatalogMember]] = field(default_factory=Answer)
    swarm: Answer[tuple[Node, ...]] = field(default_factory=Answer)
    manager: Answer[dict[str, RingNode]] = field(default_factory=Answer)
    stacks: tuple[StackStatus, ...] = ()
    settings: SwarmState | None = None
    portainer: PortainerStatus = field(default_factory=PortainerStatus)
    volumes: tuple[VolumeStatus, ...] = ()
    features: tuple[FeatureStatus, ...] = ()
    cut_off: Mapping[str, list[str]] = field(default_factory=dict)


def observe_fleet(
    ctx: Context,
    names: Collection[str] = (),
    *,
    services: Mapping[str, Mapping[str, DeployedService]] | None = None,
    updating: bool = False,
    installing: Collection[str] = (),
    sensor_seconds: float = QUICK_SECONDS,
) -> FleetStatus:
    """Return the status of the named hosts and of the services in their clusters; default: every host in a pool.

    Hosts on hold are skipped. Hosts that do not answer are reported as unreachable. Members that the settings do not
    know are reported only without `names`.

    :param services: those that the last update has deployed, by cluster id and name.
    :param updating: an update of the stack runs.
    :param installing: hosts whose installation has begun and whose new system has not answered yet.
    :param sensor_seconds: limit for reading the sensors of all hosts.
    """
    fleet = ctx.fleet
    shown = [fleet.hosts[name] for name in names or fleet.hosts]
    clusters = {host.cluster: fleet.clusters[host.cluster] for host in shown if host.cluster}
    hosts = _ask_hosts(ctx, _hosts_to_ask(fleet, shown, clusters.values()), installing, updating=updating)

    def ask_cluster(ctx: Context, cluster: ClusterSpec) -> _ClusterAnswers:
        deployed = None if updating else (services or {}).get(cluster.id, {})
        return _ask_cluster(_only(ctx, hosts.answering), fleet, cluster, deployed)

    def ask_features(ctx: Context, cluster: ClusterSpec) -> _ClusterAnswers:
        # A feature may need a host that was not asked, such as a keeper of backups.
        found = _with_features(_only(ctx, fleet.hosts.keys() - hosts.silent), fleet, cluster, answers[cluster.id])
        return found if updating else _with_overlay(ctx, cluster, found, hosts.answering)

    # Sensors are read only now, so that they take no BMC session from the reading of a power state.
    visits = {host.name: hosts.of(host.name).visit for host in shown if host.bmc and not host.hold}
    with in_background(lambda _: complete_health(ctx, visits, sensor_seconds), ["sensors"]) as calls:
        answers = ask_all(ctx, "all clusters are examined", clusters, ask_cluster, _CLUSTERS_SECONDS)
        examined = {name: clusters[name] for name in answers}
        answers = ask_all(ctx, "all features are examined", examined, ask_features, _FEATURES_SECONDS)
    rows = {host.name: _host_row(fleet, host, hosts, answers) for host in shown}
    for name, check in calls["sensors"].result().items():
        rows[name] = replace(rows[name], hardware=check)
    return _report(fleet, rows, hosts, answers, with_strangers=not names, updating=updating)


@dataclass(frozen=True)
class _AskedHosts:
    """The result of asking hosts.

    :ivar answers: without hosts whose examination took too long.
    :ivar silent: those that were asked, and are not among `answering`.
    """

    answers: Mapping[str, HostAnswers]
    answering: set[str]
    silent: set[str]

    def of(self, host: str) -> HostAnswers:
        return self.answers.get(host, HostAnswers())


def _hosts_to_ask(fleet: Fleet, shown: Collection[HostSpec], clusters: Collection[ClusterSpec]) -> dict[str, HostSpec]:
    """Return the shown hosts, and those through which their clusters are examined."""
    names = [host.name for host in shown]
    names += [name for cluster in clusters for name in _control_plane(cluster)]
    names += [name for cluster in clusters for name in candidates(fleet, cluster.id)]
    return {name: fleet.hosts[name] for name in names}


def _ask_hosts(
    ctx: Context, hosts: Mapping[str, HostSpec], installing: Collection[str], *, updating: bool
) -> _AskedHosts:
    answers = ask_all(ctx, "all hosts have been checked", hosts, ask_host, _HOSTS_SECONDS)
    for name in answers.keys() & set(installing):
        answers[name] = show_installation(answers[name], updating=updating)
    answering = {name for name, answer in answers.items() if answer.ready and answer.ready.condition not in SILENT}
    return _AskedHosts(answers, answering, silent=hosts.keys() - answering)


def _with_features(ctx: Context, fleet: Fleet, cluster: ClusterSpec, answers: _ClusterAnswers) -> _ClusterAnswers:
    volumes = answers.volumes
    has_schedules = any(service.schedule for stack in answers.stacks if stack.in_settings for service in stack.services)
    features = observe_cluster_features(ctx, ClusterView(cluster, fleet, volumes, has_schedules))
    for feature in features:
        volumes = feature.annotate(volumes)
    return replace(answers, volumes=volumes, features=features)


def _with_overlay(
    ctx: Context, cluster: ClusterSpec, answers: _ClusterAnswers, answering: Collection[str]
) -> _ClusterAnswers:
    """Test the overlay network if a service is faulty, because the fault may be that of another host."""
    if not any(service.error for stack in answers.stacks if stack.in_settings for service in stack.services):
        return answers
    hosts = sorted({node.host for node in answers.swarm.value or () if node.ready and node.host in answering})
    return replace(answers, cut_off=find_cut_off(ctx, cluster, hosts))


def _host_row(fleet: Fleet, host: HostSpec, hosts: _AskedHosts, clusters: Mapping[str, _ClusterAnswers]) -> HostStatus:
    cluster = _ClusterAnswers()
    if host.cluster:
        too_late = Answer[Any](None, f"not examined within {_CLUSTERS_SECONDS:.0f} s")
        cluster = clusters.get(host.cluster, _ClusterAnswers(consul=too_late, swarm=too_late, manager=too_late))
    row = _observe_host(host, hosts.of(host.name), cluster)
    if host.cluster and row.swarm.good and (peers := cluster.cut_off.get(host.name)):
        row = replace(row, swarm=without_overlay(row.swarm, fleet.clusters[host.cluster], host.name, peers))
    return _with_doubts(fleet, row, hosts.answers.get(host.name), cluster.swarm.value)


def _report(
    fleet: Fleet,
    rows: dict[str, HostStatus],
    hosts: _AskedHosts,
    clusters: Mapping[str, _ClusterAnswers],
    *,
    with_strangers: bool,
    updating: bool,
) -> FleetStatus:
    strangers: list[Finding] = []
    lost = {}
    for cluster_id, answers in clusters.items():
        cluster = fleet.clusters[cluster_id]
        if with_strangers:
            strangers += _strangers(fleet, cluster_id, answers)
        if voters := _lost_voters(cluster, hosts.answers, answers):
            lost[cluster.name] = voters
    return FleetStatus(
        rows,
        tuple(strangers),
        stacks=tuple(stack for answers in clusters.values() for stack in answers.stacks),
        portainer=tuple(problem for answers in clusters.values() for problem in answers.portainer.problems),
        volumes=tuple(volume for answers in clusters.values() for volume in answers.volumes),
        features=tuple(feature for answers in clusters.values() for feature in answers.features),
        lost=lost,
        updating=updating,
    )


def _with_doubts(
    fleet: Fleet, status: HostStatus, own: HostAnswers | None, nodes: tuple[Node, ...] | None
) -> HostStatus:
    """Correct the status of a host that may run although it seems to be gone: a slow one, or an evicted one."""
    if own is None and not status.hold:
        return _unexamined(status)
    # Without a manager, it is unknown whether the eviction has happened.
    if own and own.sign_of_life and nodes is not None:
        node = _incarnation_of(status.host, nodes)
        return replace(status, power=running_check(fleet, fleet.hosts[status.host], own.sign_of_life, node))
    return status


def _unexamined(status: HostStatus) -> HostStatus:
    """Describe a host whose examination took too long. That says nothing about its power or its services."""
    step = f"run `metalswarm status {status.host}`, which asks fewer hosts. The host or this machine may only be busy"
    ready = Check(Code.NOT_EXAMINED, False, f"its examination did not finish within {_HOSTS_SECONDS:.0f} s", step)
    return replace(status, power=NOT_ASKED, ready=ready)


def _control_plane(cluster: ClusterSpec) -> tuple[str, ...]:
    return (*cluster.managers, *cluster.consul_servers, *cluster.container_managers)


def _only(ctx: Context, answering: Collection[str]) -> Context:
    """Derive a context in which all other hosts are on hold, so that no query waits for them."""
    hosts = {
        name: host if name in answering else replace(host, hold=host.hold or "does not answer")
        for name, host in ctx.fleet.hosts.items()
    }
    return replace(ctx, fleet=replace(ctx.fleet, hosts=hosts))


def _lost_voters(cluster: ClusterSpec, hosts: Mapping[str, HostAnswers], seen: _ClusterAnswers) -> tuple[str, ...]:
    """Return the servers that are gone if a cluster has lost its majority and cannot get it back by itself."""
    leaderless = ((cluster.managers, seen.swarm), (cluster.consul_servers, seen.consul))
    gone = [
        lost_majority({name: presence_of(hosts.get(name)) for name in voters})
        for voters, answer in leaderless
        if answer.value is None
    ]
    return tuple(dict.fromkeys(name for names in gone for name in names))


def _ask_cluster(
    ctx: Context, fleet: Fleet, cluster: ClusterSpec, deployed: Mapping[str, DeployedService] | None
) -> _ClusterAnswers:
    """Ask a cluster through the hosts that answer.

    :param fleet: the settings. In those of `ctx`, silent hosts are on hold.
    """
    last_recheck = ctx.run.deadline(_RECHECK_SECONDS)

    def catalogue(nodes: Collection[Node]) -> dict[str, CatalogMember]:
        answering = {name for name, host in ctx.fleet.hosts.items() if not host.hold}
        ready = answering & {node.host for node in nodes if node.ready}
        spec = MemberSpec.asking(ctx.fleet, cluster.id)
        with leader_api(ctx, spec, deadline=ctx.run.deadline(_LEADER_SECONDS)) as api:
            return read_settled_catalog(api, ready, deadline=last_recheck)

    def ask[T](hosts: Collection[str], question: Callable[[], T]) -> Answer[T]:
        if not all(ctx.fleet.hosts[name].hold for name in hosts):
            return try_ask(question)
        silent = ClusterError(f"none of its hosts answers: {', '.join(hosts)}", next_step=UP)
        return Answer(None, silent.what, silent)

    def swarm() -> tuple[View, tuple[StackStatus, ...], tuple[VolumeStatus, ...]]:
        wanted = stack_names(cluster)
        with open_manager(ctx, cluster.id) as (api, view):
            seen, now = _read_services(ctx, fleet, cluster, api, wanted), read_clock(api)
            volumes = observe_volumes(ctx, cluster, api)
        return view, compare_stacks(cluster.name, wanted, seen, deployed, now), volumes

    has_manager = cluster.manager.driver.on_hosts
    asked = ask(cluster.managers, swarm)
    view, stacks, volumes = asked.value or (None, (), ())
    return _ClusterAnswers(
        consul=ask(cluster.consul_servers, lambda: catalogue(view.nodes if view else ())),
        swarm=Answer(view.nodes if view else None, asked.why, asked.error),
        manager=ask(cluster.container_managers, lambda: read_nodes(ctx, cluster.id)) if has_manager else Answer(),
        portainer=observe_portainer(ctx, cluster, view.nodes if view else ()),
        stacks=stacks,
        volumes=volumes,
        settings=view.settings if view else None,
    )


def _read_services(
    ctx: Context, fleet: Fleet, cluster: ClusterSpec, api: DockerApi, stacks: Collection[str]
) -> SwarmServices:
    """Read all services with their tasks.

    :param fleet: see :func:`_ask_cluster`.
    :param stacks: Docker stacks whose services get a digest.
    """
    seen = read_swarm(api, fleet, cluster.id)
    listed = tasks_by_service(api.service_tasks(service.id for service in seen.services))
    seen = replace(seen, tasks=[task for own in TaskErrors(ctx).explain(listed, seen.nodes).values() for task in own])
    counts = count_replicas(ctx, {service.name: service.minimum for service in seen.services}, seen)
    checkups = read_all_checkups(ctx, seen, counts)
    ailing = find_ailing(ctx, api, seen.tasks)  # skips the tasks that the checkups have seen working
    return replace(
        seen,
        tasks=as_starting(seen.tasks, ailing),
        digests=digest_services(seen.services, stacks, ctx.credentials.seed()),
        unsupplied=find_missing(ctx, cluster.id, api),
        closed_ports=port_problems(ctx, cluster.id, api, seen.services),
        redundancy={count.service.name: count for count in counts},
        unlisted=describe_unlisted(ailing),
        checkups={checkup.task: checkup for checkup in checkups},
    )


def _observe_host(host: HostSpec, own: HostAnswers, cluster: _ClusterAnswers) -> HostStatus:
    members, nodes, managed = cluster.consul, cluster.swarm, cluster.manager
    member, node = (members.value or {}).get(host.name), _incarnation_of(host.name, nodes.value or ())
    held = Check("on hold", None, host.hold) if host.hold else None
    engine = _advised(engine_check(host, own.engine.value, own.engine.why), own.engine) if own.engine else NOT_ASKED
    engine_status = own.engine.value if own.engine else None
    engine_end = engine_status.not_after if engine_status else None
    expiries = expiries_of(host, datetime.now(UTC), engine=engine_end, consul=own.consul_end)
    expired = {
        layer: Check("certificate expired", False, fault.text, fault.next_step())
        for layer, fault in expiry_findings(expiries, Severity.FAULT).items()
    }
    if engine.good:
        engine = expired.get("engine", engine)
    consul = expired.get("consul") or _advised(consul_check(host, member, members.why, own.consul), members)
    if own.lost_rules and engine.good:
        lost = own.lost_rules
        engine = faulty(engine.state, "firewall rules lost", lost.seen, lost.next_step)
    if engine.good and engine_status and engine_status.accepts_hosts:
        engine = accepting_check(host, engine.state)
    swarm = _advised(swarm_check(host, node, nodes.why, own.moved), nodes)
    swarm = with_swarm_error(swarm, engine_status)
    if host.cluster and engine_status and engine_status.swarm == LocalState.LOCKED:
        swarm = locked_check(host.name, has_leader=nodes.value is not None)
    manager = cluster.portainer.agents.get(host.name) or _advised(_container_manager_check(host, managed), managed)
    return HostStatus(
        host=host.name,
        address=host.access.own_address,
        purpose=host.purpose.value,
        cluster=host.cluster,
        power=held or power_check(host, own.power.value, own.power.error),
        ready=held or ready_check(host, own.ready),
        engine=held or engine,
        consul=_unless_held(host, consul),
        swarm=_unless_held(host, swarm),
        manager=_unless_held(host, manager),
        hold=host.hold or "",
        versions=_versions(own, member),
        certificate=(engine_end or "")[:10],
        expiries=expiries,
        upkeep=tuple(upkeep_of(host.name, expiries, engine_status)),
    )


def _versions(own: HostAnswers, member: CatalogMember | None) -> dict[str, str]:
    report, engine = own.ready and own.ready.report, own.engine and own.engine.value
    found = {
        "system": report.os if report else "",
        "Docker Engine": (engine.version if engine else "") or "",
        "Consul": member.version if member else "",
    }
    return {name: version for name, version in found.items() if version}


def _advised(check: Check, answer: Answer[Any]) -> Check:
    """Add the next step of the error that prevented an answer."""
    return replace(check, next_step=answer.error.next_step) if answer.error and check.good is False else check


def _unless_held(host: HostSpec, word: Check) -> Check:
    """Show the cluster's view of a host on hold, but do not count it as an error."""
    return replace(word, good=None) if host.hold else word


def _incarnation_of(host: str, nodes: tuple[Node, ...]) -> Node | None:
    own = [node for node in nodes if node.is_of(host)]
    return next((node for node in own if node.ready), own[0] if own else None)


def _container_manager_check(host: HostSpec, answer: Answer[dict[str, RingNode]]) -> Check:
    if host.cluster is None or (answer.value is None and not answer.why):
        return NOT_ASKED
    node = (answer.value or {}).get(host.name)
    if node is None:
        return Check(Code.NO_ANSWER if answer.why else Code.ABSENT, False, answer.why or "not registered")
    role, wanted = ("admin" if is_admin else "member" for is_admin in (node.admin, host.is_container_manager))
    if not node.active:
        return faulty(role, "inactive", "its node is inactive")
    if role != wanted:
        return Check(f"{role}, active", False, f"its node is {role}, wanted {wanted}", cause=f"wanted as {wanted}")
    return Check(role, True)


def _strangers(fleet: Fleet, id_: str, seen: _ClusterAnswers) -> Iterator[Finding]:
    """Yield what a cluster has and the settings do not want."""
    cluster = fleet.clusters[id_]
    yield from fixed_settings(cluster, seen.settings)
    at_stake = (one for one in seen.volumes if one.state is not VolumeState.NOT_BOUND or not one.services)
    yield from unknown_nodes(fleet, cluster, seen.swarm.value or (), {host for one in at_stake for host in one.hosts})
    # Consul lists a member that was switched off for three more days.
    active = [name for name, member in (seen.consul.value or {}).items() if member.alive or member.voter]
    yield from unknown_members(fleet, cluster, "Consul", active)
    yield from unknown_members(fleet, cluster, "controller", seen.manager.value or {})
