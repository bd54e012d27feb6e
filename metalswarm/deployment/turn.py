"""Releases and drains take turns, because Swarm takes the drain of a new task for a failure of its version."""

import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass

from metalswarm.cluster.preview import names_in_short
from metalswarm.context import Context
from metalswarm.deployment.changed import Bound
from metalswarm.errors import ClusterError, MetalError, PlanRefused
from metalswarm.locks import timeout
from metalswarm.swarm.managers import any_manager
from metalswarm.wait import Pending, wait_until

_CONTINUE = "run `pulumi up` again, which continues"
_PAUSE_SECONDS = 0.1


@dataclass
class _Request:
    work: Callable[[Bound], None]
    revision: int
    error: MetalError | None = None
    is_done: bool = False


class Turn:
    """The time in which no host of a cluster is taken out of service. It lasts while any stack is being released.

    Changes of services are made one at a time, with the volumes on their hosts. Finding the volumes takes seconds, so
    one thread makes the changes of all stacks that wait.

    :param binding: brings the volumes to their hosts, and keeps them there during its block.
    :ivar is_requested: a stack has asked for a change.
    """

    def __init__(self, ctx: Context, cluster: str, binding: Callable[[], AbstractContextManager[Bound]]) -> None:
        self._ctx, self._cluster, self._binding = ctx, cluster, binding
        self._guard, self._serving = threading.Lock(), threading.Lock()
        self._requests: list[_Request] = []
        self._holders: set[str] = set()
        self._stalled: set[str] = set()
        self._error: MetalError | None = None
        self._has_changed = False
        self._revision = 0
        self._members = {host.name for host in ctx.fleet.members(cluster)}
        self.is_requested = False

    def note_new_volumes(self) -> None:
        """Keep later changes from using bindings that were found without these volumes."""
        with self._guard:
            self._revision += 1

    def deploy(self, ctx: Context, stack: str, work: Callable[[Bound], None]) -> None:
        """Make a change that waits for no task to start. The stack then holds the turn until :meth:`leave`."""
        request, has_told = _Request(work, self._revision), False
        with self._guard:
            self._holders.add(stack)
            self._stalled.discard(stack)
            self._requests.append(request)
            self.is_requested = True
        try:
            while not request.is_done:  # each change before this one has a deadline
                if self._serving.acquire(blocking=False):
                    self._serve()
                    continue
                if not has_told and stack:
                    has_told = True
                    ctx.run.progress("waiting for its turn (volumes are placed, or another stack is being sent)")
                ctx.run.pause(_PAUSE_SECONDS)
        finally:
            with self._guard:
                self._requests = [other for other in self._requests if other is not request]
        if request.error:
            raise request.error

    def await_first_deployment(self, ctx: Context, is_needless: Callable[[], bool]) -> None:
        """Wait until a stack asks for a change, or none will. Each step before that has a deadline."""
        while not (self.is_requested or is_needless()):
            ctx.run.pause(_PAUSE_SECONDS)

    def give_way(self, stack: str) -> bool:
        """Let hosts go first, because the tasks of a stack wait for a node. Return False if waiting cannot help."""
        with self._guard:
            self._stalled.add(stack)
            # A drain would disturb the other stacks, so the hosts get their chance after those stacks.
            return bool(self._holders - self._stalled) or self._ctx.slots.give_way(self._cluster, self._members)

    def leave(self, stack: str) -> None:
        with self._guard:
            self._holders.discard(stack)
            if not self._holders:
                self._ctx.slots.end_release(self._cluster)

    def as_reported(self, error: MetalError) -> MetalError:
        """Return an error that is no refusal once a change was made. The state would say that nothing was changed."""
        if isinstance(error, PlanRefused) and self._has_changed:
            return ClusterError(error.what, host=error.host, seen=error.seen, next_step=error.next_step)
        return error

    def _serve(self) -> None:
        """Make all requested changes. After an error of the volumes or of the turn, no further change is made."""
        served: list[_Request] = []
        revision = self._revision
        try:
            if self._requests and not self._error:
                with self._with_volumes() as bound:
                    self._has_changed = True
                    while request := self._next_request(revision):
                        served.append(request)
                        try:
                            request.work(bound)
                        except MetalError as error:
                            request.error = error
        except MetalError as error:
            self._error = self.as_reported(error)
        except BaseException as error:
            self._error = ClusterError(f"the deployment has ended with {type(error).__name__}")
            raise
        finally:
            if self._error:
                served += iter(lambda: self._next_request(self._revision), None)
            for request in served:
                request.error, request.is_done = request.error or self._error, True
            self._serving.release()

    def _next_request(self, revision: int) -> _Request | None:
        with self._guard:
            return self._requests.pop(0) if self._requests and self._requests[0].revision <= revision else None

    @contextmanager
    def _with_volumes(self) -> Iterator[Bound]:
        """Take the turn, unless this update has it, and keep the volumes on their hosts during the block."""
        ctx = self._ctx
        deadline = ctx.run.deadline(timeout(ctx, self._cluster) * len(self._members))

        def is_quiet() -> bool | Pending:
            changing = ctx.slots.changing(self._members)
            return Pending(f"waiting for {names_in_short(changing)}") if changing else True

        while True:
            # A volume may wait for a host that needs its own turn first, so the binding comes before the turn.
            with self._binding() as bound:
                with any_manager(ctx, self._cluster)() as api:
                    serving = {node.host for node in api.nodes() if node.open}
                self._members = self._members | serving  # with the hosts that leave
                if ctx.slots.begin_release(self._cluster, self._members, serving):
                    yield bound
                    return
            wait_until(f"no host of {self._cluster} is being changed", is_quiet, deadline=deadline, next_step=_CONTINUE)
