"""Scripts that systemd runs to their end on a host. They survive a lost connection, and the next run waits for them."""

import contextlib
import hashlib
import os
import secrets
import shlex
import signal
import subprocess
import tempfile
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import IO

from metalswarm.advice import by_bmc, on_host
from metalswarm.context import Context
from metalswarm.errors import SILENT, Cancelled, HostError, HostFault, MetalError
from metalswarm.host.reboot import read_boot_id
from metalswarm.host.script import HostScript
from metalswarm.host.script_trace import failed_command, traced, without_trace
from metalswarm.settings.access import Access
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Deadline, Pending, Run, wait_until

_PROPERTIES = "LoadState,ActiveState,SubState,Result,ExecMainStatus,Description,InvocationID"
# A memory file system: neither the script nor its input reaches a disk.
_FOLDER = "/run/metalswarm"
_TAIL = 15
_OUTPUT_LINES = 20_000
_STOP_SECONDS = 60.0
_SYNC_SECONDS = 600.0
# Extra time for systemd to stop the unit at its deadline.
_GRACE_SECONDS = 120.0
_AWAIT_SECONDS = 15
_TICK_SECONDS = 0.5
_RUNNING = "running"
# Variables that may hold secrets of the stack. A script on this workstation does not need them.
_PRIVATE = ("METALSWARM_", "PULUMI_")

# Waits until the main process of unit $1 ends, at most $2 seconds, and shows the unit. `timeout 0` would wait for ever.
_AWAIT = f"""
pid=$(systemctl show --property=MainPID --value -- "$1")
[ "$2" = 0 ] || [ "${{pid:-0}}" = 0 ] || timeout "$2" tail --pid="$pid" --sleep-interval=0.2 --follow /dev/null || true
exec systemctl show --no-pager --property={_PROPERTIES} -- "$1"
"""

# A job's own rate limit ends with its unit, so a failed one stays until journald has read its output.
_AWAIT_JOURNAL = '[ "$SERVICE_RESULT" = success ] || timeout 20 journalctl --sync >/dev/null 2>&1'

_OUTPUT = HostScript.load(__package__, "job_output.sh")


@dataclass(frozen=True)
class Job:
    """A POSIX shell script that runs as root with `-e`.

    :ivar name: part of its unit's name.
    :ivar deadline: seconds after which systemd stops the script with all its processes, even if this process has ended.
    :ivar stdin: secret on its standard input.
    :ivar version: of what the script does, where the script alone does not tell.
    :ivar stoppable: False if stopping the script would damage the host. The deadline and a cancelled run then end only
        the wait. The next run waits for the script, and runs it again.
    """

    name: str
    script: str
    deadline: float
    stdin: str = field(default="", repr=False)
    variables: Mapping[str, str] = field(default_factory=dict)
    version: str = ""
    stoppable: bool = True

    @property
    def unit(self) -> str:
        return f"metalswarm-{self.name}.service"

    @property
    def fingerprint(self) -> str:
        return hashlib.sha256(f"{self.version}\0{self.script}".encode()).hexdigest()[:12]


class JobFailed(HostError):
    """The script has ended with a failure. After any other error it may still be running."""


class JobState(StrEnum):
    ABSENT = "absent"
    RUNNING = "running"
    PASSED = "passed"
    FAILED = "failed"


@dataclass(frozen=True)
class JobStatus:
    """Unit of a job as systemd reports it. It covers the current boot only.

    :ivar fingerprint: of the unit's script; empty if unknown.
    :ivar result: systemd's reason for a failure ("exit-code", "timeout", "signal").
    :ivar status: exit status of the script, or the signal that ended it.
    :ivar invocation: systemd's id of this run.
    """

    state: JobState
    fingerprint: str = ""
    result: str = ""
    status: int = 0
    invocation: str = ""


def observe_job(ssh: Ssh, unit: str, *, seconds: int = 0) -> JobStatus:
    """Read the state of a job.

    :param seconds: wait this long for its end.
    """
    return parse_job(ssh.script(_AWAIT, unit, str(seconds)).stdout)


def parse_job(text: str) -> JobStatus:
    """Read the output of `systemctl show`."""
    shown = dict(line.split("=", 1) for line in text.splitlines() if "=" in line)
    active, result = shown.get("ActiveState", "inactive"), shown.get("Result", "success")
    if shown.get("LoadState") != "loaded" or active == "inactive":
        return JobStatus(JobState.ABSENT)
    status = shown.get("ExecMainStatus", "0")
    done = active == "active" and shown.get("SubState") == "exited"
    state = JobState.FAILED if active == "failed" else JobState.PASSED if done else JobState.RUNNING
    fingerprint = shown.get("Description", "").rpartition(" ")[2]
    code = int(status) if status.isdigit() else 0
    return JobStatus(state, fingerprint, result, code, shown.get("InvocationID", ""))


