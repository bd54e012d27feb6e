"""The key `backup` of a cluster as the user writes it, and the choice of the keepers where it names none."""

import re
from collections.abc import Mapping
from typing import Annotated, Any

from pydantic import Field

from metalswarm.settings.models.inventory_model import Model
from metalswarm.settings.sections.swarm import BackupSpec
from metalswarm.settings.sections.volume_backups import PERIODS, VolumeBackups
from metalswarm.settings.spec import ClusterSpec, HostSpec
from metalswarm.settings.values.fields import Duration, Flag, HostKey, Line, Port, Positive, Profile, Size, is_name
from metalswarm.settings.values.rules import Rules, problem

_NONE = "none"
_URL = r"((s3|rest):https?://|sftp://\w[\w.-]*@)(\w[\w.-]*|\[[0-9a-f:]+\])(:\d{1,5})?/[\w./~-]*"
_NAME = r"[A-Za-z0-9][\w.-]*"
_TEXTS = {"anyOf": [{"type": "string"}, {"type": "array", "items": {"type": "string"}, "minItems": 1}]}


def _places(value: Any) -> Any:
    places = value if isinstance(value, list | tuple) else [value]
    are_hosts = all(isinstance(one, str) and is_name(one) for one in places) and len({*places}) == len(places) > 0
    if are_hosts or (len(places) == 1 and re.fullmatch(_URL, str(places[0]))):
        return places
    urls = "s3:https://SERVER/BUCKET, rest:https://SERVER/PATH or sftp://USER@SERVER//PATH"
    allowed = f"a list of different hosts, or one URL without a password: {urls}"
    raise problem("is not a place for backups", allowed, shown="@" not in str(value))


def _schedule(value: str) -> str:
    if not (value in PERIODS or re.fullmatch(r"[1-9][0-9]{0,2}[mh]", value)):
        raise problem("is not a schedule", f"{', '.join(PERIODS)}, or an interval like 15m or 6h")
    return value


def _excluded(value: str) -> str:
    if not re.fullmatch(rf"{_NAME}|({_NAME}:)?(/[^/\n]+)+/?", value):
        allowed = "a name in Docker like shop_data, a host's path like /srv/cache, or a mount like shop_db:/tmp"
        raise problem("is not a volume or a path", allowed)
    return value


def _dumps(given: Mapping[str, str]) -> Mapping[str, str]:
    volumes = {key.partition("/")[0] for key in given if re.fullmatch(f"{_NAME}(/{_NAME})*", key)}
    if len(volumes) < len(given):
        raise problem(f"has the keys {', '.join(given)}", "one for each volume, like shop_data or shop_data/pgdata")
    return given


class VolumeBackupsModel(Model):
    """Scheduled backups of the bound volumes, with restic.

    :ivar to: hosts that keep the backups, or the URL of a restic repository; default: the first manager and the first
        worker.
    :ivar schedule: `hourly`, `daily`, `weekly`, or an interval like `15m`. Days begin at midnight UTC, weeks on
        Thursday.
    :ivar keep: days for which one backup a day is kept. All of the last two days are kept.
    :ivar prune: delete older backups; false for a URL that is append-only.
    :ivar max_pause: longest pause of a volume's containers, in seconds.
    :ivar dump: by volume, a command for its container that prints its files as a tar archive, without a pause.
    :ivar exclude: volumes, paths of hosts, and SERVICE:PATH of anonymous volumes that need no backup.
    :ivar reserve: bytes of disk space that backups and restores leave free; default: 2 GiB, and for backups more on a
        large disk.
    :ivar port: TCP port at which the keepers accept backups.
    :ivar credentials: profile of the secret with the login for the URL.
    :ivar host_key: public key of the SFTP server.
    """

    to: Annotated[tuple[str, ...], Rules(before=_places, schema=_TEXTS)] = ()
    schedule: Annotated[str, Rules(_schedule)] = "hourly"
    keep: Positive = 30
    prune: Flag = True
    max_pause: Duration = 5
    dump: Annotated[Mapping[str, Line], Rules(_dumps)] = Field(default_factory=dict)
    exclude: tuple[Annotated[str, Rules(_excluded)], ...] = ()
    reserve: Size | None = None
    port: Port = 8477
    credentials: Profile | None = None
    host_key: HostKey | None = None


def _map_or_none(value: Any) -> Any:
    if value is None:
        return {}
    if not (value == _NONE or isinstance(value, Mapping)):
        raise problem("is not a setting for backups", f"a map like {{exclude: [shop_cache]}}, or {_NONE}")
    return None if value == _NONE else value


def _offer_none(schema: dict[str, Any]) -> None:
    schema["anyOf"].insert(1, {"const": _NONE})


class BackupModel(Model):
    """Backups of the cluster's state and of its volumes.

    :ivar automatic: back up the cluster's state: with the volumes, and into `folder` before a change that removes or
        reinstalls a manager or Consul server.
    :ivar folder: folder for the files of the cluster's state; default: `backups/<project>.<stack>` in the data folder.
    :ivar keep: number of backups to keep in that folder.
    :ivar volumes: scheduled backups of the bound volumes and the cluster's state, or `none`; default: hourly.
    """

    automatic: bool = True
    folder: str | None = None
    keep: Positive = 10
    volumes: Annotated[VolumeBackupsModel | None, Rules(before=_map_or_none)] = Field(
        default_factory=VolumeBackupsModel, json_schema_extra=_offer_none
    )


def resolve_backup(model: BackupModel, cluster: ClusterSpec, hosts: Mapping[str, HostSpec]) -> BackupSpec:
    """Only Docker stacks bind volumes, so a cluster without any has nothing to back up but its state."""
    volumes, has_data = None, cluster.stacks or cluster.workloads or cluster.manager.portainer  # the proxy has none
    if (wanted := model.volumes) and (model.automatic or has_data or "volumes" in model.model_fields_set):
        values = {name: value for name, value in wanted if value is not None}
        values["to"] = wanted.to or choose_keepers(cluster, hosts)
        volumes = VolumeBackups(**values, chosen=not wanted.to, scales_reserve=wanted.reserve is None)
    return BackupSpec(model.automatic, model.folder, model.keep, volumes)


def choose_keepers(cluster: ClusterSpec, hosts: Mapping[str, HostSpec]) -> tuple[str, ...]:
    """Return a manager and a worker, so that the backups outlast the loss of all managers.

    New hosts usually come last in both orders, so they change nothing. Neither does a hold, which is temporary.
    """
    managers = [name for name in cluster.managers if not hosts[name].given_up]
    workers = sorted((name for name in cluster.workers if not hosts[name].given_up), key=lambda name: (len(name), name))
    return (*managers[:1], *workers, *managers[1:])[:2] or cluster.managers[:1]
