"""Before a service is deployed, a Docker Engine is asked which volumes its image declares."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from metalswarm.compose.deployment import Deployment
from metalswarm.compose.services.image_volumes import Names, StackService, named_in, services_of
from metalswarm.compose.services.volumes import absolute, exclusive_mounts
from metalswarm.context import Context
from metalswarm.deployment.builds.stock import ready_nodes
from metalswarm.deployment.images import has_hand_image
from metalswarm.docker.api import DockerApi, EngineRefused
from metalswarm.docker.image import full_name
from metalswarm.docker.registry import registry_login
from metalswarm.errors import ClusterError, HostError, PlanRefused
from metalswarm.host.connection import connect_quietly
from metalswarm.model.constraints import read_constraint
from metalswarm.model.labels import BUILT_LABEL, DISPOSABLE, FROM_IMAGE, IMAGE_LABEL, SCHEDULE_LABEL
from metalswarm.model.node import Node
from metalswarm.model.service import Service
from metalswarm.parallel import in_parallel
from metalswarm.swarm.image_supply.images import PARALLEL_TRANSFERS
from metalswarm.swarm.image_supply.prefetch import ImageMissing
from metalswarm.swarm.managers import Managers
from metalswarm.swarm.record import open_record
from metalswarm.swarm.supervision.advice import advise, pull_advice, read_swarm


@dataclass
class ImageNotes:
    """The findings of this run about one cluster.

    :ivar names: for each service whose image was asked.
    :ivar unseen: for a service whose containers may have anonymous volumes, the host that could not tell.
    """

    names: dict[str, Mapping[str, str]] = field(default_factory=dict)
    unseen: dict[str, str] = field(default_factory=dict)


class _Notes(dict[str, ImageNotes]):
    """By cluster."""


def image_notes(ctx: Context, cluster: str) -> ImageNotes:
    return ctx.shared(_Notes).setdefault(cluster, ImageNotes())


def names_in_swarm(services: Iterable[Service]) -> Names:
    return {current.name: names for current in services if (names := named_in(current.mounts))}


def ask_images(
    ctx: Context,
    cluster: str,
    managers: Managers,
    stack: Deployment,
    deployed: Collection[str],
    live: Sequence[Service],
) -> Names:
    """Return the name of a volume for each path that the images of the deployed services declare.

    :param live: the services of the swarm.
    :raises ImageMissing: no host can get an image.
    :raises PlanRefused: a service would lose the data in such a path.
    """
    by_name, notes = {current.name: current for current in live}, image_notes(ctx, cluster)
    services = [service for name, service in services_of({stack.name: stack.document}).items() if name in deployed]
    asked = [service for service in services if service.labels.get(DISPOSABLE) != "true"]
    declared = _Images(ctx, cluster, managers, by_name).ask(asked) if asked else {}
    earlier, names = names_in_swarm(live), {}
    for service in services:
        names[service.name] = service.names(declared.get(service.name, ()), earlier.get(service.name, {}))
        if problem := service.splits(names[service.name]):
            raise _refusal(service, *problem)
        if service.name in by_name and (host := notes.unseen.get(service.name)):
            _refuse_unseen(service, by_name[service.name], declared.get(service.name, ()), host)
    notes.names |= names
    return names


def _refuse_unseen(service: StackService, current: Service, declared: Collection[str], host: str) -> None:
    """Refuse to replace a container whose anonymous volumes could not get their names."""
    mounts = {absolute(mount.target): mount for mount in current.mounts}
    paths = {*map(absolute, declared), *mounts}
    anonymous = {path for path in paths if path not in mounts or mounts[path].is_anonymous}
    kept = {*service.unnamed(declared), *(path for path, mount in service.mounts.items() if mount.is_plain_volume)}
    if at_risk := sorted(anonymous & kept):
        raise _refusal(
            service,
            f"would lose its files in {', '.join(at_risk)}, because it runs on {host}, which cannot be asked",
            f"bring {host} back for one update, in the inventory and in service. "
            f"To give up these files, {service.disposable_edit(at_risk)}",
        )


def _refusal(service: StackService, why: str, cure: str) -> PlanRefused:
    return PlanRefused(f"nothing was deployed to stack {service.stack}: service {service.name} {why}", next_step=cure)


class _Images:
    """The images of some services, on the hosts of their cluster."""

    def __init__(self, ctx: Context, cluster: str, managers: Managers, by_name: Mapping[str, Service]) -> None:
        self._ctx, self._cluster, self._managers, self._live = ctx, cluster, managers, by_name
        with managers() as api:
            self._nodes = [node for node in ready_nodes(ctx, cluster, api) if not ctx.fencing.known(node.host)]
            self._tasks = api.service_tasks(service.id for service in by_name.values())
        with open_record(ctx, cluster) as record:
            self._pushed = {*map(full_name, record.images())}

    def ask(self, services: Sequence[StackService]) -> dict[str, Collection[str]]:
        """Return the declared paths by service."""
        # Some services do not fail for their image, so one that does speaks for all with the same image.
        users = {self._image(service): service for service in sorted(services, key=self._needs_answer)}
        paths = in_parallel(lambda image: self._declared(users[image]), users, limit=PARALLEL_TRANSFERS)
        return {service.name: paths[self._image(service)] for service in services}

    def _needs_answer(self, service: StackService) -> bool:
        """Return True if it starts tasks, or if only this deployment can see that its data leaves a path."""
        current = self._live.get(service.name)
        left = (mount for mount in (current.mounts if current else ()) if service.leaves_open(mount.target))
        loses_mount = any(mount.source and FROM_IMAGE not in mount.labels for mount in exclusive_mounts(left))
        return service.replicas > 0 or SCHEDULE_LABEL in service.labels or loses_mount

    def _image(self, service: StackService) -> str:
        """Return its next image. A service keeps the digest of its image until its file names another image."""
        current, written = self._live.get(service.name), str(service.settings["image"])
        is_kept = current and current.labels.get(IMAGE_LABEL) == written and not has_hand_image(current)
        return current.image if current and is_kept else written

    def _may_be_outdated(self, service: StackService) -> bool:
        """Return True if the deployment asks the registry for the tag, which a host may have for an older image."""
        image, current = self._image(service), self._live.get(service.name)
        is_ours = BUILT_LABEL in service.labels or full_name(image) in self._pushed
        return not (is_ours or "@" in image or (current and current.image == image))

    def _hosts(self, service: StackService) -> list[Node]:
        """Return the nodes, first those that are likely to need the image anyway."""
        current = self._live.get(service.name)
        used = {task.node for task in self._tasks if current and task.service == current.id and task.state == "running"}
        constraints = [*map(read_constraint, service.consumer.constraints)]

        def rank(node: Node) -> tuple[bool | str, ...]:
            fits = node.open and all(map(node.meets, constraints))
            return not fits, node.id not in used, node.wanted_role == "manager", node.host

        return sorted(self._nodes, key=rank)

    def _declared(self, service: StackService) -> Collection[str]:
        image, nodes = self._image(service), self._hosts(service)
        silent: dict[str, str] = {}
        refused: dict[str, tuple[str, str]] = {}
        for pulls in (True, False) if self._may_be_outdated(service) else (False, True):
            for node in nodes:
                # A registry gives the same answer to all hosts of an architecture.
                if node.host in silent or (pulls and node.arch in refused):
                    continue
                try:
                    if (paths := self._ask_host(node.host, image, pulls=pulls)) is not None:
                        return paths
                except EngineRefused as error:
                    refused.setdefault(node.arch, (node.host, error.seen or error.what))
                except (ClusterError, HostError) as error:
                    silent[node.host] = error.brief
        if not self._needs_answer(service):  # the deployment that gives it a replica asks again
            return ()
        raise self._failure(service, image, [*refused.values()], silent)

    def _ask_host(self, host: str, image: str, *, pulls: bool) -> Collection[str] | None:
        ctx, name = self._ctx, full_name(image)
        with DockerApi(connect_quietly(ctx, host)) as api:
            if pulls:
                ctx.run.progress(f"{host}: pulling the image {image.partition('@')[0]}")
                api.pull_image(name, registry_login(ctx, name), deadline=ctx.run.deadline(ctx.fleet.deadlines.packages))
            return api.image_volumes(image)

    def _failure(
        self, service: StackService, image: str, refused: Sequence[tuple[str, str]], silent: Mapping[str, str]
    ) -> ImageMissing:
        start, what = f"nothing was deployed to stack {service.stack}", image.partition("@")[0]
        if not refused:
            return ImageMissing(
                f"{start}: no host can say which volumes the image {what} of service {service.name} declares",
                seen="; ".join(silent.values()) or "no node is ready",
                next_step="run `metalswarm status`, which names the cause",
            )
        host, answer = refused[0]
        cure = pull_advice(image, answer, host)
        if "@" not in image:  # the name may be wrong
            with self._managers() as api:
                swarm = read_swarm(api, self._ctx.fleet, self._cluster)
            cure = advise(swarm, service.name, f"No such image: {image} ({answer})")
        return ImageMissing(
            f"{start}: {host} cannot get the image {what} of service {service.name}",
            tried=["a pull from the registry", "the images on the other hosts"],
            seen=answer,
            next_step=cure,
        )
