"""Lines of a preview about changes that interrupt a host: their order, and which of them share a drain."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

from metalswarm.actions import Action, Step, Verb
from metalswarm.cluster.preview import names_in_short
from metalswarm.cluster.rollout_state.plan import plan_waves, slot_of
from metalswarm.machine.plan import DiskLoss
from metalswarm.rollout.change import Change
from metalswarm.settings.spec import Fleet

# It loads pydantic, which the resource classes must not.
lazy from metalswarm.settings.models.tuning import HOOK as TUNING


@dataclass(frozen=True)
class Restart:
    """Hosts that are interrupted for the same reason.

    :ivar drained: they are members of a swarm.
    :ivar shares_drain: this happens in the drain for a host's features.
    """

    reason: Step
    hosts: list[str]
    drained: bool
    shares_drain: bool


def plan_restarts(fleet: Fleet, changes: Sequence[Change], hook_drains: Callable[[Change], bool]) -> list[Restart]:
    """Return the interruptions in the order in which a host gets them."""
    hosts: dict[tuple[Step, bool], list[str]] = {}
    for host, reason in _reasons(changes, hook_drains):
        is_member = host in fleet.hosts and bool(fleet.hosts[host].cluster)
        hosts.setdefault((reason, is_member), []).append(host)
    shared = _in_first_drain(changes, hook_drains)
    restarts = [
        Restart(reason, names, drained, shares_drain=drained and reason in shared)
        for (reason, drained), names in hosts.items()
    ]
    # Hooks run before the reboot. A later drain must not stand between the lines that share one.
    later = {reason for change in changes if not change.hook for reason in change.disrupts} - shared
    return sorted(restarts, key=lambda restart: (restart.reason in later, Action(Verb.REBOOT) in restart.reason.will))


def describe_restarts(fleet: Fleet, restarts: Sequence[Restart]) -> Iterator[Step]:
    drained_already: set[str] = set()
    for restart in restarts:
        reason, hosts = restart.reason, set(restart.hosts)
        if restart.shares_drain and hosts <= drained_already:
            text = f"{reason}, in the same drain: {names_in_short(sorted(hosts))}"
        else:
            waves = plan_waves(slot for host in hosts if (slot := slot_of(fleet, host)))
            text = f"{reason}; {_order(waves, drained=restart.drained)}"
        if restart.shares_drain:
            drained_already |= hosts
        # No promise: a swarm without a leader cannot drain a host.
        drain = [Action(Verb.DRAIN)] if restart.drained else []
        yield Step(reason, reason.will, [*reason.may, *drain]).about(hosts, text)


def _reasons(changes: Sequence[Change], hook_drains: Callable[[Change], bool]) -> Iterator[tuple[str, Step]]:
    reinstalls = sum(change.disks is DiskLoss.REINSTALL for change in changes)
    for change in changes:
        yield from ((change.host, reason) for reason in change.disrupts)
        if hook_drains(change):
            yield from ((change.host, command) for command in change.hooks)
        # The order of a single reinstall needs no line.
        if change.disks is DiskLoss.REINSTALL and reinstalls > 1:
            yield change.host, Step("the host is reinstalled")


def _in_first_drain(changes: Sequence[Change], hook_drains: Callable[[Change], bool]) -> set[Step]:
    """Return the reasons of features and of Docker Engine, unless a hook without `drain` runs between the two."""
    split_hosts = {
        change.host for change in changes if change.hooks and not hook_drains(change) and not _is_tuning(change)
    }
    shared: set[Step] = set()
    separate: set[Step] = set()
    for change in changes:
        if change.resource in ("HostReady", "DockerEngine"):
            shared.update(change.disrupts)
        if change.resource != "HostReady" and change.host in split_hosts:
            separate.update(change.disrupts)
    return shared - separate


def _is_tuning(change: Change) -> bool:
    return change.hook is not None and change.hook.name == TUNING


def _order(waves: Sequence[Sequence[str]], *, drained: bool) -> str:
    hosts = sum(map(len, waves))
    if len(waves) == 1:
        return f"{'drained first' if drained else 'without a drain'}: {names_in_short(waves[0])}"
    how = "drained in" if drained else "without a drain, in"
    if hosts <= 12:
        return f"{how} turn: {', then '.join(' + '.join(wave) for wave in waves)}"
    return f"{hosts} hosts, {how} {len(waves)} batches, starting with {names_in_short(waves[0])}"
