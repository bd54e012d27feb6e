"""Images for the hosts that will take over tasks, before a drain, a move or an update stops those tasks."""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from metalswarm.context import Context
from metalswarm.docker.api import DockerApi, EngineRefused
from metalswarm.docker.image import full_name
from metalswarm.docker.image_digest import layers_name, lend_manifests, name_by_digest
from metalswarm.docker.registry import registry_login
from metalswarm.docker.store import ImageStore, store_in_use
from metalswarm.errors import ClusterError, HostError, MetalError
from metalswarm.host.connection import connect
from metalswarm.model.constraints import with_volumes
from metalswarm.model.node import Node
from metalswarm.model.service import Service
from metalswarm.model.service_state import spared_tasks
from metalswarm.model.task import Task
from metalswarm.settings.spec import OnStuck
from metalswarm.ssh.session import Ssh
from metalswarm.swarm.image_supply.images import PARALLEL_TRANSFERS, copy_from, on_engines
from metalswarm.swarm.supervision.advice import pull_advice
from metalswarm.swarm.supervision.steady import read_steady
from metalswarm.swarm.tasks.placement import is_forced

# Hosts that get an image while its registry works. Each pull counts against the registry's rate limit.
_FIRST = 3
# A clean-up may remove an unused image, and a registry may recover.
_MEMORY_SECONDS = 600.0


class ImageMissing(ClusterError):
    """Neither the registry nor another host could supply an image that works. No task was stopped."""


@dataclass
class _Memory:
    """Results of this run, each with the time at which it expires.

    :ivar present: by image and node ID, because a reinstalled host has a new node.
    :ivar pulled, refused: successful and failed pulls, by image.
    """

    present: dict[tuple[str, str], float] = field(default_factory=dict)
    pulled: dict[str, float] = field(default_factory=dict)
    refused: dict[str, float] = field(default_factory=dict)


def images_before_drain(
    ctx: Context,
    cluster: str,
    manager: DockerApi,
    node: str,
    *,
    host: str,
    on_stuck: OnStuck = OnStuck.WAIT,
    labels: Mapping[str, str] | None = None,
) -> None:
    """Give the images of the services that work on a node to the nodes that will take over their tasks.

    :param on_stuck: setting of the host's previous pool, if it has left that pool.
    :param labels: the node gets these instead of a drain, so it loses only the services that no longer fit it.
    :raises ImageMissing: unless `on_stuck` is force.
    """
    steady = read_steady(manager, node)
    listed = manager.services() if steady else []
    services = [service for service in listed if service.id in steady and service.replicas]
    nodes = manager.nodes() if services else ()
    source = next((one for one in nodes if one.id == node), None)
    if source is None:
        return
    if labels is not None:
        services = [service for service in services if not service.fits(replace(source, labels=labels))]
    others = [one for one in nodes if one.open and one is not source and _may_ask(ctx, one.host)]
    tasks = manager.all_tasks() if services and len(others) > _FIRST else []
    for service in services:
        try:
            _refuse_failing_version(manager, service, source, nodes)
            supply = _Supply(ctx, service, source)
            supply.to(likely_nodes(service, others, tasks, node))
            supply.refuse_held(manager, nodes)
        except ImageMissing as error:
            if is_forced(ctx.fleet, host, cluster, on_stuck):
                ctx.run.progress(f"{host}: warning: continuing (on_stuck: force), although {error.brief}")
                continue
            error.what = f"{'not drained' if labels is None else 'labels not changed'}: {error.what}"
            error.next_step += (
                f". To interrupt {service.name} instead, set `hosts.{host}.on_stuck: force` in the stack file"
            )
            raise


def _refuse_failing_version(manager: DockerApi, service: Service, source: Node, nodes: Sequence[Node]) -> None:
    """While an update is paused, Swarm would replace a task of the old version with one of the version that fails."""
    if not (service.is_updating or service.is_paused):
        return
    tasks, name = manager.service_tasks([service.id]), service.name
    exits = [task for task in tasks if task.created >= service.changed_at and task.has_exited]
    if exits and any(task.node == source.id for task in spared_tasks(service, tasks, nodes)):
        raise ImageMissing(
            f"a working task of service {name} would be replaced with the version whose update has failed",
            host=source.host,
            next_step=f"correct or revert the edit of {name}",
        )


