"""`metalswarm image` brings images to hosts that cannot reach a registry."""

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Annotated

import typer

from metalswarm.cli.interrupt import begin_run

if TYPE_CHECKING:
    from metalswarm.context import Context
    from metalswarm.errors import MetalError
    from metalswarm.settings.spec import Fleet


app = typer.Typer(no_args_is_help=True, help="Bring images to hosts that cannot reach a registry.")

_Cluster = Annotated[str | None, typer.Option(help="Name of the cluster; default: the only one.")]
_Stack = Annotated[str | None, typer.Option(help="Stack; default: the selected one.")]


@app.command()
def push(
    images: Annotated[
        list[str], typer.Argument(metavar="IMAGE...", help="Images of the local Docker, or files of `docker save`.")
    ],
    cluster: _Cluster = None,
    host: Annotated[list[str] | None, typer.Option(help="Only this host, now; repeatable.")] = None,
    stack: _Stack = None,
) -> None:
    """Give images to all hosts of a cluster, and to hosts that join it later.

    Exit code 1: a host did not get them. Run the command again; it skips hosts that have them.
    """
    from metalswarm.advice import naming_stack
    from metalswarm.consul.connect import reachable_hosts
    from metalswarm.docker.archive import find_images
    from metalswarm.settings.validate import known_names
    from metalswarm.swarm.image_supply.images import find_outdated, push_images

    found = [find_images(image) for image in images]

    def act(ctx: Context) -> dict[str, MetalError]:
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
        return failures

    _on_stack(stack, act)


@app.command()
def remove(
    images: Annotated[list[str], typer.Argument(metavar="IMAGE...", help="Names of pushed images.")],
    cluster: _Cluster = None,
    stack: _Stack = None,
) -> None:
    """Remove pushed images from all hosts of a cluster. Hosts that join later do not get them."""
    from metalswarm.swarm.image_supply.images import remove_images

    _on_stack(stack, lambda ctx: remove_images(ctx, chosen_cluster(ctx.fleet, cluster), images))


def _on_stack(stack: str | None, act: Callable[[Context], Mapping[str, MetalError]]) -> None:
    """Call `act`, and print the failures that it returns."""
    from metalswarm.project.stack import Stack, open_context, open_stack

    run = begin_run()
    fleet, credentials = open_stack(stack)
    with open_context(fleet, credentials, run, Stack(stack), writes=True) as ctx:
        failures = act(ctx)
    for error in failures.values():
        typer.echo(str(error), err=True)
    if failures:
        raise typer.Exit(1)


def chosen_cluster(fleet: Fleet, cluster: str | None) -> str:
    """Return the id of the named cluster, or of the only one.

    :raises InputError: the settings have no such cluster, or several and none is named.
    """
    from metalswarm.errors import InputError
    from metalswarm.project.stack import named_cluster

    if cluster is not None:
        return named_cluster(fleet, cluster).id
    if len(fleet.clusters) != 1:
        names = ", ".join(each.name for each in fleet.clusters.values()) or "none, the configuration has no cluster"
        raise InputError([f"--cluster: is missing; allowed: {names}"])
    return next(iter(fleet.clusters))
