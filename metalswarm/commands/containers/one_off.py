"""Start and removal of the temporary service of `metalswarm run`."""

import json
import secrets
from collections.abc import Iterator
from contextlib import contextmanager

from metalswarm.advice import on_host
from metalswarm.commands.containers.execution import Execution
from metalswarm.commands.containers.listing import DOCKER, Container, Listing
from metalswarm.commands.containers.one_off_plan import (
    BASH,
    Request,
    choose_node,
    command_of,
    one_off_spec,
    variables_of,
    written_data,
)
from metalswarm.consul.connect import reachable_hosts
from metalswarm.context import Context
from metalswarm.docker.registry import registry_login
from metalswarm.errors import ClusterError, MetalError
from metalswarm.host.connection import connect
from metalswarm.model.service import Service
from metalswarm.swarm.managers import open_manager
from metalswarm.swarm.tasks.one_offs import abandoned_runs
from metalswarm.wait import Pending, wait_until


@contextmanager
def one_off(ctx: Context, cluster: str, listing: Listing, service: Service, request: Request) -> Iterator[Execution]:
    """Keep a new container of a service during the block, and yield the command for it."""
    node = choose_node(listing, service, reachable_hosts(ctx, ctx.fleet.clusters[cluster].hosts))
    ssh = connect(ctx, node.host)
    spec = one_off_spec(service, request, node.id, secrets.token_hex(3), ssh.run(["ldd", BASH]).stdout)
    if not request.write_volumes and (data := written_data(service)):
        ctx.run.progress(f"mounted read-only: {', '.join(data)}. If a second writer is safe, use --write-volumes")
    try:
        with open_manager(ctx, cluster) as (manager, _):
            for leftover in abandoned_runs(listing):
                manager.service_remove(leftover.id)
            manager.service_create(spec, registry_login(ctx, service.image))
        container = _await_container(ctx, cluster, spec["Name"])
        for port in request.ports:
            ctx.run.progress(f"port {port.target} is published on {node.host} as {port.published}/{port.protocol}")
        image_id = ssh.run([*DOCKER, "container", "inspect", "--format={{.Image}}", container.id]).stdout.strip()
        image = json.loads(ssh.run([*DOCKER, "image", "inspect", image_id]).stdout)[0].get("Config") or {}
        command, variables = command_of(service, image, request), variables_of(service, image, request)
        yield Execution(container, command, variables, stops_container=True)
    finally:
        _remove(ctx, cluster, spec["Name"])


def _await_container(ctx: Context, cluster: str, name: str) -> Container:
    next_step = "run `metalswarm status`, which checks the service and its hosts"

    def probe() -> Container | Pending:
        with open_manager(ctx, cluster) as (manager, _):
            listing = Listing.read(manager)
        containers = listing.containers(*(service for service in listing.services if service.name == name))
        if not containers:
            return Pending("no task yet")
        container = containers[0]
        task = container.task
        if not container.is_current:
            seen = task.message or task.state
            raise ClusterError("the container did not start", host=container.host, seen=seen, next_step=next_step)
        return container if task.state == "running" else Pending(task.message or task.state)

    deadline = ctx.run.deadline(ctx.fleet.deadlines.swarm)
    return wait_until(f"{name} has started", probe, deadline=deadline, next_step=next_step, interval=0.5)


def _remove(ctx: Context, cluster: str, name: str) -> None:
    ctx.run.cancel.clear()  # also after Ctrl-C; a second one ends this too
    try:
        with open_manager(ctx, cluster) as (manager, _):
            manager.service_remove(name)
    except MetalError as error:
        command = on_host(ctx.fleet.clusters[cluster].managers[0], f"docker service rm {name}")
        ctx.run.progress(f"warning: service {name} was not removed: {error.brief}\n  next: run {command}")
