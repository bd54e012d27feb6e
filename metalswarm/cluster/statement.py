"""A service's statements about itself in the output of its health check. No I/O; also runs on hosts."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

_LINE = re.compile(r"^metalswarm\.(condition|decision|next|progress):[ \t]*(\S.*)", re.MULTILINE)


@dataclass(frozen=True)
class Statement:
    """The lines of one check. They are a container's text, which may have secrets and control characters.

    :ivar condition: what is wrong.
    :ivar is_decision: only a person can end the condition.
    :ivar cure: its commands run in the container.
    :ivar progress: changes whenever the start has advanced.
    """

    condition: str = ""
    is_decision: bool = False
    cure: str = ""
    progress: str = ""

    @classmethod
    def of(cls, check: Mapping[str, Any]) -> Statement:
        """Read one of :func:`checks_of`."""
        lines = dict(_LINE.findall(check.get("Output") or ""))
        condition = lines.get("decision") or lines.get("condition", "")
        return cls(
            condition, "decision" in lines, lines.get("next", "") if condition else "", lines.get("progress", "")
        )


def checks_of(container: Mapping[str, Any]) -> Sequence[Mapping[str, Any]]:
    """Return the last five health checks of an inspected container, the latest last."""
    return (container["State"].get("Health") or {}).get("Log") or ()


def has_check(container: Mapping[str, Any]) -> bool:
    """Return True if a listed container has a health check."""
    return str(container.get("Status", "")).endswith(("healthy)", "(health: starting)"))


def one_line(text: str) -> str:
    """Return a container's text without control characters."""
    return " ".join("".join(letter if letter.isprintable() else " " for letter in text).split())
