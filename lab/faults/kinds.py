"""Kinds of faults with their rules (docs/development/faults.md), and the faults that are armed on a host."""

import math
from collections.abc import Callable
from dataclasses import dataclass, replace
from enum import StrEnum

from lab.bmc.chassis import boot_clock
from lab.faults.hardware import DISK, FIRMWARE, POWER_SUPPLY
from lab.faults.rules import Action, Fault, Rule, read_counts, read_faults, write_faults
from lab.spec import HostSpec, LabError
from metalswarm.errors import InputError

_NO_SLOT, _NO_SUITE, _NO_PARAMETER, _BUSY, _NOT_IN_THIS_STATE = 0x01, 0x11, 0x80, 0xC0, 0xD5


class Player(StrEnum):
    """Part of a host that applies a fault."""

    BMC = "BMC"
    FIRMWARE = "firmware"
    SWITCH = "switch"
    SYSTEM = "system"


@dataclass(frozen=True)
class Kind:
    """Kind of fault.

    :ivar meaning: one line of help.
    :ivar count: meaning of a count; empty if the kind takes none.
    :ivar seconds: meaning of a time; empty if the kind takes none.
    :ivar make: function that makes the rules from count, time and chance, each None if not given.
    """

    name: str
    player: Player
    meaning: str
    count: str
    seconds: str
    make: Callable[[int | None, float | None, float | None], tuple[Rule, ...]]

    def rules(
        self, *, count: int | None = None, seconds: float | None = None, chance: float | None = None
    ) -> tuple[Rule, ...]:
        """Make the rules of a fault.

        :raises LabError: a value that this kind does not take.
        """
        if count is not None and (count < 1 or not self.count):
            allowed = f"at least 1: {self.count}" if self.count else "none"
            raise LabError(f"fault {self.name}: count {count} is refused; allowed: {allowed}")
        if seconds is not None and (seconds <= 0 or not self.seconds):
            allowed = f"more than 0: {self.seconds}" if self.seconds else "none"
            raise LabError(f"fault {self.name}: a time of {seconds:g} s is refused; allowed: {allowed}")
        if chance is not None and (not 0 < chance <= 1 or self.name not in _BY_CHANCE):
            allowed = "more than 0, at most 1" if self.name in _BY_CHANCE else f"only with {', '.join(_BY_CHANCE)}"
            raise LabError(f"fault {self.name}: chance {chance:g} is refused; allowed: {allowed}")
        return self.make(count, seconds, chance)


_BY_CHANCE = ("udp-loss", "udp-double")
_TIMES, _LASTS = "so many times", "ends after so many seconds"


def _simple(match: str, action: Action, code: int = 0) -> Callable[..., tuple[Rule, ...]]:
    return lambda count, seconds, chance: (Rule(match, action, count=count, seconds=seconds, code=code),)


def _by_chance(action: Action, usual: float) -> Callable[..., tuple[Rule, ...]]:
    def make(count: int | None, seconds: float | None, chance: float | None) -> tuple[Rule, ...]:
        return tuple(
            Rule(f"{way}:*", action, count=count, seconds=seconds, chance=usual if chance is None else chance)
            for way in ("in", "out")
        )

    return make


def _frozen(count: int | None, seconds: float | None, chance: float | None) -> tuple[Rule, ...]:
    return (Rule("ask:*", Action.FREEZE, latency=seconds or 10.0, count=1, after=count or 0),)


def _burst(count: int | None, seconds: float | None, chance: float | None) -> tuple[Rule, ...]:
    return (Rule("ask:*", Action.FREEZE, latency=seconds or 5.0, after=count or 10, within=1.0),)


def _locks(count: int | None, seconds: float | None) -> Rule:
    return Rule("bad login", Action.LOCK, latency=seconds or 600.0, after=(count or 3) - 1)


def _wrong_password(count: int | None, seconds: float | None, chance: float | None) -> tuple[Rule, ...]:
    return Rule("password", Action.OTHER_PASSWORD), _locks(count, seconds)


