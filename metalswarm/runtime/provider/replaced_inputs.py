"""Inputs of the resources that a run replaces.

A saved plan does not record that the replacement of a dependent resource drops an input. The engine would then stop
the update halfway, as a violation of the plan. So the new resource gets each such input, with its default value.
"""

from collections.abc import Mapping
from typing import Any


class ReplacedInputs:
    """Names of the inputs that each replaced resource had."""

    def __init__(self) -> None:
        self._names: dict[tuple[Any, ...], tuple[str, ...]] = {}

    def note(self, kind: object, inputs: Mapping[str, Any]) -> None:
        self._names[_subject(kind, inputs)] = tuple(inputs)

    def complete(self, kind: object, inputs: Mapping[str, Any], defaults: Mapping[str, Any]) -> dict[str, Any]:
        """Return the inputs of a new resource, and defaults for the inputs that only its predecessor had."""
        dropped = {name: defaults.get(name, "") for name in self._names.get(_subject(kind, inputs), ())}
        return {**dropped, **inputs}


def _subject(kind: object, inputs: Mapping[str, Any]) -> tuple[Any, ...]:
    return kind, inputs.get("host") or inputs.get("cluster"), inputs.get("hook")
