"""`metalswarm image` brings images to hosts that cannot reach a registry."""

from typing import Annotated

import typer

from metalswarm.cli.arguments import ClusterName, StackName, chosen_cluster, open_named_stack
from metalswarm.cli.interrupt import begin_run
from metalswarm.cli.streams import exit_on_failures
from metalswarm.errors import MetalError
lazy from metalswarm.advice import naming_stack
lazy from metalswarm.consul.connect import reachable_hosts
lazy from metalswarm.docker.archive import find_images
lazy from metalswarm.settings.validate import known_names
lazy from metalswarm.swarm.image_supply.images import find_outdated, push_images, remove_images

app = typer.Typer(no_args_is_help=True, help="Bring images to hosts that cannot reach a registry.")


@app.command()
def push(
    images: Annotated[
        list[str], typer.Argument(metavar="IMAGE...", help="Images of the local Docker, or files of `docker save`.")
    ],
    cluster: ClusterName = None,
    host: Annotated[list[str] | None, typer.Option(help="Only this host, now; repeatable.")] = None,
    stack: StackName = None,
) -> None:
    """Give images to all hosts of a cluster, and to hosts that join it later.

    Exit code 1: a host did not get them. Run the command again; it skips hosts that have them.
    """
    found = [find_images(image) for image in images]
    with open_named_stack(stack, begin_run(), writes=True) as ctx:
        if host:
            engines = [name for name, one in ctx.fleet.hosts.items() if one.purpose.has_docker and not one.hold]
            target, hosts = None, list(known_names("--host", host, engines, "host with a Docker Engine"))
        else:
            target = chosen_cluster(ctx.fleet, cluster)
            hosts = reachable_hosts(ctx, ctx.fleet.clusters[target].hosts)
        failures: dict[str, MetalError] = {}
        for each in found:
            failures |= push_images(ctx, each, hosts, cluster=target)
        if target and not failures:
            for line in find_outdated(ctx, target, found):
                typer.echo(naming_stack(line, stack) if stack else line, err=True)
    exit_on_failures(failures.values())


@app.command()
def remove(
    images: Annotated[list[str], typer.Argument(metavar="IMAGE...", help="Names of pushed images.")],
    cluster: ClusterName = None,
    stack: StackName = None,
) -> None:
    """Remove pushed images from all hosts of a cluster. Hosts that join later do not get them."""
    with open_named_stack(stack, begin_run(), writes=True) as ctx:
        failures = remove_images(ctx, chosen_cluster(ctx.fleet, cluster), images)
    exit_on_failures(failures.values())
