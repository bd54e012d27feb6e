"""A host in a rollout: its membership, and calls on the managers of its swarm."""

from collections.abc import Callable

from metalswarm.advice import restart_docker
from metalswarm.cluster.rollout_state.trials import Layer
from metalswarm.context import Context
from metalswarm.docker.api import PASSING_ERRORS, DockerApi
from metalswarm.errors import ClusterError
from metalswarm.rollout.health import NodeHealth
from metalswarm.rollout.unchecked import end_trial, sync_marks
from metalswarm.settings.access import Access
from metalswarm.swarm.membership.nodes import set_availability
from metalswarm.swarm.state import View
from metalswarm.swarm.tasks.placement import is_forced
from metalswarm.wait import Pending, wait_until

# Time for a busy engine to answer.
_HUNG_SECONDS = 30.0
# Layers whose changes one health check covers. A reinstalled host is checked when it is complete.
_IN_PLACE = tuple(layer for layer in Layer if layer is not Layer.INSTALL)


class RolledNode:
    """A host, as the steps of one operation share it. Not thread-safe.

    :ivar was_unchecked: it had an unproven change before this operation, which may be the repair.
    :ivar whole: services that had all their replicas before the drain.
    :ivar drained_here: this operation has taken it out of service.
    :ivar was_active: its node took tasks until this operation, even if a killed run had begun to drain it.
    :ivar checked: this operation has run its health check.
    :ivar start_engine: set while its engine is stopped for an election.
    """

    def __init__(self, ctx: Context, host: str, access: Access, layer: Layer) -> None:
        self.ctx, self.host, self.access, self.layer = ctx, host, access, layer
        self.health = NodeHealth(ctx, host, access)
        self.was_unchecked = any(ctx.slots.trials.is_unchecked(host, one) for one in _IN_PLACE)
        self.whole: tuple[str, ...] = ()
        self.drained_here = self.was_active = self.checked = False
        self.start_engine: Callable[[], None] | None = None

    def recall_marks(self) -> None:
        """Learn whether an update from another machine has left the host unchecked."""
        sync_marks(self.ctx, self.host)
        self.was_unchecked |= any(self.ctx.slots.trials.is_inherited(self.host, layer) for layer in _IN_PLACE)

    def resume_engine(self) -> None:
        start, self.start_engine = self.start_engine, None
        if start:
            start()

    def learn(self) -> bool:
        """Read the host's membership, and return whether its engine answers.

        :raises ClusterError: the engine runs and does not answer, so the host cannot be drained.
        """

        def probe() -> bool | Pending:
            answers = self.health.learn() is not None
            if self.health.is_hung and self.health.cluster:
                # A restart of the engine is the repair.
                accepted = self.layer is Layer.ENGINE or self.was_unchecked or self.is_forced()
                return Pending("it runs, but does not answer", last=False if accepted else ...)
            return answers

        return wait_until(
            "Docker Engine answers",
            probe,
            deadline=self.ctx.run.deadline(_HUNG_SECONDS),
            fail=lambda _, seen: ClusterError(
                "is not changed: it cannot be drained, because its Docker Engine does not answer",
                next_step=f"{restart_docker(self.host)}; or set `hosts.{self.host}.on_stuck: force` in the stack file",
            ),
            host=self.host,
        )

    def is_forced(self) -> bool:
        return is_forced(self.ctx.fleet, self.host, self.health.cluster)

    def ask_manager(self, what: str, act: Callable[[DockerApi, View], None]) -> None:
        """Run a call on a manager. If the manager stops answering, try the next one."""

        def probe() -> bool | Pending:
            with self.health.manager() as found:
                if found is None:
                    return Pending(self.health.silence)
                act(*found)
            return True

        wait_until(
            f"{self.host} {what}",
            probe,
            deadline=self.ctx.run.deadline(self.health.timeout),
            fail=lambda late, seen: ClusterError(
                f"{late}: no manager answers",
                seen=seen,
                next_step="run `metalswarm status`, which has the cure for the managers",
            ),
            host=self.host,
            passing=PASSING_ERRORS,
        )

    def set_availability(self, manager: DockerApi, availability: str) -> None:
        deadline = self.ctx.run.deadline(self.ctx.fleet.deadlines.swarm)
        set_availability(manager, self.health.node or "", availability, deadline=deadline, host=self.host)

    def note_proven(self) -> None:
        """Let other hosts get the changes of this one."""
        end_trial(self.ctx, self.host, _IN_PLACE, proven=True)
