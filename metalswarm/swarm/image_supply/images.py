"""Images for hosts without a registry: sent to one host, then copied from engine to engine."""

import random
import threading
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence

from metalswarm.advice import on_host
from metalswarm.consul.connect import reachable_hosts
from metalswarm.context import Context
from metalswarm.docker.api import DockerApi
from metalswarm.docker.archive import LocalImages
from metalswarm.docker.image_copy import copy_images
from metalswarm.errors import Cancelled, ClusterError, HostError, MetalError
from metalswarm.host.connection import connect
from metalswarm.model.labels import BUILT_LABEL, HOST_LABEL, SERVICE_LABEL
from metalswarm.parallel import in_parallel
from metalswarm.settings.validate import known_names
from metalswarm.ssh.session import Ssh
from metalswarm.swarm.managers import open_manager
from metalswarm.swarm.record import open_record
from metalswarm.swarm.state import View

PARALLEL_TRANSFERS = 8
# Attempts to copy an image, each from another host.
_SOURCES = 3


def push_images(
    ctx: Context, images: LocalImages, hosts: Sequence[str], *, cluster: str | None = None
) -> dict[str, MetalError]:
    """Give the images to the engines of all hosts. Return the failure of each host that did not get them.

    The first host gets the archive from this machine, the others copy from hosts that have it. Hosts that cannot copy
    get the archive too. Hosts that have the images already are skipped.

    :param cluster: record the images for hosts that join this cluster later.
    """
    push = _Push(ctx, images)
    failures = push.to(hosts)

    def record(_host: str, _ssh: Ssh, api: DockerApi) -> None:
        with open_record(ctx, str(cluster)) as entries:
            for name in images.ids:
                entries.add_image(name, api.image_ids(name))

    return failures | (on_engines(ctx, push.holders[:1], record) if cluster else {})


def find_outdated(ctx: Context, cluster: str, images: Sequence[LocalImages]) -> list[str]:
    """Describe the services whose containers run an earlier image under a pushed name, each with its next step."""
    pushed = {id_ for each in images for ids in each.ids.values() for id_ in ids}
    with open_manager(ctx, cluster) as (manager, _):
        running = {service.name: service.image_name for service in manager.services()}
        through = manager.host
    outdated: dict[str, set[str]] = {}

    def look(host: str, _ssh: Ssh, api: DockerApi) -> None:
        for container in api.containers():
            if (name := (container.get("Labels") or {}).get(SERVICE_LABEL, "")) in running:
                ids = api.image_ids(running[name])
                if ids & pushed and container["ImageID"] not in ids:
                    outdated.setdefault(name, set()).add(host)

    on_engines(ctx, reachable_hosts(ctx, ctx.fleet.clusters[cluster].hosts), look)
    update = "docker service update --force --no-resolve-image --image {image} {name}"
    return [
        f"service {name} still runs the old image on {', '.join(sorted(hosts))}\n"
        f"  next: run {on_host(through, update.format(image=running[name], name=name))}"
        for name, hosts in sorted(outdated.items())
    ]


def remove_images(ctx: Context, cluster: str, names: Sequence[str]) -> dict[str, MetalError]:
    """Remove recorded images from all hosts of a cluster. Return the failures by host.

    :raises InputError: an image is not recorded.
    """
    with open_record(ctx, cluster) as entries:
        known_names("IMAGE", names, entries.images(), "image that was pushed")
        for name in names:
            entries.remove_image(name)

    def remove(_host: str, _ssh: Ssh, api: DockerApi) -> None:
        for name in names:
            api.image_remove(name)

    return on_engines(ctx, reachable_hosts(ctx, ctx.fleet.clusters[cluster].hosts), remove)


