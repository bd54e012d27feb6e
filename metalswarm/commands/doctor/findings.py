"""Evaluation of an examined host and its BMC. No I/O."""

from collections.abc import Iterable, Iterator

from metalswarm.advice import clock_wrong, disk_read_only, lock_held
from metalswarm.cluster.verdict import Check
from metalswarm.commands.doctor.bmc import bmc_findings, bmc_values
from metalswarm.commands.doctor.codes import CODES, fault_of, from_error
from metalswarm.commands.doctor.hardware import hardware_check, hardware_findings
from metalswarm.commands.doctor.report import CHECKS, Examination, HostState, Machine, SshStatus
from metalswarm.model.finding import Cure, Finding, Severity


def judge(machine: Machine, seen: HostState, compared: Iterable[Finding] = ()) -> Examination:
    """Evaluate one host. A cell of the table has the observed value, and only a finding makes it bad.

    :param compared: findings from its comparison with other hosts.
    """
    hardware = seen.bmc.hardware if seen.bmc else None
    own = (*bmc_findings(machine, seen.bmc), *_host_findings(machine, seen.ssh), *hardware_findings(machine, hardware))
    findings = sorted((*own, *compared), key=lambda finding: [*CODES].index(finding.code))
    values = dict.fromkeys(CHECKS, Check("-")) | bmc_values(machine, seen.bmc) | _host_values(machine, seen)
    values["hardware"] = hardware_check(hardware)
    bad: dict[str, Check] = {}
    for fault in (finding for finding in findings if finding.severity is Severity.FAULT):
        column, word = CODES[fault.code]
        bad.setdefault(column, Check(word or values[column].state, False, values[column].detail or fault.text))
    events = tuple(f"{event.time}  {event.text}".strip() for event in hardware.events) if hardware else ()
    return Examination(machine.host, machine.address, machine.bmc, values | bad, tuple(findings), events)


def _host_values(machine: Machine, seen: HostState) -> dict[str, Check]:
    """Return the cells of the checks that were made, as they look without a fault."""
    ssh = seen.ssh
    if ssh is None:
        return {"ssh": Check("untouched" if machine.untouched else seen.ssh_skipped or "-", None, machine.untouched)}
    values = {"ssh": Check("ok", True, ", ".join([ssh.release, *ssh.system]))}
    if ssh.read_only is not None:
        values["disk"] = Check("ok", True)
        values["lock"] = Check("free", True, str(ssh.lock or ""))
    if ssh.skew is not None:
        values["clock"] = Check(f"{ssh.skew.seconds:+.2f} s", True, str(ssh.skew))
    return values


def _host_findings(machine: Machine, ssh: SshStatus | None) -> Iterator[Finding]:
    if ssh is None:
        return
    host, subject = machine.host, machine.subject
    if ssh.trouble:
        yield from_error(f"ssh-{fault_of(ssh.trouble)}", subject, ssh.trouble)
    if ssh.read_only:
        text = f"cannot write to {', '.join(ssh.read_only)}: the file system is read-only"
        yield Finding.fault("disk-read-only", subject, text, Cure.from_text(disk_read_only(host, ssh.read_only)))
    if ssh.skew is not None and not ssh.skew.within(machine.clock_bound):
        text = f"its clock is {ssh.skew}; at most {machine.clock_bound:g} s (ready.clock_skew)"
        yield Finding.fault("clock-skew", subject, text, Cure.from_text(clock_wrong(host)))
    if ssh.lock:
        text = f"its package manager is locked: {ssh.lock}"
        yield Finding.fault("packages-locked", subject, text, lock_held(host, ssh.lock.pid))
    yield from ssh.findings
