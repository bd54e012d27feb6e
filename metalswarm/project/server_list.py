"""Lists of other programs, for `metalswarm init --from`."""

import ipaddress
import json
import shlex
import socket
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from metalswarm.commands.discover.write import add_entries, check_texts
from metalswarm.commands.importers.arguments import read_arguments
from metalswarm.commands.importers.columns import read_named
from metalswarm.commands.importers.entries import first_document, host_entry, profiles_of
from metalswarm.commands.importers.read import read_list
from metalswarm.commands.importers.rows import Notes
from metalswarm.commands.importers.servers import Server, Taken, lacking, take_servers
from metalswarm.errors import InputError, SettingsError
from metalswarm.local.local_files import write_file
from metalswarm.parallel import in_parallel
from metalswarm.paths import path_exists
from metalswarm.settings.access import BmcProtocol, with_port
from metalswarm.settings.load import fleet_of
from metalswarm.settings.problems import Problems
from metalswarm.settings.reading.inventory import read_inventory
from metalswarm.settings.reading.parse import with_includes
from metalswarm.settings.reading.yaml_files import read_yaml
from metalswarm.settings.secrets.credentials import BmcLogin, setup_commands
from metalswarm.settings.spec import HostFacts
from metalswarm.settings.values.identifiers import serial_key, uuid_key
from metalswarm.settings.writing.initial import Fitness
from metalswarm.settings.writing.render import inline, one_line, scalar

# With more logins, one loop stores them all.
_FEW = 3


@dataclass(frozen=True)
class Reading:
    """Options for reading a list.

    :ivar columns: values of `--column`.
    :ivar resolve: look up the addresses of DNS names.
    """

    columns: Sequence[str] = ()
    resolve: bool = False


def _take(file: Path, how: Reading) -> Taken:
    """Read the servers of a list.

    :raises SettingsError: it has none, or a value is invalid.
    """
    named = read_named(how.columns)
    taken = take_servers(read_list(file, named), file.name, named)
    if how.resolve:
        return _resolve_names(taken)
    if any(server.dns_name and not server.address for server in taken.servers):
        return replace(taken, notes=(*taken.notes, "`--resolve` looks up missing addresses in DNS"))
    return taken


def _describe(taken: Taken, file: Path) -> list[str]:
    """Describe what was taken from a list, and what is missing there."""
    count = len(taken.servers)
    lines = [f"{file}: {taken.kind}, {count} server{'s' if count > 1 else ''}"]
    lines += [f"  {field} from {', '.join(titles)}" for field, titles in taken.titles.items()]
    if any(server.login for server in taken.servers):
        lines.append("  with passwords: do not commit this file")
    if taken.unused:
        more = f" and {len(taken.unused) - 8} more" if len(taken.unused) > 8 else ""
        lines.append(f"  not used: {', '.join(taken.unused[:8])}{more}; `--column` selects one")
    return [one_line(line) for line in (*lines, *(f"  {note}" for note in (*taken.notes, *lacking(taken.servers))))]


def inventories_of(stack_file: Path, root: Path) -> list[str]:
    """Return the inventory files of a stack, relative to the project's folder; empty for a stack without settings.

    :raises SettingsError: its file cannot be read.
    """
    if not path_exists(stack_file):
        return []
    problems = Problems()
    fleet = fleet_of((read_yaml(stack_file, stack_file.name, problems) or {}).get("config"))
    merged = with_includes(fleet, root, problems) if isinstance(fleet, dict) else {}
    problems.raise_if_any()
    return [file for file in merged.get("inventory") or () if isinstance(file, str)]


def refuse_lists(files: Iterable[Path]) -> None:
    """Refuse lists of other programs in the place of an inventory.

    :raises InputError: a file is one.
    """
    for file in files:
        try:
            kind = read_list(file).kind
        except SettingsError:
            continue
        raise InputError(
            [f"--inventory = {file}: is {kind}; allowed: an inventory of Metalswarm"],
            next_step=f"`metalswarm init --from {shlex.quote(str(file))}`",
        )


def first_inventory(
    source: Path | Sequence[str], user: str, how: Reading
) -> tuple[dict[str, Any], set[str], list[str], dict[str, Fitness]]:
    """Return a new inventory, the profiles whose logins the list has, its description, and each host's fitness.

    :param source: a list, or hosts as :func:`metalswarm.commands.importers.arguments.read_arguments` takes them.
    :param user: SSH user of servers for which the list has none.
    :raises SettingsError: a value is invalid.
    """
    if isinstance(source, Path):
        taken = _take(source, how)
        described = [*_describe(taken, source), ""]
    else:
        taken = take_servers(read_arguments(source), "HOST")
        described = list(taken.notes)
    profiles = profiles_of(taken.servers, {})
    logins = {profiles[server.name] for server in taken.servers if server.login}
    fitness = {server.name: server.fitness for server in taken.servers}
    return first_document(taken.servers, profiles, user), logins, described, fitness


