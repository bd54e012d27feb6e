"""Installations that are armed on a boot host: their tasks, virtual CDs and reports."""

import json
import subprocess
import threading
import time
from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass, replace

from metalswarm.context import Context
from metalswarm.errors import MetalError
from metalswarm.netboot.boot_host import TELL_DNSMASQ, run_script
from metalswarm.netboot.progress import BootSigns
from metalswarm.netboot.server.dhcp import DhcpRequest
from metalswarm.netboot.server.dnsmasq import known_hosts
from metalswarm.netboot.task import ARMED_SECONDS, LEASE_SECONDS, Event, InstallTask
from metalswarm.settings.codec import decode, encode
from metalswarm.settings.sections.installation import BootMethod, BootSpec, Dhcp
from metalswarm.wait import LOOK_SECONDS

_MEDIUM_SECONDS = 600.0  # those of all hosts may be built at once

# Standard input: the task. Arguments: folder of the service, host, lines for dnsmasq, first line of the log, MACs and
# address of the machine, and whether it has a lease. An earlier name of the machine would win, for dnsmasq and for the
# service.
_ARM = f"""
cd "$1"
[ ! "$5" ] || grep -lwF -e "$5" machines/* 2>/dev/null | while read -r other; do
    [ "$other" = "machines/$2" ] || rm -f "$other" "tasks/${{other#machines/}}".*
done
rm -rf "media/$2"
if [ "$6" ]; then touch "tasks/$2.lease"; else rm -f "tasks/$2.lease"; fi
printf '%s\\n' "$4" >"logs/$2"
printf '%s' "$3" >"machines/$2"
(umask 077; cat >"tasks/$2.new"; mv "tasks/$2.new" "tasks/$2.json")
{TELL_DNSMASQ}
"""

_FORGET = f"""
cd "$1" 2>/dev/null || exit 0
rm -rf "tasks/$2.json" "tasks/$2.lease" "media/$2"
[ "$3" ] || grep -qF '*' "machines/$2" 2>/dev/null || exit 0
rm -f "machines/$2"
{TELL_DNSMASQ}
"""

# A task that has not begun expires. It stays, because it tells other workstations that the system is the old one.
_REVOKE = f"""
cd "$1" 2>/dev/null || exit 0
rm -rf "media/$2"
grep -qsF '"{Event.STARTED}"' "logs/$2" || touch -c -t 200001010000 "tasks/$2.json"
"""

# One that has not begun in time is dropped. So is one from before the start of the service, if $3 is given: a machine
# does not wait for a service that ends with its run. Only one that erases a disk, for hours, needs no service.
_HAS_TASK = f"""
cd "$1" 2>/dev/null && test -e "tasks/$2.json" || exit 0
[ ! "$3" ] || [ "tasks/$2.json" -nt serving ] || tail -n 1 "logs/$2" | grep -qF '"erasing"' || exit 0
find "tasks/$2.json" -mmin -{ARMED_SECONDS / 60:.0f} | grep -q . &&
    ! find tasks -name "$2.lease" ! -newermt '{LEASE_SECONDS:.0f} seconds ago' | grep -q . ||
    grep -qF -e '"{Event.STARTED}"' -e '"{Event.FAILED}"' "logs/$2" || exit 0
echo yes
"""

_RENEW = 'cd "$1" 2>/dev/null || exit 0; shift; for host; do touch -c "tasks/$host.lease"; done'


