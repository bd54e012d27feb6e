"""Decisions about the kernel settings of a tuning profile."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from metalswarm.actions import Action, Step, Verb
from metalswarm.cluster.hooks import fingerprint
from metalswarm.cluster.verdict import Difference
from metalswarm.features.contract import Feature, Plan
from metalswarm.settings.codec import decode
from metalswarm.settings.spec import Fleet, HookSpec

HOOK = "tuning"


@dataclass(frozen=True)
class Seen:
    """A host's kernel settings.

    :ivar ran: fingerprint of the profile that it has got; empty for none.
    :ivar values: by the pattern of their files; empty for one that the host lacks.
    :ivar accepted: the values right after the change. The kernel rounds some, and prints others in its own notation.
    :ivar files: contents by path.
    """

    ran: str
    values: Mapping[str, str]
    accepted: Mapping[str, str]
    files: Mapping[str, str]


class Tuning(Feature[HookSpec, Seen]):
    name = HOOK
    resource = f"Hook.{HOOK}"
    key = "run"
    removable = True

    def spec(self, fleet: Fleet, host: str) -> HookSpec | None:
        return fleet.hosts[host].hooks.get(HOOK)

    def stored(self, props: Mapping[str, Any]) -> HookSpec | None:
        return decode(HookSpec, props) if props else None

    def describe(self, old: HookSpec | None, new: HookSpec | None, *, first: bool) -> Step | None:
        was, will = (kernel_values(each) if each else {} for each in (old, new))
        changed = [f"{_name(path)}: {value}" for path, value in will.items() if was.get(path) != value]
        changed += [f"{_name(path)}: as before the profile" for path in was if path not in will]
        action = Action(Verb.RUN_HOOK if new else Verb.END_HOOK, name=HOOK)
        return Step(f"kernel settings are applied ({', '.join(changed)})", may=[action]) if changed else None

    def plan(self, spec: HookSpec | None, seen: Seen) -> Plan:
        if seen.ran != (fingerprint(spec) if spec else ""):
            return Plan((Difference("tuning", "the kernel settings differ from the configuration"),))
        values, files = (kernel_values(spec), lasting_files(spec)) if spec else ({}, {})
        found = [
            Difference(_name(path), seen.values[path], value)
            for path, value in values.items()
            if seen.values[path] not in ("", " ".join(value.split()), seen.accepted.get(path))
        ]
        found += [Difference("tuning", f"{path} differs") for path, text in files.items() if seen.files[path] != text]
        return Plan(tuple(found))


def kernel_values(hook: HookSpec) -> dict[str, str]:
    """Return the values that a profile's script sets, by the pattern of their files."""
    return dict(re.findall(r"^(/(?:proc|sys)/\S+) (.*)$", hook.run, re.MULTILINE))


def lasting_files(hook: HookSpec) -> dict[str, str]:
    """Return the files with which a profile's script keeps its values over reboots."""
    return dict(re.findall(r"^cat >(\S+) <<'END'\n(.*?)^END$", hook.run, re.MULTILINE | re.DOTALL))


def _name(path: str) -> str:
    if path.startswith("/proc/sys/"):
        return path.removeprefix("/proc/sys/").replace("/", ".")
    return "governor" if path.endswith("governor") else "huge_pages"


FEATURE = Tuning()
