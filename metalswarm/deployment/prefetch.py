"""Images for the services whose tasks a deployment replaces all at once."""

from collections.abc import Collection, Iterator, Sequence

from metalswarm.compose.deployment import Deployment
from metalswarm.compose.services.volumes import bound_volumes, with_volumes
from metalswarm.context import Context
from metalswarm.deployment.objects import Entry, name_of, ports_of
from metalswarm.docker.image import full_name
from metalswarm.swarm.image_supply.prefetch import ImageMissing, images_before_update
from metalswarm.swarm.managers import Managers
from metalswarm.swarm.supervision.advice import advise, needs_login, read_swarm
from metalswarm.swarm.tasks.listing import service_of


def images_before_deployment(
    ctx: Context,
    cluster: str,
    managers: Managers,
    stacks: Sequence[Deployment],
    services: Sequence[Entry],
    also: Collection[str] = (),
) -> None:
    """Supply the hosts while the services still run.

    :param also: services that get their image even if they are not interrupted.
    :raises ImageMissing: a service would not start again.
    """
    for entry, new_image in (*interrupted(stacks, services, also), *heirs_of_ports(stacks, services)):
        image = entry["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"]
        with managers() as api:
            try:
                images_before_update(ctx, api, entry, new_image=new_image)
            except ImageMissing as error:
                # Swarm may have a login from `--with-registry-auth`, which its API does not show.
                if needs_login(error.seen or "") and full_name(image).partition("/")[0] not in ctx.fleet.registries:
                    ctx.run.progress(f"{cluster}: warning: {error.brief}; Swarm tries the service's own login")
                    continue
                error.what = f"nothing was deployed to stack {stacks[0].name}: {error.what}"
                if error.tried and "@" not in image:  # the name may be wrong
                    cause = f"No such image: {image} ({error.seen})"
                    error.next_step = advise(read_swarm(api, ctx.fleet, cluster), name_of(entry), cause)
                raise


def interrupted(
    stacks: Sequence[Deployment], services: Sequence[Entry], also: Collection[str] = ()
) -> Iterator[tuple[Entry, bool]]:
    """Yield the services that replace all tasks at once for a new image or place, with that image and constraints.

    The flag tells whether the image is new. Any other update stops at its first failure, and old tasks keep running.
    The order does not count: Swarm stops a task that a new constraint excludes even with `start-first`.
    """
    wanted = {f"{one.name}_{name}": new for one in stacks for name, new in (one.document.get("services") or {}).items()}
    for entry in services:
        if (new := wanted.get(name_of(entry))) is None:
            continue
        old, template, deploy = service_of(entry), entry["Spec"]["TaskTemplate"], new.get("deploy") or {}
        bound = bound_volumes(old.constraints)
        if not _stops_at_once(old.replicas, deploy) and old.name not in also:
            continue
        volumes = _still_bound(bound, deploy)
        constraints = with_volumes((deploy.get("placement") or {}).get("constraints") or (), volumes)
        image = template["ContainerSpec"]["Image"]
        if new_image := full_name(new["image"]) not in (full_name(image), full_name(image.partition("@")[0])):
            image = new["image"]
        elif volumes or {*constraints} == {*old.constraints}:  # a move fetches the present image itself
            continue
        placement = {**(template.get("Placement") or {}), "Constraints": constraints}
        template = {**template, "ContainerSpec": {"Image": image}, "Placement": placement}
        yield {**entry, "Spec": {**entry["Spec"], "TaskTemplate": template}}, new_image


def _stops_at_once(running: int | None, deploy: Entry) -> bool:
    """Return True if one batch has all replicas. A global service stops on each node before that node pulls."""
    update, replicas = deploy.get("update_config") or {}, min(running or 0, int(deploy.get("replicas", 1)))
    return deploy.get("mode") == "global" or 0 < replicas <= (int(update.get("parallelism", 1)) or replicas)


def heirs_of_ports(stacks: Sequence[Deployment], services: Sequence[Entry]) -> Iterator[tuple[Entry, bool]]:
    """Yield the new services that take over a port, which is closed until they run.

    Each has the ID of the service that has the port now, because only a running service is worth the wait.
    """
    existing = {*map(name_of, services)}
    holders = {str(port): entry for entry in services for port, _ in ports_of(entry) | ports_of(entry, "host")}
    for stack in stacks:
        for key, new in (stack.document.get("services") or {}).items():
            taken = sorted(holders.keys() & {str(port.get("published")) for port in new.get("ports") or ()})
            if not taken or (name := f"{stack.name}_{key}") in existing:
                continue
            deploy = new.get("deploy") or {}
            mode = {"Global": {}} if deploy.get("mode") == "global" else {"Replicated": {"Replicas": 1}}
            placement = {"Constraints": (deploy.get("placement") or {}).get("constraints") or []}
            template = {"ContainerSpec": {"Image": new["image"]}, "Placement": placement}
            yield {"ID": holders[taken[0]]["ID"], "Spec": {"Name": name, "Mode": mode, "TaskTemplate": template}}, True


def _still_bound(volumes: Collection[str], deploy: Entry) -> Collection[str]:
    """Return the volumes that keep a service on their host after its deployment. Several replicas are not bound."""
    return volumes if int(deploy.get("replicas", 1)) <= 1 else ()
