"""Reboot of a host over SSH, confirmed by a new boot id."""

import json
from dataclasses import asdict, dataclass
from enum import StrEnum

from metalswarm.advice import by_bmc
from metalswarm.errors import SILENT, HostError, HostFault
from metalswarm.host.plan import BootState, boot_state
from metalswarm.settings.access import Access
from metalswarm.ssh.pool import SshPool
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Deadline, Pending, wait_until


@dataclass(frozen=True)
class RebootNote:
    """File on the host that records its last reboot.

    :ivar label: last requested reboot label.
    :ivar boot_id: boot id at the time of the request; empty after the reboot.
    """

    label: str
    boot_id: str = ""


class RebootMove(StrEnum):
    REBOOT = "reboot"
    NOTE = "note that it is done"
    NOTHING = "nothing"


def decide_reboot(label: str, note: RebootNote | None, *, boot_id: str, begins: bool, reached: str) -> RebootMove:
    """Decide on the next step for a reboot label.

    :param label: empty for no reboot.
    :param note: file on the host; None if missing or invalid.
    :param boot_id: current boot id.
    :param begins: the host has just started its first incarnation here, so it counts as rebooted.
    :param reached: label of the last finished reboot; empty for none.
    """
    if not label:
        return RebootMove.NOTHING
    if note is not None and note.label == label:
        if not note.boot_id:
            return RebootMove.NOTHING
        # After an interrupted run the boot id tells if the host has rebooted.
        return RebootMove.REBOOT if note.boot_id == boot_id else RebootMove.NOTE
    if reached == label or (begins and note is None):
        return RebootMove.NOTE
    return RebootMove.REBOOT


NOTE_PATH = "/var/lib/metalswarm/reboot.json"
_BOOT_ID = "/proc/sys/kernel/random/boot_id"
_LOOK_SECONDS = 10.0


def read_boot_id(ssh: Ssh) -> str:
    """Read the current boot id.

    :raises HostError: COMMAND: the kernel does not provide it.
    """
    return ssh.run(["cat", _BOOT_ID]).stdout.strip()


def read_note(ssh: Ssh) -> RebootNote | None:
    """Read the record of the last reboot. None if missing or invalid."""
    try:
        data = json.loads(ssh.read(NOTE_PATH) or b"{}")
        return RebootNote(str(data["label"]), str(data.get("boot_id", "")))
    except ValueError, KeyError, TypeError, AttributeError:
        return None


def write_note(ssh: Ssh, note: RebootNote) -> None:
    ssh.write(NOTE_PATH, json.dumps(asdict(note), sort_keys=True) + "\n", mode=0o644)


def reboot(pool: SshPool, access: Access, *, deadline: Deadline) -> str:
    """Reboot the host and wait until it has booted. Return the new boot id.

    :param access: with the host key, which stays the same.
    :raises HostError: TIMEOUT: the host has not rebooted, or does not answer.
    """
    ssh = pool.connect(access, deadline=deadline)
    before = read_boot_id(ssh)
    # The reboot has started when this returns. The connection may end before the answer arrives.
    try:
        ssh.run(["systemctl", "--no-block", "reboot"], check=False)
    except HostError as error:
        if error.fault not in SILENT:
            raise

    def another() -> str | Pending:
        try:
            # A home directory or a directory service may come up after sshd.
            seen = pool.connect(access, deadline=deadline.within(_LOOK_SECONDS), auth_grace=_LOOK_SECONDS)
            now = read_boot_id(seen)
            if now == before:
                return Pending("the host has not gone down yet")
            word = seen.run(["systemctl", "is-system-running"], timeout=30, check=False).stdout.strip()
        except HostError as error:
            if error.fault not in (*SILENT, HostFault.AUTH):
                raise
            return Pending(error.seen or error.what)
        up = boot_state(word) in (BootState.UP, BootState.DEGRADED)
        return now if up else Pending(f"systemd is {word or 'silent'}")

    return wait_until(
        f"{access.host} has rebooted",
        another,
        deadline=deadline,
        fault=HostFault.TIMEOUT,
        tried=["systemctl reboot", f"another boot-id than {before}"],
        next_step="look at the host's console, which shows where its boot stops. The next run continues with this "
        "host. " + by_bmc(access.host, power="cycle"),
        host=access.host,
    )