def _lasting(match: str, action: Action, usual: float, *, count: int | None = None) -> Callable[..., tuple[Rule, ...]]:
    """Make rules whose action lasts for the given time."""
    return lambda times, seconds, chance: (Rule(match, action, latency=seconds or usual, count=times or count),)


_CONTROLS, _FROZEN = "ask:control:*", "process-frozen"

KINDS: tuple[Kind, ...] = (
    Kind("udp-loss", Player.BMC, "datagrams to and from the BMC get lost, one in five or by --chance", _TIMES, _LASTS,
         _by_chance(Action.DROP, 0.2)),
    Kind("udp-double", Player.BMC, "datagrams arrive twice, one in two or by --chance", _TIMES, _LASTS,
         _by_chance(Action.DOUBLE, 0.5)),
    Kind("silent", Player.BMC, "the BMC answers nothing, not even a ping", "so many datagrams", _LASTS,
         _simple("in:*", Action.DROP)),
    Kind("slow", Player.BMC, "each answer comes late", _TIMES, "seconds of each (0.5)",
         _lasting("in:*", Action.DELAY, 0.5)),
    Kind("busy", Player.BMC, "commands are answered 'node busy' and not carried out", _TIMES, _LASTS,
         _simple("ask:*", Action.REFUSE, _BUSY)),
    Kind("frozen", Player.BMC, "the BMC freezes once", "after so many commands (0)", "seconds of the freeze (10)",
         _frozen),
    Kind("burst", Player.BMC, "the BMC freezes whenever commands come too fast", "more than so many a second (10)",
         "seconds of each freeze (5)", _burst),
    Kind("no-slots", Player.BMC, "other clients hold all sessions", "so many logins", _LASTS,
         _simple("login:open:*", Action.REFUSE, _NO_SLOT)),
    Kind("suite-3-only", Player.BMC, "takes no cipher suite but 3", _TIMES, _LASTS,
         _simple("login:open:17", Action.REFUSE, _NO_SUITE)),
    Kind("suite-17-only", Player.BMC, "takes no cipher suite but 17", _TIMES, _LASTS,
         _simple("login:open:3", Action.REFUSE, _NO_SUITE)),
    Kind("suite-3-silent", Player.BMC, "takes no cipher suite but 3, and answers nothing to others", _TIMES, _LASTS,
         _simple("login:open:17", Action.DROP)),
    Kind("no-suite", Player.BMC, "takes none of our cipher suites", _TIMES, _LASTS,
         _simple("login:open:*", Action.REFUSE, _NO_SUITE)),
    Kind("wrong-password", Player.BMC, "has another password, and locks the account", "after so many logins (3)",
         "seconds that the account is locked (600)", _wrong_password),
    Kind("lock-out", Player.BMC, "locks the account after wrong passwords", "after so many logins (3)",
         "seconds that it is locked (600)", lambda count, seconds, chance: (_locks(count, seconds),)),
    Kind("boot-device-ignored", Player.BMC, "a boot device is accepted and not kept", _TIMES, _LASTS,
         _simple("ask:set option:5", Action.IGNORE)),
    Kind("boot-device-lost", Player.BMC, "a one-shot boot device is gone when the machine starts", _TIMES, _LASTS,
         _simple(_CONTROLS, Action.LOSE)),
    Kind("boot-device-expires", Player.BMC, "a boot device ends after 60 s without a power command", _TIMES, _LASTS,
         _simple("ask:set option:3", Action.REFUSE, _NO_PARAMETER)),
    Kind("power-lag", Player.BMC, "the power state shows late", _TIMES, "seconds that it shows late (5)",
         _lasting(_CONTROLS, Action.LAG, 5.0)),
    Kind("power-ignored", Player.BMC, "power commands are accepted and not carried out", _TIMES, _LASTS,
         _simple(_CONTROLS, Action.IGNORE)),
    Kind("power-refused", Player.BMC, "power commands are refused: 'not possible in the present state'", _TIMES, _LASTS,
         _simple(_CONTROLS, Action.REFUSE, _NOT_IN_THIS_STATE)),
    Kind("bmc-reset", Player.BMC, "carries a power command out and restarts before it answers", "so many times (1)",
         "seconds of the restart (5)", _lasting(_CONTROLS, Action.RESTART, 5.0, count=1)),
    Kind("power-supply-failed", Player.BMC, "the BMC reports a failed power supply", "", _LASTS,
         _simple(POWER_SUPPLY, Action.BREAK)),
    Kind("disk-failing", Player.BMC, "the BMC reports a disk that reports a predictive failure", "", _LASTS,
         _simple(DISK, Action.BREAK)),
    Kind("firmware-outdated", Player.BMC, "the BMC and the BIOS have older versions", "", _LASTS,
         _simple(FIRMWARE, Action.BREAK)),
    Kind("boot-hangs", Player.FIRMWARE, "the machine has power and nothing boots", "so many starts", _LASTS,
         _simple("boot", Action.HANG)),
    Kind("network-boot-ignored", Player.FIRMWARE, "boots from disk whatever the boot device is", "so many starts",
         _LASTS, _simple("boot", Action.DISK)),
    Kind("bios-ignored", Player.FIRMWARE, "pending BIOS settings are dropped when the machine starts",
         "so many starts with pending settings", _LASTS, _simple("bios", Action.IGNORE)),
    Kind("slow-boot", Player.SYSTEM, "SSH is open long before the system has booted, from the next start on", "",
         "seconds between the two (20)", _lasting("system", Action.SLOW_BOOT, 20.0)),
    Kind("dpkg-locked", Player.SYSTEM, "the package manager's lock is held, now and after each start", "",
         "seconds (30)", _lasting("system", Action.LOCK_PACKAGES, 30.0)),
    Kind("clock-skew", Player.SYSTEM, "the clock is ahead, as `date` tells it", "", "seconds of the skew (300)",
         _lasting("system", Action.SKEW_CLOCK, 300.0)),
    Kind("host-key-changed", Player.SYSTEM, "shows another host key", "", "",
         lambda count, seconds, chance: (Rule("system", Action.CHANGE_HOST_KEY),)),
    Kind("disk-read-only", Player.SYSTEM, "nothing can be written to the disk", "", "",
         lambda count, seconds, chance: (Rule("system", Action.READ_ONLY),)),
    Kind("disk-full", Player.SYSTEM, "the disk with Consul's data is full", "", "",
         lambda count, seconds, chance: (Rule("system", Action.FILL_DISK),)),
    Kind("docker-restart", Player.SYSTEM, "the engine restarts once in the middle of its join to a swarm", "", "",
         lambda count, seconds, chance: (Rule("system", Action.RESTART_DOCKER),)),
    Kind("overlay-lost", Player.SYSTEM, "no packet of Swarm's overlay networks arrives, but all others do", "", "",
         lambda count, seconds, chance: (Rule("system", Action.DROP_OVERLAY),)),
    Kind(_FROZEN, Player.SYSTEM, "the oldest process that matches --process (dockerd) stands still, until a restart",
         "", "", lambda count, seconds, chance: (Rule("dockerd", Action.STOP_PROCESS),)),
    Kind("link-flaps", Player.SWITCH, "the link goes down and up in turn, until a power cut", "",
         "seconds of each (5)", _lasting("link", Action.FLAP, 5.0)),
)  # fmt: skip


