"""The end of a wait for starting tasks that make no progress. It stops no task."""

from collections.abc import Collection, Hashable, Iterable

from metalswarm.context import Context
from metalswarm.model.replicas import Health
from metalswarm.swarm.health.checkup import Checkup, with_conditions
from metalswarm.wait import spell_seconds

# A decision may become needless, as when a host that has just been switched on finishes its boot.
_DECISION_SECONDS = 60.0
# Counters are compared over several health checks, each of which is a burst of work.
_WINDOW_SECONDS = 20.0


class _Advances(dict[str, float]):
    """The time of the last progress that any wait has seen, by cluster. A task may wait for another service."""


class Patience:
    """The time since the last progress, during one wait."""

    def __init__(self, ctx: Context, cluster: str) -> None:
        self._ctx, self._cluster = ctx, cluster
        self._since = ctx.run.clock()
        self._states: set[Hashable] = set()
        self._earlier: dict[str, tuple[float, Checkup]] = {}

    @property
    def seconds(self) -> float:
        return self._ctx.run.clock() - max(self._since, self._ctx.shared(_Advances).get(self._cluster, self._since))

    def begin_again(self) -> None:
        """Count from now, because the tasks may need something that has a deadline of its own."""
        self._since = self._ctx.run.clock()

    def note(self, state: Hashable, checkups: Iterable[Checkup]) -> None:
        """Look for progress.

        :param state: of the services. Only a new one is progress, because failing tasks go in circles.
        """
        now, advances = self._ctx.run.clock(), self._ctx.shared(_Advances)
        if state not in self._states:
            self._states.add(state)
            advances[self._cluster] = now
        for checkup in checkups:
            at, earlier = self._earlier.setdefault(checkup.task, (now, checkup))
            if now - at >= _WINDOW_SECONDS:
                self._earlier[checkup.task] = now, checkup
                if checkup.has_advanced_since(earlier):
                    advances[self._cluster] = now

    def is_over(self, checkups: Collection[Checkup], at_least: float = 0.0) -> bool:
        """Return True if further waiting is useless. Without a starting container, a host may be fetching an image.

        :param at_least: seconds, unless a person must decide.
        """
        limits = self._ctx.fleet.deadlines
        if needs_person(checkups):
            return self.seconds >= min(_DECISION_SECONDS, limits.stall)
        is_visible = any(one.health is Health.STARTING or one.stated.condition for one in checkups)
        is_fetching = not is_visible or any(one.health is Health.MISSING for one in checkups)
        return self.seconds >= max(limits.stall, at_least, limits.packages if is_fetching else 0)

    def verdict(self, checkups: Iterable[Checkup]) -> str:
        """Return why the wait has ended, as a predicate of the service."""
        return (
            "waits for a decision" if needs_person(checkups) else f"made no progress for {spell_seconds(self.seconds)}"
        )


def needs_person(checkups: Iterable[Checkup]) -> bool:
    return any(one.stated.is_decision for one in checkups)


def question(checkups: Iterable[Checkup]) -> str:
    """Return the worst stated condition, for a progress line. A decision comes with its command."""
    for one in with_conditions(checkups):
        return f"{one.condition}; {one.stated.cure}" if one.stated.is_decision and one.stated.cure else one.condition
    return ""


def with_longer_wait(cure: str, checkups: Iterable[Checkup]) -> str:
    """Complete the advice of a wait that has ended. Only a service that states no condition may just be slow."""
    if with_conditions(checkups):
        return cure
    return f"{cure}. Its tasks keep starting. If they are only slow, raise `deadlines.stall` in the stack file"
