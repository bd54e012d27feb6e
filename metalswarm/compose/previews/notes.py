"""Notes about Compose files: what Swarm ignores, and what must exist already."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from metalswarm.cluster.preview import names_in_short
from metalswarm.compose.consul import unset_variables
from metalswarm.compose.deployment import IGNORED
from metalswarm.compose.remarks import stack_note, stack_warning
from metalswarm.compose.services.routes import is_routed
from metalswarm.compose.services.safe_updates import needs_long_start
from metalswarm.compose.services.stages import Dependencies
from metalswarm.compose.services.volumes import ONE_HOST, Consumer, consumer_in, consumers_in, pin_of
from metalswarm.compose.source import Source
from metalswarm.compose.syntax.document import entries
from metalswarm.compose.syntax.service import declared_services
from metalswarm.model.checks import SwarmFinding, check_service
from metalswarm.model.facts import ServiceFacts
from metalswarm.model.finding import Finding, Severity
from metalswarm.model.labels import PINNED
from metalswarm.model.snapshot import Snapshot

# `docker stack` has read the variables of `env_file`. Services reach each other's ports without `expose`.
_WITHOUT_EFFECT = ("env_file", "expose")
SILENTLY = ("tmpfs",)
"""Keys that Docker ignores without a word. Source: docker/cli, cli/compose/convert/service.go."""


def find_notes(source: Source, normal: Mapping[str, Any]) -> Iterator[Finding]:
    """Yield the notes and warnings about one Docker stack, and the faults that refuse its update.

    :param normal: result of `docker stack config`.
    """
    ignored: dict[str, list[str]] = {}
    honoured = ("depends_on",) if Dependencies.of(source, normal).awaited_jobs else ()
    for name, service in (normal.get("services") or {}).items():
        keys = ["restart"] if _ignores_restart(service) else []
        keys += [key for key in (*IGNORED, *SILENTLY) if key in service and key not in (*_WITHOUT_EFFECT, *honoured)]
        for key in keys:
            ignored.setdefault(key, []).append(name)
    if ignored:
        each = [f"{key} ({', '.join(services)})" for key, services in ignored.items()]
        listed = " and ".join(filter(None, (", ".join(each[:-1]), each[-1])))
        yield stack_note("ignored-keys", source.name, f"Swarm ignores {listed}")
    for kind in ("secrets", "configs"):
        for name, entry in (normal.get(kind) or {}).items():
            if entry.get("external") and name not in source.secrets:
                text = f"{kind.removesuffix('s')} {entry.get('name', name)} is external, so it must exist in the swarm"
                yield stack_note("external-object", source.name, text)
    yield from (stack_note("unset-variables", source.name, text) for text in _unset_variables(source, normal))
    yield from _check_declared(source.name, normal)
    yield from (stack_note("long-start", source.name, text) for text in _long_starts(source, normal))


def _unset_variables(source: Source, normal: Mapping[str, Any]) -> Iterator[str]:
    unset = [
        (name, variable)
        for name, service in entries(normal, "services")
        for variable in unset_variables(source.name, name, service, source.consul)
    ]
    if unset:
        services, variables = (sorted(set(names)) for names in zip(*unset, strict=True))
        who = f"{services[0]} gets" if len(services) == 1 else f"{len(services)} services get"
        yield f"{who} no value for {names_in_short(variables)}; set it in `environment` of the stack"


def _long_starts(source: Source, normal: Mapping[str, Any]) -> Iterator[str]:
    for name, service in entries(normal, "services") if source.read_as else ():
        if is_routed(service) and needs_long_start(service, consumer_in(source.name, normal, name)):
            yield (
                f"a version of {name} that never gets healthy is stopped only after 30 minutes, because the "
                "service has data. Set `start_period` in its `healthcheck` to the time that its slowest start may take"
            )


def _check_declared(stack: str, normal: Mapping[str, Any]) -> Iterator[Finding]:
    """Apply the rules about services to the declared ones, which have no tasks."""
    swarm = Snapshot(declared_services(stack, normal))
    for service, consumer in zip(swarm.services, consumers_in(stack, normal), strict=True):
        name = service.name.removeprefix(f"{stack}_")
        facts = ServiceFacts(service, swarm, must_stop_first=consumer.stops_first, loose_data=_loose_data(consumer))
        yield from (_as_remark(stack, name, finding) for finding in check_service(facts))
        if pin_of(consumer.name) in consumer.written and consumer.obstacle:
            text = f"the label {PINNED} has no effect on {name} ({consumer.obstacle})"
            yield stack_note("pin-without-effect", stack, text)


def _loose_data(consumer: Consumer) -> Sequence[str]:
    return () if consumer.obstacle or any(map(ONE_HOST.match, consumer.constraints)) else consumer.other_data


def _as_remark(stack: str, name: str, finding: SwarmFinding) -> Finding:
    text, cure = f"{name} {finding.symptom}", finding.next_step()
    sentences = f"{text}. {cure[0].upper()}{cure[1:]}" if cure else text
    remark = stack_warning if finding.severity is Severity.WARNING else stack_note
    return replace(remark(finding.code, stack, sentences), severity=finding.severity)


def _ignores_restart(service: Mapping[str, Any]) -> bool:
    """Return True if `restart` is given without effect. Without `restart_policy`, Docker uses `on-failure`."""
    given = str(service.get("restart") or "")
    return bool(given) and ("restart_policy" in (service.get("deploy") or {}) or not given.startswith("on-failure"))
