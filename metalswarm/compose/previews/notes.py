"""Notes about Compose files: what Swarm ignores, and what must exist already."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from metalswarm.cluster.preview import names_in_short
from metalswarm.compose.consul import PREFIX_VARIABLE
from metalswarm.compose.deployment import IGNORED
from metalswarm.compose.services.stages import Dependencies
from metalswarm.compose.services.volumes import (
    ONE_HOST,
    PINNED,
    SEVERAL_REPLICAS,
    STAYS_WITH,
    UPDATE_KEYS,
    consumers_in,
    pin_of,
)
from metalswarm.compose.source import Source
from metalswarm.compose.syntax.document import entries

__all__ = ["SILENTLY", "find_notes"]

# `docker stack` has read the variables of `env_file`. Services reach each other's ports without `expose`.
_WITHOUT_EFFECT = ("env_file", "expose")
SILENTLY = ("tmpfs",)
"""Keys that Docker ignores without a word. Source: docker/cli, cli/compose/convert/service.go."""
_FIXED_ADDRESSES = ("ipv4_address", "ipv6_address")


def find_notes(source: Source, normal: Mapping[str, Any]) -> Iterator[str]:
    """Yield lines that begin with the name of the stack.

    :param normal: result of `docker stack config`.
    """
    ignored: dict[str, list[str]] = {}
    honoured = ("depends_on",) if Dependencies.of(source, normal).awaited_jobs else ()
    for name, service in (normal.get("services") or {}).items():
        joined = [each for each in (service.get("networks") or {}).values() if each]
        keys = ["restart"] if _ignores_restart(service) else []
        keys += [key for key in (*IGNORED, *SILENTLY) if key in service and key not in (*_WITHOUT_EFFECT, *honoured)]
        for key in (*keys, *(key for key in _FIXED_ADDRESSES if any(key in each for each in joined))):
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
        *_scattered_volumes(source.name, normal),
    )
    yield from (f"{source.name}: {note}" for note in notes)


def _unset_variables(source: Source, normal: Mapping[str, Any]) -> Iterator[str]:
    def is_filled_in(service: str, variable: str) -> bool:
        if source.consul and source.consul.covers(service):
            return variable in source.consul.variables(source.name)
        return variable == PREFIX_VARIABLE  # `lacks_access` decides about it

    unset = [
        (name, variable)
        for name, service in entries(normal, "services")
        for variable, value in (service.get("environment") or {}).items()
        if value is None and not is_filled_in(name, variable)
    ]
    if unset:
        services, variables = (sorted(set(names)) for names in zip(*unset, strict=True))
        who = f"{services[0]} gets" if len(services) == 1 else f"{len(services)} services get"
        yield f"{who} no value for {names_in_short(variables)}; set it in `environment` of the stack"


def _scattered_volumes(stack: str, normal: Mapping[str, Any]) -> Iterator[str]:
    """Name the replicas that mount the volume of a bound service, and do not stay with it."""
    consumers = list(consumers_in(stack, normal))
    bound = {volume for consumer in consumers if consumer.is_bindable for volume in consumer.written}
    for (name, service), consumer in zip((normal.get("services") or {}).items(), consumers, strict=True):
        shared = sorted(bound.intersection(consumer.volumes))
        is_decided = STAYS_WITH in ((service.get("deploy") or {}).get("labels") or {})
        if shared and consumer.obstacle == SEVERAL_REPLICAS and not is_decided:
            yield (
                f"the replicas of {name} get a separate volume {shared[0]} on each host. To share one, add "
                f"`{STAYS_WITH}: {shared[0]}` to its `deploy.labels`"
            )


def _data_notes(stack: str, normal: Mapping[str, Any]) -> Iterator[str]:
    for (name, service), one in zip((normal.get("services") or {}).items(), consumers_in(stack, normal), strict=True):
        deploy = service.get("deploy") or {}
        if one.stops_first and any((deploy.get(key) or {}).get("order") == "start-first" for key in UPDATE_KEYS):
            yield f"{name} is updated stop-first, not start-first, so that two containers never write its data at once"
        paths = [what for what in one.other_data if not what.startswith("anonymous")]
        labels = {**(service.get("labels") or {}), **(deploy.get("labels") or {})}
        is_decided = labels.get(PINNED) in ("true", "false")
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
