"""The way back to the version that a service had before a release."""

from metalswarm.context import Context
from metalswarm.deployment.manager import roll_back, update_service
from metalswarm.deployment.objects import Entry, id_of, name_of
from metalswarm.swarm.managers import Managers
from metalswarm.swarm.supervision.services import await_services


def restore_service(ctx: Context, cluster: str, managers: Managers, old: Entry, new: Entry) -> bool:
    """Give a service its old spec, and wait for that. Return False if the old version does not run again.

    Swarm remembers only one earlier spec. After a restart of the new version, that is the new version too.

    :param old, new: the service before the release and now, as the API lists it.
    """
    if "PreviousSpec" in new and container_of(new["PreviousSpec"]) == container_of(old["Spec"]):
        roll_back(ctx, managers, name_of(old))
        return True
    update_service(ctx, managers, name_of(old), lambda _entry: old["Spec"])
    return not await_services(ctx, cluster, managers, [id_of(old)])


def container_of(spec: Entry) -> Entry:
    return dict(spec["TaskTemplate"]["ContainerSpec"])
