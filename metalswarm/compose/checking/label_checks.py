"""Refusals of labels that look like those of Metalswarm, but have no effect."""

from collections.abc import Iterable, Iterator, Sequence
from difflib import get_close_matches

from metalswarm.cluster.scheduled_job import SCHEDULE_LABEL
from metalswarm.compose.checked import CheckedStack
from metalswarm.compose.services.image_volumes import FROM_IMAGE
from metalswarm.compose.services.min_replicas import MIN_REPLICAS
from metalswarm.compose.services.routes import CERTIFICATES, DOMAIN
from metalswarm.compose.services.volumes import DISPOSABLE, PINNED, SHARED, STAYS_WITH
from metalswarm.compose.syntax.document import entries
from metalswarm.compose.syntax.names import BUILT_LABEL

_KNOWN = {
    "services": (
        CERTIFICATES,
        DISPOSABLE,
        DOMAIN,
        MIN_REPLICAS,
        PINNED,
        "metalswarm.rebalance",
        SCHEDULE_LABEL,
        STAYS_WITH,
        "metalswarm.timeout",
    ),
    "volumes": (DISPOSABLE, SHARED),
}
# Metalswarm sets these, so a file that was exported from a swarm has them.
_GENERATED = (BUILT_LABEL, FROM_IMAGE, "metalswarm.definition", "metalswarm.stack", "metalswarm.version")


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
