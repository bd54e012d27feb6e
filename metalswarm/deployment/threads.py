"""The threads in which the releases of an update run. The simulator replaces them."""

from collections.abc import Callable, Sequence
from contextvars import copy_context

from metalswarm.parallel import in_background


def side_by_side(jobs: Sequence[Callable[[], None]]) -> None:
    """Run each job in its own thread, and wait for all of them. Their messages belong to the caller's resource."""
    contexts = {job: copy_context() for job in jobs}
    with in_background(lambda job: contexts[job].run(job), jobs) as calls:
        for call in calls.values():
            call.result()
