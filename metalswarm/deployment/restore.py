"""The way back to the version that a service had before a release."""

from metalswarm.context import Context
from metalswarm.deployment.manager import roll_back, write_spec
from metalswarm.model.service import Service
from metalswarm.swarm.managers import Managers
from metalswarm.swarm.supervision.services import await_services


def restore_service(ctx: Context, cluster: str, managers: Managers, old: Service, new: Service) -> bool:
    """Give a service its old spec, and wait for that. Return False if the old version does not run again.

    Swarm remembers only one earlier spec. After a restart of the new version, that is the new version too.

    :param old, new: the service before the release and now.
    """
    if new.previous and new.previous.container == old.container:
        roll_back(ctx, managers, old.name)
        return True
    write_spec(ctx, managers, old)
    return not await_services(ctx, cluster, managers, [old.id])
