"""Commands that the advice of an error names, complete as a person types them."""

import re
import shlex
from collections.abc import Sequence

from metalswarm.model.finding import DOCTOR, QUOTED, REFRESH, Cure, Run

UP = f"run {REFRESH}"
TEST_CONNECTIONS = Cure(t"run {DOCTOR}, which tests the connections")

# At the beginning of a command, also after another one.
_PROGRAM = re.compile(r"(?:(?<=`)|(?<=[|;&(] )|(?<=\())metalswarm (?=\w)")


def naming_stack(text: str, stack: str) -> str:
    """Add the stack to each command between backticks, because a command without it uses the selected one."""
    return Cure(text).text(stack)


def naming_program(text: str, program: str) -> str:
    """Write the path of `metalswarm` in each command between backticks, for a shell whose PATH does not have it."""
    return QUOTED.sub(lambda found: _PROGRAM.sub(lambda _: f"{program} ", found[0]), text)


def on_host(host: str, command: str) -> str:
    """Return the command that runs `command` as root on a host, between backticks.

    :param host: name in the inventory.
    """
    return str(Run.on_host(host, command))


def by_bmc(host: str, *, console: bool = True, power: str = "", force: bool = False) -> str:
    """Return the last sentence of an advice that sends a person to the console or the power switch of a host.

    :param power: `off` or `cycle`; empty if the advice does not switch the host.
    :param force: the host's owner is unknown, so the command would refuse.
    """
    commands = [f"`metalswarm console {host}` opens its console"] if console else []
    if power:
        command = f"metalswarm power {host} {power}{' --force' if force else ''}"
        commands.append(f"`{command}` {'switches it off' if power == 'off' else 'restarts it'}")
    return f"If {host} has a BMC, {' and '.join(commands)}"


def restart_docker(*hosts: str) -> str:
    """Return the advice to restart the engines of hosts that do not do what they are asked."""
    commands = " and ".join(on_host(host, "systemctl restart docker") for host in hosts)
    return f"run {commands}, which restarts the containers there"


def refresh_docker(host: str) -> str:
    """Return the advice to let the next update restart an engine that differs from what Metalswarm has started."""
    return f"run `pulumi up --refresh`, which drains {host} and restarts Docker there"


def continue_or_read_log(unit: str, *hosts: str) -> str:
    """Return the advice for a wait that ended too early, where the next run continues.

    :param unit: systemd unit whose log has the cause if the next run fails too.
    """
    logs = ", ".join(on_host(host, f"journalctl --unit={unit} --lines=50") for host in hosts)
    return f"run the same command again, which continues. If it fails again, read {logs}"


def quorum_lost(cluster: str) -> str:
    """Return the advice for a cluster whose Consul servers or managers have no majority.

    :param cluster: name in the settings.
    """
    return (
        "run `pulumi up --refresh`, which starts the hosts that are off. "
        f"If too many of them are lost for good: `metalswarm recover {cluster}`"
    )


def clock_wrong(host: str) -> str:
    """Return the advice for a host whose clock is wrong. The next update waits until the clock is correct."""
    return (
        f"run {on_host(host, 'timedatectl set-ntp true')}, which starts its time service. "
        "If the host has none, install chrony there. If all hosts are off by the same time, correct the clock of this "
        "workstation"
    )


def disk_full(host: str, folder: str = "/") -> str:
    """Return the advice for a full file system. Only a person knows which files may go.

    :param folder: where it is mounted.
    """
    largest = on_host(host, f"du -xah {shlex.quote(folder)} | sort -h | tail -n 20")
    return (
        f"delete what nobody needs in {folder} on {host}, or enlarge this file system. The largest files: {largest}. "
        "Old logs: " + on_host(host, "journalctl --vacuum-size=200M")
    )


def disk_read_only(host: str, folders: Sequence[str] = ("/",)) -> str:
    """Return the advice for a file system that should be writable. Linux mounts a disk with errors read-only."""
    # A bind mount can be read-only by itself, and an overlay allows no other remount.
    mounts = (
        f"for each in {shlex.join(folders)}; do at=$(findmnt -no TARGET -T $each); "
        "mount -o remount,rw $at || mount -o remount,bind,rw $at; done"
    )
    return (
        f"run {on_host(host, mounts)}. If this fails, or the disk has errors in {on_host(host, 'dmesg | tail -n 30')}, "
        f"let the next boot repair the file system: {on_host(host, 'systemctl reboot')}"
    )


def lock_held(host: str, pid: int) -> Cure:
    """Return the cure for a package manager that another process uses."""
    wait, kill = Run.on_host(host, f"tail --pid={pid} --follow /dev/null"), Run.on_host(host, f"kill {pid}")
    return Cure("wait for that process with ", wait, remark=t". If it hangs, end it: {kill}")


def not_root(host: str, user: str, *, sudo: bool, said: str) -> str:
    """Return the advice for a login whose commands do not run as root.

    :param said: error output of the command.
    """
    if not sudo:
        return f"set `hosts.{host}.ssh.sudo: true` in the inventory. Or name root as its user"
    if "must have a tty" in said:
        return (
            f"switch off sudo's option requiretty for {user!r}: in a login on {host}, add the line "
            f"'Defaults:{user} !requiretty' to /etc/sudoers.d/metalswarm"
        )
    return (
        f"let {user!r} use sudo without a password: on the host's console, write "
        f"'{user} ALL=(ALL) NOPASSWD: ALL' to /etc/sudoers.d/metalswarm"
    )


def first_boot_late(host: str) -> str:
    """Return the advice for a first boot that has not ended."""
    return (
        f"wait for it with {on_host(host, 'cloud-init status --wait --long')}, which also shows its errors. For slow "
        "first boots, increase `deadlines.packages`"
    )


def unreachable_leaver(host: str) -> str:
    """Return the advice for a host that shall leave, does not answer, and may still run."""
    return (
        f"look at the console of {host}: make SSH work, or switch the host off. To give up its data instead, set "
        f"`hosts.{host}.lost: true` in the inventory. {by_bmc(host, power='off')}"
    )
