"""The host keys that `init` has seen go into the inventory, so that the first update accepts no others."""

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from metalswarm.settings.spec import Fleet
from metalswarm.settings.writing.edit import change_values, has_value


def record_host_keys(
    fleet: Fleet, seen: Mapping[tuple[str, int], str], root: Path, inventories: Sequence[str]
) -> Iterator[str]:
    """Set `host_key` of the hosts that keep their systems. Yield a line for each changed file.

    :param seen: keys by address and port.
    """
    accesses = (host.access for host in fleet.hosts.values() if not (host.generation or host.access.host_key))
    keys = {one.host: key for one in accesses if not one.jump and (key := seen.get((one.login_address, one.port)))}
    for file in inventories:
        text = (root / file).read_text(encoding="utf-8")
        if names := [name for name in keys if has_value(text, ("hosts", name))]:
            changes: dict[tuple[str, ...], str] = {("hosts", name, "host_key"): keys[name] for name in names}
            (root / file).write_text(change_values(text, changes, file=file), encoding="utf-8")
            yield f"stored the SSH host keys of {', '.join(names)} in {file}"
