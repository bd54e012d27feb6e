"""systemd units on a host: write, enable, start, and wait until active."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial

from metalswarm.advice import on_host
from metalswarm.errors import HostError, HostFault
from metalswarm.host.failure import find_failure, refuse_damaged
from metalswarm.host.script import HostScript
from metalswarm.ssh.session import File, Ssh
from metalswarm.wait import Deadline, Pending, wait_until

_PROPERTIES = "LoadState,ActiveState,SubState,UnitFileState,MainPID,NeedDaemonReload,Job,Type"
UNIT_FOLDER = "/etc/systemd/system"
_JOURNAL_LINES = 15
# `systemctl start` would hang with its unit. So the state is polled after this time.
_HEALTHY_SECONDS = 10
# Exit status of `timeout`.
_LATE = 124
# A service that does not notify systemd runs if it keeps its main process for this time.
_LASTING_SECONDS = 0.5


@dataclass(frozen=True)
class UnitState:
    """State of a unit from systemd.

    :ivar load: "loaded", "not-found", "masked", ...
    :ivar active: "active", "activating", "failed", "inactive", ...
    :ivar sub: "running", "auto-restart", "exited", ...
    :ivar enabled: True if it starts at boot.
    :ivar main_pid: 0 if nothing runs.
    :ivar job: True if systemd has a queued job for the unit.
    :ivar stale: True if the unit's file has changed since systemd read it.
    :ivar notifies: True if the service itself tells systemd that it has started.
    """

    load: str
    active: str
    sub: str
    enabled: bool
    main_pid: int
    job: bool
    stale: bool
    notifies: bool = False

    @property
    def up(self) -> bool:
        """True if the unit runs or, for a one-shot unit, has finished."""
        return self.active == "active"

    def __str__(self) -> str:
        return f"{self.load}, {self.active} ({self.sub})"


def observe_unit(ssh: Ssh, name: str) -> UnitState:
    """Read the state of a unit ("docker.service"). An unknown unit has load "not-found"."""
    return observe_units(ssh, name)[name]


def observe_units(ssh: Ssh, *names: str) -> dict[str, UnitState]:
    """Read the states of units, by name."""
    shown = ssh.run(["systemctl", "show", "--no-pager", f"--property={_PROPERTIES}", "--", *names]).stdout
    return dict(zip(names, map(parse_show, shown.split("\n\n")), strict=True))


def parse_show(text: str) -> UnitState:
    """Parse the output of `systemctl show`."""
    shown = dict(line.split("=", 1) for line in text.splitlines() if "=" in line)
    return UnitState(
        load=shown.get("LoadState", "not-found"),
        active=shown.get("ActiveState", "inactive"),
        sub=shown.get("SubState", "dead"),
        enabled=shown.get("UnitFileState", "") in ("enabled", "enabled-runtime", "static", "alias", "generated"),
        main_pid=int(shown.get("MainPID") or 0),
        job=shown.get("Job", "0") not in ("", "0"),
        stale=shown.get("NeedDaemonReload") == "yes",
        notifies=shown.get("Type") == "notify",
    )


# systemctl does not sync the links that enable a unit.
_SYNC_LINKS = f"find {UNIT_FOLDER} -maxdepth 1 -type d -exec sync -- {{}} +"
# Arguments: "enable" or "disable", unit.
_SET_ENABLED = f"""
systemctl "$1" -- "$2"
{_SYNC_LINKS}
"""

# Arguments: "yes" if a file has changed, units to enable, and each unit whose settings may have changed.
# A reload costs as much as 25 commands. systemd needs none for a unit that it does not have in memory, unless systemd
# itself has created the unit's links.
_RELOAD = f"""
changed=$1 enabled=$2
shift 2
if [ -n "$enabled" ]; then
  SYSTEMCTL_INSTALL_CLIENT_SIDE=1 systemctl enable --quiet --no-reload -- $enabled
  {_SYNC_LINKS}