def run_job(ctx: Context, access: Access, job: Job) -> None:
    """Run a job to its end.

    After a crash of this process the script continues, and the next call waits for it or takes its result. Cancelling a
    run stops the script, if it is stoppable.

    :raises HostError: COMMAND: failed, with its last lines; TIMEOUT: not finished in time, or the host stopped
        answering.
    """
    ssh = ctx.ssh.connect(access, deadline=ctx.run.deadline(ctx.fleet.deadlines.ssh))
    if not job.stoppable:
        await_earlier_job(ctx, ssh, job)
    found = observe_job(ssh, job.unit)
    if job.stoppable and found.fingerprint == job.fingerprint and found.state in (JobState.RUNNING, JobState.PASSED):
        ctx.run.progress(f"{access.host}: {job.name}: continuing from an earlier run")
    else:
        _start(ssh, job)
    _await_end(ctx, ssh, job)
    # The caller records the job as done, so its files must survive a power cut, wherever they are.
    ssh.run(["sync"], timeout=_SYNC_SECONDS)
    _stop(ssh, job)


def await_earlier_job(ctx: Context, ssh: Ssh, job: Job) -> None:
    """Wait until no script runs under the name of the job, whatever its version and result.

    :raises HostError: TIMEOUT.
    """
    host, deadline = ssh.access.host, ctx.run.deadline(job.deadline)
    wait_until(
        f"the {job.name} of an earlier run has ended",
        lambda: observe_job(ssh, job.unit).state is not JobState.RUNNING or Pending(_RUNNING),
        deadline=deadline,
        fail=lambda late, seen: _late(host, job, deadline, seen),
        interval=2,
        host=host,
    )


def run_local_job(ctx: Context, host: str, job: Job) -> None:
    """Run a job to its end on this workstation.

    :param host: the host that it is for; named in errors.
    :raises HostError: COMMAND: failed, with its last lines; TIMEOUT: not finished in time.
    """
    public = {name: value for name, value in os.environ.items() if not name.startswith(_PRIVATE)}
    deadline = ctx.run.deadline(job.deadline)
    # A file, because a pipe would stay open as long as a process that the script has left in the background.
    with (
        tempfile.TemporaryFile("w+", errors="replace") as output,
        _script_file(job) as script,
        subprocess.Popen(
            ["/bin/sh", "-e", script.name],
            env={**public, **job.variables},
            stdin=subprocess.PIPE,
            stdout=output,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        ) as process,
    ):
        stdin: str | None = job.stdin
        late = False
        while process.returncode is None and not late:
            try:
                process.communicate(stdin, timeout=_TICK_SECONDS)
            except subprocess.TimeoutExpired:
                stdin = None
            late = process.returncode is None and (ctx.run.cancel.is_set() or deadline.passed)
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
        output.seek(0)
        lines = output.read()
    if late:
        ctx.run.pause(0, host=host)  # raises if the run is cancelled
        raise _failure(host, job, JobStatus(JobState.FAILED, result="timeout"), lines)
    if process.returncode:
        raise _failure(host, job, JobStatus(JobState.FAILED, result="exit-code", status=process.returncode), lines)


@contextlib.contextmanager
def _script_file(job: Job) -> Iterator[IO[str]]:
    """Write the script to a file, because dash traces no script that is an argument."""
    with tempfile.NamedTemporaryFile("w") as script:
        script.write(traced(job.script))
        script.flush()
        yield script


def _start(ssh: Ssh, job: Job) -> None:
    _stop(ssh, job)
    # systemd expands variables in a command line, so the script is a file.
    script, stdin = f"{_FOLDER}/{job.name}.sh", f"{_FOLDER}/{job.name}.stdin"
    head = [f"rm -f {script}"]
    if job.stdin:
        ssh.write(stdin, job.stdin, mode=0o600)
        head = [f"exec <{stdin}", f"rm -f {script} {stdin}"]
    head += [f"export {name}={shlex.quote(value)}" for name, value in job.variables.items()]
    ssh.write(script, "\n".join([*head, traced(job.script)]), mode=0o700)
    ssh.run(
        [
            "systemd-run",
            "--quiet",
            "--no-block",
            "--remain-after-exit",
            f"--unit={job.unit}",
            f"--description=metalswarm {job.name} {job.fingerprint}",
            *([f"--property=RuntimeMaxSec={job.deadline:.0f}"] if job.stoppable else []),
            f"--property=TimeoutStopSec={_STOP_SECONDS / 2:.0f}",
            f"--property=SyslogIdentifier=metalswarm-{secrets.token_hex(6)}",
            # Above its rate limit, journald drops the trace and the last lines. 0 would select the host's limit.
            "--property=LogRateLimitIntervalSec=1s",
            "--property=LogRateLimitBurst=1000000",
            f"--property=ExecStopPost=-/usr/bin/env /bin/sh -c '{_AWAIT_JOURNAL}'",
            "--property=WorkingDirectory=/",
            "/usr/bin/env",  # see `selinux`
            "/bin/sh",
            "-e",
            script,
        ]
    )


