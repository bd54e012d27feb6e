"""Evaluation of an examined BMC: a status for each check, and findings with their next steps. No I/O."""

from collections.abc import Iterator

from metalswarm.advice import on_host
from metalswarm.cluster.verdict import Check
from metalswarm.commands.doctor.report import BmcStatus, Finding, Login, Machine, Trouble
from metalswarm.errors import BmcFault

SLOW_LOGIN = 3.0
"""Seconds after which a login counts as slow. Well below `deadlines.bmc`, which limits each operation."""

_IPMI = "ipmi"
_ADMINISTRATOR = "administrator"
_LEVELS = ("callback", "user", "operator", "admin")
_NOTHING = Check("-")


def bmc_checks(machine: Machine, seen: BmcStatus | None) -> dict[str, Check]:
    """Return a status for each check of the BMC.

    :param seen: None for a host without a BMC, or one that is skipped.
    """
    if seen is None:
        why = "untouched" if machine.untouched else "none"
        return {"bmc": Check(why, None, machine.untouched)} | dict.fromkeys(_REST, _NOTHING)
    checks = {"bmc": _reach(seen), "session": _session(seen), "suites": _suites(seen)}
    opened = seen.opened
    if not opened:
        return checks | dict.fromkeys(_REST[2:], _NOTHING)
    privilege = opened[0].privilege
    return checks | {
        "privilege": Check(privilege or "unknown", None if not privilege else privilege == _ADMINISTRATOR),
        "firmware": Check(seen.identity.firmware, True, f"{seen.identity.manufacturer} {seen.identity.product}")
        if seen.identity
        else Check("no answer", False),
        "power": Check(str(seen.power), True) if seen.power else Check("no answer", False),
        "boot": _boot(seen),
    }


_REST = ("session", "suites", "privilege", "firmware", "power", "boot")


def _reach(seen: BmcStatus) -> Check:
    fault = _reach_trouble(seen)
    if fault is None and seen.unlicensed:
        return Check(_protocol(seen), None, seen.unlicensed)
    if fault is None:
        ping = "answers a ping" if seen.pong is not None else "does not answer a ping"
        return Check(_protocol(seen), True, ping if seen.protocol == _IPMI else "")
    if fault.fault == BmcFault.UNREACHABLE:
        return Check("closed", False, fault.what)
    silent = fault.fault == BmcFault.TIMEOUT and seen.pong is None
    return Check("silent" if silent else _protocol(seen), False, fault.what)


def _protocol(seen: BmcStatus) -> str:
    return f"auto: {seen.protocol}" if seen.auto else seen.protocol


def _reach_trouble(seen: BmcStatus) -> Trouble | None:
    """Return the problem if the BMC cannot be reached at all."""
    if seen.trouble is not None:
        return seen.trouble
    if seen.opened or not seen.logins:
        return None
    trouble = seen.logins[0].trouble
    talks = seen.pong is not None or seen.capabilities is not None
    if trouble and trouble.fault in (BmcFault.UNREACHABLE, BmcFault.TIMEOUT) and not talks:
        return trouble
    return None


def _session(seen: BmcStatus) -> Check:
    if _reach_trouble(seen) is not None or not seen.logins:
        return _NOTHING
    if not seen.opened:
        trouble = seen.logins[0].trouble
        assert trouble is not None
        return Check(trouble.fault or "refused", False, trouble.what)
    seconds = _own_seconds(seen)
    return Check(f"{seconds:.2f} s", seconds <= SLOW_LOGIN)


def _silent_suites(seen: BmcStatus) -> dict[int, float]:
    """Return the cipher suites that got no answer in the first login nor in their own, with the seconds lost."""
    alone = {login.suite for login in seen.logins if login.trouble and login.trouble.fault == BmcFault.TIMEOUT}
    return {suite: waited for suite, waited in seen.opened[0].unanswered.items() if suite in alone}


def _own_seconds(seen: BmcStatus) -> float:
    """Return the time of the first login without the waits for other cipher suites."""
    return seen.opened[0].seconds - sum(_silent_suites(seen).values())


def _suites(seen: BmcStatus) -> Check:
    works = sorted(login.suite for login in seen.opened if login.suite is not None)
    if not works:
        return _NOTHING
    offered = f"lists {', '.join(map(str, seen.offered))}" if seen.offered else "lists none"
    return Check(", ".join(map(str, works)), True, offered)


def _is_open(seen: BmcStatus) -> bool:
    return bool(seen.accepts_cipher_0) or (seen.accepts_cipher_0 is None and 0 in (seen.offered or ()))


def _boot(seen: BmcStatus) -> Check:
    if seen.boot_trouble is not None:
        return Check("no answer", False)
    drive = ", has CD drive" if seen.boots_media else ""
    return Check(f"{seen.boot}{drive}", True) if seen.boot else _NOTHING


