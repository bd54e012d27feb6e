"""Published ports that the nodes do not forward, and the replacement of tasks that opens them.

A node ignores each task that starts while a task of its service with other ingress ports still runs. So a rolling
change of ports ends with closed ports, or with only some of the tasks behind them. Source: moby, issue 41364.
When an ignored task ends, the node also deletes rules that it only writes for the first task of a service.
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from metalswarm.cluster.preview import names_in_short
from metalswarm.consul.connect import reachable_hosts
from metalswarm.context import Context
from metalswarm.deployment.ingress_restart import Restart, running_tasks, tasks_of
from metalswarm.deployment.manager import services_named
from metalswarm.deployment.verify import await_rollbacks
from metalswarm.docker.api import DockerApi
from metalswarm.errors import Cancelled, MetalError
from metalswarm.host.connection import connect
from metalswarm.model.entries import Entry
from metalswarm.model.finding import DOCTOR, REFRESH, Cure, Finding, Look, Severity
from metalswarm.model.service import Service
from metalswarm.model.service_state import Phase, ServiceState
from metalswarm.model.task import Task
from metalswarm.parallel import in_parallel
from metalswarm.ssh.session import Ssh
from metalswarm.swarm.managers import Managers
from metalswarm.swarm.network.forwarding import Answer, Forwarding, connect_to_ports, read_forwarding
from metalswarm.swarm.network.port_gaps import Gap, Published, describe_gaps, find_gaps
from metalswarm.swarm.supervision.advice import STAYS_CLOSED
from metalswarm.wait import Pending, wait_until

# Time in which Swarm's gossip tells all nodes about a task. A status has less time than an update.
_GOSSIP_SECONDS, _QUICK_GOSSIP_SECONDS = 60.0, 8.0
_UNEXPLAINED = (
    "run `metalswarm doctor`, which examines the hosts and the network between them. The cause is unknown, so "
    "Metalswarm restarts nothing"
)


@dataclass
class _Survey:
    """The answers of the nodes about some services.

    :ivar gaps: by service. Only those that are explained lead to new tasks.
    :ivar unread: the reason, by host.
    """

    services: Sequence[str] = ()
    gaps: dict[str, list[Gap]] = field(default_factory=dict)
    without_ipvs: list[str] = field(default_factory=list)
    unread: dict[str, str] = field(default_factory=dict)

    @property
    def wrong(self) -> set[str]:
        return {name for name, gaps in self.gaps.items() if any(gap.is_explained for gap in gaps)}

    @property
    def locally_wrong(self) -> set[str]:
        """The services for which waiting does not help, because a node is wrong about one of its own tasks."""
        return {name for name, gaps in self.gaps.items() if any(gap.is_explained and gap.is_local for gap in gaps)}

    def problems(self) -> Iterator[tuple[str, Finding]]:
        return ((name, finding) for name in self.services if (finding := self._judge(name)))

    def _judge(self, name: str) -> Finding | None:
        subject = f"service {name}"
        if name in self.locally_wrong:
            cure = Cure(t"run {REFRESH}: it replaces the tasks of {name}, which corrects its ports")
            return Finding.fault("closed-ports", subject, describe_gaps(self.gaps[name]), cure)
        if name in self.wrong:  # new tasks do not help a node that does not hear of them
            text = describe_gaps(self.gaps[name])
            cure = Cure(t"run {DOCTOR}, which examines the network between the hosts")
        elif name in self.gaps:
            text, cure = describe_gaps(self.gaps[name]), Cure.from_text(_UNEXPLAINED)
        elif self.without_ipvs:
            text = f"its ingress ports are closed on {names_in_short(self.without_ipvs)}, whose kernel has no IPVS"
            cure = Cure(Look("install a kernel with the module ip_vs, or publish the ports with `mode: host`"))
        elif self.unread:
            why = next(iter(self.unread.values()))
            text = f"its ingress ports were not checked on {names_in_short(list(self.unread))} ({why})"
            cure = Cure(t"run {DOCTOR}, which examines the hosts")
        else:
            return None
        return Finding.warning("doubtful-ports", subject, text, cure)


def port_problems(ctx: Context, cluster: str, api: DockerApi, services: Sequence[Service]) -> dict[str, Finding]:
    """Ask the nodes about the ingress ports of these services. Return the problems by the service's name."""
    return dict(_survey(ctx, cluster, api, services, _QUICK_GOSSIP_SECONDS).problems())


