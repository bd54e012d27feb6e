"""Clients that write through a site without retries, and remember which writes it has acknowledged."""

import itertools
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from threading import Event, Thread

from tests.acme import Page
from tests.waiting import wait_for

_NUMBERS = itertools.count()


@dataclass
class Writes:
    """:ivar acknowledged: the time of the answer, by the text that was written.
    :ivar failed: the errors of the other writes.
    """

    acknowledged: dict[str, float] = field(default_factory=dict)
    failed: list[str] = field(default_factory=list)

    def await_more(self, count: int = 10) -> None:
        now = time.monotonic()
        wait_for("the site accepts writes", lambda: len(self.since(now)) >= count, seconds=300, interval=1)

    def since(self, start: float) -> list[float]:
        return sorted(at for at in self.acknowledged.copy().values() if at > start)

    def longest_pause(self, start: float) -> float:
        """Return the most seconds without any acknowledged write, from `start` until now."""
        return max(
            later - earlier for earlier, later in itertools.pairwise([start, *self.since(start), time.monotonic()])
        )


@contextmanager
def writing(send: Callable[[str, str], Page], hosts: Sequence[str], per_second: int = 4) -> Iterator[Writes]:
    """Start writes at a fixed rate, through each host in turn. A write that hangs does not delay the next one.

    :param send: gets a host and a new text.
    """
    writes, done = Writes(), Event()

    def write(host: str, text: str) -> None:
        if error := send(host, text).error:
            writes.failed.append(error)
        else:
            writes.acknowledged[text] = time.monotonic()

    def start_writes() -> None:
        with ThreadPoolExecutor(64) as threads:
            for host in itertools.cycle(hosts):
                if done.wait(1 / per_second):
                    return
                threads.submit(write, host, f"note-{next(_NUMBERS)}")

    starter = Thread(target=start_writes)
    starter.start()
    try:
        yield writes
    finally:
        done.set()
        starter.join()
