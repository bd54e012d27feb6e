"""Checks of settings files without the Pulumi engine, and checks between stacks."""

import json
import os
import re
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from functools import cache, partial
from pathlib import Path
from typing import Any

from metalswarm.errors import InputError, SettingsError
from metalswarm.paths import is_file
from metalswarm.settings.checking.networks import network_conflicts
from metalswarm.settings.load import FLEET_KEY, Decrypt, load_stack
from metalswarm.settings.models.inventory_model import InventoryModel
from metalswarm.settings.models.stack_model import FleetModel, HostIntent
from metalswarm.settings.problems import Problems
from metalswarm.settings.reading.in_code import gives_hosts
from metalswarm.settings.reading.inventory import read_inventory
from metalswarm.settings.reading.parse import read_intent, with_includes
from metalswarm.settings.reading.yaml_files import SettingsLoader, StackLoader, read_yaml
from metalswarm.settings.secrets.credentials import Credentials, correction, secret_names
from metalswarm.settings.spec import Fleet, HostFacts, HostSpec
from metalswarm.settings.values.identifiers import serial_key, uuid_key


def claimed_twice(stacks: Mapping[str, Fleet]) -> tuple[str, ...]:
    """Return a line for every server that two stacks use, even under different names.

    A stack uses the hosts in its pools. Two hosts are the same server if address, BMC, serial, uuid or a MAC is equal.

    :param stacks: resolved settings by the name of their file.
    """
    lines = []
    seen: dict[tuple[str, Hashable], tuple[str, HostSpec]] = {}
    for file, fleet in stacks.items():
        reported: set[tuple[str, str]] = set()
        own: list[tuple[tuple[str, Hashable], HostSpec]] = []
        for host in fleet.hosts.values():
            for trait in _traits(host):
                own.append((trait, host))
                other_file, other = seen.get(trait, ("", host))
                if other_file and (host.name, other_file) not in reported:
                    reported.add((host.name, other_file))
                    lines.append(_line(file, host, other_file, other, trait[0]))
        for trait, host in own:
            seen.setdefault(trait, (file, host))
    return tuple(lines)


def _traits(host: HostSpec) -> Iterator[tuple[str, Hashable]]:
    access = host.access
    # Separate private networks may use the same addresses.
    if not access.ssh_address:
        yield "address", (access.own_address, access.jump)
    yield "SSH address", (access.login_address, access.port, access.jump)
    if host.bmc:
        yield "BMC", host.bmc.place
    if serial := serial_key(host.serial):
        yield "serial", serial
    if uuid := uuid_key(host.uuid):
        yield "uuid", uuid
    for mac in host.macs:
        yield "MAC", mac.lower()


def _line(file: str, host: HostSpec, other_file: str, other: HostSpec, trait: str) -> str:
    alias = "" if host.name == other.name else f" as {other.name}"
    return (
        f"{file}: pools.{host.pool}: {host.name} is also claimed by {other_file}{alias} "
        f"(pools.{other.pool}; the same {trait}); allowed: one stack for each server\n"
        f"  next: remove {host.name} from `pools.{host.pool}.hosts` in {file}; or, if that stack keeps the server, "
        f"{other.name} from `pools.{other.pool}.hosts` in {other_file}"
    )


_STACK_NAME = re.compile(r"Pulumi\..+\.ya?ml")
_KINDS = (
    "an inventory, with hosts; a file to include, with clusters, pools or other sections; "
    f"or a stack file, with {FLEET_KEY} under config"
)


class FileKind(StrEnum):
    STACK = "stack file"
    INCLUDE = "included file"
    INVENTORY = "inventory"


@dataclass(frozen=True)
class Checked:
    """The result for one file.

    :ivar says: summary of a valid file, else empty.
    :ivar error: problems of an invalid file, else None.
    :ivar fleet: resolved settings of a valid stack file.
    :ivar root: the project's folder.
    """

    path: Path
    root: Path
    says: str = ""
    error: SettingsError | None = None
    fleet: Fleet | None = None


ReadUnencrypted = Callable[[str, Path], Collection[str]]
"""Gets a stack's name and the project's folder, and returns the ids of its clusters without a private network."""


