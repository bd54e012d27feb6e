"""Settings that the user has given as secrets: arguments of components, and encrypted values in `metalswarm:fleet`."""

import json
import os
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

from metalswarm.masking import BY_CHANCE, UNNAMED, Mask

NAMES = ("owner", "host", "hook", "cluster", "authority")
"""Inputs that say which resource it is. They are never secret, because URNs and ids have them too."""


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

    def masked(self, text: str) -> str:
        """Replace the secrets in a text."""
        return Mask(dict.fromkeys(self.texts, UNNAMED))(text)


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
    return secret == text or (len(secret) > BY_CHANCE and (secret in text or _quoted(secret) in text))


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
