"""Stand-ins for the scripts of metalswarm/volumes/stock/copies.py, and for rsync."""

from typing import TYPE_CHECKING, Any

from tests.simulator.hosts import ANONYMOUS_LENGTH, DATA, Directory, Host
from tests.simulator.swarm import EPOCH

if TYPE_CHECKING:
    from tests.simulator.connections import Ssh


def run_script(ssh: Ssh, title: str, args: tuple[str, ...], stdin: str | None) -> str:
    """Return the output of a script, which is known by the comment in its first line."""
    host = ssh.host
    match title:
        case "list the copies of volumes":
            return _stock(host)
        case "measure or change a volume":
            return _volume_command(ssh, args[0].replace("_", " "), args[1:], stdin)
        case "delete or reuse the volumes that a stack has left":
            return _change_leftovers(ssh, args[0], args[2:], stdin)
        case "end a move":
            return ""
    raise NotImplementedError(f"the simulator has no script {title!r}")


def _volume_command(ssh: Ssh, verb: str, args: tuple[str, ...], stdin: str | None) -> str:
    if verb == "measure":
        directory = ssh.host.volumes.get(args[0], {}).get(args[1].rpartition("/")[2])
        if directory is None:
            raise ssh.failed("du: No such file or directory")
        return f"size {directory.size}\nwritten {EPOCH + int(directory.written)}"
    if verb == "free":
        ssh.check(engine=True)
        return str(ssh.host.free)
    with ssh.change(" ".join((verb, *args[:3], stdin or "")), engine=True):
        return _change(ssh, verb, args[0], args[1:], stdin)


def _change_leftovers(ssh: Ssh, verb: str, args: tuple[str, ...], stdin: str | None) -> str:
    volumes = ssh.host.volumes
    with ssh.change(" ".join((verb, *args)), engine=verb == "remove"):
        if verb == "reuse":
            copies = volumes[args[0]]
            copies[DATA] = copies.pop(args[1])
            copies[DATA].marker = stdin
        else:
            for name in args:
                del volumes[name]
                ssh.host.volume_options.pop(name, None)
    return ""


def _stock(host: Host) -> str:
    lines = ["swarm yes"] if host.swarm else []
    for volume, found in sorted(host.volumes.items()):
        if len(volume) == ANONYMOUS_LENGTH:
            lines += [] if DATA in found else [f"taken {volume}"]
            continue
        lines += [f"remote {volume}"] if host.volume_options.get(volume) else []
        lines += [] if DATA in found else [f"closed {volume}"]
        lines += [
            f"copy {volume}/{name}/{'filled' * bool(found[name].rows)}/{found[name].marker}" for name in sorted(found)
        ]
    return "\n".join(lines)


def _change(ssh: Ssh, verb: str, volume: str, args: tuple[str, ...], stdin: str | None) -> str:
    host, world = ssh.host, ssh.world
    if verb == "create" and volume not in host.volumes:
        host.volumes[volume] = {DATA: Directory(written=world.clock.now)}
        host.volume_labels[volume] = dict(one.removeprefix("--label=").split("=", 1) for one in args[1:])
    if volume not in host.volumes:
        if verb == "reopen":
            return ""
        raise ssh.failed(f"get {volume}: no such volume")
    found = host.volumes[volume]
    match verb, *args:
        case "create", name, *_:
            found.setdefault(name, Directory(written=world.clock.now))
            return f"/var/lib/docker/volumes/{volume}/{name}"
        case ("reopen",):
            found.setdefault(DATA, Directory(written=world.clock.now))
        case "mark" | "rename" | "set aside" | "delete", name, *_ if name not in found:
            pass
        case "mark", name:
            found[name].marker = stdin
        case "rename", old, new:
            if new in found and found[new].rows:
                raise ssh.failed(f"rmdir: failed to remove '{new}': Directory not empty")
            found[new] = found.pop(old)
        case "set aside", name, kind:
            if (directory := found.pop(name)).rows:
                found[world.new_id(kind)] = directory
        case "take", anonymous:
            if DATA in host.volumes.get(anonymous, {}):
                if DATA in found and found[DATA].rows:
                    raise ssh.failed("mv: cannot move to '_data': Directory not empty")
                found[DATA] = host.volumes[anonymous].pop(DATA)
                world.ledger.note_naming(host, anonymous, volume)
        case "split", name, new_volume:
            host.volumes[new_volume] = {DATA: found.pop(name)}
        case "delete", name:
            world.ledger.check_destroyed(host, volume, found.pop(name).rows, "a deletion")
            if not found:
                found[DATA] = Directory(written=world.clock.now)
        case _:
            raise NotImplementedError(f"the simulator cannot {verb} a volume")
    return ""


def _open(transfer: Any) -> None:
    transfer._source.check()
    transfer._target.check()
    source = transfer._source
    if "logins" in source.host.faults:
        source.world.ledger.check_login(source.host, transfer._paths)
        raise transfer._failure("cannot log in to the source", "Connection refused", "check its firewall")


def _copy_live(transfer: Any) -> None:
    """Copy the rows. Containers go on writing afterwards."""
    _copy(transfer, "the live")
    transfer._source.world.clock.spend(2)
    transfer._source.world.write()


def _copy(transfer: Any, part: str = "the rest of") -> None:
    source, target = transfer._source, transfer._target
    for name, paths in transfer._paths.items():
        with target.change(f"copy {part} {name} from {source.host.name}"):
            original = source.host.volumes.get(name, {}).get(paths.source.rpartition("/")[2])
            copy = target.host.volumes.get(name, {}).get(paths.target.rpartition("/")[2])
            if not (source.is_open and original and copy):
                raise transfer._failure(f"rsync could not copy volume {name}", "connection closed", "check the hosts")
            fits, before = original.size - copy.size <= target.host.free, copy.rows
            # A full disk takes only the first row.
            copy.rows, copy.written = original.rows if fits else original.rows & -original.rows, original.written
            target.world.ledger.check_destroyed(target.host, name, before, "rsync")
            if not fits:
                raise transfer._failure(f"rsync could not copy volume {name}", "No space left", "free some space")


# The methods of `Transfer`.
TRANSFER = {"open": _open, "copy_live": _copy_live, "copy_rest": _copy}