def _stop(ssh: Ssh, job: Job, *, wait: bool = True) -> None:
    """Stop the job with all its processes, and reset its state.

    :param wait: wait for the end; False only sends the request.
    """
    ssh.run(["systemctl", *([] if wait else ["--no-block"]), "stop", job.unit], timeout=_STOP_SECONDS, check=False)
    ssh.run(["systemctl", "reset-failed", job.unit], check=False)


def _await_end(ctx: Context, ssh: Ssh, job: Job) -> None:
    host = ssh.access.host
    deadline = ctx.run.deadline(job.deadline + (_GRACE_SECONDS if job.stoppable else 0))
    boot_id = read_boot_id(ssh)

    def probe() -> bool | Pending:
        try:
            seen = observe_job(ssh, job.unit, seconds=_AWAIT_SECONDS)
        except HostError as error:
            if error.fault in SILENT:
                return Pending(f"the host does not answer: {error.seen or error.what}")
            raise
        if seen.state is JobState.FAILED:
            output = _OUTPUT.call(ssh, seen.invocation, str(_OUTPUT_LINES), job.unit, stdin=job.script).stdout
            # Without its unit, the next run starts the job again.
            _stop(ssh, job)
            raise _failure(host, job, seen, output)
        if seen.state is JobState.ABSENT:
            raise _gone(host, job, restarted=read_boot_id(ssh) != boot_id)
        return seen.state is JobState.PASSED or Pending(_RUNNING)

    try:
        wait_until(
            f"{job.name} has ended",
            probe,
            deadline=deadline,
            fail=lambda late, seen: _late(host, job, deadline, seen),
            interval=0.2,
            host=host,
        )
    except Cancelled:
        if not job.stoppable:
            ctx.run.progress(f"{host}: {job.name} continues on the host; the next run waits for it")
        elif not ctx.run.orphaned():
            _end(ctx, ssh.access, job)
        raise


def _end(ctx: Context, access: Access, job: Job) -> None:
    """Stop the job of a cancelled run, with a new :class:`Run`, because a cancelled one refuses to wait."""
    last = ctx.with_run(Run())
    try:
        _stop(last.ssh.connect(access, deadline=last.run.deadline(2), auth_grace=0), job, wait=False)
    except MetalError as error:
        ctx.run.progress(f"{access.host}: could not stop {job.name}; systemd stops it at its deadline: {error.what}")


def _failure(host: str, job: Job, seen: JobStatus, output: str) -> JobFailed:
    late = seen.result == "timeout"
    lines = without_trace(job.script, output.strip())[-_TAIL:] or ["(no output)"]
    return JobFailed(
        f"{job.name} not finished within {job.deadline:.0f} s" if late else f"{job.name} failed",
        fault=HostFault.TIMEOUT if late else HostFault.COMMAND,
        host=host,
        tried=[failed_command(job.script, output)],
        seen=f"{seen.result}, status {seen.status}; last lines:\n    " + "\n    ".join(lines),
        next_step="correct what the last lines show, or the command. The next run starts it again",
    )


def _gone(host: str, job: Job, *, restarted: bool) -> HostError:
    return HostError(
        f"{job.name} ended without a result",
        fault=HostFault.NOT_READY,
        host=host,
        tried=[f"systemctl show {job.unit}"],
        seen="the host restarted meanwhile" if restarted else "the unit was stopped and reset on the host",
        next_step="run `pulumi up` again, which starts the command again. If the host restarts again, look at its "
        f"console and at the event log of its BMC. {by_bmc(host)}",
    )


def _late(host: str, job: Job, deadline: Deadline, seen: str) -> HostError:
    if seen == _RUNNING and not job.stoppable:
        return HostError(
            f"{job.name} not finished after {deadline}; it continues on the host",
            fault=HostFault.TIMEOUT,
            host=host,
            seen=f"{job.unit} is running",
            next_step="run `pulumi up` again, which waits for it. Its processes and last lines: "
            + on_host(host, f"systemctl status {job.unit}"),
        )
    return HostError(
        f"no result of {job.name} after {deadline}",
        fault=HostFault.TIMEOUT,
        host=host,
        tried=[f"systemctl show {job.unit}"],
        seen=seen,
        next_step="look at the host's console. The next run waits for the command, or starts it again. " + by_bmc(host),
    )