class _Leases:
    """The hosts that this run waits for. Once it has ended or was killed, no restart can begin their installation."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._hosts: dict[BootSpec, frozenset[str]] = {}
        self._ended = threading.Event()

    def hold(self, ctx: Context, boot: BootSpec, host: str) -> None:
        with self._lock:
            held = self._hosts.get(boot, frozenset())
            self._hosts[boot] = held | {host}
        if not held:
            quiet = ctx.with_run(replace(ctx.run, progress=lambda line: None))
            threading.Thread(target=self._renew, args=(quiet, boot), name="leases", daemon=True).start()

    def _renew(self, ctx: Context, boot: BootSpec) -> None:
        while not self._ended.wait(LEASE_SECONDS / 6):
            # The operations that wait for the machines report a boot host that does not answer.
            with suppress(MetalError, subprocess.TimeoutExpired):
                run_script(ctx, boot, _RENEW, *self._hosts[boot], timeout=LOOK_SECONDS, login_seconds=LOOK_SECONDS)

    def close(self) -> None:
        self._ended.set()


def arm_task(ctx: Context, boot: BootSpec, task: InstallTask, address: str) -> None:
    """Let the prepared boot service install a machine, once. It must begin before this run ends.

    A RAM system that was started over SSH waits for the next run instead, because its old system no longer runs.

    :param address: of the machine.
    """
    known = known_hosts(task.macs, address if boot.dhcp is Dhcp.FULL else "") + f"# {address}\n"
    machine = " or ".join(task.macs) or "a machine with the secret of its BMC"
    awaited = "the RAM system" if boot.method is not BootMethod.PXE else f"a network boot of {machine}"
    first = json.dumps({"time": round(time.time(), 1), "event": Event.ARMED, "text": f"waits for {awaited}"})
    own = "\n".join([*task.macs, *([address] if address else [])])
    lease = "" if boot.method is BootMethod.SSH else "lease"
    run_script(ctx, boot, _ARM, task.host, known, first, own, lease, stdin=json.dumps(encode(task)).encode())
    if lease:
        ctx.shared(_Leases).hold(ctx, boot, task.host)


def keep_task(ctx: Context, boot: BootSpec, host: str) -> None:
    """Let a machine begin its task during this run, also if an earlier run has armed it."""
    run_script(ctx, boot, _RENEW, host)
    ctx.shared(_Leases).hold(ctx, boot, host)


def forget_task(ctx: Context, boot: BootSpec, host: str, *, leaves: bool = False) -> None:
    """Remove a machine's task, which holds the secret of its BMC.

    :param leaves: the machine is not known any more either. Otherwise it stays known by its MACs.
    """
    run_script(ctx, boot, _FORGET, host, "leaves" if leaves else "")


def make_medium(ctx: Context, boot: BootSpec, host: str, archive: bytes) -> str:
    """Build the virtual CD of a host's task, and return its secret file name."""
    script = 'exec python3 "$1/boot.pyz" medium "$1" "$2"'
    return run_script(ctx, boot, script, host, stdin=archive, timeout=_MEDIUM_SECONDS)


def revoke_medium(ctx: Context, boot: BootSpec, host: str) -> None:
    """Delete a host's virtual CD. A copy in its BMC can no longer start an installation."""
    run_script(ctx, boot, _REVOKE, host, login_seconds=LOOK_SECONDS)


def has_task(ctx: Context, boot: BootSpec, host: str) -> bool:
    """Return True if an installation of the host is armed or has begun, perhaps by another workstation."""
    here = "" if boot.access else "here"
    return "yes" in run_script(ctx, boot, _HAS_TASK, host, here)


def has_task_of(ctx: Context, boot: BootSpec, host: str, incarnation: str) -> bool:
    """Return True if the last installation of the host is for this incarnation, and has no known end."""
    script = 'grep -qsF "$3" "$1/tasks/$2.json" && echo yes || true'
    return "yes" in run_script(ctx, boot, script, host, f'"incarnation": "{incarnation}"')


def read_task(ctx: Context, boot: BootSpec, host: str) -> InstallTask | None:
    """Return the host's last task, unless it was forgotten."""
    text = run_script(ctx, boot, '[ ! -e "$1/tasks/$2.json" ] || cat "$1/tasks/$2.json"', host)
    return decode(InstallTask, json.loads(text)) if text else None


@dataclass(frozen=True)
class Report:
    """One line of a machine's log.

    :ivar age: seconds since then.
    :ivar time: by the boot host's clock.
    """

    event: str
    text: str
    age: float = 0.0
    time: float = 0.0


def read_reports(ctx: Context, boot: BootSpec, host: str) -> tuple[Report, ...]:
    """Read the reports of the machine's last armed installation."""
    script = 'date +%s; cat "$1/logs/$2" 2>/dev/null || true'
    now, *lines = run_script(ctx, boot, script, host).splitlines()
    reports = map(json.loads, lines)
    return tuple(Report(each["event"], each["text"], int(now) - each["time"], each["time"]) for each in reports)


def read_requests(ctx: Context, boot: BootSpec, macs: Collection[str], *, since: float = 0.0) -> BootSigns:
    """Read the DHCP requests that the boot service has seen.

    :param macs: of the machine that should boot; empty if unknown.
    :param since: leave out requests from before this time of the boot host's clock.
    """
    script = 'date +%s; cat "$1/requests" 2>/dev/null || true'
    now, *lines = run_script(ctx, boot, script).splitlines()
    requests = [decode(DhcpRequest, json.loads(line)) for line in lines]
    recent = [each for each in requests if each.time >= since]
    known = {mac for host in (*ctx.fleet.hosts.values(), *ctx.fleet.unmanaged.values()) for mac in host.macs}
    return BootSigns(recent, macs, known.difference(macs), int(now))
