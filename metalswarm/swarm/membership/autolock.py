"""Managers of a swarm with autolock, which need its unlock key after each start of their engine."""

from contextlib import suppress
from dataclasses import dataclass, field

from metalswarm.context import Context
from metalswarm.docker.api import DockerApi, EngineRefused, EngineSilent
from metalswarm.swarm.managers import ReachableManagers
from metalswarm.swarm.state import Local, View


@dataclass
class _Keys:
    """Unlock keys that this run has read, by swarm ID. They are stored nowhere else."""

    known: dict[str, str] = field(default_factory=dict, repr=False)


def remember_key(ctx: Context, manager: DockerApi, view: View) -> None:
    """Read the key before a manager restarts, because no other manager may be able to tell it afterwards."""
    if view.settings and view.settings.autolock:
        ctx.shared(_Keys).known[view.swarm] = manager.unlock_key()


def unlock(ctx: Context, api: DockerApi, local: Local, managers: ReachableManagers) -> bool:
    """Unlock a manager with the key from another one, or from before its restart. Return False without a valid key."""
    key = ctx.shared(_Keys).known.get(local.swarm or "", "")
    if not key:
        with managers.open(local.swarm) as found:
            key = found[0].unlock_key() if found else ""
    if not key:
        return False
    ctx.run.progress(f"{api.host}: unlocking the manager (autolock)")
    try:
        # The call waits for a leader. The engine keeps the key if that takes longer.
        with suppress(EngineSilent):
            api.swarm_unlock(key)
    except EngineRefused as error:
        # Another operation on this host may have been faster.
        return "not locked" in (error.seen or "")
    return True