def image_before_move(ctx: Context, service: Service, source: Node, target: Node, *, runs: bool) -> None:
    """Give a service's image to the node to which its volumes will move.

    :param runs: it runs on `source`. If it does not, its image may be the fault that this update corrects.
    :raises ImageMissing: if it runs; also with `on_stuck: force`, which is about drains.
    """
    if service.replicas == 0 and not runs:
        return
    try:
        _Supply(ctx, service, source).to([target])
    except ImageMissing as error:
        if runs:
            error.what = f"volumes not moved: {error.what}"
            raise
        ctx.run.progress(f"{source.host}: warning: {error.what}; its volumes move, because it is down already")


def images_before_update(ctx: Context, manager: DockerApi, service: Service, *, new_image: bool) -> None:
    """Give a service's next image to the nodes that may run it, unless the service is down already.

    :param service: with its next image and constraints.
    :raises ImageMissing: also with `on_stuck: force`.
    """
    nodes = [one for one in manager.nodes() if one.open]
    running = {task.node for task in manager.service_tasks([service.id]) if task.is_serving}
    if source := next((one for one in nodes if one.id in running), None):
        if not new_image and service.fits(source):  # Swarm keeps that task
            return
        will_move = not any(map(service.fits, nodes))  # with its volumes
        placed = service.with_constraints(with_volumes(service.constraints)) if will_move else service
        fitting = [one for one in nodes if placed.fits(one) and _may_ask(ctx, one.host)]
        try:
            _Supply(ctx, service, source).to(sorted(fitting, key=lambda one: one.id not in running))
        except ImageMissing:
            # The image may be in no registry, and loaded on one host by hand.
            image, holders = service.image, dict[str, bool]()
            others = {one.host: one for one in fitting if one is not source}
            on_engines(ctx, [*others], lambda host, _, api: holders.update({host: bool(api.image_ids(image))}))
            if not any(holders.values()):
                raise
            _Supply(ctx, service, others[max(holders, key=holders.__getitem__)]).to(fitting)


def likely_nodes(service: Service, others: Sequence[Node], tasks: Sequence[Task], drained: str) -> list[Node]:
    """Return the nodes that Swarm may choose for a service's tasks on a drained node, the most likely first.

    It prefers nodes with few tasks of the service, then those with few tasks. Source: swarmkit, scheduler.go.
    """
    active = [task for task in tasks if task.is_wanted]
    load = Counter(task.node for task in active)
    own = Counter(task.node for task in active if task.service == service.id)

    def rank(node: Node) -> tuple[int, int]:
        return own[node.id], load[node.id]

    fitting = sorted((node for node in others if service.fits(node)), key=rank)
    # With these settings, Swarm may pass over any number of nodes.
    if service.has_reservations or service.has_preferences or service.host_ports:
        return fitting
    # Each other task of the drained node may take one of the best nodes first.
    best = fitting[: max(_FIRST, load[drained])]
    return [node for node in fitting if rank(node) <= rank(best[-1])]


def _may_ask(ctx: Context, host: str) -> bool:
    facts = ctx.fleet.facts(host)
    return facts is not None and not (facts.hold or facts.given_up or ctx.fencing.known(host))


def _is_held(ctx: Context, host: str) -> bool:
    facts = ctx.fleet.facts(host)
    return bool(facts and facts.hold)


def _has_run(task: Task, image: str, node: Node) -> bool:
    return task.state in ("running", "complete", "shutdown") and task.node == node.id and task.image == image


