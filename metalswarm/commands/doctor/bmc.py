"""Evaluation of an examined BMC: the values for the table, and the findings. No I/O."""

from collections.abc import Iterator

from metalswarm.cluster.verdict import Check
from metalswarm.commands.doctor.codes import fault_of, from_error, ignoring, in_one_line
from metalswarm.commands.doctor.report import BmcStatus, Machine
from metalswarm.errors import BmcFault, MetalError
from metalswarm.model.finding import Cure, Edit, Finding, Look, Run

SLOW_LOGIN = 3.0
"""Seconds after which a login counts as slow. Well below `deadlines.bmc`, which limits each operation."""

_IPMI = "ipmi"
_ADMINISTRATOR = "administrator"


def bmc_values(machine: Machine, seen: BmcStatus | None) -> dict[str, Check]:
    """Return the cells of the checks that were made, as they look without a fault.

    :param seen: None for a host without a BMC, or one that is skipped.
    """
    if seen is None:
        return {"bmc": Check("untouched" if machine.untouched else "none", None, machine.untouched)}
    values = {"bmc": _protocol(seen)}
    if not seen.opened:
        return values
    privilege = seen.opened[0].privilege
    values["session"] = Check(f"{_own_seconds(seen):.2f} s", True)
    values["privilege"] = Check(privilege, True) if privilege else Check("unknown")
    if suites := sorted(login.suite for login in seen.opened if login.suite is not None):
        offered = f"lists {', '.join(map(str, seen.offered))}" if seen.offered else "lists none"
        values["suites"] = Check(", ".join(map(str, suites)), True, offered)
    if identity := seen.identity:
        values["firmware"] = Check(identity.firmware, True, f"{identity.manufacturer} {identity.product}")
    if seen.power:
        values["power"] = Check(str(seen.power), True)
    if seen.boot:
        values["boot"] = Check(f"{seen.boot}{', has CD drive' if seen.boots_media else ''}", True)
    return values


def _protocol(seen: BmcStatus) -> Check:
    protocol = f"auto: {seen.protocol}" if seen.auto else seen.protocol
    if _reach_trouble(seen):
        return Check(protocol)
    if seen.unlicensed:
        return Check(protocol, None, seen.unlicensed)
    ping = "answers a ping" if seen.pong is not None else "does not answer a ping"
    return Check(protocol, True, ping if seen.protocol == _IPMI else "")


def _reach_trouble(seen: BmcStatus) -> MetalError | None:
    """Return the error if the BMC cannot be reached at all."""
    if seen.trouble is not None:
        return seen.trouble
    if seen.opened or not seen.logins:
        return None
    trouble = seen.logins[0].trouble
    return trouble if fault_of(trouble) in (BmcFault.UNREACHABLE, BmcFault.TIMEOUT) and not seen.talks else None


def _silent_suites(seen: BmcStatus) -> dict[int, float]:
    """Return the cipher suites that got no answer in the first login nor in their own, with the seconds lost."""
    alone = {login.suite for login in seen.logins if fault_of(login.trouble) == BmcFault.TIMEOUT}
    return {suite: waited for suite, waited in seen.opened[0].unanswered.items() if suite in alone}


def _own_seconds(seen: BmcStatus) -> float:
    """Return the time of the first login without the waits for other cipher suites."""
    return seen.opened[0].seconds - sum(_silent_suites(seen).values())


def _is_open(seen: BmcStatus) -> bool:
    return bool(seen.accepts_cipher_0) or (seen.accepts_cipher_0 is None and 0 in (seen.offered or ()))


def bmc_findings(machine: Machine, seen: BmcStatus | None) -> Iterator[Finding]:
    if seen is None:
        return
    subject = machine.subject
    if error := _reach_trouble(seen):
        yield from_error(f"bmc-{fault_of(error)}", subject, error)
    elif seen.opened:
        yield from _session_findings(subject, seen)
    elif seen.logins and (error := seen.logins[0].trouble):
        yield from_error(f"login-{fault_of(error)}", subject, error)
    if seen.stands_in:
        text = (
            "Redfish does not answer, although this BMC supports it (according to an earlier run or the inventory). "
            "This run uses IPMI"
        )
        ipmi = Edit(f"hosts.{machine.host}.bmc.protocol", "ipmi", "the inventory")
        cure = Cure(
            Look(f"enable Redfish (the web server) of the BMC at {machine.bmc}, or reset this BMC"),
            remark=t". The next run tries Redfish again. To use IPMI permanently, {ipmi}",
        )
        yield Finding.fault("redfish-silent", subject, text, cure)
    yield from _channel_findings(machine, seen)
    errors = {
        "no-firmware": seen.identity_trouble,
        "no-power": seen.power_trouble,
        "no-boot": seen.boot_trouble,
        "no-virtual-cd": seen.media_trouble,
    }
    yield from (from_error(code, subject, error) for code, error in errors.items() if error)
    if seen.mailbox is False:
        text = (
            "it has no boot initiator mailbox over IPMI, so this server cannot prove itself when the boot service "
            "installs it. MAC, serial number and UUID identify it"
        )
        cure = Cure(
            t"{Look('let nobody else into the provisioning network')}, then run {ignoring('no-mailbox')}",
            remark=". Newer firmware may have the mailbox",
        )
        yield Finding.fault("no-mailbox", subject, text, cure)


