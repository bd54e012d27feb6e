"""Decisions about authorized SSH keys. A key is identified by its base64 text, whatever its options and comment."""

import base64
import hashlib
import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from metalswarm.actions import Step
from metalswarm.cluster.verdict import Difference
from metalswarm.features.contract import Feature, Plan

Keys = Mapping[str, str]
"""Lines of authorized_keys without a comment, by name."""

_KEY = r"(?P<type>(?:ssh|ecdsa|sk)-[\w@.-]+)[ \t]+(?P<id>AAAA[A-Za-z0-9+/]+=*)(?:[ \t]+(?P<comment>.*))?"
_LINE = re.compile(rf'(?:(?P<options>(?:[^\s"#]|"(?:[^"\\]|\\.)*")+)[ \t]+)??{_KEY}')


def parse_line(line: str) -> re.Match[str] | None:
    """Return `options`, `type`, `id` and `comment` of a line of authorized_keys; None if it has no key."""
    return _LINE.fullmatch(line.strip())


def bare_key(text: str) -> str:
    """Return a public key or CA without its comment. Empty for anything else, such as a key that is cut off."""
    found = parse_line(text)
    if not found or found["options"] not in (None, "cert-authority") or "-cert-" in found["type"]:
        return ""
    try:
        rest, parts = base64.b64decode(found["id"], validate=True), []
    except ValueError:
        return ""
    # Source: RFC 4253, 6.6. Each part begins with its length, and the first is the type.
    while (end := 4 + int.from_bytes(rest[:4], "big")) <= len(rest):
        parts.append(rest[4:end])
        rest = rest[end:]
    whole = not rest and len(parts) > 1 and parts[0] == found["type"].encode()
    return " ".join(filter(None, found.group("options", "type", "id"))) if whole else ""


def by_id(keys: Keys | None) -> dict[str, str]:
    """Return the name of each key."""
    return {line.split()[-1]: name for name, line in sorted((keys or {}).items())}


def digest(id_: str) -> str:
    """Return the text by which the state remembers a key, which may have been a secret setting."""
    return hashlib.sha256(id_.encode()).hexdigest()[:32]


def keys_in(*texts: str) -> dict[str, re.Match[str]]:
    """Return the lines with a key in the contents of files, by ID."""
    lines = (parse_line(line) for text in texts for line in text.split("\n"))
    return {line["id"]: line for line in lines if line}


@dataclass(frozen=True)
class Authorized:
    """The keys of a host.

    :ivar files: content of each file that sshd reads for the user, by path.
    :ivar recorded: names of the keys that `ssh_keys` has ever listed for the host, by ID.
    :ivar stored: the same from the state.
    :ivar elsewhere: like `files`, for all other accounts.
    :ivar unreadable: files of other accounts that root cannot read.
    :ivar remembered: names of the keys that the stack has revoked, by :func:`digest`.
    """

    files: Mapping[str, str] = field(default_factory=dict)
    recorded: Mapping[str, str] = field(default_factory=dict)
    stored: Mapping[str, str] = field(default_factory=dict)
    elsewhere: Mapping[str, str] = field(default_factory=dict)
    unreadable: tuple[str, ...] = ()
    remembered: Mapping[str, str] = field(default_factory=dict)

    @property
    def keys(self) -> dict[str, re.Match[str]]:
        return keys_in(*self.files.values())

    @property
    def unlimited(self) -> set[str]:
        """The IDs of the keys that have no option beyond those of `ssh_keys`."""
        return {id_ for id_, line in self.keys.items() if line["options"] in (None, "cert-authority")}

    def missing(self, spec: Keys) -> list[str]:
        present = self.keys
        return [name for id_, name in by_id(spec).items() if id_ not in present]

    def other_kind(self, spec: Keys) -> list[str]:
        """Name the keys that are a CA only in the list, or only on the host."""
        options = {id_: line["options"] or "" for id_, line in self.keys.items()}
        listed = ((name, options[id_]) for id_, name in by_id(spec).items() if id_ in options)
        return [name for name, found in listed if ("cert-authority" in found) != ("cert-authority" in spec[name])]

    def revoked(self, spec: Keys) -> dict[str, str]:
        """Return the names of the keys to remove from any account, by ID."""
        surplus = keys_in(*self.files.values(), *self.elsewhere.values()).keys() - by_id(spec).keys()
        once_listed = {**self.stored, **self.recorded}
        names = {id_: once_listed.get(id_) or self.remembered.get(digest(id_)) for id_ in sorted(surplus)}
        return {id_: name for id_, name in names.items() if name}

    def paths_of(self, id_: str) -> str:
        """Name the files that have a key."""
        return ", ".join(path for path, text in {**self.files, **self.elsewhere}.items() if id_ in keys_in(text))

    def describe_revoked(self, spec: Keys) -> str:
        return "; ".join(f"{name} in {self.paths_of(id_)}" for id_, name in self.revoked(spec).items())

    def others(self, known: Collection[str]) -> list[str]:
        """Name the user's keys that are neither among the known IDs nor temporary keys of Metalswarm."""
        return _unknown(self.keys, known)

    def others_elsewhere(self, known: Collection[str]) -> list[str]:
        """Name such keys that only other accounts have."""
        named = {*known, *self.keys}
        return [f"{key} in {path}" for path, text in self.elsewhere.items() for key in _unknown(keys_in(text), named)]


def _unknown(keys: Mapping[str, re.Match[str]], known: Collection[str]) -> list[str]:
    return [
        f"{line['type']} ...{id_[-8:]} {line['comment'] or ''}".strip()
        for id_, line in keys.items()
        if id_ not in known and not (line["options"] or "").startswith("restrict,expiry-time=")
    ]


class SshKeys(Feature[Keys, Authorized]):
    name = "ssh_keys"

    def describe(self, old: Keys | None, new: Keys | None, *, first: bool) -> Step | None:
        if new is None:
            return Step("SSH keys are no longer managed, and all of them stay valid") if old else None
        before, after = by_id(old), by_id(new)
        revoked = [name for id_, name in before.items() if id_ not in after]
        added = [name for id_, name in after.items() if id_ not in before]
        if old is None:
            return Step(f"SSH keys: authorizes {', '.join(added)}; revokes any others that `ssh_keys` had listed")
        parts = [f"revokes {', '.join(revoked)} in all accounts"] if revoked else []
        parts += [f"authorizes {', '.join(added)}"] if added else []
        return Step(f"SSH keys: {'; '.join(parts) or 'the same keys stay valid'}")

    def plan(self, spec: Keys | None, seen: Authorized) -> Plan:
        if spec is None:
            return Plan()
        lines = [Difference(f"SSH key {name}", "missing") for name in seen.missing(spec)]
        lines += [
            Difference(f"SSH key {name}", f"authorized, but no longer in `ssh_keys` ({seen.paths_of(id_)})")
            for id_, name in seen.revoked(spec).items()
        ]
        lines += [Difference(f"SSH key {name}", "differs in `cert-authority`") for name in seen.other_kind(spec)]
        return Plan(tuple(lines), tidies=not lines and bool(by_id(spec).keys() - seen.recorded.keys()))


FEATURE = SshKeys()
