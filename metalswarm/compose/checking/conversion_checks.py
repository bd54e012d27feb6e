"""Refusals of values that `docker stack config` accepts, but the conversion to a service does not.

Sources of the rules: docker/cli, cli/compose/convert; moby, daemon/cluster/convert.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from fractions import Fraction
from typing import Any

from metalswarm.compose.checked import CheckedService

_CHOICES: Mapping[tuple[str, ...], Sequence[str]] = {
    ("mode",): ("replicated", "global", "replicated-job", "global-job"),
    ("restart_policy", "condition"): ("none", "on-failure", "any"),
    ("update_config", "failure_action"): ("pause", "continue", "rollback"),
    ("rollback_config", "failure_action"): ("pause", "continue", "rollback"),
}
_MOUNTS = ("volume", "bind", "tmpfs", "npipe", "cluster", "image")
_RESTART = re.compile(r"(no|always|unless-stopped|on-failure|)(:\+?\d*)?", re.ASCII)
_NUMBER = re.compile(r"[+-]?(\d+/[1-9]\d*|(\d+\.?\d*|\.\d+)([eE][+-]?\d{1,2})?)", re.ASCII)


def check_conversion(service: CheckedService) -> None:
    """Check the values of a service that Docker first reads when it deploys it."""
    settings, deploy = service.settings, service.deploy
    for path, choices in _CHOICES.items():
        value = (deploy.get(path[0]) or {}).get(path[1]) if path[1:] else deploy.get(path[0])
        if value and value not in choices:
            service.refuse(("deploy", *path), "is unknown to Docker", ", ".join(choices), value=value)
    if str(mode := deploy.get("endpoint_mode") or "vip").lower() not in ("vip", "dnsrr"):
        service.refuse(("deploy", "endpoint_mode"), "is unknown to Docker", "vip, dnsrr", value=mode)
    for kind, amount in (deploy.get("resources") or {}).items():
        if (cpus := (amount or {}).get("cpus")) and not _is_cpus(str(cpus)):
            allowed = "a number like 0.5, with at most 9 decimal places"
            service.refuse(("deploy", "resources", kind, "cpus"), "is not a number of CPUs", allowed, value=cpus)
    if "restart_policy" not in deploy and not _RESTART.fullmatch(restart := str(settings.get("restart") or "")):
        service.refuse(
            ("restart",), "is unknown to Docker", "no, always, unless-stopped, on-failure[:N]", value=restart
        )
    health = settings.get("healthcheck") or {}
    if health.get("disable") and health.get("test"):
        service.refuse(("healthcheck",), "has both `test` and `disable`", "one of the two")
    credentials = settings.get("credential_spec") or {}
    if len([kind for kind, value in credentials.items() if value]) > 1:
        service.refuse(("credential_spec",), "has several sources", "one of config, file, registry")
    if (config := credentials.get("config")) and config not in (service.stack.normal.get("configs") or {}):
        service.refuse(("credential_spec", "config"), "is not defined in the file", "a name in `configs`", value=config)
    for mount in settings.get("volumes") or ():
        for what, allowed in _mount_faults(mount):
            service.refuse(("volumes",), what, allowed, value=mount.get("target"))


def has_valid_cpus(service: Mapping[str, Any]) -> bool:
    """Return True if the CPUs of a service in a normal form are numbers."""
    amounts = ((service.get("deploy") or {}).get("resources") or {}).values()
    return all(_is_cpus(str((amount or {}).get("cpus") or 0)) for amount in amounts)


def _is_cpus(text: str) -> bool:
    return bool(_NUMBER.fullmatch(text)) and (Fraction(text) * 10**9).denominator == 1


def _mount_faults(mount: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    kind = mount.get("type") or "volume"
    if kind not in _MOUNTS:
        yield f"has the unknown type {kind}", ", ".join(_MOUNTS)
        return
    if kind == "tmpfs" and mount.get("source"):
        yield "has the type tmpfs and a source", "no source"
    if kind not in ("tmpfs", "volume") and not mount.get("source"):
        yield f"has the type {kind} and no source", "a source"
    for other in (other for other in _MOUNTS if other != kind and other in mount):
        yield f"has the type {kind} and options for {other}", "options of its own type"
