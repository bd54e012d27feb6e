"""Refusals of labels that look like those of Metalswarm, but have no effect."""

from collections.abc import Iterable, Iterator, Sequence
from difflib import get_close_matches

from metalswarm.compose.checked import CheckedStack
from metalswarm.compose.syntax.document import entries
from metalswarm.model.labels import (
    BUILT_LABEL,
    CERTIFICATES,
    DEFINITION,
    DISPOSABLE,
    DOMAIN,
    FROM_IMAGE,
    MIN_REPLICAS,
    OWNER_LABEL,
    PINNED,
    REBALANCE_LABEL,
    SCHEDULE_LABEL,
    SHARED,
    STAYS_WITH,
    TIMEOUT_LABEL,
    VERSION_LABEL,
)

_KNOWN = {
    "services": (
        CERTIFICATES,
        DISPOSABLE,
        DOMAIN,
        MIN_REPLICAS,
        PINNED,
        REBALANCE_LABEL,
        SCHEDULE_LABEL,
        STAYS_WITH,
        TIMEOUT_LABEL,
    ),
    "volumes": (DISPOSABLE, SHARED),
}
# Metalswarm sets these, so a file that was exported from a swarm has them.
_GENERATED = (BUILT_LABEL, FROM_IMAGE, DEFINITION, OWNER_LABEL, VERSION_LABEL)


def check_labels(stack: CheckedStack) -> None:
    """Refuse each such label in the user's files."""
    if stack.source.place:
        return
    for section, known in _KNOWN.items():
        for name, settings in entries(stack.normal, section):
            for place, holder in (((), settings), (("deploy",), settings.get("deploy") or {})):
                for label in _unknown(holder.get("labels") or (), known):
                    path = (section, name, *place, "labels", label)
                    stack.refuse_update(path, "is unknown, so it has no effect", _allowed(label, known))


def _unknown(labels: Iterable[str], known: Sequence[str]) -> Iterator[str]:
    for label in dict.fromkeys(labels):
        prefix, _, name = label.lower().replace("_", ".").partition(".")
        if name and label not in (*known, *_GENERATED) and get_close_matches(prefix, ["metalswarm"], cutoff=0.85):
            yield label


def _allowed(label: str, known: Sequence[str]) -> str:
    similar = get_close_matches(label.lower(), known, n=1, cutoff=0.85)
    return ", ".join(similar) or f"{', '.join(known)}, or a label with another prefix"
