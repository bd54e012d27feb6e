"""Evaluation of an examined host and its BMC. No I/O."""

from collections.abc import Iterable

from metalswarm.cluster.verdict import Check
from metalswarm.commands.doctor.bmc import bmc_findings, bmc_values
from metalswarm.commands.doctor.codes import CODES
from metalswarm.commands.doctor.hardware import hardware_check, hardware_findings
from metalswarm.commands.doctor.host import host_findings, host_values
from metalswarm.commands.doctor.report import CHECKS, Examination, HostState, Machine
from metalswarm.model.finding import Finding, Severity


def judge(machine: Machine, seen: HostState, compared: Iterable[Finding] = ()) -> Examination:
    """Evaluate one host. A cell of the table has the observed value, and only a finding makes it bad.

    :param compared: findings from its comparison with other hosts.
    """
    hardware = seen.bmc.hardware if seen.bmc else None
    own = (*bmc_findings(machine, seen.bmc), *host_findings(machine, seen.ssh), *hardware_findings(machine, hardware))
    findings = sorted((*own, *compared), key=lambda finding: [*CODES].index(finding.code))
    values = dict.fromkeys(CHECKS, Check("-")) | bmc_values(machine, seen.bmc) | host_values(machine, seen)
    values["hardware"] = hardware_check(hardware)
    bad: dict[str, Check] = {}
    for fault in (finding for finding in findings if finding.severity is Severity.FAULT):
        column, word = CODES[fault.code]
        bad.setdefault(column, Check(word or values[column].state, False, values[column].detail or fault.text))
    events = tuple(f"{event.time}  {event.text}".strip() for event in hardware.events) if hardware else ()
    return Examination(machine.host, machine.address, machine.bmc, values | bad, tuple(findings), events)
