"""Comparison of a resource's state with its new inputs."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from typing import Any

BEGUN = "begun"
"""Output of a resource whose last operation failed half-way. The next run updates it even if no input changed."""

_SCALARS = frozenset({str, int, bool})
"""Types of most values. They are much faster to test for than Mapping."""


@dataclass(frozen=True)
class Difference:
    """The result of a comparison.

    :ivar replaces: inputs that require a replacement of the resource, sorted.
    :ivar updates: inputs and drifted outputs that require an update, sorted.
    :ivar reason: why nothing changes, or empty.
    """

    replaces: tuple[str, ...] = ()
    updates: tuple[str, ...] = ()
    reason: str = ""

    @property
    def changes(self) -> bool:
        return bool(self.replaces or self.updates)


def plain(value: Any) -> Any:
    """Undo the changes that Pulumi's serialisation makes to a value.

    Whole floats become integers. Members that are None, and keys that begin with ``__``, are dropped.
    """
    if type(value) in _SCALARS:
        return value
    if isinstance(value, (dict, Mapping)):
        return {
            str(key): member if type(member) in _SCALARS else plain(member)
            for key, member in value.items()
            if member is not None and str(key)[:2] != "__"
        }
    if isinstance(value, list | tuple):
        return [plain(member) for member in value]
    if isinstance(value, float) and value.is_integer():
        return int(value)
    return value


def compare(
    seen: Mapping[str, Any],
    spec: Mapping[str, Any],
    *,
    replaces: Collection[str],
    quiet: Collection[str] = (),
    is_unknown: Callable[[Any], bool] = lambda value: False,
    drift: Collection[str] = (),
) -> Difference:
    """Compare a resource's last outputs with its new inputs.

    :param seen: outputs, which repeat every input of the last run.
    :param spec: new inputs; some may be unknown during a preview.
    :param replaces: inputs that require a replacement when they change or are unknown.
    :param quiet: inputs that never require a change by themselves, because another resource provides them. If one of
        `replaces` is unknown, that resource is replaced.
    :param drift: outputs that have drifted and require an update.
    """
    old, new = plain(seen), plain(spec)
    if new.get("hold"):
        # Nothing is replaced during a hold, so an unknown id means that the hold has ended. The engine then asks which
        # resources a replacement includes, and still passes the inputs that it stored during the hold.
        lost = tuple(sorted(name for name in replaces if is_unknown(new.get(name))))
        return Difference(lost, reason="" if lost else f"on hold: {new['hold']}")
    changed = {
        name
        for name in new
        if name not in ("hold", "evict")
        and (name not in quiet or (name in replaces and is_unknown(new[name])))
        and _differs(old.get(name), new[name], is_unknown)
    }
    # Old outputs also hold inputs that the program no longer sets. These are no change.
    changed |= {mark for mark in ("pending", BEGUN) if old.get(mark)}
    changed |= set(drift)
    incarnations = tuple(sorted(changed & set(replaces)))
    updates = tuple(sorted(changed - set(replaces)))
    return Difference(incarnations, updates, "" if changed else "as wanted")


def wants_eviction(seen: Mapping[str, Any], spec: Mapping[str, Any]) -> bool:
    """Return True if the cluster still has to remove a host on hold. Both values come from :func:`plain`."""
    return bool(spec.get("hold") and spec.get("evict") and not seen.get("evicted"))


def _differs(old: Any, new: Any, is_unknown: Callable[[Any], bool]) -> bool:
    if is_unknown(new):
        return True
    if isinstance(new, dict):
        if not isinstance(old, dict) or set(old) != set(new):
            return True
        return any(_differs(old[key], new[key], is_unknown) for key in new)
    if isinstance(new, list):
        if not isinstance(old, list) or len(old) != len(new):
            return True
        return any(_differs(a, b, is_unknown) for a, b in zip(old, new, strict=True))
    return bool(old != new)
