"""The built images that the hosts of a cluster have: missing ones, and old ones."""

from collections.abc import Sequence

from metalswarm.consul.connect import reachable_hosts
from metalswarm.context import Context
from metalswarm.deployment.builds.plan import delivered_image, hosts_by_architecture, surplus_images, used_images
from metalswarm.docker.api import DockerApi
from metalswarm.model.labels import BUILT_LABEL
from metalswarm.model.node import Node
from metalswarm.model.service import Service
from metalswarm.ssh.session import Ssh
from metalswarm.swarm.image_supply.images import on_engines
from metalswarm.swarm.managers import any_manager
from metalswarm.swarm.record import open_record

_IMAGE = ("docker", "-H", "unix:///var/run/docker.sock", "image")


def ready_nodes(ctx: Context, cluster: str, manager: DockerApi) -> list[Node]:
    """Return the nodes that can get an image now, including drained ones."""
    hosts = reachable_hosts(ctx, ctx.fleet.clusters[cluster].hosts)
    return [node for node in manager.nodes() if not node.down and node.arch and node.host in hosts]


def find_missing(ctx: Context, cluster: str, manager: DockerApi) -> dict[str, list[str]]:
    """Return the hosts that answer and lack a service's built image, by service."""
    spec = ctx.fleet.clusters.get(cluster)
    if spec is None or not any(stack.build for stack in spec.stacks.values()):
        return {}
    nodes = ready_nodes(ctx, cluster, manager)
    needs: dict[str, list[Service]] = {}
    for service in filter(delivered_image, manager.services()):
        for hosts in hosts_by_architecture([service.constraints], nodes).values():
            for host in hosts:
                needs.setdefault(host, []).append(service)
    missing: dict[str, list[str]] = {}

    def look(host: str, _ssh: Ssh, api: DockerApi) -> None:
        for service in needs[host]:
            if not api.image_ids(delivered_image(service)):
                missing.setdefault(service.name, []).append(host)

    on_engines(ctx, needs, look)
    return {service: sorted(hosts) for service, hosts in missing.items()}


def remove_old_images(ctx: Context, cluster: str, before: Sequence[Service]) -> None:
    """Stop giving unused images to hosts that join, and delete the oldest.

    :param before: the services before this update.
    """
    kept = ctx.fleet.docker.keep_images
    if not any(BUILT_LABEL in service.labels for service in before):
        return
    with any_manager(ctx, cluster)() as manager:
        used, nodes = used_images(manager.services()), ready_nodes(ctx, cluster, manager)
    with open_record(ctx, cluster) as record:
        for image, ids in record.images().items():
            if BUILT_LABEL in ids and image not in used:
                record.remove_image(image)
        used |= record.images().keys()
    if kept is None:
        return

    def remove(_host: str, ssh: Ssh, _api: DockerApi) -> None:
        listed = ssh.run([*_IMAGE, "ls", f"--filter=label={BUILT_LABEL}", "--format={{.Repository}}:{{.Tag}}"])
        if surplus := [*surplus_images(listed.stdout.split(), used, kept)]:
            # Docker refuses an image that a stopped container has. A later release removes it.
            ssh.run([*_IMAGE, "rm", "--", *surplus], check=False)

    for host, error in on_engines(ctx, [node.host for node in nodes], remove).items():
        ctx.run.progress(f"{host}: warning: old images were not removed: {error.brief}")
