"""Codes of the findings of `doctor`, each with its place in the table."""

from collections.abc import Collection
from typing import NamedTuple

from metalswarm.errors import BmcError, BmcFault, HostError, HostFault, InputError, MetalError, SettingsError
from metalswarm.model.finding import Cure, Finding, Run


class Cell(NamedTuple):
    """Place of a finding in the table.

    :ivar word: shown for a fault; if it is empty, the observed value stays.
    """

    column: str
    word: str = ""


def _slug(fault: str) -> str:
    return fault.replace(" ", "-")


_BMC_FAULTS = ("busy", "failed", "settings", *map(str, BmcFault))

CODES = {
    **{f"bmc-{_slug(fault)}": Cell("bmc") for fault in _BMC_FAULTS},
    "bmc-timeout": Cell("bmc", "silent"),
    "bmc-unreachable": Cell("bmc", "closed"),
    **{f"login-{_slug(fault)}": Cell("session", fault) for fault in _BMC_FAULTS},
    "login-failed": Cell("session", "refused"),
    "redfish-silent": Cell("bmc"),
    "login-slow": Cell("session"),
    **dict.fromkeys(("suite-silent", "suite-broken"), Cell("suites")),
    "privilege-low": Cell("privilege"),
    **dict.fromkeys(("cipher-0", "anonymous", "no-authentication", "no-ipmi-2"), Cell("suites")),
    **{f"no-{column}": Cell(column, "no answer") for column in ("firmware", "power", "boot")},
    **dict.fromkeys(("no-virtual-cd", "no-mailbox"), Cell("boot")),
    **{f"ssh-{_slug(fault)}": Cell("ssh", "no answer") for fault in ("failed", *HostFault)},
    "ssh-authentication": Cell("ssh", "key refused"),
    "ssh-host-key": Cell("ssh", "other host key"),
    "ssh-settings": Cell("ssh", "not asked"),
    "ssh-not-root": Cell("ssh", "not root"),
    "other-machine": Cell("ssh", "other machine"),
    "no-forwarding": Cell("ssh", "no forwarding"),
    "no-key-file": Cell("ssh", "no key file"),
    "disk-read-only": Cell("disk", "read-only"),
    "disk-low": Cell("disk", "low space"),
    "clock-skew": Cell("clock"),
    "packages-locked": Cell("lock", "held"),
    **dict.fromkeys(("docker-rules", "ports-blocked"), Cell("ssh", "firewall")),
    **dict.fromkeys(("ip-forwarding", "cluster-address", "overlay", "private-network"), Cell("ssh", "data path")),
    "ports-public": Cell("ssh"),
    "revoked-keys": Cell("ssh", "revoked keys"),
    **dict.fromkeys(("other-keys", "open-files", "certificate-expiring"), Cell("ssh")),
    "certificate-expired": Cell("ssh", "certificate expired"),
    **dict.fromkeys(("hardware-critical", "hardware-warning"), Cell("hardware")),
    **dict.fromkeys(("bios-version", "bmc-version"), Cell("firmware")),
}
"""In the order in which findings are printed. A cell shows its first fault."""


def check_codes(given: Collection[str]) -> None:
    """Check the codes of findings to ignore.

    :raises InputError: with all unknown codes, and the allowed ones.
    """
    unknown = [code for code in given if code not in CODES]
    if unknown:
        allowed = ", ".join(sorted(CODES))
        raise InputError([f"--ignore = {code}: no such finding; allowed: {allowed}" for code in unknown])


def ignoring(code: str) -> Run:
    return Run("metalswarm doctor", f"--ignore {code}")


def fault_of(error: MetalError | None) -> str:
    """Return the class of an error, with which its code ends; empty for None."""
    match error:
        case SettingsError():
            return "settings"
        case BmcError():
            return _slug(error.word)
        case HostError():
            return _slug(error.fault)
    return "failed" if error else ""


def in_one_line(error: MetalError) -> str:
    if isinstance(error, SettingsError):
        return "; ".join(error.problems)
    seen = f": {error.seen}" if error.seen and error.seen not in error.what else ""
    return " ".join(f"{error.what}{seen}".split())


def from_error(code: str, subject: str, error: MetalError) -> Finding:
    return Finding.fault(code, subject, in_one_line(error), Cure.from_text(" ".join(error.next_step.split())))