def login_of(source: Path, profile: str, files: Sequence[str], root: Path, how: Reading) -> str:
    """Return the BMC login of a profile in a list, as its secret has it.

    :param files: inventory files of the stack, relative to `root`.
    :raises SettingsError: the list has none, or several.
    """
    return _Known(_take(source, how).servers, files, root).login(profile)


def logins_of(source: Path, files: Sequence[str], root: Path, how: Reading) -> dict[str, str]:
    """Return the result of :func:`login_of` for each profile whose login a list has."""
    servers = _take(source, how).servers
    known = _Known(servers, files, root)
    return {profile: known.login(profile) for profile in {known.profiles[one.name] for one in servers if one.login}}


def has_servers(source: Path | Sequence[str], files: Sequence[str], root: Path, how: Reading) -> bool:
    """Return True if the inventory has all servers of a list or of the arguments, with their addresses and users."""
    taken = _take(source, how) if isinstance(source, Path) else take_servers(read_arguments(source), "HOST")
    there = _Known(taken.servers, files, root).there
    return all(
        (host := there.get(one.name))
        and one.address in ("", host.access.own_address)
        and one.user in ("", host.access.user)
        and one.bmc in ("", host.bmc and host.bmc.address)
        for one in taken.servers
    )


def add_servers(source: Path, files: Sequence[str], root: Path, stack: str, how: Reading) -> str:
    """Add the new servers of a list to the inventory of a stack. Return what was done, and what is left to do.

    :param files: inventory files of the stack, relative to `root`.
    :raises SettingsError: a value or a file is invalid. Nothing was written.
    """
    taken = _take(source, how)
    known = _Known(taken.servers, files, root)
    file, new = known.add()
    stored = (root / f"Pulumi.{stack}.yaml").read_text(encoding="utf-8")
    logins = {known.profiles[server.name] for server in taken.servers if server.login}
    needed = (profile for name, profile in known.profiles.items() if name in new or profile in logins)
    secrets = [f"bmc-{profile}" for profile in dict.fromkeys(needed) if f"metalswarm:bmc-{profile}:" not in stored]
    _, *commands = setup_with_logins(stack, secrets, logins, source, how)
    if new:
        done = f"added to {file}: {', '.join(new)}"
        commands = [f"add them to `hosts` of a pool in Pulumi.{stack}.yaml", *commands]
    else:
        done = f"{file} stays as it is: the inventory has all of them"
    lines = [*_describe(taken, source), *(f"  {line}" for line in known.differing()), "", done]
    return "\n".join([*lines, *(["", "Next:"] if commands else []), *(f"  {command}" for command in commands)])


class _Known:
    """Servers of a list, beside the inventory of a stack.

    :ivar there: inventory entry of each server that has one, by its name in the list.
    :ivar profiles: credential profile of each server with a BMC, by its name in the list.
    :param files: inventory files, relative to `root`.
    :param root: the project's folder.
    :raises SettingsError: a file is invalid.
    """

    def __init__(self, servers: Sequence[Server], files: Sequence[str], root: Path) -> None:
        self._servers, self._files, self._root, problems = servers, files, root, Problems()
        facts = read_inventory(list(files), root, problems).facts.values()
        problems.raise_if_any()
        by_trait = {trait: host for host in facts for trait in _traits_there(host)}
        found = {server.name: _find(server, by_trait) for server in servers}
        self.there = {name: host for name, host in found.items() if host}
        given = {name: host.bmc.credentials for name, host in self.there.items() if host.bmc}
        self.profiles = profiles_of(servers, given, (host.bmc.credentials for host in facts if host.bmc))

    def login(self, profile: str) -> str:
        """Return the login of a profile, as its secret has it.

        :raises InputError: the list has none, or several.
        """
        logins: dict[str, set[BmcLogin]] = {}
        for server in self._servers:
            if server.login:
                logins.setdefault(self.profiles[server.name], set()).add(server.login)
        found = logins.get(profile, set())
        if len(found) != 1:
            known = ", ".join(sorted(name for name, each in logins.items() if len(each) == 1))
            what = "has several logins in the list" if found else "has no login in the list"
            raise InputError([f"--login = {profile}: {what}; allowed: {known or 'none, it has no logins'}"])
        (login,) = found
        if ":" in login.user:
            return json.dumps({"user": login.user, "password": login.password})
        return f"{login.user}:{login.password}"

    def add(self) -> tuple[Path, tuple[str, ...]]:
        """Add the servers that the inventory does not have to its first file. Return that file, and their names.

        :raises SettingsError: the file would become invalid, or has no place for them. Nothing was written.
        """
        file = self._root / self._files[0]
        new = {
            server.name: host_entry(server, self.profiles.get(server.name, ""), {})
            for server in self._servers
            if server.name not in self.there
        }
        if new:
            lines = [f"{scalar(name)}: {inline(entry)}" for name, entry in new.items()]
            text = add_entries(file.read_text(encoding="utf-8"), lines, file=str(file))
            check_texts({file: text}, [self._root / each for each in self._files], self._root)
            write_file(file, text)
        return file, tuple(new)

    def differing(self) -> list[str]:
        """Say what the list has otherwise than the inventory, and where to change it."""
        file, lines = self._files[0], []
        usual: dict[str, BmcLogin] = {}
        for server in self._servers:
            host = self.there.get(server.name)
            if host and server.address and host.access.own_address != server.address:
                own = host.access.own_address
                what = f"{host.name}: {server.address} in the list, {own} in the inventory, which stays"
                known = f"{host.name}: to use its address, set `hosts.{host.name}.address: {server.address}`"
                lines.append(f"{known} and remove its `hold` in {file}" if host.hold else what)
            if server.login and server.login != usual.setdefault(self.profiles[server.name], server.login):
                lines.append(
                    f"{server.name}: has another BMC login than others with the profile {self.profiles[server.name]}; "
                    f"set `hosts.{host.name if host else server.name}.bmc.credentials: {server.name}` in {file}, "
                    "and run the same command again"
                )
        return lines


