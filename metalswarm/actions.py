"""Actions that a preview announces and an update records: all that interrupts a service or cannot be undone."""

from collections.abc import Collection, Iterable
from dataclasses import dataclass, replace
from enum import StrEnum
from fnmatch import fnmatchcase


class Verb(StrEnum):
    INSTALL = "install"
    POWER_ON = "power on"
    POWER_OFF = "power off"
    DRAIN = "drain"
    REBOOT = "reboot"
    UPGRADE = "upgrade packages"
    CHANGE_NETWORK = "change network"
    CHANGE_BIOS = "change bios"
    RESTART_ENGINE = "restart engine"
    STOP_ENGINE = "stop engine"
    RESTART_CONSUL = "restart consul"
    JOIN = "join"
    LEAVE = "leave"
    PROMOTE = "promote"
    DEMOTE = "demote"
    RUN_HOOK = "run hook"
    END_HOOK = "end hook"
    CREATE_SERVICE = "create service"
    UPDATE_SERVICE = "update service"
    REMOVE_SERVICE = "remove service"
    REBALANCE = "rebalance"
    MOVE_VOLUME = "move volume"
    GIVE_UP_VOLUME = "give up volume"
    RESTORE_VOLUME = "restore volume"
    # A result of other actions, so no update records it. Only a client of the service can see it.
    OUTAGE = "outage"


@dataclass(frozen=True, order=True)
class Action:
    """One action.

    :ivar subject: a host, or the id of a cluster. Empty until :meth:`Step.about` sets it.
    :ivar name: of the hook, service or volume. In a preview, `*` stands for any text.
    """

    verb: Verb
    subject: str = ""
    name: str = ""

    def covers(self, done: Action) -> bool:
        """Return True if this action of a preview announces an action of the update."""
        return (self.verb, self.subject) == (done.verb, done.subject) and fnmatchcase(done.name, self.name)

    def __str__(self) -> str:
        return f"{self.subject}: {self.verb} {self.name}".rstrip()


def on_hosts(hosts: Iterable[str], *verbs: Verb) -> list[Action]:
    return [Action(verb, host) for host in hosts for verb in verbs]


def named(names: Iterable[str], *verbs: Verb) -> list[Action]:
    """Return actions on hooks, services or volumes, still without a subject."""
    return [Action(verb, name=name) for name in names for verb in verbs]


class Step(str):
    """A sentence about an update, with the actions that it announces.

    :ivar will: every update that succeeds does these.
    :ivar may: these depend on what the update finds on the hosts.
    """

    will: frozenset[Action]
    may: frozenset[Action]

    def __new__(cls, text: str, will: Iterable[Action] = (), may: Iterable[Action] = ()) -> Step:
        step = super().__new__(cls, text)
        step.will, step.may = frozenset(will), frozenset(may)
        return step

    def about(self, subjects: Collection[str], text: str) -> Step:
        """Return a step with another text, in which each action without a subject applies to all of these."""
        will, may = (
            [replace(action, subject=action.subject or subject) for action in actions for subject in subjects]
            for actions in (self.will, self.may)
        )
        return Step(text, will, may)

    def doubting(self, actions: Collection[Action]) -> Step:
        """Return this step without its promise of these actions."""
        doubted = {own for own in self.will if any(action.covers(own) for action in actions)}
        return Step(self, self.will - doubted, self.may | doubted)


def announced(steps: Collection[Step]) -> tuple[tuple[Action, ...], tuple[Action, ...]]:
    """Return the actions that these steps promise, and the other actions that they allow."""
    will = {action for step in steps for action in step.will}
    return tuple(sorted(will)), tuple(sorted({action for step in steps for action in step.may} - will))