def kind_named(name: str) -> Kind:
    """Find a kind by its name.

    :raises InputError: there is no such kind.
    """
    for kind in KINDS:
        if kind.name == name:
            return kind
    raise InputError([f"KIND = {name}: no such fault; allowed: {', '.join(kind.name for kind in KINDS)}"])


@dataclass(frozen=True)
class ArmedFault:
    """Armed fault with its progress.

    :ivar fired: number of events that the fault applied to; None in the host's system and at the switch.
    :ivar locked: number of times that the fault locked the account.
    :ivar over: the fault has ended; it stays in the list until it is cleared.
    :ivar left: remaining events and seconds.
    """

    kind: str
    fired: int | None
    locked: int
    over: bool
    left: str

    def __str__(self) -> str:
        notes = [
            "in force until cleared, strikes are not counted" if self.fired is None else f"struck {self.fired}x",
            f"locked the account {self.locked}x" if self.locked else "",
            "over" if self.over else self.left,
        ]
        return f"{self.kind} ({', '.join(note for note in notes if note)})"


def armed(host: HostSpec) -> tuple[ArmedFault, ...]:
    """List the armed faults of a host, in the order in which they were armed."""
    counts = read_counts(*host.fault_counts)
    return tuple(_progress(fault, counts) for fault in read_faults(host.faults))


