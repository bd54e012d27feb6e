"""Rules that make up a fault: the events they match, what happens then, and the file of the armed faults."""

import json
import os
import random
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field, fields
from enum import StrEnum
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

from lab.bmc.chassis import boot_clock
from lab.process import replace_file


class Action(StrEnum):
    """Effect of a rule on a matching event."""

    # At a BMC
    DROP = "drop"  # an incoming datagram is lost; of an outgoing one the command was carried out
    DOUBLE = "double"
    DELAY = "delay"  # the answer comes `latency` seconds late
    REFUSE = "refuse"  # answered with status or completion code `code`, not carried out
    IGNORE = "ignore"  # answered as if it had been carried out
    LOSE = "lose"  # the one-shot boot device is cleared before the machine starts
    LAG = "lag"  # carried out; the state before it is shown for `latency` seconds
    FREEZE = "freeze"  # not carried out, and nothing is answered for `latency` seconds
    RESTART = "restart"  # carried out and not answered; sessions are lost, nothing is answered for `latency` seconds
    OTHER_PASSWORD = "other password"  # noqa: S105
    LOCK = "lock"  # the account is refused for `latency` seconds
    BREAK = "break"  # a part of the server is faulty
    # At the machine's start
    HANG = "hang"
    DISK = "disk"  # boots from disk whatever the boot device is
    # At the switch
    FLAP = "flap"  # the link is down and up in turn, for `latency` seconds each
    # In its system
    SLOW_BOOT = "slow boot"  # systemd has a job for `latency` seconds after SSH is open
    LOCK_PACKAGES = "lock packages"  # for `latency` seconds
    SKEW_CLOCK = "skew clock"  # by `latency` seconds
    CHANGE_HOST_KEY = "change host key"
    READ_ONLY = "read only"
    FILL_DISK = "fill disk"
    RESTART_DOCKER = "restart docker"  # as soon as the engine begins to join a swarm
    DROP_OVERLAY = "drop overlay"
    STOP_PROCESS = "stop process"  # the oldest one whose command line has the rule's `match`


@dataclass(frozen=True)
class Rule:
    """Rule of a fault.

    :ivar match: pattern (fnmatch) for names of events: `in:command`, `ask:control:off`, `login:open:17`, `boot`.
    :ivar latency: seconds; the action says of what.
    :ivar count: number of events that the rule applies to; None for all.
    :ivar seconds: time from arming after which the rule ends; None for no end. The file calls it `for`.
    :ivar after: number of matching events that pass first; with `within`, number of events in that many seconds.
    :ivar chance: probability that the rule applies to an event.
    :ivar code: RMCP+ status or IPMI completion code of a refusal.
    """

    match: str
    action: Action
    latency: float = 0.0
    count: int | None = None
    seconds: float | None = None
    after: int = 0
    within: float = 0.0
    chance: float = 1.0
    code: int = 0

    def to_dict(self) -> dict[str, Any]:
        """Return the values that are not the default."""
        shown = {
            field.name: getattr(self, field.name)
            for field in fields(self)
            if getattr(self, field.name) != field.default
        }
        if "seconds" in shown:
            shown["for"] = shown.pop("seconds")
        return shown

    @classmethod
    def from_dict(cls, data: Mapping[str, Any]) -> Rule:
        values = dict(data)
        if "for" in values:
            values["seconds"] = values.pop("for")
        values["action"] = Action(values["action"])
        return cls(**values)


@dataclass(frozen=True)
class Fault:
    """Armed fault of a host.

    :ivar number: number on this host; it is never used again, because events are counted by it.
    :ivar since: second of the boot clock at which the fault was armed.
    :ivar seed: start value of the random numbers.
    """

    number: int
    kind: str
    rules: tuple[Rule, ...]
    since: float
    seed: int = 1

    def to_dict(self) -> dict[str, Any]:
        return {**asdict(self), "rules": [rule.to_dict() for rule in self.rules]}

    @classmethod
    def from_dict(cls, data: Mapping[str, Any]) -> Fault:
        return cls(
            number=int(data["number"]),
            kind=str(data["kind"]),
            rules=tuple(Rule.from_dict(rule) for rule in data["rules"]),
            since=float(data["since"]),
            seed=int(data["seed"]),
        )


def read_faults(path: Path) -> tuple[Fault, ...]:
    """Read the armed faults of a host; a missing file means none."""
    try:
        return tuple(Fault.from_dict(fault) for fault in json.loads(path.read_text()))
    except FileNotFoundError:
        return ()


def write_faults(path: Path, faults: Sequence[Fault]) -> None:
    """Write the armed faults of a host, or remove the file if there are none."""
    if not faults:
        path.unlink(missing_ok=True)
        return
    path.parent.mkdir(parents=True, exist_ok=True)
    replace_file(path, json.dumps([fault.to_dict() for fault in faults], indent=1) + "\n")


