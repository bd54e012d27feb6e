"""The measurement of one failure: what the clients get, and what a person types."""

import time
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from functools import partial

from bench.failures.sites import DATABASES, TwoSites
from bench.failures.table import Damage, Row
from bench.figures import say
from tests.lab.replicated.writers import Writes, writing

_STATIC = "static page"
_COMMAND_SECONDS = 1800


@dataclass
class Observation:
    """:ivar row: the result, after the block of :meth:`clients`."""

    sites: TwoSites
    row: Row | None = None
    _commands: Counter[str] = field(default_factory=Counter)
    _clients: dict[str, Writes] = field(default_factory=dict)

    @contextmanager
    def clients(self, *, serving: bool = True) -> Iterator[None]:
        """Send requests from before the block until the cluster is whole again. Then look for each write.

        :param serving: the sites exist before the block.
        """
        sites = self.sites
        senders = {name: partial(sites.write, name) for name in DATABASES} | {_STATIC: sites.read_static_page}
        rate = 1 if sites.stack.lab.spec.own_kernel else 4  # more would leave such hosts no time to start tasks
        with ExitStack() as running:
            for name, send in senders.items():
                self._clients[name] = running.enter_context(writing(send, sites.addresses, rate))
            if serving:
                self.await_service(*senders)
            began = time.monotonic()
            yield
            sites.await_tasks()
            self.await_service(*senders)
            pauses = {name: client.longest_pause(began) for name, client in self._clients.items()}
        sites.await_whole()  # beside the clients, `status` can overload two cores, which would count as a pause
        for name, client in self._clients.items():
            say(f"  {name}: {len(client.acknowledged)} requests have succeeded, and {len(client.failed)} have failed")
        bound, replicated = (Damage(pauses[name], self._lost(name), self._commands[name]) for name in DATABASES)
        self.row = Row(pauses[_STATIC], bound, replicated)

    def await_service(self, *names: str, requests: int = 10) -> None:
        for name in names:
            self._clients[name].await_more(requests)

    def type(self, command: str, *needed_by: str) -> str:
        """Run a command of the repair, and count it for the databases that need it."""
        say(f"  $ {command}")
        self._commands.update(needed_by)
        self.sites.stack._write()
        return self.sites.stack.shell(command, timeout=_COMMAND_SECONDS)

    def _lost(self, name: str) -> int:
        return len(self._clients[name].acknowledged.keys() - self.sites.stored(name))
