"""Running `pulumi up` or `pulumi destroy` that a test kills or interrupts, and the steps after a kill."""

import os
import queue
import signal
import subprocess
import threading
from contextlib import suppress

import psutil

from tests.lab.stack import LabStack
from tests.waiting import wait_for


class RunningUp:
    """Running `pulumi up` in a process group of its own, which ends with the test.

    :param command: another command of Pulumi that changes the stack.
    """

    def __init__(self, stack: LabStack, command: str = "up") -> None:
        stack._write()
        self._folder = str(stack.project.folder)
        self._engine = subprocess.Popen(
            stack.project.command(command, "--yes", "--skip-preview", "--stack", "dev"),
            cwd=stack.project.folder,
            env=stack.project.variables,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        )
        self.output: list[str] = []
        self._lines: queue.SimpleQueue[str | None] = queue.SimpleQueue()
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self) -> None:
        assert self._engine.stdout
        for line in self._engine.stdout:
            self._lines.put(line)
        self._lines.put(None)

    def until(self, words: str, *, seconds: float = 120) -> None:
        """Wait for a line of the output with `words`."""
        while True:
            line = self._lines.get(timeout=seconds)
            assert line is not None, f"ended before {words!r}:\n{''.join(self.output)}"
            self.output.append(line)
            if words in line:
                return

    def ends_within(self, seconds: float) -> bool:
        try:
            self._engine.wait(seconds)
        except subprocess.TimeoutExpired:
            return False
        return True

    def kill(self) -> None:
        """Send SIGKILL to the engine and its process group; the processes that it started must end by themselves."""
        os.killpg(self._engine.pid, signal.SIGKILL)
        self._engine.wait()
        wait_for("provider and language host end with their engine", lambda: not self.processes(), seconds=10)

    def kill_provider(self) -> None:
        """Send SIGKILL to the provider process alone, as the kernel does when it runs out of memory."""
        (found,) = [pid for pid, arguments in self._found() if "metalswarm.providers.server" in arguments]
        os.kill(found, signal.SIGKILL)

    def interrupt(self, *, seconds: float, times: int = 1) -> int:
        """Send SIGINT, as ^C does; return the exit code."""
        for _ in range(times):
            self._engine.send_signal(signal.SIGINT)
        code = self._engine.wait(timeout=seconds)
        while (line := self._lines.get(timeout=seconds)) is not None:
            self.output.append(line)
        return code

    def processes(self) -> list[str]:
        """List the arguments of all processes that work in the project's folder."""
        return [arguments for _, arguments in self._found()]

    def _found(self) -> list[tuple[int, str]]:
        found = []
        for process in psutil.process_iter():
            with suppress(psutil.Error):
                if process.cwd() == self._folder:
                    found.append((process.pid, " ".join(process.cmdline())))
        return found

    def end(self) -> None:
        if self._engine.poll() is None:
            os.killpg(self._engine.pid, signal.SIGKILL)
            self._engine.wait()


def unlock(stack: LabStack) -> None:
    """Release the lock that a killed engine leaves, as docs/failures/recovery.md describes it."""
    refused = stack.project.run("up", "--yes", "--skip-preview", "--stack", "dev").expect(ok=False)
    assert "pulumi cancel" in refused.output
    stack.project.run("cancel", "--yes", "--stack", "dev").expect()


def resume(stack: LabStack) -> None:
    """Run `up` after an engine that may have left its lock."""
    said = stack.project.run("up", "--yes", "--skip-preview", "--stack", "dev", timeout=500).output
    if "pulumi cancel" in said:
        stack.project.run("cancel", "--yes", "--stack", "dev").expect()