fi
in_memory=$([ -z "$changed" ] || systemctl list-units --all --plain --no-legend -- "$@" || echo unknown)
if [ -n "$in_memory" ] || systemctl show --property=NeedDaemonReload -- "$@" | grep -q yes; then
  systemctl daemon-reload
fi
"""
# A link to a target matters only at the next boot.
_NEEDED_BY = re.compile(r"^(?:Wanted|Required)By=(\S+\.service)$", re.MULTILINE)


def unit_files(units: Mapping[str, str]) -> list[File]:
    return [File(f"{UNIT_FOLDER}/{name}", text, 0o644) for name, text in units.items()]


def ensure_units(
    ssh: Ssh, units: Mapping[str, str], files: Sequence[File] = (), *, enabled: Sequence[str] = ()
) -> bool:
    """Write units and other files, and reload systemd at most once. Return True if a unit changed.

    :param units: texts by name, with its suffix; for a drop-in "docker.service.d/10-metalswarm.conf".
    :param enabled: names of changed units to enable in the same step.
    """
    written = unit_files(units)
    changed = ssh.write_all([*files, *written]) & {file.path for file in written}
    # An interrupted run may have written a file without reloading systemd.
    flags = ("yes", " ".join(enabled)) if changed else ("", "")
    dependents = _NEEDED_BY.findall("\n".join(units.values()))
    ssh.script(_RELOAD, *flags, *(name.split(".d/")[0] for name in units), *dependents)
    return bool(changed)


_REMOVE = HostScript.load(__package__, "remove_units.sh")


def remove_unit(ssh: Ssh, *names: str, deadline: Deadline) -> bool:
    """Stop, disable and delete units written by :func:`ensure_units`. Return True if any existed."""
    units = observe_units(ssh, *names)
    if all(seen.load == "not-found" and seen.active == "inactive" for seen in units.values()):
        return False
    if timers := [name for name, seen in units.items() if name.endswith(".timer") and seen.up]:
        for timer in timers:
            stop(ssh, timer, deadline=deadline, disable=False)
        # A timer may have started its service in the meantime.
        units = observe_units(ssh, *names)
    for name, seen in units.items():
        if seen.active not in ("inactive", "failed"):
            stop(ssh, name, deadline=deadline, disable=False)
    return bool(_REMOVE.run(ssh, UNIT_FOLDER, *names))


def ensure_active(ssh: Ssh, name: str, *, deadline: Deadline, restarted: bool = False, data: str = "") -> bool:
    """Enable the unit, start it if needed, and wait until it is active.

    :param restarted: restart a running unit, because its files changed.
    :param data: data folder of the service. If files there are damaged, the error names the commands that help.
    :returns: True if it was started or restarted.
    :raises HostError: NOT_READY with the last lines of its journal: it failed, or the deadline passed.
    """
    seen = observe_unit(ssh, name)
    if not seen.enabled:
        ssh.script(_SET_ENABLED, "enable", name)
    if restarted and seen.active not in ("inactive", "failed"):
        restart(ssh, name, deadline=deadline, data=data)
        return True
    if not seen.up:
        start(ssh, name, deadline=deadline, data=data)
        return True
    return False


def start(ssh: Ssh, name: str, *, deadline: Deadline, data: str = "") -> None:
    """Start the unit and wait until it is active.

    :param data: see :func:`ensure_active`.
    :raises HostError: see :func:`ensure_active`.
    """
    _wait_active(ssh, name, _job(ssh, "start", name), deadline, data)


def restart(ssh: Ssh, name: str, *, deadline: Deadline, data: str = "") -> None:
    """Restart the unit and wait until it is active with a new main process.

    :param data: see :func:`ensure_active`.
    :raises HostError: see :func:`ensure_active`.
    """
    _wait_active(ssh, name, _job(ssh, "restart", name), deadline, data)


def forget_failure(ssh: Ssh, *names: str) -> None:
    """Reset the units' failure counters, so that systemd's start limit does not block the next start."""
    ssh.run(["systemctl", "reset-failed", "--", *names], check=False)


def stop(ssh: Ssh, name: str, *, deadline: Deadline, disable: bool = True) -> bool:
    """Stop the unit and disable it. Return True if it was running. Unknown units are ignored."""
    seen = observe_unit(ssh, name)
    if seen.load == "not-found":
        return False
    if disable and seen.enabled:
        ssh.script(_SET_ENABLED, "disable", name)
    if seen.active in ("inactive", "failed"):
        return False
    states = _states(ssh, name, _job(ssh, "stop", name))

    def probe() -> bool | Pending:
        now = next(states)
        return True if now.active in ("inactive", "failed") else Pending(str(now))

    fail = partial(_failure, ssh, name)
    wait_until(f"{name} stops", probe, deadline=deadline, fail=fail, interval=0.5, host=ssh.access.host)
    return True


# Failure counters are reset, so that systemd's start limit does not block the next start. A job that takes longer than
# that of a healthy service goes on without this command.
_JOB = f"""
[ "$1" = stop ] || systemctl reset-failed -- "$2" 2>/dev/null || true
status=0
timeout {_HEALTHY_SECONDS} systemctl "$1" -- "$2" >&2 || status=$?
systemctl show --no-pager --property={_PROPERTIES} -- "$2"
exit "$status"
"""


def _job(ssh: Ssh, verb: str, name: str) -> UnitState:
    """Start, restart or stop a unit, and return its state after that command."""
    done = ssh.script(_JOB, verb, name, check=False)
    state = parse_show(done.stdout)
    if done.rc not in (0, _LATE) and state.active not in ("activating", "failed"):
        raise HostError(
            f"systemd refuses to {verb} {name}",
            fault=HostFault.COMMAND,
            host=ssh.access.host,
            tried=[f"systemctl {verb} {name}"],
            seen=done.stderr.strip() or f"status {done.rc}",
        )
    return state


def _states(ssh: Ssh, name: str, first: UnitState) -> Iterator[UnitState]:
    """Yield the state that is already known, and then a new reading each time."""
    yield first
    while True:
        yield observe_unit(ssh, name)


def _wait_active(ssh: Ssh, name: str, first: UnitState, deadline: Deadline, data: str) -> None:
    """Wait until the unit is active.

    A crashing service is active for a moment. So one that does not notify systemd must keep its main process.
    """
    states = _states(ssh, name, first)
    last: UnitState | None = None
    since = 0.0

    def probe() -> UnitState | Pending:
        nonlocal last, since
        now, clock = next(states), deadline.run.clock()
        if now != last:
            last, since = now, clock
        # While a job is queued, the state is that of the old process.
        if now.job:
            return Pending(f"{now}, job queued")
        if now.up and (now.notifies or not now.main_pid or clock - since >= _LASTING_SECONDS):
            return now
        if now.active == "failed" or now.sub == "auto-restart":
            refuse_damaged(ssh, name, data)
        if now.active == "failed":
            raise _failure(ssh, name, f"{name} has failed", str(now))
        return Pending("started; checking that it does not crash" if now.up else str(now))

    fail = partial(_failure, ssh, name)
    wait_until(f"{name} is active", probe, deadline=deadline, fail=fail, interval=0.5, soon=False, host=ssh.access.host)


def _failure(ssh: Ssh, name: str, what: str, seen: str) -> HostError:
    journal = ssh.run(
        ["journalctl", "--no-pager", "--output=cat", f"--lines={_JOURNAL_LINES}", f"--unit={name}"], check=False
    )
    failure = find_failure(ssh, name)
    lines = journal.stdout.strip().splitlines() or ["(empty)"]
    return HostError(
        what,
        fault=HostFault.NOT_READY,
        host=ssh.access.host,
        tried=[f"systemctl show {name}"],
        seen=f"{seen}{f': {failure.cause}' if failure else ''}; journal:\n    " + "\n    ".join(lines),
        next_step=f"correct what the journal shows. All of it: {on_host(ssh.access.host, f'journalctl -u {name}')}",
    )
