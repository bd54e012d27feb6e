"""The way of a built image without a registry: from this machine to one host, and from there to the others."""

import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import IO

from metalswarm.context import Context
from metalswarm.deployment.builds.builder import Builder
from metalswarm.docker.api import DockerApi
from metalswarm.docker.layers import StoredLayers, has_built, unpack_image, write_missing
from metalswarm.errors import ClusterError, HostError, MetalError
from metalswarm.host.connection import connect
from metalswarm.ssh.session import Ssh
from metalswarm.swarm.image_supply.images import copy_from, on_engines

_PART = 1 << 20


def find_holders(
    ctx: Context, images: Sequence[str], hosts: Sequence[str]
) -> tuple[dict[str, frozenset[str]], dict[str, MetalError]]:
    """Return the image's IDs on each host that has it, and the errors of silent hosts.

    :param images: names of one image. A host that has it under one of them gets the others.
    """
    holders = {}

    def look(host: str, _ssh: Ssh, api: DockerApi) -> None:
        present = {image: ids for image in images if (ids := api.image_ids(image))}
        if present:
            for image in {*images} - {*present}:
                api.image_tag(min(present), *image.rsplit(":", 1))
            holders[host] = frozenset[str]().union(*present.values())

    return holders, on_engines(ctx, hosts, look)


def choose_builder(ctx: Context, hosts: Sequence[str]) -> str:
    """Return the first of the hosts that has built before, and so has the cache; otherwise the first host."""
    builders = set()

    def look(host: str, ssh: Ssh, _api: DockerApi) -> None:
        if has_built(ssh):
            builders.add(host)

    on_engines(ctx, hosts, look)
    return min(builders, key=hosts.index, default=hosts[0])


def upload(ctx: Context, builder: Builder, images: Sequence[str], host: str) -> None:
    """Send a host the layers that it lacks of an image on this machine."""
    ssh = connect(ctx, host)
    with tempfile.TemporaryDirectory(prefix="metalswarm-image-") as directory, tempfile.TemporaryFile() as thin:
        builder.save(images, Path(directory, "image.tar"))
        with DockerApi(ssh) as api:
            write_missing(Path(directory, "image.tar"), StoredLayers.read(ssh, api), thin)
            size = f"{thin.tell() / 1e6:.1f} MB"
            ctx.run.progress(builder.mask(f"{host}: sending the new layers of {images[0]} ({size})"))
            api.load_images(_parts(ctx, thin), pause=ctx.fleet.deadlines.packages)


def _parts(ctx: Context, file: IO[bytes]) -> Iterator[bytes]:
    file.seek(0)
    while part := file.read(_PART):
        ctx.run.pause(0)
        yield part


def spread(ctx: Context, images: Sequence[str], source: str, targets: Sequence[str]) -> dict[str, MetalError]:
    """Copy an image from one host to others. Return the failures by host."""
    failures = _copy_layers(ctx, images, source, targets) if targets else {}

    def copy_whole(host: str, ssh: Ssh, api: DockerApi) -> None:
        ctx.run.progress(f"{host}: gets the whole image, because the copy of its layers failed: {failures[host].brief}")
        if not copy_from(ctx, ssh, api, source, images[0]):
            raise ClusterError(f"{source} no longer has the image {images[0]}", next_step="run `pulumi up` again")
        for image in images[1:]:
            api.image_tag(images[0], *image.rsplit(":", 1))

    return on_engines(ctx, failures, copy_whole)


def _copy_layers(ctx: Context, images: Sequence[str], source: str, targets: Sequence[str]) -> dict[str, MetalError]:
    seconds = ctx.fleet.deadlines.packages
    limit = f"at most {seconds:g} s"
    stored: dict[str, StoredLayers] = {}
    failures = on_engines(ctx, targets, lambda host, ssh, api: stored.update({host: StoredLayers.read(ssh, api)}))
    ctx.run.progress(f"{source}: unpacking the new image for {', '.join(targets)} ({limit})")
    try:
        with unpack_image(connect(ctx, source), images, stored.values(), seconds=seconds) as unpacked:

            def copy(host: str, ssh: Ssh, _api: DockerApi) -> None:
                ctx.run.progress(f"{host}: copying the image's new layers from {source} ({limit})")
                unpacked.copy_to(ssh, stored[host], seconds=seconds)

            return failures | on_engines(ctx, [*stored], copy)
    except HostError as error:
        return dict.fromkeys(targets, error)