def _progress(fault: Fault, counts: dict[tuple[int, int], int]) -> ArmedFault:
    now = boot_clock()
    fired = [counts.get((fault.number, index), 0) for index in range(len(fault.rules))]
    over = all(
        (rule.count is not None and times >= rule.count)
        or (rule.seconds is not None and now > fault.since + rule.seconds)
        for rule, times in zip(fault.rules, fired, strict=True)
    )
    notes = []
    for rule, times in zip(fault.rules, fired, strict=True):
        if rule.count is not None:
            notes.append(f"{max(0, rule.count - times)} left")
        if rule.seconds is not None:
            notes.append(f"{max(0.0, fault.since + rule.seconds - now):.0f} s left")
    locked = sum(times for rule, times in zip(fault.rules, fired, strict=True) if rule.action is Action.LOCK)
    # A login with a wrong password counts as one strike, also when it locks the account.
    struck = sum(fired) - locked if len(fault.rules) > 1 else sum(fired)
    counted = kind_named(fault.kind).player in (Player.BMC, Player.FIRMWARE)
    return ArmedFault(fault.kind, struck if counted else None, locked, over, ", ".join(dict.fromkeys(notes)))


def armed_at(host: HostSpec, player: Player) -> bool:
    """Check for an armed fault that `player` applies, also one that has ended."""
    return any(kind_named(fault.kind).player is player for fault in read_faults(host.faults))


def arm(
    host: HostSpec,
    kind: str,
    *,
    count: int | None = None,
    seconds: float | None = None,
    chance: float | None = None,
    seed: int = 1,
    process: str | None = None,
) -> Fault:
    """Arm a fault; a fault of the same kind is replaced.

    :raises LabError: a value that this kind does not take.
    :raises InputError: there is no such kind.
    """
    for name, value in (("seconds", seconds), ("chance", chance)):
        if value is not None and not math.isfinite(value):
            raise LabError(f"{name}: {value} is refused; allowed: a finite number")
    rules = kind_named(kind).rules(count=count, seconds=seconds, chance=chance)
    if process is not None:
        if kind != _FROZEN:
            raise LabError(f"fault {kind}: a process is refused; allowed: only with {_FROZEN}")
        rules = tuple(replace(rule, match=process) for rule in rules)
    others = [fault for fault in read_faults(host.faults) if fault.kind != kind]
    # Counts are stored by number, so a number is never used again, even after all faults were cleared.
    number = max([int(boot_clock() * 1000), *(fault.number + 1 for fault in others)])
    fault = Fault(number, kind, rules, boot_clock(), seed)
    write_faults(host.faults, [*others, fault])
    return fault


def disarm(host: HostSpec, kind: str | None = None) -> tuple[Fault, ...]:
    """Clear one kind of fault, or all; return the faults that were armed.

    :raises LabError: this kind is not armed.
    :raises InputError: there is no such kind.
    """
    known = read_faults(host.faults)
    gone = tuple(fault for fault in known if kind in (None, fault.kind))
    if kind is not None and not gone:
        kind_named(kind)
        listed = ", ".join(fault.kind for fault in known) or "none"
        raise LabError(f"fault {kind} is not armed", host=host.name, seen=f"armed: {listed}")
    write_faults(host.faults, [fault for fault in known if fault not in gone])
    return gone
