"""Calls to many hosts at the same time. Each call brings its own deadline, and ends when its run is cancelled."""

from collections.abc import Callable, Hashable, Iterable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager


def in_parallel[Subject: Hashable, Result](
    call: Callable[[Subject], Result], subjects: Iterable[Subject], *, limit: int = 32
) -> dict[Subject, Result]:
    """Call a function once for each subject, `limit` at a time, and return the results in the subjects' order.

    The first error in that order is raised. Like Ctrl-C, it drops the calls that have not begun, and waits for the
    others. A caller that needs every host's outcome catches errors inside `call`.
    """
    with in_background(call, subjects, limit=limit) as calls:
        return {subject: future.result() for subject, future in calls.items()}


@contextmanager
def in_background[Subject: Hashable, Result](
    call: Callable[[Subject], Result], subjects: Iterable[Subject], *, limit: int | None = None
) -> Iterator[dict[Subject, Future[Result]]]:
    """Start the calls of :func:`in_parallel`, for a caller that has other work meanwhile. The block waits at its end.

    :param limit: None starts all calls at once.
    """
    distinct = dict.fromkeys(subjects)
    with ThreadPoolExecutor(limit or len(distinct) or 1) as pool:
        try:
            yield {subject: pool.submit(call, subject) for subject in distinct}
        except BaseException:
            pool.shutdown(wait=False, cancel_futures=True)
            raise
