"""Programs on this machine, in the foreground and as daemons, and files that several processes share."""

import contextlib
import fcntl
import os
import shutil
import signal
import subprocess
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import IO

from lab.spec import CHECKOUT, LabError
from metalswarm.wait import Deadline, Pending, Run, wait_until

# Arguments: RECORD LOG PROGRAM [ARGUMENT...]. The process writes its pid and start time before it becomes PROGRAM:
# if the starter is killed at any moment, the record still names the daemon.
_SPAWN = """\
set -eu
record=$1 log=$2
shift 2
exec </dev/null >>"$log" 2>&1 3>&- 4>&- 5>&- 6>&- 7>&- 8>&- 9>&-
read -r stat <"/proc/$$/stat"
start=$(set -- ${stat##*) }; shift 19; echo "$1")
echo "$$ $start" >"$record"
exec "$@"
"""


def namespaced(argv: Sequence[str]) -> list[str]:
    """Prefix a command so that it gets its own mount and process namespaces and is killed with its parent."""
    return ["unshare", "--mount", "--propagation", "private", "--pid", "--fork", "--kill-child", *argv]


def run(
    argv: Sequence[str],
    *,
    stdout: IO[bytes] | int | None = None,
    stderr: IO[bytes] | int | None = None,
    env: Mapping[str, str] | None = None,
) -> subprocess.CompletedProcess[bytes]:
    """Run a program to its end; a failure is not raised.

    :raises LabError: the program is not installed.
    """
    try:
        return subprocess.run(
            argv,
            check=False,
            stdin=subprocess.DEVNULL,
            stdout=stdout,
            stderr=stderr,
            env={**os.environ, "LC_ALL": "C", **(env or {})},
        )
    except FileNotFoundError as missing:
        raise LabError(
            f"program {argv[0]} is missing", next_step="metalswarm lab install (as root) installs it"
        ) from missing


def output(argv: Sequence[str], *, env: Mapping[str, str] | None = None) -> str:
    """Run a program and return its standard output.

    :raises LabError: the program failed; with the end of its output.
    """
    result = run(argv, stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=env)
    if result.returncode:
        raise LabError(
            f"{argv[0]} failed with status {result.returncode}",
            tried=[" ".join(argv)],
            seen=" / ".join((result.stderr or result.stdout).decode(errors="replace").splitlines()[-3:]),
        )
    return result.stdout.decode(errors="replace")


@dataclass(frozen=True)
class ProcessId:
    """Process number with its start time, so that a reused number is another process.

    :ivar started: clock ticks since boot (proc(5), field 22 of stat).
    """

    pid: int
    started: int

    @classmethod
    def of(cls, pid: int) -> ProcessId | None:
        """Read the start time of a running process; None for a missing one or a zombie."""
        try:
            stat = Path(f"/proc/{pid}/stat").read_text()
        except FileNotFoundError, ProcessLookupError:
            return None
        fields = stat.rpartition(") ")[2].split()
        return None if fields[0] in "ZX" else cls(pid, int(fields[19]))

    @classmethod
    def read(cls, path: Path) -> ProcessId | None:
        """Read "pid start-time" from a file; None unless this process still runs."""
        try:
            pid, started = (int(field) for field in path.read_text().split())
        except FileNotFoundError, ValueError:
            return None
        process = cls(pid, started)
        return process if process.alive else None

    @property
    def alive(self) -> bool:
        return ProcessId.of(self.pid) == self

    def signal(self, number: signal.Signals) -> bool:
        """Send a signal to this process only; False when it has ended."""
        # Portable builds of Python, such as conda-forge's, have no `os.pidfd_open`.
        if not self.alive:
            return False
        try:
            os.kill(self.pid, number)
        except ProcessLookupError:
            return False
        return True


