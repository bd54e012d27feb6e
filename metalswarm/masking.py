"""The one mask for secrets.

Code that reads a secret passes it to :func:`keep_secrets`. Text passes :func:`masked` where it leaves the process:
in the provider's messages and errors, the streams of the command line, logs, reports and pull requests. The output of
another program passes :func:`masked_output` before it is shortened or quoted.
"""

from __future__ import annotations

import base64
import json
import re
import threading
from collections.abc import Iterable, Iterator, Mapping
from functools import cache
from urllib.parse import quote, quote_plus, unquote

UNNAMED = "[secret]"

BY_CHANCE = 3
"""A text up to this length is in any other by chance."""

# Messages end a long value with this.
_CUT = "..."
_SCHEME = re.compile(r"\w+:?/{0,2}(?<=[:/])")
_PASSWORD_IN_URL = re.compile(r"://[^\s/:@]*:([^\s/]+|[^\s@]+)@")
_ASSIGNED = r"(?:pass|pwd|secret|token|key|auth)[\w-]*[\"']?\s*[=:]\s*[\"']?"
# `&` and `;` may belong to a password, or end it as in a query or a connection string.
_ASSIGNMENTS = [re.compile(_ASSIGNED + value, re.IGNORECASE) for value in (r"([^\s\"']+)", r"([^\s\"'&;]+)")]
_AS_IN_GO = str.maketrans({"&": r"\u0026", "<": r"\u003c", ">": r"\u003e"})
# A word, a number, a rule, a host name, a version or a path.
# If it were masked everywhere, LOG_LEVEL=error in `.env` would garble messages.
_ORDINARY = re.compile(
    r"[A-Za-z][a-z]{,11}|[A-Z]{,12}|\d+|[\W_]+|[a-z\d-]+(\.[a-z\d-]+)+(:\d+|/\d+)?|(/[a-z\d._-]+)+/?",
)


class Mask:
    """Replaces secrets, in each form that a message may give them.

    :param labels: the replacement for each secret.
    :param only_in_output: secrets whose ordinary words stay in Metalswarm's own messages.
    """

    def __init__(self, labels: Mapping[str, str], only_in_output: Iterable[str] = ()) -> None:
        lenient = set(only_in_output)
        self._labels = {form: label for secret, label in labels.items() for form in _forms(secret, secret in lenient)}

    def __call__(self, text: str) -> str:
        pieces, done = [], 0
        for start, end, label in sorted(self._places(text), key=lambda place: (place[0], -place[1])):
            if start >= done:
                pieces += [text[done:start], label]
            done = max(done, end)
        return "".join([*pieces, text[done:]])

    def _places(self, text: str) -> Iterator[tuple[int, int, str]]:
        """Yield start, end and label of each secret, whole or cut short. They may overlap."""
        if present := sorted((form for form in self._labels if form in text), key=len, reverse=True):
            for match in re.finditer("|".join(map(re.escape, present)), text):
                yield match.start(), match.end(), self._labels[match[0]]
        offset = 0
        for cut in text.split(_CUT)[:-1]:
            start, label = self._beginning_in(cut)
            if start < len(cut):
                yield offset + start, offset + len(cut), label
            offset += len(cut) + len(_CUT)

    def _beginning_in(self, text: str) -> tuple[int, str]:
        """Return position and label of the beginning of a secret at the end of a text."""
        starts = (
            (start, label)
            for form, label in self._labels.items()
            if form[: BY_CHANCE + 1] in text
            for start in range(max(0, len(text) - len(form)), len(text) - BY_CHANCE)
            if form.startswith(text[start:]) and not _SCHEME.fullmatch(text[start:])
        )
        return min(starts, default=(len(text), ""))


@cache
def _forms(secret: str, spares_words: bool) -> list[str]:
    parts = (part for part in _parts(secret) if not (spares_words and _ORDINARY.fullmatch(part)))
    return [form for part in parts for form in _quotations(part)]


def _parts(secret: str) -> set[str]:
    """Return the parts that programs print alone. BuildKit and the journal put a prefix before each line."""
    lines = {line.strip() for line in (secret, *secret.removeprefix("\ufeff").splitlines())}
    passwords = {password for pattern in (_PASSWORD_IN_URL, *_ASSIGNMENTS) for password in pattern.findall(secret)}
    passwords |= {unquote(password) for password in passwords}
    return {part for part in lines | passwords if len(part) > BY_CHANCE}


def _quotations(part: str) -> Iterator[str]:
    """Yield a text as it is, and as JSON, Go, Python, a shell, Compose, a URL and base64 write it."""
    raw = part.encode(errors="replace")
    yield from (part, json.dumps(part)[1:-1], json.dumps(part, ensure_ascii=False)[1:-1], repr(part)[1:-1])
    yield from (part.replace("'", "'\"'\"'"), part.replace("$", "$$"), quote(raw, safe=""), quote_plus(raw))
    yield from (json.dumps(part, ensure_ascii=False)[1:-1].translate(_AS_IN_GO), quote(raw), quote(raw, safe="!*'()"))
    yield base64.b64encode(raw).decode().rstrip("=")


def as_variables(names: Mapping[str, str]) -> dict[str, str]:
    """Return labels like `${PASSWORD}` for secrets with these names."""
    return {secret: f"${{{name}}}" for secret, name in names.items()}


class _Known:
    """The secrets that this process has read."""

    def __init__(self) -> None:
        self.lock = threading.RLock()  # a signal handler may write a message
        self.labels: dict[str, str] = {}
        self.settings: set[str] = set()
        self.clusters: set[str] = set()
        self.masks: dict[bool, Mask] = {}

    def add(self, labels: Mapping[str, str]) -> None:
        with self.lock:
            if not labels.items() <= self.labels.items():
                self.labels |= labels
                self.masks = {}

    def mask(self, *, for_output: bool) -> Mask:
        with self.lock:
            if for_output not in self.masks:
                self.masks[for_output] = Mask(self.labels, () if for_output else self.labels.keys() - self.settings)
            return self.masks[for_output]


_known = _Known()


def keep_secrets(names: Mapping[str, str]) -> None:
    """Hide secrets from now on. A secret keeps its first name.

    :param names: the name of each secret value.
    """
    with _known.lock:
        _known.add(as_variables({secret: name for secret, name in names.items() if secret not in _known.labels}))


def keep_stack_secrets(cluster: str, names: Mapping[str, str]) -> None:
    """Hide the secrets of all Docker stacks of a cluster, under the names that they have in the Compose files."""
    with _known.lock:
        _known.add(as_variables(names))
        _known.clusters.add(cluster)


def knows_stack_secrets(cluster: str) -> bool:
    return cluster in _known.clusters


def keep_secret_settings(texts: Iterable[str]) -> None:
    """Hide encrypted settings, also if they are ordinary words or addresses: messages quote settings."""
    with _known.lock:
        _known.settings.update(texts)
        _known.add(dict.fromkeys(_known.settings, UNNAMED))


def masked(text: str) -> str:
    """Return a message of Metalswarm without secrets."""
    return _known.mask(for_output=False)(text)


def masked_output(text: str) -> str:
    """Return the output of another program without secrets, including those that are ordinary words."""
    return _known.mask(for_output=True)(text)
