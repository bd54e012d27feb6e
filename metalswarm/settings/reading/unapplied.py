"""Entries of the settings that stop an update. Every other command works as if they were not there."""

from collections.abc import Mapping
from typing import Any

from metalswarm.settings.problems import REMOVE, Problems
from metalswarm.settings.values.keys import Path

UNKNOWN = "<unknown to adopt>"
"""Stands for a setting that the hosts have, and that `metalswarm adopt` cannot rebuild."""


def without_unapplied(document: Mapping[str, Any], harms: Problems, path: Path = ()) -> dict[str, Any]:
    """Return the document without these entries, and add a problem for each."""
    kept = {}
    for key, value in document.items():
        here = (*path, key)
        if refusal := _refusal(here, value):
            what, allowed, edit = refusal
            harms.add(here, what, allowed, edit=edit)
        else:
            kept[key] = without_unapplied(value, harms, here) if isinstance(value, Mapping) else value
    return kept


def _refusal(path: Path, value: Any) -> tuple[str, str, str] | None:
    if value == UNKNOWN:
        what = "is in use on the hosts, but `metalswarm adopt` could not rebuild it"
        return what, "its former value; or no such key, which gives it up", ""
    match path, value:
        case ("clusters", _, "stacks", _, "adapt"), _:
            allowed = "the stack without that key. The preview names each running service that this changes"
            return "has no effect, because files are always adapted to Swarm", allowed, REMOVE
        case ("docker", "refuse_host_certificates"), False:
            return "has no effect, because every engine refuses the certificates of hosts", "true", REMOVE
    return None
