"""Docker stacks under check: their settings, and the place of each setting in the files."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from metalswarm.compose.source import Source
from metalswarm.compose.syntax.document import find_line, read_document
from metalswarm.compose.syntax.objects import networks_in, object_name
from metalswarm.compose.syntax.service import ServiceSettings
from metalswarm.model.constraints import Constraint, read_constraint
from metalswarm.settings.problems import Problems, spell
from metalswarm.settings.spec import ClusterSpec, Fleet
from metalswarm.settings.values.keys import Path


class CheckedStack:
    """A Docker stack that knows the place of each setting.

    :ivar normal: result of `docker stack config`; empty if it is not known.
    :ivar documents: Compose files by path, as Docker gets them.
    """

    def __init__(self, source: Source, normal: Mapping[str, Any], problems: Problems) -> None:
        self.name, self.source, self.normal = source.name, source, normal
        self.documents = {path: read_document(text) for path, text in source.files.items()}
        self._written = {path: read_document(text) for path, text in source.written.items()} or self.documents
        self._problems = problems

    def refuse(self, path: Path, what: str, allowed: str, *, value: Any = ...) -> None:
        """Add a problem with file and line of the setting."""
        self._add(self._problems, path, what, allowed, value)

    def refuse_update(self, path: Path, what: str, allowed: str, *, value: Any = ...) -> None:
        """Do the same for a setting that Docker accepts, so that a running stack may have it."""
        self._add(self._problems.harms, path, what, allowed, value)

    def _add(self, problems: Problems, path: Path, what: str, allowed: str, value: Any) -> None:
        if self.source.written:
            what, allowed = self.source.masked(what), self.source.masked(allowed)
            value = self.source.masked(str(value)) if self.source.holds_secret(str(value)) else value
        elif self.source.holds_secret(str(value)):
            value = ...
        if self.source.place:
            problems.add(f"{self.source.place}.{spell(path)}", what, allowed, value=value)
            return
        file, line = self._locate(path)
        problems.add(f"{line}{spell(path)}", what, allowed, value=value, file=file)

    def place_of(self, path: Path) -> str:
        """Return the file and line of a setting, or its place in the stack file."""
        if self.source.place:
            return f"{self.source.place}.{spell(path)}"
        file, line = self._locate(path)
        return f"{file}, {line}".removesuffix(": ").removesuffix(", ")

    def _locate(self, path: Path) -> tuple[str, str]:
        """Return the last file that has the setting, or the longest part of its path, and the line there."""
        if path[:1] == ("services",) and len(path) > 1:
            path = ("services", self.source.renamed.get(str(path[1]), path[1]), *path[2:])
        for length in range(len(path), 1, -1):
            for file, document in reversed(self._written.items()):
                if line := find_line(document, ".".join(map(str, path[:length]))):
                    return file, f"line {line}: "
        return next(iter(self._written)), ""

    @property
    def services(self) -> Mapping[str, Mapping[str, Any]]:
        return self.normal.get("services") or {}

    def networks(self) -> Iterator[tuple[str, str, Mapping[str, Any]]]:
        """Yield the networks that Docker creates for this stack: name in the file, name in Docker and settings."""
        for name, entry in networks_in(self.normal).items():
            if not entry.get("external"):
                yield name, object_name(self.name, "networks", name, self.normal), entry


@dataclass(frozen=True, eq=False)
class CheckedService(ServiceSettings):
    """A service and the hosts of its cluster.

    :ivar hosts: result of :func:`metalswarm.compose.syntax.constraints.facts_of` by name.
    """

    stack: CheckedStack
    name: str
    settings: Mapping[str, Any]
    hosts: Mapping[str, Mapping[str, str]]

    def __str__(self) -> str:
        return f"service {self.stack.name}_{self.name}"

    def refuse(self, path: Path, what: str, allowed: str, *, value: Any = ...) -> None:
        self.stack.refuse(("services", self.name, *path), what, allowed, value=value)

    def refuse_update(self, path: Path, what: str, allowed: str, *, value: Any = ...) -> None:
        self.stack.refuse_update(("services", self.name, *path), what, allowed, value=value)

    @property
    def ports(self) -> Sequence[Mapping[str, Any]]:
        return self.settings.get("ports") or ()

    @cached_property
    def constraints(self) -> Mapping[str, Constraint]:
        """Placement constraints by their text."""
        return {text: read_constraint(text) for text in (self.deploy.get("placement") or {}).get("constraints") or ()}

    @cached_property
    def fitting(self) -> frozenset[str]:
        """Hosts that meet all constraints, as far as the settings tell."""
        constraints = self.constraints.values()
        return frozenset(name for name, facts in self.hosts.items() if all(one.fits(facts) for one in constraints))

    @property
    def tasks(self) -> int:
        """Number of tasks that run at the same time. Those of jobs end."""
        return {"replicated": self.replicas, "global": len(self.fitting)}.get(self.mode, 0)


@dataclass(frozen=True)
class CheckedCluster:
    """The Docker stacks of a cluster, as `check_services` in `checks.py` of a host feature gets them.

    That function adds its refusals to `problems`, and yields the findings of :mod:`metalswarm.compose.remarks`.
    """

    fleet: Fleet
    cluster: ClusterSpec
    stacks: Sequence[CheckedStack]
    services: Sequence[CheckedService]
    problems: Problems