class _Supply:
    """The image of one service on its way to other nodes.

    :param source: node on which the service runs.
    """

    def __init__(self, ctx: Context, service: Service, source: Node) -> None:
        self._ctx, self._source, self._service, self._image = ctx, source, service, service.image
        self._name, _, self._digest = self._image.partition("@")
        self._memory = ctx.shared(_Memory)

    def to(self, nodes: Sequence[Node]) -> None:
        """Supply the nodes in their order, until a pull shows that the others can get the image from the registry."""
        unknown = {node.host: node for node in nodes if not self._is_on(node)}
        silent: dict[str, MetalError] = {}
        later = [nodes[at : at + PARALLEL_TRANSFERS] for at in range(_FIRST, len(nodes), PARALLEL_TRANSFERS)]
        for batch in (nodes[:_FIRST], *later):
            hosts = {node.host for node in batch} & unknown.keys()
            failures = on_engines(self._ctx, sorted(hosts), lambda host, ssh, api: self._give(unknown[host], ssh, api))
            for host, error in sorted(failures.items()):
                if isinstance(error, ImageMissing):
                    raise error
                if not self._ctx.slots.holds(host):  # else this update has drained and restarted it meanwhile
                    silent[host] = error
            is_pulled = self._memory.pulled.get(self._image, 0.0) > self._ctx.run.clock() and not self._is_refused()
            if is_pulled and not self._service.is_global:  # each node would be without its task during the pull
                break
        for host, error in silent.items():
            what = f"could not check that {host} has the image {self._name} of service {self._service.name}"
            # Swarm moves on to another node if this one is dead, or rejects the task.
            if not any(map(self._is_on, nodes)):
                raise ImageMissing(
                    what,
                    host=self._source.host,
                    seen=error.brief,
                    next_step=error.next_step or "run `metalswarm status`, which names the cause",
                )
            self._ctx.run.progress(f"{self._source.host}: warning: {what}: {error.brief}")

    def refuse_held(self, manager: DockerApi, nodes: Sequence[Node]) -> None:
        """After a failed pull, refuse to stop the last task if Swarm may choose a host that nobody may supply."""
        held = [node for node in nodes if node.open and _is_held(self._ctx, node.host) and self._service.fits(node)]
        if not (held and self._is_refused()):
            return
        tasks = manager.service_tasks([self._service.id])
        serving = {task.node for task in tasks if task.is_serving}
        if serving != {self._source.id}:
            return
        for node in held:
            if not any(_has_run(task, self._image, node) for task in tasks):
                raise ImageMissing(
                    f"{node.host} is on hold, and may lack the image {self._name} of service {self._service.name}",
                    host=self._source.host,
                    seen="the image cannot be pulled, and Swarm still gives tasks to that host",
                    next_step=f"bring {node.host} back into service by ending its hold, so that it gets the image",
                )

    def _is_on(self, node: Node) -> bool:
        return self._memory.present.get((self._image, node.id), 0.0) > self._ctx.run.clock()

    def _is_refused(self) -> bool:
        return self._memory.refused.get(self._image, 0.0) > self._ctx.run.clock()

    def _give(self, node: Node, ssh: Ssh, api: DockerApi) -> None:
        if not api.image_ids(self._image):
            # An unreachable registry would cost a timeout on each host.
            if self._is_refused():
                answer = (copy := self._copy(node, ssh, api)) and self._from_registry(api)
            else:
                copy = (answer := self._from_registry(api)) and self._copy(node, ssh, api)
            if answer and copy:
                raise ImageMissing(
                    f"{node.host} cannot get the image {self._name} of service {self._service.name}",
                    host=self._source.host,
                    tried=["a pull from the registry", f"a copy from {self._source.host} ({copy})"],
                    seen=answer,
                    next_step=pull_advice(self._image, answer, node.host),
                )
        self._memory.present[self._image, node.id] = self._ctx.run.clock() + _MEMORY_SECONDS

    def _from_registry(self, api: DockerApi) -> str:
        """Return why the pull failed, or an empty string."""
        run = self._ctx.run
        run.progress(f"{api.host}: pulling the image {self._name}")
        if answer := self._pull(api):
            run.progress(f"{api.host}: cannot pull {self._name}: {answer}")
            self._memory.refused[self._image] = run.clock() + _MEMORY_SECONDS
        else:
            self._memory.pulled[self._image] = run.clock() + _MEMORY_SECONDS
        return answer

    def _pull(self, api: DockerApi) -> str:
        ctx, name = self._ctx, full_name(self._image)
        try:
            api.pull_image(name, registry_login(ctx, name), deadline=ctx.run.deadline(ctx.fleet.deadlines.packages))
        except EngineRefused as error:
            return error.seen or error.what
        return ""

    def _copy(self, node: Node, ssh: Ssh, api: DockerApi) -> str:
        """Return why the copy from the source failed, or an empty string."""
        ctx, source = self._ctx, self._source
        if node.id == source.id:
            return "it does not have the image"
        if not _may_ask(ctx, source.host):
            return "that host is on hold, or not in the inventory"
        if source.arch != node.arch:
            return "that host has another CPU architecture"
        names = [layers_name(self._digest), self._image] if self._digest else [self._image]
        try:
            if not any(copy_from(ctx, ssh, api, source.host, name) for name in names):
                return "that host has no image of this name"
            if self._digest and not api.image_ids(self._image):
                self._restore_digest(ssh, api)
        except (HostError, ClusterError) as error:
            return error.brief
        return "" if api.image_ids(self._image) else "Docker needs the registry to give the copy its digest"

    def _restore_digest(self, ssh: Ssh, api: DockerApi) -> None:
        """Let the engine find a copied image by the name in the service. `docker save` drops a name with a digest."""
        repository = full_name(self._name).rpartition(":")[0]
        source = connect(self._ctx, self._source.host)
        if store_in_use(api.info()) is ImageStore.CONTAINERD:
            name_by_digest(source, api, repository, self._digest)
            return
        with lend_manifests(source, ssh, repository, self._digest):
            self._pull(api)