@dataclass(frozen=True)
class Daemon:
    """Program that goes on running after the command that started it.

    :ivar record: file with "pid start-time".
    :ivar log: file for standard output and standard error.
    :ivar timeout: seconds allowed for the start, and for the end.
    """

    name: str
    record: Path
    log: Path
    timeout: float = 30.0

    def process(self) -> ProcessId | None:
        return ProcessId.read(self.record)

    def start(self, argv: Sequence[str], run: Run) -> ProcessId:
        """Start the program unless it runs, and wait until it is recorded."""
        if running := self.process():
            return running
        self.record.parent.mkdir(parents=True, exist_ok=True)
        self.record.unlink(missing_ok=True)
        path = os.pathsep.join([str(CHECKOUT), *filter(None, [os.environ.get("PYTHONPATH")])])
        subprocess.run(
            ["setsid", "--fork", "/bin/sh", "-c", _SPAWN, "spawn", str(self.record), str(self.log), *argv],
            check=True,
            stdin=subprocess.DEVNULL,
            env={**os.environ, "PYTHONPATH": path},
        )
        return wait_until(
            f"{self.name} starts",
            self._started,
            deadline=run.deadline(self.timeout),
            fail=lambda what, seen: LabError(f"{self.name} did not start", seen=self.log_end() or seen),
            interval=0.01,
        )

    def _started(self) -> ProcessId | Pending:
        process = self.process()
        if process is None:
            return Pending("no such process yet")
        try:
            argv = Path(f"/proc/{process.pid}/cmdline").read_bytes().split(b"\0")
        except FileNotFoundError, ProcessLookupError:
            return Pending("it ended at once")
        # Until the shell has become the program, the program may turn out to be missing.
        # A process that is ending has no arguments.
        return Pending("it is about to run its program") if _SPAWN.encode() in argv or not any(argv) else process

    def stop(self, run: Run, *, timeout: float = 3.0) -> bool:
        """Send SIGTERM, and SIGKILL after `timeout` seconds; True when the program ran."""
        process = self.process()
        if process:
            process.signal(signal.SIGTERM)
            process.signal(signal.SIGCONT)
            with contextlib.suppress(LabError):
                self._wait_for_end(process, run.deadline(timeout))
            process.signal(signal.SIGKILL)
            self._wait_for_end(process, run.deadline(self.timeout))
        self.record.unlink(missing_ok=True)
        return process is not None

    def _wait_for_end(self, process: ProcessId, deadline: Deadline) -> None:
        wait_until(
            f"{self.name} ends",
            lambda: Pending(f"process {process.pid} runs") if process.alive else True,
            deadline=deadline,
            fail=lambda what, seen: LabError(f"{self.name} does not end", seen=seen),
            interval=0.02,
        )

    def log_end(self) -> str:
        """Return the last lines of the log, for error messages."""
        try:
            return " / ".join(self.log.read_text(errors="replace").splitlines()[-5:])
        except FileNotFoundError:
            return ""


def running(path: Path, programs: Sequence[str]) -> list[ProcessId]:
    """Find processes that have one of `programs` and `path`, or a path below it, among their arguments."""
    argument = str(path)
    found = []
    for entry in Path("/proc").iterdir():
        if not entry.name.isdecimal() or int(entry.name) == os.getpid():
            continue
        try:
            arguments = (entry / "cmdline").read_bytes().decode(errors="replace").split("\0")
        except FileNotFoundError, ProcessLookupError:
            continue
        if not any(program in arguments for program in programs):
            continue
        if any(part == argument or part.startswith(argument + "/") for part in arguments):
            process = ProcessId.of(int(entry.name))
            if process:
                found.append(process)
    return found


def replace_file(path: Path, text: str, mode: int = 0o644) -> None:
    """Write a file in one step: another process reads the old text or the new one."""
    new = path.with_name(f"{path.name}.{os.getpid()}.new")
    new.touch(mode=mode)
    new.write_text(text)
    os.replace(new, path)


def put_link(path: Path, target: Path) -> None:
    """Make `path` a link to `target` in one step, so that running downloads go on."""
    new = path.with_name(path.name + ".new")
    new.unlink(missing_ok=True)
    new.symlink_to(target)
    new.rename(path)


@contextlib.contextmanager
def locked(path: Path, *, on_wait: Callable[[], None] = lambda: None) -> Iterator[None]:
    """Hold the lock file `path`; the kernel releases the lock when the process dies.

    The holder may remove the file before it releases the lock.
    """
    path.parent.mkdir(parents=True, exist_ok=True)
    while True:
        with path.open("w") as handle:
            try:
                fcntl.flock(handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                on_wait()
                fcntl.flock(handle, fcntl.LOCK_EX)
            if _is_file_at(path, handle):
                yield
                return


def _is_file_at(path: Path, handle: IO[str]) -> bool:
    """Compare an open file with the one at `path`, which the previous holder may have removed."""
    try:
        return os.path.samestat(os.fstat(handle.fileno()), path.stat())
    except FileNotFoundError:
        return False


def made_once(path: Path, make: Callable[[Path], None]) -> Path:
    """Return the folder `path`; if it is missing, `make` fills a draft that is renamed when it is complete."""
    if path.exists():
        return path
    with locked(path.with_name(path.name + ".lock")):
        if not path.exists():
            partial = path.with_name(path.name + ".partial")
            shutil.rmtree(partial, ignore_errors=True)
            partial.mkdir(parents=True)
            make(partial)
            partial.rename(path)
    return path
