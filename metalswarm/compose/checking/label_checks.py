"""Labels that look like those of Metalswarm, but have no effect. Earlier releases accept them, so they only warn."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from difflib import get_close_matches

from metalswarm.cluster.scheduled_job import SCHEDULE_LABEL
from metalswarm.compose.checked import CheckedStack
from metalswarm.compose.services.min_replicas import MIN_REPLICAS
from metalswarm.compose.services.routes import CERTIFICATES, DOMAIN
from metalswarm.compose.services.volumes import DISPOSABLE, PINNED, SHARED, STAYS_WITH
from metalswarm.compose.syntax.document import entries
from metalswarm.compose.syntax.names import BUILT_LABEL, WARNING

_KNOWN = {
    "services": (
        CERTIFICATES,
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
_GENERATED = (BUILT_LABEL, "metalswarm.definition", "metalswarm.stack", "metalswarm.version")


def find_unknown_labels(stack: CheckedStack) -> Iterator[str]:
    """Yield a warning for each such label in the user's files."""
    if stack.source.place:
        return
    for section, known in _KNOWN.items():
        for name, settings in entries(stack.normal, section):
            labels = [*(settings.get("labels") or ()), *((settings.get("deploy") or {}).get("labels") or ())]
            for label in _unknown(labels, known):
                yield f"{stack.name}: {WARNING}the label {label} of {name} is unknown. {_advice(label, known)}"


def _unknown(labels: Iterable[str], known: Sequence[str]) -> Iterator[str]:
    for label in dict.fromkeys(labels):
        prefix, _, name = label.lower().replace("_", ".").partition(".")
        if name and label not in (*known, *_GENERATED) and get_close_matches(prefix, ["metalswarm"], cutoff=0.85):
            yield label


def _advice(label: str, known: Sequence[str]) -> str:
    similar = get_close_matches(label.lower(), known, cutoff=0.85)
    return f"Did you mean {similar[0]}?" if similar else f"Metalswarm reads {', '.join(known)}"