def validate_files(
    paths: Iterable[Path],
    *,
    root: Path | None = None,
    decrypt: Decrypt | None = None,
    unencrypted: ReadUnencrypted = lambda *_: (),
) -> tuple[tuple[Checked, ...], tuple[str, ...]]:
    """Check stack files, included files and inventory files.

    :param root: the project's folder; None takes the folder of a stack file, and for other files the nearest folder
        above with a `Pulumi.yaml`.
    :returns: the result for each file, and a line for every host that two stacks use.
    """
    checked = tuple(_check(path, root or _project_of(path), decrypt, unencrypted) for path in dict.fromkeys(paths))
    stacks = {str(each.path): each.fleet for each in checked if each.fleet is not None}
    return checked, claimed_twice(stacks)


def kind_of(data: Mapping[str, Any]) -> FileKind:
    """Detect the kind of a settings file by its keys. Inventories and included files can both have `hosts`."""
    if "config" in data:
        return FileKind.STACK
    inventory, fleet = set(InventoryModel.model_fields), set(FleetModel.model_fields)
    if (fleet - inventory) & data.keys():
        return FileKind.INCLUDE
    if (inventory - fleet) & data.keys():
        return FileKind.INVENTORY
    hosts = data.get("hosts")
    entries = [entry for entry in hosts.values() if isinstance(entry, Mapping)] if isinstance(hosts, Mapping) else []
    keys = {str(key) for entry in entries for key in entry}
    return FileKind.INCLUDE if keys and keys <= set(HostIntent.model_fields) else FileKind.INVENTORY


def _check(path: Path, root: Path, decrypt: Decrypt | None, unencrypted: ReadUnencrypted) -> Checked:
    problems = Problems()
    try:
        is_stack = _STACK_NAME.fullmatch(path.name)
        loader = StackLoader if is_stack else SettingsLoader
        data: Mapping[str, Any] = read_yaml(path, path.name, problems, loader) or {}
        problems.raise_if_any()
        kind = FileKind.STACK if is_stack else kind_of(data)
        if not data and kind is not FileKind.STACK:
            problems.add("", "is empty", _KINDS, file=path.name)
            problems.raise_if_any()
        if kind is FileKind.STACK and decrypt:
            data = decrypt(data, path, root)
        if kind is FileKind.STACK and _leaves_hosts_to_program(data, root):
            return Checked(path, root, "valid, without hosts: the program has them, and `pulumi preview` checks it")
        if kind is FileKind.STACK:
            stack = path.stem.removeprefix("Pulumi.")
            owner, running = f"{root.resolve().name}/{stack}", cache(partial(unencrypted, stack, root))
            warnings: list[str] = []
            fleet = load_stack(data, path.name, root=root, owner=owner, warnings=warnings, unencrypted=running)
            warnings += _absent_secrets(fleet, data["config"])
            return Checked(path, root, "\n  warning: ".join([_of_stack(fleet), *warnings]), fleet=fleet)
        if kind is FileKind.INCLUDE:
            merged = with_includes({"include": [path.name]}, path.parent, problems)
            intent = read_intent(merged, problems)
            problems.raise_if_any()
            return Checked(path, root, f"valid file to include, with {_sections(merged, len(intent.pools))}")
        inventory = read_inventory([path.name], path.parent, problems)
        problems.raise_if_any()
    except SettingsError as error:
        return Checked(path, root, error=error)
    return Checked(path, root, f"valid: an inventory of {len(inventory.facts)} hosts")


def _absent_secrets(fleet: Fleet, config: Mapping[str, Any]) -> Iterator[str]:
    """Warn of the missing secrets of services, backups, notifications and registries.

    They are no errors, because the environment of the update may have them.
    """
    named = (name for name in secret_names(fleet) if name.startswith(("secret-", "registry-")))
    for key in Credentials(config, os.environ).absent(named):
        yield f"{key} is neither in the stack file nor in the environment; set it with {correction(key)}"


def _leaves_hosts_to_program(data: Mapping[str, Any], root: Path) -> bool:
    """Return True for a stack file with settings, none of which needs hosts. Its other settings are checked.

    :raises SettingsError: one of them is invalid.
    """
    given = (data.get("config") or {}).get(FLEET_KEY)
    if not isinstance(given, Mapping) or gives_hosts(given, root):
        return False
    problems = Problems()
    merged = with_includes(given, root, problems)
    clusters = merged.get("clusters", {})
    # Such a file may name StackEngine's binary. The program has the rest of the cluster.
    binaries = isinstance(clusters, Mapping) and all(
        isinstance(one, Mapping) and one.keys() == {"manager"} for one in clusters.values()
    )
    if not merged or not binaries or {"hosts", "pools"} & merged.keys():
        return False
    read_intent({**merged, "clusters": {name: {**one, "managers": []} for name, one in clusters.items()}}, problems)
    problems.raise_if_any()
    return True


