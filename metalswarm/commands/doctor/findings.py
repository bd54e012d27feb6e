"""Evaluation of examined BMCs and hosts, and the codes of all findings. No I/O."""

from collections.abc import Collection, Iterable
from dataclasses import replace

from metalswarm.commands.doctor.bmc import bmc_checks, bmc_findings
from metalswarm.commands.doctor.hardware import hardware_check, hardware_findings
from metalswarm.commands.doctor.host import host_checks, host_findings
from metalswarm.commands.doctor.report import Examination, Finding, HostState, Machine
from metalswarm.errors import BmcFault, HostFault, InputError


def judge(machine: Machine, seen: HostState, compared: Iterable[Finding] = ()) -> Examination:
    """Evaluate one host.

    :param compared: findings from its comparison with other hosts.
    """
    hardware = seen.bmc.hardware if seen.bmc else None
    checks = bmc_checks(machine, seen.bmc) | host_checks(machine, seen) | {"hardware": hardware_check(hardware)}
    findings = (
        *bmc_findings(machine, seen.bmc),
        *host_findings(machine, seen),
        *hardware_findings(machine, hardware),
        *compared,
    )
    bad = {finding.check for finding in findings if not finding.warning}
    checks = {check: replace(word, good=False) if check in bad else word for check, word in checks.items()}
    return Examination(machine.host, machine.address, machine.bmc, checks, findings)


_BMC = ("busy", "failed", "settings", *(str(fault).replace(" ", "-") for fault in BmcFault))
_SSH = ("failed", "settings", "not-root", *(str(fault).replace(" ", "-") for fault in HostFault))

CODES = frozenset(
    {
        *(f"{check}-{fault}" for check in ("bmc", "login") for fault in _BMC),
        *(f"ssh-{fault}" for fault in _SSH),
        "anonymous",
        "bios-version",
        "bmc-version",
        "certificate-expired",
        "certificate-expiring",
        "cipher-0",
        "clock-skew",
        "cluster-address",
        "disk-low",
        "disk-read-only",
        "docker-rules",
        "hardware-critical",
        "hardware-warning",
        "ip-forwarding",
        "login-slow",
        "no-authentication",
        "no-boot",
        "no-firmware",
        "no-forwarding",
        "no-ipmi-2",
        "no-key-file",
        "no-mailbox",
        "no-power",
        "no-virtual-cd",
        "other-keys",
        "revoked-keys",
        "other-machine",
        "overlay",
        "packages-locked",
        "ports-blocked",
        "ports-public",
        "open-files",
        "private-network",
        "privilege-low",
        "redfish-silent",
        "suite-broken",
        "suite-silent",
    }
)


def check_codes(given: Collection[str]) -> None:
    """Check the codes of findings to ignore.

    :raises InputError: with all unknown codes, and the allowed ones.
    """
    unknown = [code for code in given if code not in CODES]
    if unknown:
        allowed = ", ".join(sorted(CODES))
        raise InputError([f"--ignore = {code}: no such finding; allowed: {allowed}" for code in unknown])
