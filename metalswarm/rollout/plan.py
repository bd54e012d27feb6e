"""Decisions about the commands of hooks, and about which hosts get the same change."""

from collections.abc import Collection, Mapping

from metalswarm.cluster.hooks import fingerprint
from metalswarm.cluster.rollout_state.trials import Edit, Layer
from metalswarm.settings.spec import Fleet, HookSpec, Moment


def choose_command(spec: HookSpec, ran: str) -> str:
    """Return the command that the host still has to run; empty for none.

    :param ran: fingerprint of the version that this system has run; empty for none.
    """
    if ran == fingerprint(spec):
        return ""
    return (ran and spec.update) or spec.run


def drained_hooks(hooks: Mapping[str, HookSpec], ran: Mapping[str, str], moments: Collection[Moment]) -> list[str]:
    """Return the hooks that run in one drain, in their order: those with `drain` that are due, and all due before them.

    :param ran: fingerprint of the version that the system has run, by name.
    """
    due = [
        name
        for moment in moments
        for name, spec in hooks.items()
        if spec.moment is moment and choose_command(spec, ran.get(name, ""))
    ]
    while due and not hooks[due[-1]].drain:
        due.pop()
    return due


def edits_of(fleet: Fleet, host: str, layer: Layer, why: str = "") -> tuple[Edit, ...]:
    """Return what an operation changes on a host. Settings of the whole stack are left out: all hosts get the same.

    :param why: reason of the disruption.
    """
    spec = fleet.hosts[host]
    hooks = [fingerprint(hook) for hook in spec.hooks.values() if hook.drain]
    own = {
        Layer.INSTALL: [spec.purpose, spec.install and spec.install.system, spec.daemon],
        Layer.HOOK: hooks,
        Layer.ENGINE: spec.daemon,
    }
    return (Edit(layer, repr((why, own.get(layer)))),)