def closed_services(ctx: Context, cluster: str, api: DockerApi, services: Sequence[Service]) -> set[str]:
    """Return the names of the services whose ports :func:`open_ports` can correct."""
    return _survey(ctx, cluster, api, services, _QUICK_GOSSIP_SECONDS).locally_wrong


def open_ports(
    ctx: Context,
    cluster: str,
    managers: Managers,
    services: Collection[str],
    before: Sequence[Service],
    named: Collection[str],
    warn: Callable[[str], None],
) -> dict[str, ServiceState]:
    """Replace tasks until the nodes forward the ports of deployed services. Return the services for which that fails.

    A service whose restart the preview has not named gets only a warning.

    :param services: names of those that the update has deployed and awaited.
    :param before: the services before the update.
    :param named: services whose restart the preview has named, even if the update has not changed them.
    """
    earlier = {service.name: service for service in before}
    with managers() as api:
        settled = [service for service in services_named(api, services) if _is_settled(service)]
        changed = [service for service in settled if _has_other_ports(earlier.get(service.name, service), service)]
        kept = _with_kept_tasks(changed, running_tasks(api, changed) if changed else [])
    may_restart = {*named, *(service.name for service in settled if _was_started(earlier.get(service.name), service))}

    def ask_nodes(settling: Collection[str] = ()) -> _Survey:
        with managers() as api:
            return _survey(ctx, cluster, api, services_named(api, services), _GOSSIP_SECONDS, settling)

    if mixed := {service.name for service in settled if _had_other_ports(service)}:
        Restart(ctx, cluster, managers, mixed).await_old_tasks()
    survey = ask_nodes()
    failures: dict[str, ServiceState] = {}
    # After a change of ports, a node may also have lost its rules with its last old task.
    curable = survey.locally_wrong | (survey.wrong & {service.name for service in changed})
    if replaced := kept | (curable & may_restart):
        failures = Restart(ctx, cluster, managers, replaced).in_turn()
        survey = ask_nodes(replaced)
    # An interruption cannot help a node that only does not hear of the tasks of other nodes.
    with_minimum = {service.name for service in settled if service.minimum}
    if stuck := (survey.locally_wrong & replaced) - failures.keys() - with_minimum:
        failures |= Restart(ctx, cluster, managers, stuck).all_at_once()
        survey = ask_nodes(replaced)
    await_rollbacks(ctx, managers, replaced)

    for name, problem in survey.problems():
        if problem.severity is Severity.WARNING or name not in replaced:
            warn(f"{ctx.fleet.clusters[cluster].name}: service {name}: {problem.text}; {problem.cure}")
        else:
            failures.setdefault(name, ServiceState(Phase.FAILS, problem.text, STAYS_CLOSED))
    return failures


def _survey(
    ctx: Context,
    cluster: str,
    api: DockerApi,
    services: Sequence[Service],
    seconds: float,
    settling: Collection[str] = (),
) -> _Survey:
    """Ask the nodes, and ask those again that may only be late.

    :param settling: services whose tasks were replaced, although Swarm may still watch that update.
    """
    published = [service for service in services if service.ingress_targets]
    published = [service for service in published if _is_settled(service) or service.name in settling]
    if not published:
        return _Survey()
    hosts = reachable_hosts(ctx, ctx.fleet.clusters[cluster].hosts)
    nodes = {node.host: node.id for node in api.nodes() if node.ready and node.host in hosts}
    survey = _Survey([service.name for service in published])
    inquiry = _Inquiry(ctx, api, nodes, survey)

    def probe() -> bool | Pending:
        inquiry.ask(published)
        if survey.gaps.keys() - survey.locally_wrong:
            return Pending("; ".join(f"{name}: {describe_gaps(gaps)}" for name, gaps in survey.gaps.items()), False)
        return True

    wait_until("the nodes forward the published ports", probe, deadline=ctx.run.deadline(seconds), interval=2.0)
    return survey


