"""The restore of the directories that a pin stands for. `features/backups/pins.sh` has the host's part."""

from collections.abc import Collection
from typing import Any

from metalswarm.advice import restart_docker
from metalswarm.compose.services.volumes import is_system_path, pin_of
from metalswarm.context import Context
from metalswarm.docker.api import DockerApi
from metalswarm.host.connection import connect_quietly
from metalswarm.model.labels import SERVICE_LABEL
from metalswarm.volumes.backups.repositories import BACKUP, run_job
from metalswarm.volumes.decisions.mounts import is_within, pinned_directories, with_devices
from metalswarm.volumes.records.hosts import RunNotes
from metalswarm.volumes.records.record import Record
from metalswarm.volumes.stock.census_spec import Copy
from metalswarm.volumes.stock.copies import read_stock
from metalswarm.wait import Pending, wait_until


class Pin:
    """The directories of a pinned service on one host."""

    def __init__(self, record: Record, host: str, name: str) -> None:
        ctx, seen = record.ctx, record.look()
        backups = ctx.fleet.clusters[record.cluster].backup.volumes
        mounts = [mount for service in seen.services if pin_of(service.name) == name for mount in service.mounts]
        self._ctx, self._host, self._name = ctx, host, name
        self._is_home = seen.bindings[name].host == host
        self._devices = read_stock(ctx, ctx.access(host)).devices
        self.paths = pinned_directories(with_devices(mounts, self._devices), backups.excluded if backups else ())

    def writers(self) -> set[str]:
        """Return the names of the services and containers that can write one of the directories now."""
        with DockerApi(connect_quietly(self._ctx, self._host)) as api:
            return {
                (container.get("Labels") or {}).get(SERVICE_LABEL) or container["Names"][0].removeprefix("/")
                for container in api.containers()
                if any(map(self._is_written_through, container.get("Mounts") or ()))
            }

    def await_unused(self, seconds: float) -> None:
        def probe() -> bool | Pending:
            writers = sorted(self.writers())
            return Pending(f"still running: {', '.join(writers)}") if writers else True

        wait_until(
            f"no container writes to the directories of {self._name}",
            probe,
            deadline=self._ctx.run.deadline(seconds),
            next_step=restart_docker(self._host),
            host=self._host,
        )

    def plan_exchange(self, directory: str) -> None:
        """Check that a copy can replace the directories. On a new host, files in them belong to something else."""
        ctx, host = self._ctx, self._host
        lacking = BACKUP.run(
            connect_quietly(ctx, host),
            *("plan_exchange", self._name, directory, "replace" if self._is_home else "fill", *self.paths),
            what=f"cannot restore the directories of {self._name}",
            next_step=f"correct that on {host}, and run the same command again",
            timeout=ctx.fleet.deadlines.move,
        )
        for path in lacking.splitlines():
            warning = f"{host}: {path} is not restored, because this copy of {self._name} does not have it"
            ctx.run.progress(warning)
            ctx.shared(RunNotes).warn(warning)

    def _is_written_through(self, mount: dict[str, Any]) -> bool:
        source = self._devices.get(mount["Name"]) if mount.get("Name") else mount.get("Source")
        if not (source and mount.get("RW")) or is_system_path(source):
            return False
        return any(is_within(source, path) or is_within(path, source) for path in self.paths)


def exchange_directories(ctx: Context, copies: Collection[Copy]) -> None:
    """Put the files of these copies of pins in place. `_data` of each pin gets the files that they replace."""
    for host in sorted({copy.host for copy in copies}):
        sources = sorted(f"{copy.volume}/{copy.directory}" for copy in copies if copy.host == host)
        ctx.run.progress(f"{host}: replacing the files of pinned directories")
        run_job(
            ctx,
            connect_quietly(ctx, host),
            "exchange",
            *sources,
            what="cannot replace the files of pinned directories",
            unit="exchange",
        )
