"""A command that is given up on a host which is too slow to end it."""

import asyncio
import gc
from contextlib import asynccontextmanager
from types import SimpleNamespace

import pytest

from metalswarm.ssh import process


class SlowHost:
    """A connection on which no command starts."""

    def __init__(self) -> None:
        self.commands: asyncio.Queue[str] = asyncio.Queue()

    @asynccontextmanager
    async def shell(self, *, urgent: bool = False):
        yield SimpleNamespace(process=None, waiting=False, start=self._start)

    async def _start(self, line: str) -> None:
        self.commands.put_nowait(line)
        await asyncio.Event().wait()


@pytest.mark.parametrize("cancellations", [1, 2])
def test_a_cancelled_command_stays_cancelled_and_asyncio_reports_nothing(monkeypatch, cancellations):
    monkeypatch.setattr(process, "_KILL_SECONDS", 0.05)
    reports = []

    async def give_up() -> bool:
        asyncio.get_running_loop().set_exception_handler(lambda _, context: reports.append(context["message"]))
        host = SlowHost()
        command = asyncio.create_task(process.execute(host, ["true"], sudo=False, stdin=None, seconds=60))
        for _ in range(cancellations):
            await host.commands.get()
            command.cancel()
        await asyncio.wait([command])
        if others := asyncio.all_tasks() - {asyncio.current_task()}:
            assert not (await asyncio.wait(others, timeout=30))[1]
        # Whether asyncio prints such an exception depends on the order in which the tasks end.
        reports.extend(task.exception() for task in others if not task.cancelled() and task.exception())
        return command.cancelled()

    was_cancelled = asyncio.run(give_up())
    gc.collect()
    assert (was_cancelled, reports) == (True, [])
