"""Stand-in for the script of metalswarm/features/backups. A repository is one file of its keeper."""

from __future__ import annotations

import json
import re
from collections.abc import Collection
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from metalswarm.ssh.session import Completed
from metalswarm.volumes.repositories import FOLDER
from tests.simulator.hosts import DATA, Directory, Host
from tests.simulator.swarm import EPOCH

if TYPE_CHECKING:
    from tests.simulator.connections import Ssh
    from tests.simulator.world import World

REPOSITORY, _SETTINGS = "/var/lib/metalswarm-backup/repository", f"{FOLDER}/settings"


def _places(world: World, host: Host) -> dict[str, Host]:
    """Return the keepers in the settings of a host that it can reach."""
    keepers = (world.hosts[name] for name in re.findall(r"\[(n\d+)\]=", host.files.get(_SETTINGS, b"").decode()))
    return {one.name: one for one in keepers if host.reachable and one.reachable and REPOSITORY in one.files}


def save(world: World, host: Host, volumes: Collection[str]) -> bool:
    """Back up the marked copies, as the timer does."""
    keepers = [one for one in _places(world, host).values() if one is not host and host.running]
    time = f"{datetime.fromtimestamp(EPOCH + int(world.clock.now), UTC):%Y-%m-%dT%H:%M:%SZ}"
    for volume in volumes:
        data = host.volumes.get(volume, {}).get(DATA)
        for keeper in keepers if data and "lineage" in data.marker else ():
            series = json.loads(data.marker)["lineage"][-1].partition(".")[0]
            entry = {"id": world.new_id("snapshot"), "hostname": f"{volume}.{series}", "time": time}
            entry |= {"paths": [f"/{volume}/staging"], "rows": hex(data.rows)}
            keeper.files[REPOSITORY] = json.dumps([*json.loads(keeper.files[REPOSITORY]), entry]).encode()
            world.log(f"{host.name}: {volume} is backed up to {keeper.name} at {time}")
    return bool(keepers)


def run(ssh: Ssh, words: list[str]) -> Completed:
    world, host, output = ssh.world, ssh.host, ""
    refused = Completed(1, "", "connection refused")
    if _SETTINGS not in host.files:
        return Completed(127, "", "No such file or directory")
    match words:
        case ["observe"]:
            output = "" if host.files.get(f"{FOLDER}/applied") == host.files[_SETTINGS] else "setup has not finished"
        case ["open"]:
            host.files.setdefault(REPOSITORY, b"[]")
        case ["start"]:
            ssh.write(f"{FOLDER}/applied", host.files[_SETTINGS], mode=0o600)
        case ["remove"]:
            host.files = {path: text for path, text in host.files.items() if not path.startswith(FOLDER)}
        case ["attempts"]:
            output = "".join(f"{volume} {EPOCH} \n" for volume in host.volumes)
        case "list", place:
            if place not in _places(world, host):
                return refused
            output = world.hosts[place].files[REPOSITORY].decode()
        case "job", _, _, "now", *volumes:
            if not save(world, host, volumes):
                return refused
        case "job", _, _, "fetch", volume, place, id_, name:
            with ssh.change(f"restore {volume} from {place}", engine=True):
                host.volumes[volume].pop(name, None)
                if place not in _places(world, host):
                    return refused
                (entry,) = (one for one in json.loads(world.hosts[place].files[REPOSITORY]) if one["id"] == id_)
                directory = Directory(int(entry["rows"], 16), world.clock.now)
                if directory.size > host.free:
                    return Completed(1, "", "less than 2GiB are free")
                host.volumes[volume][name] = directory
                world.ledger.note_restore(volume, entry["time"], directory)
        case ("plan_exchange", *_) | ("job", _, _, "exchange", *_):
            pass  # bind mounts have no rows here
        case _:
            raise NotImplementedError(f"the simulator has no backup command {words}")
    return Completed(0, output, "")