def _find(server: Server, by_trait: Mapping[tuple[str, str], HostFacts]) -> HostFacts | None:
    """Return the same server in the inventory, which may have another name there."""
    found = next((by_trait[trait] for trait in _traits(server) if trait in by_trait), None)
    if found is None and (there := by_trait.get(("address", server.address))):
        # With another BMC, it is another server, and the address of one of the two is wrong.
        found = there if not server.bmc or there.bmc is None else None
    return found


def _traits(server: Server) -> Iterator[tuple[str, str]]:
    yield "name", server.name
    yield "serial", serial_key(server.serial)
    yield "uuid", uuid_key(server.uuid)
    # Virtual servers have their BMCs at one address, with different ports.
    port = server.redfish_port or server.bmc_port
    bmc = with_port(server.bmc, port) if port else server.bmc
    # An entry without `system` stands for the whole BMC.
    yield from ((f"BMC{system}", bmc) for system in (server.system, ""))
    yield from (("MAC", mac) for mac in server.macs)


def _traits_there(host: HostFacts) -> Iterator[tuple[str, str]]:
    traits = {
        "name": host.name,
        "serial": serial_key(host.serial),
        "uuid": uuid_key(host.uuid),
        "address": host.access.own_address,
    }
    yield from ((kind, text) for kind, text in traits.items() if text)
    if host.bmc:
        yield f"BMC{host.bmc.system}", host.bmc.address
        yield f"BMC{host.bmc.system}", with_port(host.bmc.address, host.bmc.port)
        if host.bmc.protocol is BmcProtocol.AUTO:
            yield f"BMC{host.bmc.system}", with_port(host.bmc.address, host.bmc.redfish_port)
    yield from (("MAC", mac) for mac in host.macs)


def setup_with_logins(
    stack: str, secrets: Collection[str], logins: Collection[str], file: Path, how: Reading
) -> list[str]:
    """Return the commands of :func:`setup_commands`, and those that store the logins of a list.

    :param logins: profiles whose logins the list has.
    """
    listed = {f"bmc-{profile}": profile for profile in sorted(logins) if f"bmc-{profile}" in secrets}
    columns = "".join(f" --column {shlex.quote(column)}" for column in how.columns)
    read = f"metalswarm init --from {shlex.quote(str(file))}{columns} --stack {stack} --login"

    def store(profile: str) -> str:
        # In a pipe, Pulumi would replace the secret by an empty one if the first command fails.
        return f'login=$({read} {profile}) && printf %s "$login" | pulumi config set --secret metalswarm:bmc-{profile}'

    commands = setup_commands(stack, [secret for secret in secrets if secret not in listed])
    if len(listed) > _FEW:
        return [*commands, f"for profile in {' '.join(listed.values())}; do {store('$profile')}; done"]
    return [*commands, *map(store, listed.values())]


def _resolve_names(taken: Taken) -> Taken:
    """Look up the servers without an address. Each lookup has the timeouts of the system's resolver."""
    wanted = [server for server in taken.servers if server.dns_name and not server.address]
    resolved = in_parallel(_look_up, (server.dns_name for server in wanted))
    notes, addresses = Notes(), {}
    for server in wanted:
        several = resolved[server.dns_name]
        if not several:
            notes.add("not found in DNS", server.dns_name)
            continue
        addresses[server.name] = several[0]
        what = "the first of several addresses in DNS is used" if len(several) > 1 else "found in DNS"
        notes.add(what, f"{server.dns_name} ({several[0]})")
    servers = tuple(replace(server, address=addresses.get(server.name, server.address)) for server in taken.servers)
    return replace(taken, servers=servers, notes=(*taken.notes, *notes.lines()))


def _look_up(name: str) -> list[str]:
    """Return the addresses of a name, IPv4 first. A loopback address is that of the workstation, and is left out."""
    try:
        found = {ipaddress.ip_address(entry[4][0]) for entry in socket.getaddrinfo(name, None)}
    except OSError, ValueError:
        return []
    return [str(one) for one in sorted(found, key=lambda one: (one.version, one)) if not one.is_loopback]
