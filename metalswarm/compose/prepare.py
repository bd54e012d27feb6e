"""Docker stacks of a cluster, read and checked before anything is deployed."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path
from typing import Any

from metalswarm.compose.checking.checks import check_stacks
from metalswarm.compose.checking.conversion_checks import has_valid_cpus
from metalswarm.compose.consul import CONSUL, check_access, with_consul
from metalswarm.compose.meaning import ReadAs
from metalswarm.compose.output_cache import OutputCache
from metalswarm.compose.previews.notes import find_notes
from metalswarm.compose.previews.plan import plan_stack
from metalswarm.compose.previews.sites import plan_sites
from metalswarm.compose.previews.unasked import reading_facts
from metalswarm.compose.remarks import stack_note, subject_of
from metalswarm.compose.services.image_volumes import Names, with_image_volumes
from metalswarm.compose.services.routes import with_routes
from metalswarm.compose.services.safe_updates import with_defaults
from metalswarm.compose.services.schedules import with_idle_jobs
from metalswarm.compose.source import Source
from metalswarm.compose.stacks import read_sources
from metalswarm.compose.syntax.document import entries
from metalswarm.compose.translating.adaptation import adapt_normal_form
from metalswarm.errors import SettingsError
from metalswarm.model.finding import Finding, Severity
from metalswarm.settings.problems import Problems
from metalswarm.settings.spec import Fleet


@dataclass(frozen=True)
class Prepared:
    """Checked Docker stacks of a cluster.

    :ivar written: result of `docker stack config` by stack; empty if it was not asked.
    :ivar image_volumes: those that are known.
    :ivar harms: settings that would do harm, each with its cure.
    :ivar findings: notes and warnings, such as what Swarm ignores.
    """

    sources: tuple[Source, ...] = ()
    harms: tuple[str, ...] = field(default=(), kw_only=True)
    written: Mapping[str, Mapping[str, Any]] = field(default_factory=dict, repr=False)
    findings: tuple[Finding, ...] = ()
    image_volumes: Names = field(default_factory=dict)

    @cached_property
    def normal(self) -> Mapping[str, Mapping[str, Any]]:
        """The documents with the volumes of their images and with all defaults, by stack."""
        return {
            source.name: with_defaults(source, with_image_volumes(source.name, written, self.image_volumes))
            for source in self.sources
            if (written := self.written.get(source.name)) is not None
        }

    @property
    def notes(self) -> tuple[str, ...]:
        """Lines of all findings."""
        return tuple(finding.text for finding in self.findings)

    def refuse_harms(self) -> None:
        """Call this before an update. A refresh, a destroy and the commands work with such settings.

        :raises SettingsError: a setting would do harm.
        """
        if self.harms:
            raise SettingsError(self.harms)

    def digests(self, seed: bytes) -> dict[str, str]:
        """Return a text for each stack that differs if anything of the stack does. It is the same on every machine."""
        return {source.name: source.digest(seed) for source in self.sources}

    def plan(self, seed: bytes) -> dict[str, Any]:
        """Return what the state keeps for the next preview, by stack. It holds no secret.

        Without a normal form, it only says which stacks have changed.
        """
        return {source.name: self._plan_of(source, seed) for source in self.sources}

    def _plan_of(self, source: Source, seed: bytes) -> dict[str, Any]:
        normal = self.normal.get(source.name)
        consul = {CONSUL: [*source.consul.trusted]} if source.consul and source.consul.trusted else {}
        return plan_stack(source, normal, seed) | plan_sites(source, normal or {}) | reading_facts(source) | consul


def prepare_stacks(
    fleet: Fleet,
    cluster: str,
    root: Path,
    values: Mapping[str, str],
    *,
    normalise: Callable[[Source], Mapping[str, Any]] | None,
    outputs: OutputCache | None = None,
) -> Prepared:
    """Read the Docker stacks of a cluster and check them together.

    :param cluster: its id.
    :param root: the project's folder.
    :param values: secrets by profile.
    :param normalise: returns the result of `docker stack config`. With None, only what needs no result is checked.
    :param outputs: earlier results of Docker Compose.
    :raises SettingsError: with every problem found.
    """
    problems = Problems()
    sources, normal = _normal_forms(read_sources(fleet, cluster, root, values, outputs), normalise, problems)
    normal = with_routes(sources, normal)
    checked = check_stacks(fleet, cluster, sources, normal, problems)
    for source in sources:
        if source.consul and source.name in normal:
            check_access(fleet.clusters[cluster].name, source.name, source.consul, normal[source.name], problems)
        if source.unread and any(line.startswith(tuple(source.written)) for line in problems.lines):
            problems.lines.append(source.unread)
    problems.raise_if_any()
    normal = {name: with_idle_jobs(document) for name, document in normal.items()}
    findings = [_masked(finding, sources) for source in sources for finding in _notes_about(source, normal)]
    notes = [finding for finding in findings if finding.severity is not Severity.FAULT]
    problems.harms.lines += (finding.text for finding in findings if finding.severity is Severity.FAULT)
    normal |= {
        one.name: with_consul(one.name, one.consul, normal[one.name]) for one in sources if one.consul and normal
    }
    shown = (*notes, *(_masked(note, sources) for note in checked))
    return Prepared(sources, normal, shown, harms=tuple(problems.harms.lines))


def _normal_forms(
    sources: Sequence[Source], normalise: Callable[[Source], Mapping[str, Any]] | None, problems: Problems
) -> tuple[tuple[Source, ...], dict[str, Mapping[str, Any]]]:
    """Return the sources and the normal forms, adapted where no translation has done that."""
    adapted = {source.name: source for source in sources}
    normal: dict[str, Mapping[str, Any]] = {}
    for source in sources if normalise else ():
        assert normalise is not None
        try:
            normal[source.name] = normalise(source)
        except SettingsError as error:
            problems.lines += error.problems
            continue
        # The placement needs these numbers. A later check refuses other values.
        if source.read_as is ReadAs.SAME and all(
            has_valid_cpus(one) for _, one in entries(normal[source.name], "services")
        ):
            adapted[source.name], normal[source.name] = adapt_normal_form(source, normal[source.name])
    return tuple(adapted.values()), normal


def _notes_about(source: Source, normal: Mapping[str, Mapping[str, Any]]) -> Iterator[Finding]:
    yield from (stack_note("translation", source.name, text) for text in source.notes)
    if source.name in normal:
        yield from find_notes(source, normal[source.name])


def _masked(finding: Finding, sources: Sequence[Source]) -> Finding:
    """Return a finding without the values from `.env` of its stack, because the state keeps it."""
    for source in sources:
        if source.read_as and finding.subject == subject_of(source.name):
            name = f"{source.name}: "  # it stays, also if a value equals it
            return replace(finding, text=name + source.masked(finding.text.removeprefix(name)))
    return finding
