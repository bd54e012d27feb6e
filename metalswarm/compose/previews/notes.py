"""Notes about Compose files: what Swarm ignores, and what must exist already."""

from collections.abc import Iterator, Mapping
from typing import Any

from metalswarm.cluster.preview import names_in_short
from metalswarm.compose.consul import unset_variables
from metalswarm.compose.deployment import IGNORED
from metalswarm.compose.services.routes import is_routed
from metalswarm.compose.services.safe_updates import needs_long_start
from metalswarm.compose.services.stages import Dependencies
from metalswarm.compose.services.volumes import ONE_HOST, consumer_in, consumers_in, pin_of
from metalswarm.compose.source import Source
from metalswarm.compose.syntax.document import entries
from metalswarm.compose.syntax.service import declared_service
from metalswarm.model.labels import PINNED

# `docker stack` has read the variables of `env_file`. Services reach each other's ports without `expose`.
_WITHOUT_EFFECT = ("env_file", "expose")
SILENTLY = ("tmpfs",)
"""Keys that Docker ignores without a word. Source: docker/cli, cli/compose/convert/service.go."""


def find_notes(source: Source, normal: Mapping[str, Any]) -> Iterator[str]:
    """Yield lines that begin with the name of the stack.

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
        yield f"{source.name}: Swarm ignores {' and '.join(filter(None, (', '.join(each[:-1]), each[-1])))}"
    for kind in ("secrets", "configs"):
        for name, entry in (normal.get(kind) or {}).items():
            if entry.get("external") and name not in source.secrets:
                known = entry.get("name", name)
                yield f"{source.name}: {kind.removesuffix('s')} {known} is external, so it must exist in the swarm"
    notes = (
        *_unset_variables(source, normal),
        *_data_notes(source.name, normal),
        *_long_starts(source, normal),
    )
    yield from (f"{source.name}: {note}" for note in notes)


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


def _data_notes(stack: str, normal: Mapping[str, Any]) -> Iterator[str]:
    for (name, service), one in zip((normal.get("services") or {}).items(), consumers_in(stack, normal), strict=True):
        declared = declared_service(name, service)
        if one.stops_first and (declared.starts_first or declared.rollback_starts_first):
            yield f"{name} is updated stop-first, not start-first, so that two containers never write its data at once"
        paths = one.other_data
        is_decided = declared.all_labels.get(PINNED) in ("true", "false")
        if pin_of(one.name) in one.written and one.obstacle:
            yield f"the label {PINNED} has no effect on {name} ({one.obstacle})"
        elif paths and not (one.obstacle or is_decided or any(map(ONE_HOST.match, one.constraints))):
            yield (
                f"{name} can start on another host, without the data of its {' and '.join(paths)}. To keep it on its "
                f'host, add `{PINNED}: "true"` to its `deploy.labels`'
            )


def _ignores_restart(service: Mapping[str, Any]) -> bool:
    """Return True if `restart` is given without effect. Without `restart_policy`, Docker uses `on-failure`."""
    given = str(service.get("restart") or "")
    return bool(given) and ("restart_policy" in (service.get("deploy") or {}) or not given.startswith("on-failure"))