class _Push:
    """One call of :func:`push_images`.

    :ivar holders: hosts that have the images.
    """

    def __init__(self, ctx: Context, images: LocalImages) -> None:
        self._ctx = ctx
        self._images = images
        self._guard = threading.Lock()
        self.holders: list[str] = []

    def to(self, hosts: Sequence[str]) -> dict[str, MetalError]:
        lacking: list[str] = []

        def look(host: str, ssh: Ssh, api: DockerApi) -> None:
            (self.holders if self._has(api) else lacking).append(host)

        failures = on_engines(self._ctx, hosts, look)
        for host in self.holders:
            self._tell(host, f"has {self._images.shown} already")
        lacking.sort(key=list(hosts).index)
        while lacking and not self.holders:
            # One after the other, so that only one host gets the archive over a slow connection.
            failures |= on_engines(self._ctx, [lacking.pop(0)], self._give)
        return failures | on_engines(self._ctx, lacking, self._give)

    def _has(self, api: DockerApi) -> bool:
        return not any(api.image_ids(name).isdisjoint(ids) for name, ids in self._images.ids.items())

    def _give(self, host: str, ssh: Ssh, api: DockerApi) -> None:
        with self._guard:
            hosts = self._ctx.fleet.hosts
            sources = [other for other in self.holders if hosts[other].cluster == hosts[host].cluster]
        source = random.choice(sources) if sources else None
        if source is None or not self._copied(host, ssh, source):
            self._upload(host, api)
        with self._guard:
            self.holders.append(host)

    def _copied(self, host: str, ssh: Ssh, source: str) -> bool:
        self._tell(host, f"copying {self._images.shown} from {source}")
        try:
            copy_images(connect(self._ctx, source), ssh, self._images.ids, seconds=self._ctx.fleet.deadlines.packages)
        except HostError as error:
            self._tell(host, f"cannot copy from {source}: {error.seen or error.what}")
            return False
        self._tell(host, f"has {self._images.shown}")
        return True

    def _upload(self, host: str, api: DockerApi) -> None:
        with self._images.open() as parts:
            api.load_images(self._counted(host, parts), pause=self._ctx.fleet.deadlines.packages)
        self._tell(host, f"has {self._images.shown}")

    def _counted(self, host: str, parts: Iterator[bytes]) -> Iterator[bytes]:
        """Yield the parts and show their size, after 1, 2, 4, 8 ... MB."""
        sent, due = 0, 1
        for part in _until_cancelled(self._ctx, host, parts):
            yield part
            sent += len(part)
            if sent >= due * 1_000_000:
                self._tell(host, f"sending {self._images.shown}: {sent // 1_000_000} MB")
                due = 2 * sent // 1_000_000

    def _tell(self, host: str, line: str) -> None:
        self._ctx.run.progress(f"{host}: {line}")


def on_engines(
    ctx: Context, hosts: Collection[str], act: Callable[[str, Ssh, DockerApi], None]
) -> dict[str, MetalError]:
    """Call `act` for the engine of each host, several at a time. Return the failures by host."""
    failures: dict[str, MetalError] = {}

    def one(host: str) -> None:
        try:
            ssh = connect(ctx, host)
            with DockerApi(ssh) as api:
                act(host, ssh, api)
        except Cancelled:
            raise
        except MetalError as error:
            failures[host] = error

    in_parallel(one, hosts, limit=PARALLEL_TRANSFERS)
    return failures


def copy_recorded(ctx: Context, ssh: Ssh, api: DockerApi, view: View, recorded: Mapping[str, Collection[str]]) -> None:
    """Copy the recorded images that this engine lacks from other nodes.

    An image that no other node can give is reported and skipped, because it must not keep a host out of the swarm.
    """
    host = ssh.access.host
    nodes = {node.labels.get(HOST_LABEL, ""): node for node in view.nodes if node.ready and not node.is_of(host)}
    others = [name for name in nodes if (facts := ctx.fleet.facts(name)) and not facts.hold]
    for name, ids in recorded.items():
        if not api.image_ids(name).isdisjoint(ids):
            continue
        random.shuffle(others)
        sources, cure = others[:_SOURCES], "`metalswarm image push` again"
        if BUILT_LABEL in ids:  # each architecture has its own image under this name
            arch = api.info()["Architecture"]
            sources, cure = [other for other in others if nodes[other].arch == arch], "`pulumi up --refresh`"
        if seen := _copy_from_any(ctx, ssh, api, sources, name):
            ctx.run.progress(f"{host}: warning: lacks the image {name} ({seen}); run {cure}")


def _copy_from_any(ctx: Context, ssh: Ssh, api: DockerApi, sources: Sequence[str], name: str) -> str:
    """Return why the last source has failed, or an empty string after a copy."""
    seen = "the swarm has no other ready node that could have it"
    for other in sources:
        try:
            if copy_from(ctx, ssh, api, other, name):
                return ""
            seen = f"{other} lacks it too"
        except (HostError, ClusterError) as error:
            seen = f"{other}: {error.seen or error.what}"
    return seen


def copy_from(ctx: Context, ssh: Ssh, api: DockerApi, other: str, name: str) -> bool:
    """Copy an image from another host, through this machine if necessary. Return False if that host lacks it."""
    host, seconds, source = ssh.access.host, ctx.fleet.deadlines.packages, connect(ctx, other)
    with DockerApi(source) as holder:
        if not holder.image_ids(name):
            return False
        ctx.run.progress(f"{host}: copying the image {name.partition('@')[0]} from {other}")
        try:
            copy_images(source, ssh, [name], seconds=seconds)
        except HostError as error:
            why = error.seen or error.what
            ctx.run.progress(f"{host}: cannot copy from {other} ({why}); sending {name} through this machine")
            with holder.saved_image(name, pause=seconds) as parts:
                api.load_images(_until_cancelled(ctx, host, parts), pause=seconds)
    return True


def _until_cancelled(ctx: Context, host: str, parts: Iterator[bytes]) -> Iterator[bytes]:
    for part in parts:
        if ctx.run.cancel.is_set():
            raise Cancelled("cancelled while sending an image", host=host, next_step="run the same command again")
        yield part
