"""Defaults that a running service gets only when its tasks are replaced anyway, so that an upgrade restarts nothing.

They are in no digest and no plan. :mod:`metalswarm.deployment.late_defaults` decides which services get them.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from metalswarm.compose.services.routes import is_routed
from metalswarm.compose.services.safe_updates import is_meant_to_end

_Settings = Mapping[str, Any]


@dataclass(frozen=True)
class Default:
    """A duration.

    :ivar key: its path in a service of a Compose file.
    :ivar field: its path in the API's specification of a service.
    :ivar engine: first major version of Docker Engine that honours it in a swarm.
    """

    key: tuple[str, ...]
    field: tuple[str, ...]
    seconds: int
    engine: int = 0


_CONTAINER = ("TaskTemplate", "ContainerSpec")
GRACE = Default(("stop_grace_period",), (*_CONTAINER, "StopGracePeriod"), 30)
# API 1.44 has the field, but the first versions of Docker 25 do not pass it on to a task.
START_INTERVAL = Default(("healthcheck", "start_interval"), (*_CONTAINER, "Healthcheck", "StartInterval"), 1, 26)
# Without it, Swarm ignores the failure of a task after 5 s, whatever the delay is.
MONITOR = Default(("deploy", "update_config", "monitor"), ("UpdateConfig", "Monitor"), 10)
# Time for the proxies to learn of one replacement before the next begins. Swarm also waits after the last task.
SHORT_DELAY = Default(("deploy", "update_config", "delay"), ("UpdateConfig", "Delay"), 2)


@dataclass(frozen=True)
class LateDefaults:
    """The defaults of one service.

    :ivar unset: the defaults for which its file has no value.
    :ivar wanted: the ones among them that suit the service.
    """

    unset: Sequence[Default] = ()
    wanted: Sequence[Default] = ()


def find_late_defaults(written: _Settings, filled: _Settings, *, safe_updates: bool) -> LateDefaults:
    """Return the defaults of a service.

    :param written, filled: the service before and after the key `safe_updates` was applied.
    """
    if is_meant_to_end(written):
        return LateDefaults()
    known = [GRACE, START_INTERVAL, *((MONITOR, SHORT_DELAY) if safe_updates else ())]
    unset = [default for default in known if value_at(written, default.key) is None]
    return LateDefaults(unset, [default for default in _suitable(filled) if default in unset])


def _suitable(service: _Settings) -> Iterator[Default]:
    check, deploy = service.get("healthcheck") or {}, service.get("deploy") or {}
    is_checked = bool(check) and not check.get("disable") and check.get("test") != ["NONE"]
    starts_first = value_at(deploy, ("update_config", "order")) == "start-first"
    if is_routed(service):
        yield GRACE
    # Not for a database, whose check may pass for a moment while its image still creates the data.
    if is_checked and check.get("start_period", "0s") != "0s" and (is_routed(service) or starts_first):
        yield START_INTERVAL
    yield MONITOR
    has_one_task = deploy.get("mode") != "global" and int(deploy.get("replicas", 1)) == 1
    if has_one_task or (is_routed(service) and is_checked and check.get("test")):
        yield SHORT_DELAY


def value_at(settings: _Settings, path: Sequence[str]) -> Any:
    """Return a value in nested maps, or None."""
    value: Any = settings
    for key in path:
        value = (value or {}).get(key)
    return value


def with_defaults(service: _Settings, defaults: Iterable[Default]) -> _Settings:
    for default in defaults:
        service = _with_value(service, default.key, f"{default.seconds}s")
    return service


def _with_value(settings: _Settings, path: Sequence[str], value: str) -> _Settings:
    key, *below = path
    return {**settings, key: _with_value(settings.get(key) or {}, below, value) if below else value}
