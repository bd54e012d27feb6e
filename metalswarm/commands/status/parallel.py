"""Questions to many hosts or clusters at the same time, with one deadline for all."""

import threading
from collections.abc import Callable, Mapping
from concurrent.futures import wait
from dataclasses import replace

from metalswarm.context import Context
from metalswarm.errors import Cancelled, ClusterError
from metalswarm.parallel import in_background
from metalswarm.wait import Pending, wait_until

# Time between two lines of progress. A quick answer shows none.
_QUIET_SECONDS = 3.0


def ask_all[S, T](
    ctx: Context, what: str, subjects: Mapping[str, S], ask: Callable[[Context, S], T], seconds: float
) -> dict[str, T]:
    """Ask about all subjects at the same time. Return the answers by name, without those that took too long.

    :param what: the end of the examination as a clause, for progress.
    :raises Cancelled: the run was cancelled.
    """
    stop = threading.Event()
    quiet = ctx.with_run(replace(ctx.run, cancel=stop, progress=lambda line: None))
    deadline = ctx.run.deadline(seconds)
    with in_background(lambda name: ask(quiet, subjects[name]), subjects) as futures:

        def probe() -> bool | Pending:
            wait(futures.values(), timeout=max(0.0, min(_QUIET_SECONDS, deadline.remaining)))
            left = [name for name, future in futures.items() if not future.done()]
            more = f" and {len(left) - 5} more" if len(left) > 5 else ""
            return Pending(f"no answer yet: {', '.join(left[:5])}{more}") if left else True

        try:
            wait_until(what, probe, deadline=deadline, interval=0.01)
        except ClusterError:
            ctx.run.progress(f"continuing after {seconds:.0f} s without the missing answers")
        finally:
            stop.set()
    return {name: future.result() for name, future in futures.items() if not isinstance(future.exception(), Cancelled)}
