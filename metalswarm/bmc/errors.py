"""BMC errors with the next step for each fault."""

import math
import re
from collections.abc import Sequence

from metalswarm.errors import BUSY_CODES, BmcError, BmcFault, Cancelled
from metalswarm.settings.access import BmcAddress, BmcProtocol, IpmiDriver, bracketed
from metalswarm.settings.spec import PowerRestore
from metalswarm.wait import Deadline


class Unlicensed(BmcError):
    """The BMC refuses a Redfish request, because it lacks a license."""


class LastingOnly(BmcError):
    """The BMC stores a boot override for one boot as a lasting one."""


AGAIN = "run the same command again"
"""Cure of a fault that may be over by then. Each run first reads the state."""

RESTART = "restart the BMC on its web page {page}, or unplug the server for a minute"

MAY_INSTALL = "A network boot may still be set: remove it on the BMC's web page {page} before the server starts"

OTHER_METHOD = "To install without virtual media, set `boot.method` to `pxe` or `ssh` in the stack file"

SET_BY_HAND = (
    "set the password on the BMC's web page {page}, then name its profile as `hosts.{host}.bmc.credentials` in the "
    "inventory. The password was not changed"
)

_SKIP = ". To skip the host until then, set `hosts.{host}.hold: BMC` in the stack file"

_ONCE = (
    ". One run tries a password only once. Many BMCs lock an account after three wrong passwords, so correct it before "
    "the next run"
)

_STORE = (
    "store the right login of credential profile '{profile}' (user:password) with `pulumi config set --secret "
    "metalswarm:bmc-{profile}`"
)

_SILENT = "check the power of the server, and the BMC's network cable: {where} does not answer. "

_USE_REDFISH = "set `hosts.{host}.bmc.protocol: redfish` in the inventory"

NO_PROTOCOL = (
    _SILENT + "A firewall may block it. If the BMC's web page {page} answers, enable Redfish or IPMI over LAN there. "
    "If one is already enabled, restart the BMC there" + _SKIP
)

_NEXT_STEPS = {
    BmcFault.TIMEOUT: _SILENT + "A firewall may block UDP to it. If the BMC's web page {page} answers, enable IPMI "
    "over LAN there, or " + _USE_REDFISH + ". If IPMI over LAN is already enabled, restart the BMC there" + _SKIP,
    BmcFault.UNREACHABLE: "enable IPMI over LAN on the BMC's web page {page}, because nothing uses {where}. If the BMC "
    "has Redfish, you can " + _USE_REDFISH + " instead. If this is the address of another device, or the BMC has "
    "another port, correct `hosts.{host}.bmc` in the inventory" + _SKIP,
    BmcFault.AUTH: _STORE + ". If other BMCs accept it, name a new profile as `hosts.{host}.bmc.credentials` in "
    "the inventory instead" + _ONCE,
    BmcFault.PRIVILEGE: "give the user of credential profile '{profile}' the privilege administrator or operator on "
    "the BMC's web page {page} (IPMI over LAN)",
    BmcFault.NO_SLOT: "wait a minute until idle sessions end, then " + AGAIN + ". If other clients use all sessions of "
    "this BMC again, stop them (monitoring, a second run), or " + RESTART + _SKIP,
    BmcFault.CERTIFICATE: "enable TLS on the BMC's web page {page}, because {where} shows no certificate",
    BmcFault.SUITE: "enable IPMI cipher suite 3 or 17 on the BMC's web page {page}. If the BMC has Redfish, you "
    "can set `hosts.{host}.bmc.protocol: redfish` in the inventory instead" + _SKIP,
    BmcFault.PROTOCOL: "check which device answers at {where}, because it does not follow IPMI 2.0. If it is the BMC, "
    "update its firmware" + _SKIP,
    BmcFault.COMMAND: AGAIN + ", because a BMC that has just started refuses commands. If the BMC refuses it again, "
    + RESTART + _SKIP,
    BmcFault.NOT_APPLIED: RESTART + ", then " + AGAIN + ". The BMC's event log may name the cause" + _SKIP,
    BmcFault.JUMP: "start the jump host if it is off, or correct `hosts.{host}.bmc.jump` and its entry under `jumps` "
    "in the inventory. The BMC and its server may be working",
}  # fmt: skip

# For a profile that comes from the password journal and not from the settings.
_CHANGED_NEXT_STEP = (
    "use '{named}' of the configuration again: `metalswarm bmc password {host} --forget`. This is right if the BMC was "
    "reset after an earlier `metalswarm bmc password` to profile '{profile}'. If it was not, " + _STORE + _ONCE
)

_BUSY_NEXT_STEP = (
    "wait some minutes, then " + AGAIN + ". The BMC is busy: it updates its firmware, has just started, or other "
    "programs query it constantly (monitoring, a second run). If it stays busy, " + RESTART + _SKIP
)

