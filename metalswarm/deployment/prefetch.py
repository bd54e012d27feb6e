"""Images for the services whose tasks a deployment replaces all at once."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from metalswarm.compose.deployment import Deployment
from metalswarm.compose.syntax.service import declared_services
from metalswarm.context import Context
from metalswarm.deployment.release import published_by
from metalswarm.docker.image import full_name
from metalswarm.model.constraints import with_volumes
from metalswarm.model.service import Service
from metalswarm.swarm.image_supply.prefetch import ImageMissing, images_before_update
from metalswarm.swarm.managers import Managers
from metalswarm.swarm.supervision.advice import advise, needs_login, read_swarm


def images_before_deployment(
    ctx: Context, cluster: str, managers: Managers, stack: Deployment, live: Sequence[Service], also: Collection[str]
) -> None:
    """Supply the hosts while the services still run.

    :param also: services that get their image even if they are not interrupted.
    :raises ImageMissing: a service would not start again.
    """
    for service, new_image in (*_interrupted(stack, live, also), *heirs_of_ports(stack, live)):
        image = service.image
        with managers() as api:
            try:
                images_before_update(ctx, api, service, new_image=new_image)
            except ImageMissing as error:
                # Swarm may have a login from `--with-registry-auth`, which its API does not show.
                if needs_login(error.seen or "") and full_name(image).partition("/")[0] not in ctx.fleet.registries:
                    ctx.run.progress(f"{cluster}: warning: {error.brief}; Swarm tries the service's own login")
                    continue
                error.what = f"nothing was deployed to stack {stack.name}: {error.what}"
                if error.tried and "@" not in image:  # the name may be wrong
                    cause = f"No such image: {image} ({error.seen})"
                    error.next_step = advise(read_swarm(api, ctx.fleet, cluster), service.name, cause)
                raise


def _interrupted(stack: Deployment, live: Sequence[Service], also: Collection[str]) -> Iterator[tuple[Service, bool]]:
    """Yield the services that replace all tasks at once for a new image or place, with that image and constraints.

    The flag tells whether the image is new. Any other update stops at its first failure, and old tasks keep running.
    The order does not count: Swarm stops a task that a new constraint excludes even with `start-first`.
    """
    wanted = {new.name: new for new in declared_services(stack.name, stack.document)}
    for old in live:
        if (new := wanted.get(old.name)) is None or not (_stops_at_once(old, new) or old.name in also):
            continue
        volumes = old.bound_volumes if new.scale <= 1 else ()  # several replicas are not bound
        placed = old.with_constraints(with_volumes(new.constraints, volumes))
        if full_name(new.image) not in (full_name(old.image), full_name(old.image_name)):
            yield placed.with_container(Image=new.image), True
        elif not volumes and {*placed.constraints} != {*old.constraints}:  # a move fetches the present image itself
            yield placed, False


def _stops_at_once(old: Service, new: Service) -> bool:
    """Return True if one batch has all replicas. A global service stops on each node before that node pulls."""
    replicas = min(old.replicas or 0, new.scale)
    return new.is_global or 0 < replicas <= (new.parallelism or replicas)


def heirs_of_ports(stack: Deployment, services: Sequence[Service]) -> Iterator[tuple[Service, bool]]:
    """Yield the new services that take over a port, which is closed until they run.

    Each has the ID of the service that has the port now, because only a running service is worth the wait.
    """
    existing = {service.name for service in services}
    holders = {port: service.id for service in services for port in published_by(service)}
    for new in declared_services(stack.name, stack.document):
        if (taken := holders.keys() & published_by(new)) and new.name not in existing:
            yield replace(new, id=holders[min(taken)]), True