def read_counts(*paths: Path) -> dict[tuple[int, int], int]:
    """Add up how often each rule applied, by number of the fault and index of the rule."""
    found: dict[tuple[int, int], int] = {}
    for path in paths:
        try:
            counts = json.loads(path.read_text())
        except FileNotFoundError:
            continue
        for number, rules in counts.items():
            for index, (_, fired) in enumerate(rules):
                found[int(number), index] = found.get((int(number), index), 0) + fired
    return found


@dataclass
class _Count:
    """Progress of one rule.

    :ivar seen: number of events that matched.
    :ivar fired: number of events that the rule applied to.
    :ivar recent: times of the latest matches, for a rule with `within`.
    """

    random: random.Random
    seen: int = 0
    fired: int = 0
    recent: list[float] = field(default_factory=list)


class ActiveFaults:
    """Faults as a BMC applies them. One thread may ask; any thread may call `set`."""

    def __init__(self, faults: Iterable[Fault] = (), *, clock: Callable[[], float] = boot_clock) -> None:
        self._clock = clock
        self._faults = tuple(faults)
        self._counts: dict[tuple[int, int], _Count] = {}

    def set(self, *rules: Rule, seed: int = 1) -> None:
        """Replace all rules by these, as one fault that is armed now."""
        number = max((fault.number for fault in self._faults), default=0) + 1
        self._faults = (Fault(number, "test", rules, self._clock(), seed),) if rules else ()

    def pick(self, event: str, *actions: Action) -> Rule | None:
        """Find the first rule that applies to the event, and count it.

        :param actions: actions to look for; all by default.
        """
        for fault, index, rule in self._in_force(event, actions):
            if self._applies(self._count(fault, index), rule):
                self._store_counts()
                return rule
        return None

    def find(self, event: str, action: Action) -> Rule | None:
        """Find the first rule in force for the event, without counting it."""
        return next((rule for _, _, rule in self._in_force(event, (action,))), None)

    def count(self, event: str, action: Action) -> Rule | None:
        """Find the first rule in force for the event and count it, whatever its other conditions are."""
        for fault, index, rule in self._in_force(event, (action,)):
            self._count(fault, index).fired += 1
            self._store_counts()
            return rule
        return None

    def fired(self) -> dict[int, int]:
        """Return how often rules applied, by number of the fault."""
        found: dict[int, int] = {}
        for (number, _), count in self._counts.items():
            found[number] = found.get(number, 0) + count.fired
        return found

    def _in_force(self, event: str, actions: Sequence[Action]) -> Iterator[tuple[Fault, int, Rule]]:
        self._reload()
        for fault in self._faults:
            for index, rule in enumerate(fault.rules):
                if (actions and rule.action not in actions) or not fnmatchcase(event, rule.match):
                    continue
                over = rule.seconds is not None and self._clock() > fault.since + rule.seconds
                if not over and (rule.count is None or self._count(fault, index).fired < rule.count):
                    yield fault, index, rule

    def _count(self, fault: Fault, index: int) -> _Count:
        key = fault.number, index
        if key not in self._counts:
            self._counts[key] = _Count(random.Random(f"{fault.seed}/{fault.kind}/{index}"))
        return self._counts[key]

    def _applies(self, count: _Count, rule: Rule) -> bool:
        count.seen += 1
        if rule.within:
            now = self._clock()
            count.recent = [moment for moment in count.recent if moment > now - rule.within] + [now]
            if len(count.recent) <= rule.after:
                return False
            count.recent = []
        elif count.seen <= rule.after:
            return False
        if rule.chance < 1 and count.random.random() >= rule.chance:
            return False
        count.fired += 1
        return True

    def _reload(self) -> None:
        """Read faults that were armed or cleared meanwhile, if they come from a file."""

    def _store_counts(self) -> None:
        """Write the counts, if they belong to a file."""


class StoredFaults(ActiveFaults):
    """Faults in a file, which may change at any time.

    :param path: file of :func:`write_faults`.
    :param counts: file for the counts, which a restart of this program must not reset.
    """

    def __init__(self, path: Path, counts: Path, *, clock: Callable[[], float] = boot_clock) -> None:
        super().__init__(clock=clock)
        self._path = path
        self._counts_path = counts
        self._stamp: tuple[int, int] | None = None
        self._reload()
        known = json.loads(counts.read_text()) if counts.exists() else {}
        for fault in self._faults:
            for index, (seen, fired) in enumerate(known.get(str(fault.number), ())):
                count = self._count(fault, index)
                count.seen, count.fired = seen, fired

    def _reload(self) -> None:
        try:
            stat = os.stat(self._path)
        except FileNotFoundError:
            self._faults, self._stamp = (), None
            return
        stamp = stat.st_mtime_ns, stat.st_ino
        if stamp != self._stamp:
            self._faults, self._stamp = read_faults(self._path), stamp

    def _store_counts(self) -> None:
        counts = {}
        for fault in self._faults:
            rules = [self._count(fault, index) for index in range(len(fault.rules))]
            counts[fault.number] = [[count.seen, count.fired] for count in rules]
        replace_file(self._counts_path, json.dumps(counts))
