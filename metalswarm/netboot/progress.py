"""Progress of a network boot until the server itself reports: what was seen, and what to do next. No I/O."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from metalswarm.local.manual import manual
from metalswarm.model.finding import Cure, Finding, Severity
from metalswarm.netboot.server.dhcp import DhcpRequest, Sender
from metalswarm.netboot.task import PORT
from metalswarm.settings.sections.installation import BootMethod, BootSpec, Dhcp

_ANSWER_SECONDS = 10.0
"""Seconds in which a server's next step follows a request. dnsmasq first looks for other owners of an address."""

# Over IPMI, a server without a system does not tell its mode.
_MODE = "If the firmware uses UEFI, set `boot_mode: uefi` for it"
_ARM64 = (
    "if it is in a pool, remove it from there and run `pulumi up`. Once it runs a system that was installed by other "
    "means, add it to a pool without `system` and `generation`"
)


@dataclass(frozen=True)
class BootSigns:
    """Signs of a server that was started from the network.

    :ivar requests: DHCP requests since then at the boot service's interface, the last of each card.
    :ivar macs: of the server's cards; empty if unknown.
    :ivar others: MACs of all other servers that are known.
    :ivar now: time of the boot host's clock.
    :ivar off: its BMC reports that the power is off.
    :ivar answers: a system answers by SSH at the server's address.
    """

    requests: Sequence[DhcpRequest]
    macs: Collection[str]
    others: Collection[str] = ()
    now: float = 0.0
    off: bool = False
    answers: bool = False


NEEDS_CONSOLE = frozenset({"boot-started", "medium-skipped", "medium-silent", "no-request"})
"""Codes of the findings whose cure sends a person to the console."""


def boot_finding(code: str, text: str, advice: str, severity: Severity = Severity.WARNING) -> Finding:
    """Return a stage of the boot, with the cure if it does not change. Only a fault makes waiting useless."""
    return Finding(code, "network boot", severity, text, Cure.from_text(advice))


def explain(boot: BootSpec, signs: BootSigns) -> Finding:
    """Find out how far a network boot has come."""
    if signs.off:
        return boot_finding(
            "boot-off", "its power is off", "check its power supply and the event log of its BMC, then run again"
        )
    return _explain_medium(boot, signs) if boot.method is BootMethod.MEDIA else _explain_requests(boot, signs)


def _explain_medium(boot: BootSpec, signs: BootSigns) -> Finding:
    if signs.answers:
        return boot_finding(
            "medium-skipped",
            "its old system runs",
            "watch its console during the next run. If it skips the virtual CD, allow UEFI boots from USB drives in "
            "its firmware",
        )
    return boot_finding(
        "medium-silent",
        "it has not reached the boot service yet",
        f"watch its console during the next run. If the RAM system starts, check `macs` in the inventory, "
        f"`boot.gateway`, and the way to port {PORT}/tcp at {boot.interface} of {boot.place}. If the CD is only slow, "
        "raise deadlines.boot",
    )


def _explain_requests(boot: BootSpec, signs: BootSigns) -> Finding:
    own = [each for each in signs.requests if each.mac in signs.macs]
    unknown = [
        each
        for each in signs.requests
        if each.mac not in signs.macs and each.mac not in signs.others and each.sender is not Sender.SYSTEM
    ]
    last = max(own or (() if signs.macs else unknown), key=lambda each: each.time, default=None)
    if arm64 := next((each for each in own if each.arm64), last if last and last.arm64 else None):
        return _for_arm64(arm64, is_own=bool(own))
    if signs.answers or (last and last.sender is Sender.SYSTEM):
        return boot_finding(
            "booted-from-disk",
            "its old system runs: it has booted from disk",
            f"allow network boots in its firmware, for the card in this network. {_MODE}, then run again",
        )
    if last:
        return _stage(boot, last, late=signs.now - last.since > _ANSWER_SECONDS)
    if unknown:
        cards = ", ".join(each.mac for each in unknown)
        return boot_finding(
            "unknown-cards",
            f"none of its cards asks for an address, but unknown ones do: {cards}",
            "if one of them is its own, correct `macs` in the inventory and run again",
        )
    return boot_finding(
        "no-request",
        "no card asks for an address yet",
        f"watch its console while it boots. Check that its card is in the VLAN of {boot.interface}, that the switch "
        f"port forwards at once, and that its firmware can boot from the network. {_MODE}, then run again",
    )


def _for_arm64(request: DhcpRequest, *, is_own: bool) -> Finding:
    """Return a fault only for a known card. Without known MACs, the request may be another machine's."""
    text = f"the firmware at {request.mac} is for arm64, and the boot service has only x86-64"
    return boot_finding("boot-arm64", text, _ARM64, Severity.FAULT if is_own else Severity.WARNING)


def _stage(boot: BootSpec, last: DhcpRequest, *, late: bool) -> Finding:
    """Tell the stage of a server by the last request of its card."""
    firewall = f"allow ports 67, 69 and 4011/udp and {PORT}/tcp at {boot.interface} in the firewall of {boot.place}"
    who = f"its {last.sender} at {last.mac}"
    if not last.offered:
        seen = f"{who} asks for an address"
        if boot.dhcp is Dhcp.FULL:
            return boot_finding("no-address", seen + (" and gets none" if late else ""), f"{firewall}, then run again")
        return boot_finding(
            "no-dhcp-server",
            seen + (", and no DHCP server gives it one" if late else ""),
            f"check the DHCP server of this network. Without one, set `dhcp: full` in `boot`{_needs_subnet(boot)}",
        )
    if last.sender is Sender.LOADER:
        missing = f" and does not reach port {PORT} of {boot.place}" if late else ""
        return boot_finding("loader-stuck", f"{who} has an address{missing}", f"{firewall}, then run again")
    advice = f"{firewall}, then run again"
    if boot.dhcp is Dhcp.NONE:
        page = manual("bare-metal/boot-network.md")
        advice = f'let your DHCP server name the boot loader, as the section "DHCP" in {page} explains, and {firewall}'
    return boot_finding("no-loader", f"{who} has an address{' and gets no boot loader' if late else ''}", advice)


def _needs_subnet(boot: BootSpec) -> str:
    return "" if boot.subnet else " with its `subnet`"
