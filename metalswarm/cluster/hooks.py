"""Descriptions of hooks for the summary of a preview."""

import hashlib
import json
from collections.abc import Collection
from dataclasses import dataclass

from metalswarm.actions import Step, Verb, named
from metalswarm.settings.spec import HookSpec, Moment

RECORDS = "/var/lib/metalswarm/hooks"
"""Folder on a host with the fingerprint of each hook that its system has run."""

# A change of another input runs nothing. `begun` and `pending` mark a command that has not run yet.
_RUNS = {"run", "update", "stdin", "begun", "pending"}


def fingerprint(spec: HookSpec) -> str:
    """Return a hash of everything whose change runs the hook again. Its deadline and `delete` are not part of it."""
    return hashlib.sha256(json.dumps([spec.run, spec.update, spec.stdin]).encode()).hexdigest()[:12]


def _describe(name: str, here: bool, when: str, verb: Verb) -> Step:
    return Step(f"hook {name} runs{' on this machine' if here else ''} {when}", named([name], verb))


def describe_end(name: str, hook: HookSpec, *, leaves: bool) -> Step:
    """Describe the last command of a hook. Return an empty text if the host leaves and nothing runs.

    :param leaves: the host leaves or is reinstalled.
    """
    if leaves:
        line = _describe(name, hook.here, "before leave", Verb.END_HOOK) if hook.last else Step("")
        return line if hook.here else line.doubting(line.will)
    if hook.delete:
        return _describe(name, hook.here, "its delete command", Verb.END_HOOK)
    return Step(f"hook {name} is removed")


@dataclass(frozen=True)
class HookChange:
    """A hook that the engine will create, replace or update.

    :ivar old: None for a new one.
    :ivar returns: the host starts a new incarnation with the system that it has, which may have run the hook.
    """

    name: str
    old: HookSpec | None
    new: HookSpec
    returns: bool = False

    def runs(self, keys: Collection[str], *, replaced: bool) -> bool:
        """Return True if the new version runs now.

        :param keys: changed inputs and drifted outputs.
        """
        first = self.old is None or replaced
        return self.new.moment is not Moment.LEAVE and (first or not _RUNS.isdisjoint(keys))

    def describe(self, keys: Collection[str], *, replaced: bool) -> tuple[Step, ...]:
        """Describe the commands that run, or a change that runs none."""
        last = describe_end(self.name, self.old, leaves=True) if self.old and replaced else Step("")
        if self.runs(keys, replaced=replaced):
            runs = _describe(self.name, self.new.here, self.new.moment.value, Verb.RUN_HOOK)
            if self.returns and self.new.moment is Moment.READY and not self.new.last:
                runs = Step(f"{runs}, unless this system has run it", may=runs.will)
            return (last, runs) if last else (runs,)
        return (last or Step(f"hook {self.name} is {'updated' if self.old else 'added'}"),)
