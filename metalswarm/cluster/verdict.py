"""Results that several decisions share."""

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any


@dataclass(frozen=True)
class Keep:
    """Nothing to change."""

    reason: str


@dataclass(frozen=True)
class Wait:
    """Observe again until the deadline. After it, the reason becomes the error."""

    reason: str


@dataclass(frozen=True)
class Refuse:
    """Change nothing."""

    reason: str
    next_step: str


@dataclass(frozen=True)
class Check:
    """Result of one check of a host.

    :ivar state: one or two words; `-` where there is nothing to check.
    :ivar good: True if correct, False if something needs a repair, None if unknown.
    :ivar detail: one more line.
    :ivar next_step: what to do, if an error said so.
    :ivar cause: the fault alone, if `state` also has a role or a version.
    """

    state: str
    good: bool | None = None
    detail: str = ""
    next_step: str = ""
    cause: str = field(default="", compare=False)

    @property
    def code(self) -> str:
        """Stable name of the result, on which decisions rely."""
        return self.cause or self.state

    def to_dict(self) -> dict[str, Any]:
        values = {"state": self.state, "good": self.good, "detail": self.detail}
        return values | ({"next_step": self.next_step} if self.next_step else {})


@dataclass(frozen=True)
class Difference:
    """One way in which a host differs from its configuration.

    :ivar wanted: None if `seen` says it all, like "its timer is missing".
    """

    subject: str
    seen: str
    wanted: str | None = None

    def __str__(self) -> str:
        if self.wanted is None:
            return f"{self.subject}: {self.seen}"
        return f"{self.subject}: {self.seen}; wanted: {self.wanted}"

    def as_done(self) -> str:
        """Describe the change that has removed this difference."""
        if self.wanted:
            return f"{self.subject}: {self.wanted} (before: {self.seen})"
        return f"{self.subject} (before: {self.seen})"


def describe_differences(differences: Iterable[Difference]) -> str:
    return "; ".join(map(str, differences))
