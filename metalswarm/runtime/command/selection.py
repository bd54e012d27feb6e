"""Resources that `--target` and `--exclude` select. The engine tells neither a program nor a provider about them.

Source: Pulumi, pkg/resource/deploy: deployment.go (UrnTargets) and step_generator.go.
"""

import csv
import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import pairwise

from metalswarm.stored.resource import StoredResource


@dataclass(frozen=True)
class Selection:
    """The flags that limit a run to some resources.

    :ivar targets, excludes: URNs, with wildcards.
    :ivar dependents: the flag also applies to the resources that depend on those.
    :ivar keeps_protected: `--exclude-protected`.
    :ivar forced: URNs, with wildcards, of `--replace` and `--target-replace`.
    """

    targets: tuple[str, ...] = ()
    excludes: tuple[str, ...] = ()
    dependents: bool = False
    keeps_protected: bool = False
    forced: tuple[str, ...] = field(default=(), compare=False)

    @classmethod
    def of(cls, arguments: Sequence[str], environment: Mapping[str, str]) -> Selection:
        """Read the arguments of the Pulumi CLI, and the variables that it accepts in their place."""

        def variable(name: str) -> list[str]:
            return next(csv.reader([environment.get(f"PULUMI_OPTION_{name.upper().replace('-', '_')}", "")]))

        def values(name: str, letter: str = "") -> list[str]:
            found, short = variable(name), f"|-[dfjy]*{letter}" if letter else ""
            for before, word in pairwise(("", *arguments)):
                if re.fullmatch(f"--{name}{short}", before):
                    found.append(word)
                elif joined := re.fullmatch(f"(?:--{name}={short})=?(.+)", word):
                    found.append(joined[1])
            return found

        def is_set(name: str) -> bool:
            typed = [word.partition("=")[2] or "true" for word in arguments if word.partition("=")[0] == f"--{name}"]
            return ("", *variable(name), *typed)[-1].lower() in ("1", "t", "true")

        targets = (*values("target", "t"), *values("target-replace"))
        dependents = is_set("target-dependents" if targets else "exclude-dependents")
        forced = (*values("replace"), *values("target-replace"))
        return cls(targets, tuple(values("exclude", "x")), dependents, is_set("exclude-protected"), forced)

    def replaces(self, urn: str) -> bool:
        """Return True if a flag forces the replacement of the resource."""
        return _matches(urn, self.forced)

    @property
    def flag(self) -> str:
        """Name of the flag, for messages; empty if the run covers all resources."""
        flags = {"--target": self.targets, "--exclude": self.excludes, "--exclude-protected": self.keeps_protected}
        return next((name for name, given in flags.items() if given), "")

    def among(self, resources: Sequence[StoredResource], *, destroys: bool) -> set[str]:
        """Return the URNs of the selected resources.

        :param resources: of the state, which lists each one after those that it needs.
        """
        needs = {resource.urn: set(resource.needs) for resource in resources}
        named = {urn for urn in needs if _matches(urn, self.targets or self.excludes)}
        if self.dependents or (destroys and self.targets):
            for urn, needed in needs.items():
                if needed & named:
                    named.add(urn)
        kept = needs.keys() - named if self.targets else named
        if self.keeps_protected:
            kept |= {resource.urn for resource in resources if resource.protected}
        if destroys:
            for urn in reversed(needs):
                if urn in kept:
                    kept |= needs[urn]
        return needs.keys() - kept


def _matches(urn: str, globs: Collection[str]) -> bool:
    return any(re.fullmatch(re.escape(glob).replace(r"\*\*", ".*").replace(r"\*", "[^:]*"), urn) for glob in globs)
