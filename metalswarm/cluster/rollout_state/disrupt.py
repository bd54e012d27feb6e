"""The function that lower layers call before they interrupt a host."""

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager

# Called with the reason. Inside the block the host is out of service and may be disrupted.
Disrupt = Callable[[str], AbstractContextManager[None]]

# Exists on a host that was drained for a change and is not active again yet.
DRAINED_NOTE = "/var/lib/metalswarm/drained.json"


@contextmanager
def at_once(why: str) -> Iterator[None]:
    """Disrupt a host that runs no services, without a rollout slot."""
    yield


class Restart(str):
    """Reason for a disruption that only writes files, and then starts the engine whether or not it runs."""


class Repair(str):
    """A reason for a disruption that repairs the host. A manager gets it even if its swarm has no leader."""
