"""Before a release, each image is looked for, built if nobody has it, and delivered."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass, field

from metalswarm.compose.builds.spec import Build
from metalswarm.compose.prepare import Prepared
from metalswarm.compose.source import Source
from metalswarm.context import Context
from metalswarm.deployment.builds.advice import build_advice
from metalswarm.deployment.builds.builder import Builder, DockerFailed
from metalswarm.deployment.builds.delivery import choose_builder, find_holders, spread, upload
from metalswarm.deployment.builds.plan import hosts_by_architecture
from metalswarm.deployment.builds.stock import ready_nodes
from metalswarm.docker.api import DockerApi, EngineRefused
from metalswarm.docker.layers import note_build
from metalswarm.docker.registry import registry_login
from metalswarm.errors import Cancelled, MetalError, PlanRefused
from metalswarm.host.connection import connect
from metalswarm.locks import cluster_lock
from metalswarm.masking import masked_output
from metalswarm.model.entries import Entry
from metalswarm.model.labels import BUILT_LABEL, IMAGE_LABEL
from metalswarm.model.service import Service
from metalswarm.swarm.image_supply.images import on_engines
from metalswarm.swarm.managers import any_manager
from metalswarm.swarm.record import open_record
from metalswarm.swarm.supervision.advice import pull_advice
from metalswarm.wait import Pending, wait_until

_OTHER_PLATFORM = ("no matching manifest", "no match for platform", "the specified platform")


def supply_images(
    ctx: Context,
    stack: str,
    *,
    cluster: str,
    prepared: Prepared,
    services: Sequence[Service],
    warn: Callable[[str], None],
) -> None:
    """Give the hosts, or their registry, the built images of one Docker stack.

    :param services: of the swarm. No registry is asked for an image that one of them has.
    :raises PlanRefused: an image is missing. No service of the stack was changed.
    """
    deployed = {service.labels.get(IMAGE_LABEL) for service in services}
    (source,) = (source for source in prepared.sources if source.name == stack)
    for build in source.builds:
        supply = _Supply(ctx, cluster, source, build, prepared.normal[stack]["services"], warn)
        with _refusing(source), _only_supplier(ctx, cluster, build.images[0]):
            if not build.has_registry:
                supply.to_hosts()
            elif not deployed.issuperset(build.images):
                supply.to_registry()


def _only_supplier(ctx: Context, cluster: str, image: str) -> AbstractContextManager[None]:
    """Two Docker stacks may have the same image, which is then built once."""
    deadline = ctx.run.deadline(2 * ctx.fleet.deadlines.job)
    return cluster_lock(f"image {image}", cluster, host="", deadline=deadline, what=f"another stack has built {image}")


@contextmanager
def _refusing(source: Source) -> Iterator[None]:
    try:
        yield
    except Cancelled:
        raise
    except MetalError as error:
        what = f"nothing was deployed to stack {source.name}: {error.what}"
        raise PlanRefused(what, host=error.host, seen=error.seen or "", next_step=error.next_step) from error
    except OSError as error:
        what = f"nothing was deployed to stack {source.name}: this machine cannot build its images"
        raise PlanRefused(what, seen=str(error), next_step="correct the cause, and run `pulumi up` again") from error


@dataclass
class _Supply:
    """One build on its way to a cluster.

    :ivar services: of its Docker stack, in their normal form.
    """

    ctx: Context
    cluster: str
    source: Source
    build: Build
    services: Mapping[str, Entry] = field(repr=False)
    warn: Callable[[str], None]

    def to_hosts(self) -> None:
        """Supply the present nodes. One that joins after the record is written copies the image by itself."""
        supplied: set[str] = set()
        ids = {BUILT_LABEL}  # tells this entry from those of `metalswarm image push`
        while waiting := {arch: hosts for arch, hosts in self._hosts().items() if not supplied.issuperset(hosts)}:
            for architecture, hosts in waiting.items():
                ids |= self._deliver(architecture, hosts)
                supplied.update(hosts)
            with open_record(self.ctx, self.cluster) as record:
                for image in self.build.images:
                    record.add_image(image, ids)

    def _deliver(self, architecture: str, hosts: Sequence[str]) -> set[str]:
        """Give the image to the hosts of one architecture. Return its IDs there."""
        images = self.build.images
        holders, silent = find_holders(self.ctx, images, hosts)
        answering = _answering(hosts, silent)
        first = min(holders, key=hosts.index) if holders else choose_builder(self.ctx, answering)
        if not holders:
            with self._built(architecture, first) as builder:
                if not builder.host:
                    upload(self.ctx, builder, images, first)
        failures = spread(self.ctx, images, first, [host for host in answering if host not in (first, *holders)])
        for host, error in failures.items():
            if not self.ctx.slots.holds(host):  # else this update is restarting it
                raise error
        for host, error in (silent | failures).items():
            lack = f"{host} did not get the image {images[0]}: {error.brief}"
            self.warn(f"{lack}\n  next: run `pulumi up --refresh` when the host is back")
        holders, _ = find_holders(self.ctx, images, answering)
        return set[str]().union(*holders.values())

    def to_registry(self) -> None:
        """Push the images that a host cannot pull."""
        (architecture, hosts), *others = self._hosts().items()
        if others:
            raise MetalError(
                f"the image {self.build.images[0]} is for a registry, and its hosts have several architectures",
                next_step=f"set `platform: linux/{architecture}` in its services; or remove the registry from `image`, "
                "so that each host gets the image for its own architecture",
            )
        answering = _answering(hosts, on_engines(self.ctx, hosts, lambda _host, _ssh, api: None))
        host = answering[0]
        missing = [image for image in self.build.images if not self._is_in_registry(host, image, architecture)]
        if not missing:
            return
        with self._built(architecture, choose_builder(self.ctx, answering)) as builder:
            for image in missing:
                self._push(builder, image)
        for image in missing:
            if refusal := self._pull(host, image):
                raise refusal

    def _is_in_registry(self, host: str, image: str, architecture: str) -> bool:
        """Refuse a tag of another architecture: it cannot run here, and a push would break the cluster that uses it."""
        if refusal := self._pull(host, image):
            evidence = refusal.seen or ""
            if not any(sign in evidence for sign in _OTHER_PLATFORM):
                return False
        else:
            with DockerApi(connect(self.ctx, host)) as api:
                pulled = api.image_architecture(image)
            if pulled == architecture:
                return True
            evidence = f"its architecture is {pulled or 'unknown'}"
        raise MetalError(
            f"the registry has the image {image}, but not for {architecture}",
            host=host,
            seen=evidence,
            next_step=f"set `platform: linux/{architecture}` in this cluster's services, which gives them another tag",
        )

    def _push(self, builder: Builder, image: str) -> None:
        try:
            builder.push(image, registry_login(self.ctx, image))
        except DockerFailed as error:
            registry = image.partition("/")[0]
            error.next_step = (
                f"check that {builder.place} reaches {registry}, and that Docker on this workstation is logged in to it"
            )
            raise

    def _pull(self, host: str, image: str) -> EngineRefused | None:
        with DockerApi(connect(self.ctx, host)) as api:
            try:
                deadline = self.ctx.run.deadline(self.ctx.fleet.deadlines.packages)
                api.pull_image(image, registry_login(self.ctx, image), deadline=deadline)
            except EngineRefused as error:
                error.next_step = pull_advice(image, error.seen or "", host)
                return error
        return None

    def _hosts(self) -> dict[str, list[str]]:
        """Return the hosts by architecture, as soon as the swarm has one for the services."""
        deploys = [self.services[name].get("deploy", {}) for name in self.build.services]
        placements = [deploy.get("placement", {}).get("constraints", ()) for deploy in deploys]

        def probe() -> dict[str, list[str]] | Pending:
            with any_manager(self.ctx, self.cluster)() as manager:
                nodes = ready_nodes(self.ctx, self.cluster, manager)
            return hosts_by_architecture(placements, nodes) or Pending(", ".join({node.arch for node in nodes}))

        return wait_until(
            f"a node has the architecture of {', '.join(self.build.services)} in stack {self.source.name}",
            probe,
            deadline=self.ctx.run.deadline(self.ctx.fleet.deadlines.swarm),
            next_step="correct `platform` of the service, or add a host with that architecture",
        )

    @contextmanager
    def _built(self, architecture: str, host: str) -> Iterator[Builder]:
        """Build on this machine or on the host, and yield the builder that has the image."""
        builder = Builder(self.ctx.run.deadline(self.ctx.fleet.deadlines.job), masked_output)
        with ExitStack() as tunnel:
            if self.source.builder == "cluster" or not (self.source.builder or builder.answers()):
                builder = tunnel.enter_context(builder.on(connect(self.ctx, host)))
                note_build(connect(self.ctx, host))
            try:
                builder.build(self.build, architecture)
            except DockerFailed as error:
                error.next_step = build_advice(error.seen or "", builder.place)
                raise
            yield builder


def _answering(hosts: Sequence[str], silent: Mapping[str, MetalError]) -> list[str]:
    if len(silent) == len(set(hosts)):
        raise silent[hosts[0]]
    return [host for host in hosts if host not in silent]