@dataclass
class _Inquiry:
    """Rounds of questions to the nodes, whose answers go into a survey.

    :ivar nodes: their IDs, by host.
    """

    ctx: Context
    api: DockerApi
    nodes: Mapping[str, str]
    survey: _Survey

    def ask(self, services: Sequence[Service]) -> None:
        """Ask the nodes that had a gap in the last round, or else all."""
        asked = {gap.host for gaps in self.survey.gaps.values() for gap in gaps} or self.nodes.keys()
        tasks = self._tasks(services)
        # All listeners are read before any connection, so that a task which is still starting explains a refusal.
        read = self._read(asked, tasks)
        listeners = [listener for seen in read.values() for listener in seen.listeners]
        published = {service.name: Published.of(service, tasks_of(service, tasks), listeners) for service in services}
        able = [host for host in read if host in asked and read[host].has_ipvs]

        def try_ports(ssh: Ssh, host: str) -> Mapping[str, Answer]:
            return connect_to_ports(ssh, [port for one in published.values() for port in one.to_try(read[host])])

        self.survey.gaps = {}
        for host, answers in self._on_hosts(try_ports, able).items():
            for name, one in published.items():
                for gap in find_gaps(host, self.nodes[host], read[host], answers, one):
                    self.survey.gaps.setdefault(name, []).append(gap)
        if self.survey.gaps:
            self._doubt_changed(services, tasks)

    def _tasks(self, services: Sequence[Service]) -> list[Task]:
        return [task for task in running_tasks(self.api, services) if task.is_serving]

    def _read(self, asked: Collection[str], tasks: Sequence[Task]) -> dict[str, Forwarding]:
        """Read the asked hosts, and the hosts of the tasks."""
        containers = {
            host: [task.container_id for task in tasks if task.node == node] for host, node in self.nodes.items()
        }
        hosts = sorted(host for host in self.nodes.keys() - self.survey.unread if host in asked or containers[host])
        read = self._on_hosts(lambda ssh, host: read_forwarding(ssh, containers[host]), hosts)
        self.survey.without_ipvs = sorted({*self.survey.without_ipvs, *(h for h in read if not read[h].has_ipvs)})
        return read

    def _doubt_changed(self, services: Sequence[Service], tasks: Sequence[Task]) -> None:
        """Treat the gaps of a service as unexplained if one of its tasks has ended or started during the round."""
        before, now = ({(task.service, task.id) for task in some} for some in (tasks, self._tasks(services)))
        changed = {service for service, _ in before ^ now}
        for name in self.survey.gaps.keys() & {service.name for service in services if service.id in changed}:
            self.survey.gaps[name] = [replace(gap, is_explained=False) for gap in self.survey.gaps[name]]

    def _on_hosts[T](self, question: Callable[[Ssh, str], T], hosts: Sequence[str]) -> dict[str, T]:
        def ask(host: str) -> T | None:
            try:
                return question(connect(self.ctx, host), host)
            except Cancelled:
                raise
            except MetalError as error:
                self.survey.unread[host] = error.brief
                return None

        return {host: answer for host, answer in in_parallel(ask, hosts).items() if answer is not None}


def _with_kept_tasks(services: Sequence[Service], tasks: Sequence[Task]) -> set[str]:
    """Return the services with a task that has outlived a change of ports, in either mode.

    Swarm overlooks new ports if the placement differs too, and the task's node still fits. The second deployment of
    a service is such a case, because it drops the image's platforms. Source: swarmkit, IsTaskDirty.
    """
    return {
        service.name
        for service in services
        for task in tasks_of(service, tasks)
        if task.is_serving and _placement(task.template) != _placement(service.template)
    }


def _was_started(before: Service | None, now: Service) -> bool:
    """Return True if this update has started the tasks of a service, or has changed its ports."""
    if before is None or before.id != now.id or _has_other_ports(before, now):
        return True
    return now.update_started not in ("", before.update_started)


def _had_other_ports(service: Service) -> bool:
    """Return True if Swarm's last update or rollback of a service has changed its ports, and it has ingress ports."""
    return bool(service.ingress_targets) and _has_other_ports(service.previous or service, service)


def _has_other_ports(before: Service, now: Service) -> bool:
    return before.port_specs != now.port_specs


def _is_settled(service: Service) -> bool:
    """Return False while tasks come and go, or if a replacement would start more tasks of a version that fails."""
    return not (service.is_job or service.is_updating or service.is_paused)


def _placement(template: Entry) -> Entry:
    return {key: value for key, value in (template.get("Placement") or {}).items() if value}