def _of_stack(fleet: Fleet) -> str:
    installed = sum(1 for host in fleet.hosts.values() if host.install and host.generation)
    # Only the state knows which engines and swarms run already. They keep their networks.
    conflicts = "".join(f"\n  before Docker's first start: {each.text}" for each in network_conflicts(fleet))
    return (
        f"valid: {len(fleet.hosts)} hosts in pools{f' ({installed} installed by `boot`)' if fleet.boot else ''}, "
        f"{len(fleet.unmanaged)} unmanaged, "
        f"clusters {', '.join(fleet.clusters) or 'none'}{conflicts}"
    )


def _sections(merged: Mapping[str, Any], pools: int) -> str:
    names: Sequence[str] = sorted(merged)
    return (", ".join(names) or "nothing") + (f" ({pools} pools)" if pools else "")


def _project_of(path: Path) -> Path:
    # Path.resolve fails for a link to itself.
    folder = Path(os.path.realpath(path)).parent
    if _STACK_NAME.fullmatch(path.name):
        return folder
    return next((above for above in (folder, *folder.parents) if is_file(above / "Pulumi.yaml")), folder)


def natural(name: str) -> list[tuple[int, str]]:
    """Return a sort key that puts n2 before n10."""
    return [(int(part), "") if part.isdigit() else (-1, part) for part in re.split(r"(\d+)", name) if part]


def known_names(what: str, names: Iterable[str], known: Iterable[str], kind: str) -> tuple[str, ...]:
    """Return the names without repetition.

    :param what: name of the argument as in the command's help ("HOST", "--dead").
    :param kind: kind of the named things ("host in the inventory").
    :raises InputError: a name is unknown.
    """
    given, allowed = tuple(dict.fromkeys(names)), sorted(known, key=natural)
    listed = ", ".join(allowed) or "none, there is none"
    unknown = [f"{what} = {name}: no such {kind}; allowed: {listed}" for name in given if name not in allowed]
    if unknown:
        step = "run the command again with one of the allowed names" if allowed else f"first add a {kind}"
        raise InputError(unknown, next_step=step)
    return given


def named_hosts(fleet: Fleet, names: Sequence[str], what: str = "HOST") -> tuple[HostFacts, ...]:
    """Return the named hosts, in a pool or not, without repetition.

    :raises InputError: a name is unknown.
    """
    known = {**fleet.unmanaged, **fleet.hosts}
    return tuple(known[name] for name in known_names(what, names, known, "host in the inventory"))


KINDS = ("fleet", "inventory", "stack")

_DIALECT = "https://json-schema.org/draft/2020-12/schema"


def json_schema(kind: str) -> dict[str, Any]:
    """Return the JSON schema of one kind of file.

    :param kind: `fleet` (an included file), `inventory`, or `stack` (`Pulumi.<stack>.yaml`).
    """
    if kind == "inventory":
        return {"$schema": _DIALECT, **_strict(InventoryModel.model_json_schema())}
    fleet = _strict(FleetModel.model_json_schema())
    if kind == "fleet":
        return {"$schema": _DIALECT, **fleet}
    if kind != "stack":
        raise ValueError(f"{kind}: no such kind of file; allowed: {', '.join(KINDS)}")
    definitions = fleet.pop("$defs")
    return {
        "$schema": _DIALECT,
        "title": "Pulumi.<stack>.yaml",
        "type": "object",
        "properties": {"config": {"type": "object", "properties": {FLEET_KEY: {"$ref": "#/$defs/FleetModel"}}}},
        "$defs": {**definitions, "FleetModel": fleet},
    }


def _strict(schema: Any) -> Any:
    """Forbid invalid names as keys of a map; pydantic allows them."""
    if isinstance(schema, list):
        return [_strict(item) for item in schema]
    if not isinstance(schema, dict):
        return schema
    strict = {key: _strict(value) for key, value in schema.items()}
    if "patternProperties" in strict:
        strict["additionalProperties"] = False
    return strict


def schema_text(kind: str) -> str:
    """Return the schema as JSON text with a stable order."""
    return json.dumps(json_schema(kind), indent=2, sort_keys=True) + "\n"
