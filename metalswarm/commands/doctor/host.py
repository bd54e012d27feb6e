"""Evaluation of a host examined over SSH: a status for each check, and findings with their next steps. No I/O."""

from collections.abc import Iterator
from dataclasses import replace

from metalswarm.advice import clock_wrong, disk_read_only, lock_held
from metalswarm.cluster.verdict import Check
from metalswarm.commands.doctor.certificates import certificate_findings
from metalswarm.commands.doctor.keys import REVOKED_KEYS
from metalswarm.commands.doctor.report import Finding, HostState, Machine, SshStatus
from metalswarm.errors import HostFault

_NOTHING = Check("-")
_NO_SSH = {"disk": _NOTHING, "clock": _NOTHING, "lock": _NOTHING}


def host_checks(machine: Machine, seen: HostState) -> dict[str, Check]:
    """Return a status for each check over SSH."""
    ssh = seen.ssh
    if ssh is None:
        why = "untouched" if machine.untouched else seen.ssh_skipped or "-"
        return {"ssh": Check(why, None, machine.untouched), **_NO_SSH}
    if ssh.trouble is not None:
        return {"ssh": _ssh_failure(ssh), **_NO_SSH}
    clock = _NOTHING
    if ssh.skew is not None:
        clock = Check(f"{ssh.skew.seconds:+.2f} s", ssh.skew.within(machine.clock_bound), str(ssh.skew))
    lock = _NOTHING if ssh.lock is None else Check("held" if ssh.lock else "free", not ssh.lock, ssh.lock)
    disk = _NOTHING
    if ssh.read_only is not None:
        disk = Check("read-only" if ssh.read_only else "low space" if ssh.low_disks else "ok")
        disk = replace(disk, good=disk.state == "ok")
    good = ssh.root and ssh.mismatch is None
    state = "ok" if good else "not root" if not ssh.root else "other machine"
    if good and (ssh.forwarding or ssh.lost_rules or ssh.blocked):
        good, state = False, "no forwarding" if ssh.forwarding else "firewall"
    elif good and any(one.expired for one in ssh.expiries):
        good, state = False, "certificate expired"
    elif good and ssh.data_path:
        good, state = False, "data path"
    elif good and ssh.key_file:
        good, state = False, "no key file"
    return {
        "ssh": Check(state, good, ", ".join([ssh.release, *ssh.system])),
        "disk": disk,
        "clock": clock,
        "lock": lock,
    }


def _ssh_failure(ssh: SshStatus) -> Check:
    assert ssh.trouble is not None
    checks = {HostFault.AUTH: "key refused", HostFault.HOST_KEY: "other host key", "settings": "not asked"}
    state = next((word for fault, word in checks.items() if ssh.trouble.fault == fault), "no answer")
    return Check(state, False, ssh.trouble.what)


def host_findings(machine: Machine, seen: HostState) -> Iterator[Finding]:
    """List problems in the order of the checks."""
    ssh = seen.ssh
    if ssh is None:
        return
    if ssh.trouble is not None:
        yield Finding(
            "ssh", f"ssh-{ssh.trouble.fault.replace(' ', '-') or 'failed'}", ssh.trouble.what, ssh.trouble.next_step
        )
        return
    if not ssh.root:
        yield Finding(
            "ssh",
            "ssh-not-root",
            "commands do not run as root",
            ssh.root_advice,
        )
    if ssh.mismatch is not None:
        yield Finding("ssh", "other-machine", ssh.mismatch.what, ssh.mismatch.next_step)
    if ssh.forwarding is not None:
        yield Finding("ssh", "no-forwarding", ssh.forwarding.what, ssh.forwarding.next_step)
    if ssh.key_file is not None:
        yield Finding("ssh", "no-key-file", ssh.key_file.what, ssh.key_file.next_step)
    if ssh.read_only:
        yield Finding(
            "disk",
            "disk-read-only",
            f"cannot write to {', '.join(ssh.read_only)}: the file system is read-only",
            disk_read_only(machine.host, ssh.read_only),
        )
    for low in ssh.low_disks:
        yield Finding("disk", "disk-low", low.what, low.next_step)
    if ssh.skew is not None and not ssh.skew.within(machine.clock_bound):
        yield Finding(
            "clock",
            "clock-skew",
            f"its clock is {ssh.skew}; at most {machine.clock_bound:g} s (ready.clock_skew)",
            clock_wrong(machine.host),
        )
    if ssh.lock:
        yield Finding(
            "lock",
            "packages-locked",
            f"its package manager is locked: {ssh.lock}",
            lock_held(machine.host, ssh.lock),
        )
    if ssh.lost_rules is not None:
        yield Finding("ssh", "docker-rules", ssh.lost_rules.what, ssh.lost_rules.next_step)
    if ssh.blocked is not None:
        yield Finding("ssh", "ports-blocked", ssh.blocked.what, ssh.blocked.next_step)
    for code, trouble in ssh.data_path.items():
        yield Finding("ssh", code, trouble.what, trouble.next_step)
    for code, trouble in ssh.warnings.items():
        yield Finding("ssh", code, trouble.what, trouble.next_step, warning=code != REVOKED_KEYS)
    yield from certificate_findings(ssh.expiries)