def bmc_findings(machine: Machine, seen: BmcStatus | None) -> Iterator[Finding]:
    """List problems in the order of the checks."""
    if seen is None:
        return
    unreached = _reach_trouble(seen)
    if unreached is not None:
        yield Finding("bmc", f"bmc-{_slug(unreached.fault)}", unreached.what, unreached.next_step)
    elif seen.logins and not seen.opened:
        trouble = seen.logins[0].trouble
        assert trouble is not None
        yield Finding("session", f"login-{_slug(trouble.fault)}", trouble.what, trouble.next_step)
    if seen.stands_in:
        yield Finding(
            "bmc",
            "redfish-silent",
            "Redfish does not answer, although this BMC supports it (according to an earlier run or the inventory). "
            "This run uses IPMI",
            f"enable Redfish (the web server) of the BMC at {machine.bmc}, or reset this BMC. The next run tries "
            f"Redfish again. To use IPMI permanently, set `hosts.{machine.host}.bmc.protocol: ipmi` in the inventory",
        )
    yield from _session_findings(seen)
    yield from _channel_findings(machine, seen)
    yield from _answer_findings(seen)
    yield from _mailbox_findings(seen)


def _session_findings(seen: BmcStatus) -> Iterator[Finding]:
    if not seen.opened:
        return
    first = seen.opened[0]
    if _own_seconds(seen) > SLOW_LOGIN:
        yield Finding(
            "session",
            "login-slow",
            f"a login takes {_own_seconds(seen):.1f} s; more than {SLOW_LOGIN:g} s are slow",
            "stop other programs that poll this BMC, such as monitoring, or reset this BMC. If logins fail sometimes, "
            "raise `deadlines.bmc` in the stack file",
        )
    silent = _silent_suites(seen)
    for suite, waited in silent.items():
        yield Finding(
            "suites",
            "suite-silent",
            f"a login with cipher suite {suite} gets no answer, not even a refusal. Each run waits {waited:.1f} s "
            f"for it before it uses suite {first.suite}, which works",
            f"update the BMC's firmware, or enable suite {suite} on its LAN channel. Until then, keep "
            f"`deadlines.bmc` in the stack file well above {waited:.1f} s",
        )
    for login in seen.logins:
        if login.trouble is not None and _is_offered(seen, login) and login.suite not in silent:
            yield Finding(
                "suites",
                "suite-broken",
                f"it lists cipher suite {login.suite}, but a login with it fails: {login.trouble.what}",
                "update its firmware, or disable that suite; the other one works",
            )
    if first.privilege and first.privilege != _ADMINISTRATOR:
        yield Finding(
            "privilege",
            "privilege-low",
            f"the user of this credential profile gets only the privilege {first.privilege}",
            "give the user the privilege administrator on the BMC's LAN channel. Passwords and the power restore "
            "policy need it. Operator suffices for power and boot device: `metalswarm doctor --ignore privilege-low`",
        )


def _is_offered(seen: BmcStatus, login: Login) -> bool:
    return login.suite is not None and login.suite in (seen.offered or ())


def _channel_findings(machine: Machine, seen: BmcStatus) -> Iterator[Finding]:
    number = seen.capabilities.channel if seen.capabilities else 1

    def ipmitool(arguments: str) -> str:
        return on_host(machine.host, f"ipmitool {arguments}")

    if _is_open(seen):
        how = "accepts" if seen.accepts_cipher_0 else "lists"
        yield Finding(
            "suites",
            "cipher-0",
            f"it {how} cipher suite 0: anybody who can reach the BMC and knows a user name can log in without a "
            "password",
            f"run {ipmitool(f'lan set {number} cipher_privs Xaaaaaaaaaaaaaa')}, or disable cipher suite 0 on the web "
            "page of the BMC (RMCP+ ciphers). If neither is possible, update its firmware",
        )
    channel = seen.capabilities
    if channel is None:
        return
    if channel.anonymous or channel.null_user:
        who = "a login without name and password" if channel.anonymous else "a user without a name"
        yield Finding(
            "suites",
            "anonymous",
            f"its LAN channel has {who} enabled",
            f"run {ipmitool('user disable 1')}, or give user 1 a name and a password on the web page of the BMC",
        )
    if channel.no_authentication:
        yield Finding(
            "suites",
            "no-authentication",
            "its LAN channel allows IPMI 1.5 sessions with authentication type none, without any password",
            f"run {ipmitool(f'lan set {number} auth callback,user,operator,admin MD5')}, or remove the "
            "authentication type NONE on the web page of the BMC",
        )
    if not channel.ipmi2:
        yield Finding(
            "suites",
            "no-ipmi-2",
            "it reports no support for IPMI 2.0",
            "enable RMCP+ on its LAN channel, or update its firmware",
        )


def _answer_findings(seen: BmcStatus) -> Iterator[Finding]:
    if not seen.opened:
        return
    answers = {"firmware": seen.identity_trouble, "power": seen.power_trouble, "boot": seen.boot_trouble}
    for check, trouble in answers.items():
        if trouble is not None:
            yield Finding(check, f"no-{check}", trouble.what, trouble.next_step)
    if seen.media_trouble:
        yield Finding("boot", "no-virtual-cd", seen.media_trouble.what, seen.media_trouble.next_step)


def _mailbox_findings(seen: BmcStatus) -> Iterator[Finding]:
    if seen.mailbox is False:
        yield Finding(
            "boot",
            "no-mailbox",
            "it has no boot initiator mailbox over IPMI, so this server cannot prove itself when the boot service "
            "installs it. MAC, serial number and UUID identify it",
            "let nobody else into the provisioning network, then run `metalswarm doctor --ignore no-mailbox`. Newer "
            "firmware may have the mailbox",
        )


def _slug(fault: str) -> str:
    return fault.replace(" ", "-") or "failed"
