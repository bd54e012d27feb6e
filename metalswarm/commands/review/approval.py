"""Approval of erased disks: for one commit and its hosts, by somebody else than the author. No I/O."""

import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from itertools import takewhile
from typing import Any

LABEL = "erases-disks"
"""Label of a pull request that approves the loss of the hosts' data."""

_MARK = re.compile(
    r"<!-- metalswarm plan (?P<stack>\S+) of (?P<commit>\S+) erases(?P<hosts>(?: [^\s>]+)*?)"
    r"(?: approved by (?P<approver>\S+))? -->"
)


def comment_mark(stack: str) -> str:
    """Return the beginning of a stack's comment, which a reader does not see."""
    return f"<!-- metalswarm plan {stack} "


@dataclass(frozen=True)
class Loss:
    """Hosts whose disks a pull request erases, as the first line of a comment records it.

    :ivar commit: newest commit of the pull request; empty outside a repository.
    :ivar approver: who has approved it; empty if nobody has.
    """

    stack: str
    commit: str
    hosts: frozenset[str] = frozenset()
    approver: str = ""

    def mark(self) -> str:
        """Return the first line of the comment."""
        words = [*sorted(self.hosts), *(["approved by", self.approver] if self.approver else [])]
        return (
            f"{comment_mark(self.stack)}of {self.commit or 'nowhere'} erases{''.join(f' {word}' for word in words)} -->"
        )

    @classmethod
    def read(cls, comment: str) -> Loss | None:
        """Read the first line of a comment; return None for another text."""
        found = _MARK.match(comment)
        if found is None:
            return None
        return cls(found["stack"], found["commit"], frozenset(found["hosts"].split()), found["approver"] or "")


@dataclass(frozen=True)
class Label:
    """The label of a pull request that approves erased disks.

    :ivar by: who has set it.
    :ivar at: when, as an ISO 8601 time.
    """

    by: str
    at: str


@dataclass(frozen=True)
class Verdict:
    """Decision about a pull request.

    :ivar loss: with the approver, if it is approved.
    :ivar missing: what an approval lacks; empty if nothing does.
    :ivar keeps_label: False if the label was set for something else.
    """

    loss: Loss
    missing: str = ""
    keeps_label: bool = True


def decide(now: Loss, *, known: Loss | None, written: str, label: Label | None, authors: Collection[str]) -> Verdict:
    """Decide whether the disks of a pull request's hosts may be erased.

    :param now: what the newest commit erases.
    :param known: what the comment says so far.
    :param written: when the comment was written, as an ISO 8601 time. Nobody can have approved it before.
    :param authors: people who cannot approve this pull request alone.
    """
    if not now.hosts:
        return Verdict(now)
    if label is None:
        return Verdict(now, f"add the label `{LABEL}`")
    if known is None or known != replace(now, approver=known.approver):
        return Verdict(now, f"read the new plan, then add the label `{LABEL}` again", keeps_label=False)
    if known.approver and known.approver == label.by:
        return Verdict(known)
    if not label.by:
        return Verdict(now, f"add the label `{LABEL}` again, because it is unknown who added it", keeps_label=False)
    if label.by in authors:
        return Verdict(now, f"somebody else than {label.by} must add the label `{LABEL}`", keeps_label=False)
    # Nobody reads a plan in the second in which it is written.
    if datetime.fromisoformat(label.at) <= datetime.fromisoformat(written):
        return Verdict(now, f"read the new plan, then add the label `{LABEL}` again", keeps_label=False)
    return Verdict(replace(now, approver=label.by))


def deployed_commits(history: Iterable[Mapping[str, Any]]) -> list[str]:
    """Return the commit of each successful update, the newest first; an empty text for one outside a repository.

    :param history: output of `pulumi stack history --json`. Entries before an import are about another state.
    """
    own = takewhile(lambda one: one["kind"] != "import", history)
    updates = (one for one in own if (one["kind"], one["result"]) == ("update", "succeeded"))
    return list(dict.fromkeys((one.get("environment") or {}).get("git.head", "") for one in updates))