# Next steps that differ over Redfish.
_REDFISH_NEXT_STEPS = {
    BmcFault.TIMEOUT: _SILENT + "If the BMC is restarting, wait two minutes, then " + AGAIN + _SKIP,
    BmcFault.UNREACHABLE: "check that the BMC has Redfish, and that its web server is enabled: nothing uses {where}. "
    "If this is the address of another device, correct `hosts.{host}.bmc` in the inventory" + _SKIP,
    BmcFault.PRIVILEGE: "give the user of credential profile '{profile}' the role Administrator or Operator on the "
    "BMC's web page {page}",
    BmcFault.PROTOCOL: "check which device answers at {where}, because it does not follow Redfish. If it is the BMC, "
    "update its firmware, or set `hosts.{host}.bmc.protocol: ipmi` in the inventory" + _SKIP,
}


def advice(text: str, address: BmcAddress) -> str:
    """Fill in the BMC's host, address, web page and credential profile."""
    return text.format(
        where=f"{address.address} port {address.port}",
        page=f"https://{bracketed(address.address)}",
        host=address.host,
        profile=address.credentials,
        named=getattr(address.credentials, "named", ""),
    )


def usual(fault: BmcFault, address: BmcAddress) -> str:
    """Return the next step of a fault over IPMI."""
    return advice(_NEXT_STEPS[fault], address)


_PYGHMI = (
    ". If other IPMI clients can log in to this BMC, set `hosts.{host}.bmc.driver: pyghmi` in the inventory to use "
    "pyghmi instead of the built-in client"
)


def suggest_pyghmi(error: BmcError, address: BmcAddress) -> None:
    """Add the other IPMI driver to the next step of a failed login, if our own client may be the cause.

    It is not the cause of a closed port, of wrong credentials, or of a BMC that is busy or slow.
    """
    ours = address.protocol is BmcProtocol.IPMI and address.driver is IpmiDriver.BUILTIN
    unexplained = (BmcFault.TIMEOUT, BmcFault.SUITE, BmcFault.PROTOCOL)
    if ours and error.fault in unexplained and error.next_step == usual(error.fault, address):
        error.next_step = advice(_NEXT_STEPS[error.fault].removesuffix(_SKIP) + _PYGHMI + _SKIP, address)


def other_login(address: BmcAddress) -> str:
    """Return the next step for a password that other BMCs accept: this host needs a profile of its own."""
    own = f"set `hosts.{address.host}.bmc.credentials: {address.host}` in the inventory, and "
    stored = _STORE.replace("{profile}", address.host)
    return advice(f"{own}{stored}. Other BMCs accept the login of '{{profile}}'{_ONCE}", address)


def other_policy(address: BmcAddress, supported: Sequence[PowerRestore] = ()) -> str:
    """Return the next step for a power restore policy that the BMC does not take.

    :param supported: policies that it takes, if known.
    """
    by_hand = (
        f"remove `power_restore` of {address.host} and of its pool from the stack file, and set the policy in the "
        "machine's firmware"
    )
    if not supported:
        return by_hand
    nearest = next(each for each in (PowerRestore.PREVIOUS, PowerRestore.ON, PowerRestore.OFF) if each in supported)
    return (
        f"set `hosts.{address.host}.power_restore: {nearest}` in the stack file, which the BMC supports. Or {by_hand}"
    )


# Seconds of an answer from which on a BMC is slow, and the number of such answers in one visit.
_SLOW, _ANSWERS = 1.0, 20


def more_time(limit: Deadline, visit: Deadline, answer: float) -> str | None:
    """Return the edit that gives a slow BMC more time. None if the BMC is not slow, or no setting limits the time.

    :param limit: deadline that has passed; a part of `visit`.
    :param answer: seconds of its fastest answer.
    """
    setting = re.search(r"deadlines\.\w+", limit.setting)
    if answer < _SLOW or setting is None:
        return None
    now = max(each.seconds for each in (limit, visit) if setting[0] in each.setting)
    seconds = math.ceil(max(2 * now, _ANSWERS * answer) / 10) * 10
    return f"set `{setting[0]}: {seconds}` in the stack file, because the BMC needs {answer:.0f} s for an answer"


def cancelled(host: str, awaited: str = "its BMC") -> Cancelled:
    return Cancelled(f"cancelled while waiting for {awaited}", host=host, next_step=f"{AGAIN}; it resumes")


def failure(
    address: BmcAddress,
    fault: BmcFault,
    what: str,
    *,
    tried: Sequence[str] = (),
    seen: str | None = None,
    code: int | None = None,
    next_step: str | None = None,
    kind: type[BmcError] = BmcError,
) -> BmcError:
    """Make an error that names the BMC and the next step.

    :param what: the failure in one clause, without the host's name.
    :param code: IPMI completion code, RMCP+ status or HTTP status.
    :param next_step: replaces the next step of `fault`.
    """
    next_steps = _NEXT_STEPS if address.protocol is BmcProtocol.IPMI else {**_NEXT_STEPS, **_REDFISH_NEXT_STEPS}
    text = next_steps[fault]
    if fault is BmcFault.AUTH and hasattr(address.credentials, "named"):
        text = _CHANGED_NEXT_STEP
    elif fault is BmcFault.TIMEOUT and code in BUSY_CODES:
        text = _BUSY_NEXT_STEP
    return kind(
        f"BMC {address.address}: {what}",
        fault=fault,
        code=code,
        host=address.host,
        tried=tried,
        seen=seen,
        next_step=next_step or advice(text, address),
    )
