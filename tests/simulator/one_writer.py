"""The wrapper of runc on the hosts."""

from metalswarm.features.one_writer.plan import PATH
from metalswarm.model.service import Service
from tests.simulator.hosts import DATA


def must_wait(host, service, task):
    """Return True while the container that a task with a bound volume replaces has not ended."""
    if PATH not in host.files or all(
        (one.service, one.slot) != (service, task.slot) for one in host.containers.values()
    ):
        return False
    mounts = Service("", {"TaskTemplate": task.template}).mounts
    written = (host.volumes.get(one.source, {}).get(DATA) for one in mounts if not (one.read_only or one.is_shared))
    return any(directory and directory.marker for directory in written)