def _session_findings(subject: str, seen: BmcStatus) -> Iterator[Finding]:
    first = seen.opened[0]
    if _own_seconds(seen) > SLOW_LOGIN:
        text = f"a login takes {_own_seconds(seen):.1f} s; more than {SLOW_LOGIN:g} s are slow"
        cure = Cure(
            Look("stop other programs that poll this BMC, such as monitoring, or reset this BMC"),
            remark=". If logins fail sometimes, raise `deadlines.bmc` in the stack file",
        )
        yield Finding.fault("login-slow", subject, text, cure)
    silent = _silent_suites(seen)
    for suite, waited in silent.items():
        text = (
            f"a login with cipher suite {suite} gets no answer, not even a refusal. Each run waits {waited:.1f} s "
            f"for it before it uses suite {first.suite}, which works"
        )
        cure = Cure(
            Look(f"update the BMC's firmware, or enable suite {suite} on its LAN channel"),
            remark=f". Until then, keep `deadlines.bmc` in the stack file well above {waited:.1f} s",
        )
        yield Finding.fault("suite-silent", subject, text, cure)
    for login in seen.logins:
        if login.trouble is not None and login.suite in (seen.offered or ()) and login.suite not in silent:
            text = f"it lists cipher suite {login.suite}, but a login with it fails: {in_one_line(login.trouble)}"
            cure = Cure(Look("update its firmware, or disable that suite"), "; the other one works")
            yield Finding.fault("suite-broken", subject, text, cure)
    if first.privilege and first.privilege != _ADMINISTRATOR:
        text = f"the user of this credential profile gets only the privilege {first.privilege}"
        cure = Cure(
            Look("give the user the privilege administrator on the BMC's LAN channel"),
            remark=t". Passwords and the power restore policy need it. Operator suffices for power and boot device: "
            t"{ignoring('privilege-low')}",
        )
        yield Finding.fault("privilege-low", subject, text, cure)


def _channel_findings(machine: Machine, seen: BmcStatus) -> Iterator[Finding]:
    channel, subject = seen.capabilities, machine.subject
    number = channel.channel if channel else 1

    def ipmitool(arguments: str, otherwise: str, remark: str = "") -> Cure:
        return Cure(t"run {Run.on_host(machine.host, f'ipmitool {arguments}')}, or {otherwise}", remark=remark)

    if _is_open(seen):
        text = (
            f"it {'accepts' if seen.accepts_cipher_0 else 'lists'} cipher suite 0: anybody who can reach the BMC and "
            "knows a user name can log in without a password"
        )
        cure = ipmitool(
            f"lan set {number} cipher_privs Xaaaaaaaaaaaaaa",
            "disable cipher suite 0 on the web page of the BMC (RMCP+ ciphers)",
            ". If neither is possible, update its firmware",
        )
        yield Finding.fault("cipher-0", subject, text, cure)
    if channel is None:
        return
    if channel.anonymous or channel.null_user:
        who = "a login without name and password" if channel.anonymous else "a user without a name"
        cure = ipmitool("user disable 1", "give user 1 a name and a password on the web page of the BMC")
        yield Finding.fault("anonymous", subject, f"its LAN channel has {who} enabled", cure)
    if channel.no_authentication:
        text = "its LAN channel allows IPMI 1.5 sessions with authentication type none, without any password"
        cure = ipmitool(
            f"lan set {number} auth callback,user,operator,admin MD5",
            "remove the authentication type NONE on the web page of the BMC",
        )
        yield Finding.fault("no-authentication", subject, text, cure)
    if not channel.ipmi2:
        cure = Cure(Look("enable RMCP+ on its LAN channel, or update its firmware"))
        yield Finding.fault("no-ipmi-2", subject, "it reports no support for IPMI 2.0", cure)
