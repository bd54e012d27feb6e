"""Restart of a Docker Engine. A preview decides it with recorded facts, and an update with those of the host."""

from collections.abc import Sequence
from dataclasses import dataclass

from metalswarm.actions import Action, Step, Verb


@dataclass(frozen=True)
class EngineFacts:
    """Differences between an engine and its settings.

    :ivar changes: of the package, and of the files that an engine reads only at its start.
    :ivar edited: name of a file that was changed by hand.
    :ivar runs: None if that is not known.
    :ivar may_be_current: an unfinished update may have made the changes.
    :ivar is_kept: its pool has `engine: keep`.
    """

    changes: Sequence[str] = ()
    edited: str = ""
    lacks_rules: bool = False
    accepts_hosts: bool = False
    runs: bool | None = True
    may_be_current: bool = False
    is_kept: bool = False

    @property
    def needs_only_repair(self) -> bool:
        return not self.changes and bool(self.edited or self.lacks_rules)

    @property
    def reasons(self) -> tuple[str, ...]:
        """Reasons for a new start; empty if it needs none."""
        faults = {
            "lost firewall rules": self.lacks_rules,
            f"{self.edited} was changed by hand": self.edited,
            "to refuse the certificates of hosts": self.accepts_hosts,
            "unless an unfinished update has left it as wanted": self.may_be_current,
        }
        return () if self.is_kept else (*self.changes, *(text for text, applies in faults.items() if applies))


def plan_restart(engine: EngineFacts) -> Step | None:
    """Return the restart, or None. An engine that is stopped only starts."""
    if not engine.reasons or engine.runs is False:
        return None
    condition = "" if engine.runs else " if it runs"  # a preview groups the hosts by this text
    step = Step(f"Docker Engine restarts{condition} ({'; '.join(engine.reasons)})", [Action(Verb.RESTART_ENGINE)])
    return step if engine.runs and not engine.may_be_current else step.doubting(step.will)
