"""Contents of a swarm: services, secrets and configs, by name."""

from collections.abc import Iterable, Mapping
from datetime import UTC, datetime

from metalswarm.cluster.dissolving import SwarmContents
from metalswarm.cluster.timer_records import is_record
from metalswarm.compose.syntax.names import HTTPS
from metalswarm.context import Context
from metalswarm.docker.api import DockerApi
from metalswarm.errors import Cancelled, MetalError
from metalswarm.model.entries import Entry, part
from metalswarm.model.labels import NAMESPACE, OWNER_LABEL
from metalswarm.swarm.managers import ReachableManagers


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
    labels = [service.labels for service in api.services()]
    labels += map(_labels, (*api.secrets(), *_users_configs(api)))
    return all(has_proxy and own.get(OWNER_LABEL) and own.get(NAMESPACE) == HTTPS for own in labels)


def _read(api: DockerApi, owner: str) -> SwarmContents:
    services, secrets, configs = api.services(), api.secrets(), _users_configs(api)
    volumes = {mount.source for service in services for mount in service.mounts if mount.kind == "volume"} - {""}
    deployed = [service.name for service in services if service.owner == owner]
    deployed += _names(entry for entry in (*secrets, *configs) if _labels(entry).get(OWNER_LABEL) == owner)
    return SwarmContents(
        seen=datetime.now(UTC).strftime("%Y-%m-%d %H:%M UTC"),
        names={
            "service": tuple(sorted(service.name for service in services)),
            "volume": tuple(sorted(volumes)),
            "secret": _names(secrets),
            "config": _names(configs),
        },
        deployed=tuple(sorted(deployed)),
    )


def _users_configs(api: DockerApi) -> list[Entry]:
    return [config for config in api.configs() if not is_record(config)]


def _names(secrets_or_configs: Iterable[Entry]) -> tuple[str, ...]:
    return tuple(sorted(str(entry["Spec"]["Name"]) for entry in secrets_or_configs))


def _labels(secret_or_config: Entry) -> Mapping[str, str]:
    return part(secret_or_config, "Spec", "Labels")
