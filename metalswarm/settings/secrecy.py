"""Settings that the user has given as secrets: arguments of components, and encrypted values in `metalswarm:fleet`."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any, TypeVar, cast

__all__ = ["MASK", "NAMES", "Secrecy", "secure_values"]

T = TypeVar("T")

MASK = "[secret]"

NAMES = ("owner", "host", "hook", "cluster", "authority")
"""Inputs that say which resource it is. They are never secret, because URNs and ids have them too."""

# A text up to this length is in any other by chance.
_BY_CHANCE = 3
# Messages end a long value with this.
_CUT = "..."


@dataclass(frozen=True)
class Secrecy:
    """The secret values among the settings. False if there are none.

    :ivar untraced: there is a secret that cannot be recognised by its text, so any setting may hold it.
    """

    texts: tuple[str, ...] = ()
    untraced: bool = False

    @classmethod
    def of(cls, value: Any) -> Secrecy:
        """Take all texts and numbers in a value as secrets."""
        return cls(tuple(sorted({text for text in _leaves(value) if text.strip()})))

    def __bool__(self) -> bool:
        return bool(self.texts) or self.untraced

    def __or__(self, other: Secrecy) -> Secrecy:
        return Secrecy(tuple(sorted({*self.texts, *other.texts})), self.untraced or other.untraced)

    def __repr__(self) -> str:
        return f"Secrecy({len(self.texts)} texts, untraced={self.untraced})"

    def traced(self, settings: Any) -> Secrecy:
        """Note if a secret has changed its form in the settings, for example by quoting."""
        found = set(_leaves(settings))
        lost = any(not any(_is_in(text, leaf) for leaf in found) for text in self.texts)
        return replace(self, untraced=self.untraced or lost)

    def is_in(self, value: Any) -> bool:
        """Return True if the text of a secret is in a value."""
        return any(_is_in(text, leaf) for leaf in _leaves(value) for text in self.texts)

    def masked(self, value: T) -> T:
        """Replace the secrets in a text, or in the texts of maps and sequences."""
        if not self.texts:
            return value
        if isinstance(value, Mapping):
            return cast(T, {key: self.masked(member) for key, member in value.items()})
        if isinstance(value, list | tuple):
            return cast(T, type(value)(map(self.masked, value)))
        return cast(T, self._masked(value)) if isinstance(value, str) else value

    def _masked(self, text: str) -> str:
        for piece in self._pieces:
            text = text.replace(piece, MASK)
        *cut, rest = text.split(_CUT)
        return _CUT.join([*map(self._without_beginning, cut), rest])

    def _without_beginning(self, text: str) -> str:
        """Mask the beginning of a secret at the end of a text."""
        starts = (
            at
            for piece in self._pieces
            for at in range(max(0, len(text) - len(piece)), len(text) - _BY_CHANCE)
            if piece.startswith(text[at:])
        )
        at = min(starts, default=None)
        return text if at is None else text[:at] + MASK

    @cached_property
    def _pieces(self) -> list[str]:
        """The forms of the secrets in messages, the longest first. An error may quote one line of a script."""
        lines = {line.strip() for text in self.texts for line in (text, *text.splitlines())}
        forms = {form for line in lines if len(line) > _BY_CHANCE for form in (line, _quoted(line))}
        return sorted(forms, key=len, reverse=True)


def secure_values(stored: Any, decrypted: Any) -> Iterator[Any]:
    """Yield the members of a configuration value that the stack file has encrypted.

    :param stored: the value in the stack file.
    """
    if isinstance(stored, Mapping) and set(stored) == {"secure"}:
        yield decrypted
    elif isinstance(stored, Mapping) and isinstance(decrypted, Mapping):
        for key, member in stored.items():
            yield from secure_values(member, decrypted.get(str(key)))
    elif isinstance(stored, list) and isinstance(decrypted, list):
        for pair in zip(stored, decrypted, strict=False):
            yield from secure_values(*pair)


def _is_in(secret: str, text: str) -> bool:
    return secret == text or (len(secret) > _BY_CHANCE and (secret in text or _quoted(secret) in text))


def _quoted(text: str) -> str:
    """Return a text as it appears inside JSON."""
    return json.dumps(text)[1:-1]


def _leaves(value: Any) -> Iterator[str]:
    if isinstance(value, Mapping):
        value = [*value.values()]
    if isinstance(value, list | tuple):
        for member in value:
            yield from _leaves(member)
    elif isinstance(value, str | os.PathLike):
        yield str(value)
    elif isinstance(value, int | float) and not isinstance(value, bool):
        yield str(value).removesuffix(".0")
