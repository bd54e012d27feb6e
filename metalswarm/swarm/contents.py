"""Contents of a swarm: services, secrets and configs, by name."""

from collections.abc import Iterable, Mapping
from datetime import UTC, datetime
from typing import Any

from metalswarm.cluster.dissolving import SwarmContents
from metalswarm.cluster.timer_records import is_record
from metalswarm.compose.syntax.names import HTTPS
from metalswarm.context import Context
from metalswarm.docker.api import DockerApi
from metalswarm.errors import Cancelled, MetalError
from metalswarm.swarm.managers import ReachableManagers
from metalswarm.swarm.spec import NAMESPACE, OWNER_LABEL


def observe_contents(ctx: Context) -> dict[str, SwarmContents]:
    """Read the contents of each cluster, by id. Leaves out clusters of which no manager answers."""
    found = {}
    for cluster in ctx.fleet.clusters:
        try:
            with ReachableManagers(ctx, cluster).open(None) as manager:
                if manager:
                    found[cluster] = _read(manager[0], ctx.fleet.owner)
        except Cancelled:
            raise
        except MetalError:
            continue
    return found


def is_empty(api: DockerApi, *, has_proxy: bool = False) -> bool:
    """Return True if the swarm has no services, secrets or configs.

    :param has_proxy: the cluster has `https`. Its proxy does not count, because every update can create it again.
    """
    entries = (*api.services(), *api.secrets(), *(config for config in api.configs() if not is_record(config)))
    return all(has_proxy and _is_of_proxy(entry) for entry in entries)


def _is_of_proxy(entry: Mapping[str, Any]) -> bool:
    return bool(_owner(entry)) and entry["Spec"]["Labels"].get(NAMESPACE) == HTTPS


def _read(api: DockerApi, owner: str) -> SwarmContents:
    services, secrets = api.services(), api.secrets()
    configs = [config for config in api.configs() if not is_record(config)]
    volumes = {
        str(mount["Source"])
        for service in services
        for mount in service["Spec"]["TaskTemplate"]["ContainerSpec"].get("Mounts") or ()
        if mount.get("Type") == "volume" and mount.get("Source")
    }
    return SwarmContents(
        seen=datetime.now(UTC).strftime("%Y-%m-%d %H:%M UTC"),
        names={
            "service": _names(services),
            "volume": tuple(sorted(volumes)),
            "secret": _names(secrets),
            "config": _names(configs),
        },
        deployed=_names(each for each in (*services, *secrets, *configs) if _owner(each) == owner),
    )


def _names(entries: Iterable[Mapping[str, Any]]) -> tuple[str, ...]:
    return tuple(sorted(str(entry["Spec"]["Name"]) for entry in entries))


def _owner(entry: Mapping[str, Any]) -> str:
    return str((entry["Spec"].get("Labels") or {}).get(OWNER_LABEL, ""))
