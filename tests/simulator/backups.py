"""Stand-in for the script of metalswarm/features/backups. A repository is one file of its keeper."""

import json
import re
from collections.abc import Collection
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from metalswarm.ssh.session import Completed
from metalswarm.volumes.backups.backup_paths import FOLDER, REPOSITORY, STATE
from tests.simulator.hosts import DATA, MIB, Directory, Host
from tests.simulator.swarm import EPOCH

if TYPE_CHECKING:
    from tests.simulator.connections import Ssh
    from tests.simulator.world import World

_SETTINGS, _APPLIED, _LACKS = f"{FOLDER}/settings", f"{FOLDER}/applied", f"{STATE}/lacks"
_RESERVE = 20 * MIB


def _places(world: World, host: Host, settings: str = _SETTINGS) -> dict[str, Host]:
    """Return the keepers in the settings of a host that it can reach. The fault `backup-port` shuts other hosts out."""
    keepers = (world.hosts[name] for name in _keepers(host, settings))
    admitting = (keeper for keeper in keepers if keeper is host or "backup-port" not in keeper.faults)
    return {keeper.name: keeper for keeper in admitting if host.reachable and _serves(keeper)}


def _keepers(host: Host, settings: str) -> list[str]:
    return re.findall(r"\[(n\d+)\]=", host.files.get(settings, b"").decode())


def _serves(host: Host) -> bool:
    return host.reachable and REPOSITORY in host.files and host.name in _keepers(host, _APPLIED)


def _copy(world: World, source: Host, target: Host, ids: bytes) -> bool:
    """Copy snapshots like restic, which gives them new IDs, and takes all of them if none is named."""
    if target.free < _RESERVE:
        return False
    entries = json.loads(target.files[REPOSITORY])
    for entry in json.loads(source.files[REPOSITORY]):
        original = entry.get("original", entry["id"])
        is_named = not ids or entry["id"] in ids.decode().split()
        if is_named and all(original != kept.get("original", kept["id"]) for kept in entries):
            entries.append(entry | {"id": world.new_id("snapshot"), "original": original})
    target.files[REPOSITORY] = json.dumps(entries).encode()
    return True


def _fill(world: World, host: Host) -> str:
    """Get the backups that a keeper lacks, and return the error."""
    places, error = _places(world, host), ""
    for keeper in _keepers(host, _SETTINGS):
        ids = host.files.get(f"{_LACKS}/{keeper}")
        if ids is None or not (ids or keeper in places):
            continue
        if keeper in places and _copy(world, places[keeper], host, ids):
            del host.files[f"{_LACKS}/{keeper}"]
        else:
            error = f"it lacks the earlier backups of {keeper}"
    host.files[f"{_LACKS}/.error"] = error.encode()
    return error


def maintain(world: World, host: Host) -> None:
    """Do the hourly work of a keeper."""
    if _serves(host):
        _fill(world, host)


def run_staged(ssh: Ssh, folder: str, words: list[str]) -> Completed:
    """Run a temporary copy of the script."""
    world, host = ssh.world, ssh.host
    match words:
        case ["holdings"]:
            return Completed(0, host.files[REPOSITORY].decode(), "")
        case "job", _, _, "send", place:
            with ssh.change(f"copy backups to {place}"):
                target = _places(world, host, f"{folder}/settings").get(place)
                if target and _copy(world, host, target, host.files[f"{folder}/snapshots"]):
                    return Completed(0, "", "")
                return Completed(1, "", "unable to create lock in backend")
    raise NotImplementedError(f"the simulator has no backup command {words}")


def save(world: World, host: Host, volumes: Collection[str]) -> bool:
    """Back up the marked copies, as the timer does."""
    maintain(world, host)
    at_home = b"\nchosen=yes\n" in host.files.get(_SETTINGS, b"")
    keepers = [one for one in _places(world, host).values() if (at_home or one is not host) and host.running]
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
            host.files[f"{REPOSITORY}/config"] = b"config"
        case ["start"]:
            ssh.write(f"{FOLDER}/applied", host.files[_SETTINGS], mode=0o600)
        case "discard", _:
            pass  # a backup stages no copy here
        case "remove", _:
            host.files = {path: text for path, text in host.files.items() if not path.startswith((FOLDER, _LACKS))}
        case ["state_error"]:
            pass  # the swarm's state is in no file here
        case ["attempts"]:
            output = "".join(f"{volume} {EPOCH} \n" for volume in host.volumes)
        case "list", place:
            if place not in _places(world, host):
                return refused
            output = world.hosts[place].files[REPOSITORY].decode()
            output += "\n" + host.files.get(f"{_LACKS}/.error", b"").decode()
        case "job", _, _, "probe", place:
            if place not in _places(world, host):
                return refused
        case "job", _, _, "fill":
            with ssh.change("copy backups from the other keepers"):
                if error := _fill(world, host):
                    return Completed(1, "", error)
        case ["fill_later"]:
            maintain(world, host)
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
