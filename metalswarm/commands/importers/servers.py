"""Servers from the rows of a list, with values as the inventory has them."""

import re
import shlex
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cache
from typing import Any

from pydantic import TypeAdapter, ValidationError

from metalswarm.commands.importers.bmc_address import BmcPlace, split_bmc
from metalswarm.commands.importers.columns import Field, Named, choose_titles, private_titles
from metalswarm.commands.importers.roles import fitness_of, other_device, role_titles
from metalswarm.commands.importers.rows import Notes, Row, ServerList, ip_in
from metalswarm.settings.access import BmcProtocol
from metalswarm.settings.problems import Problems
from metalswarm.settings.secrets.credentials import BmcLogin
from metalswarm.settings.values.fields import Address, Endpoint, Login, Mac, Port, Serial, Text, Uuid, is_name
from metalswarm.settings.values.identifiers import own_serial, own_uuid
from metalswarm.settings.writing.initial import Fitness, worst_manager

# Types of OpenStack and MAAS. Boards with a protocol of their vendor also have one of the two.
_PROTOCOLS = (
    (re.compile("ipmi|lanplus"), BmcProtocol.IPMI),
    (re.compile("redfish|^https$"), BmcProtocol.REDFISH),
    (re.compile("drac|ilo|irmc|xcc|cimc|openbmc"), BmcProtocol.AUTO),
)
# States of a device in NetBox and MAAS.
_AWAY = re.compile("broken|decommission|failed|inventory|offline|planned|retired")
_SSH = re.compile(r"(ansible\.builtin\.)?(ssh|smart|paramiko(_ssh)?)|.*\{\{.*")
_JUMP = re.compile(r"(^|\s)-J|Proxy(Jump|Command)", re.IGNORECASE)
_SINGLE = (
    "address",
    "bmc",
    "protocol",
    "bmc_port",
    "redfish_port",
    "system",
    "plain_http",
    "login",
    "serial",
    "uuid",
    "rack",
    "user",
    "ssh_port",
    "ssh_address",
)
_IPMI_PORT = 623
_WEB_PORTS = (80, 443, 4443, 8000, 8080, 8443, 9443, 10443)
_SHORTENED = re.compile(r"\d([.,]\d+)?E\+\d+")


@dataclass(frozen=True)
class Server:
    """Server in a list; empty texts are missing.

    :ivar place: where the list has it.
    :ivar full_name: name as written.
    :ivar dns_name: name that may have its address.
    :ivar ssh_address: where the workstation reaches it, if the list has that beside `address`.
    :ivar bmc: address of the BMC.
    :ivar system: its Redfish ID on that BMC.
    :ivar protocol: None if the list does not tell, or the BMC has one that Metalswarm does not speak.
    :ivar redfish_port: with the protocol `auto`, whose `bmc_port` is that of IPMI.
    """

    place: str
    name: str = ""
    full_name: str = ""
    address: str = ""
    bmc: str = ""
    protocol: BmcProtocol | None = None
    bmc_port: int = 0
    login: BmcLogin | None = field(default=None, repr=False)
    macs: tuple[str, ...] = ()
    serial: str = ""
    uuid: str = ""
    rack: str = ""
    user: str = ""
    ssh_port: int = 0
    ssh_address: str = ""
    dns_name: str = ""
    system: str = ""
    plain_http: bool = False
    redfish_port: int = 0
    fitness: Fitness = Fitness.UNKNOWN


@dataclass(frozen=True)
class Taken:
    """Servers of a list, and what the user should know of them.

    :ivar titles: used columns by field.
    :ivar unused: other columns.
    :ivar notes: changed values, and rows that are left out.
    """

    kind: str
    servers: tuple[Server, ...]
    titles: Mapping[Field, tuple[str, ...]]
    unused: tuple[str, ...]
    notes: tuple[str, ...]


def host_name(text: str) -> str:
    """Return a text as a name in the inventory: the first part of a domain name, in lower case."""
    return _label(text.strip().partition(".")[0])


def _label(text: str) -> str:
    return re.sub("[^a-z0-9]+", "-", text.lower()).strip("-")[:63].strip("-")


def take_servers(found: ServerList, file: str, named: Named | None = None) -> Taken:
    """Return the servers of a list.

    :param file: its name, for messages.
    :raises SettingsError: a value is invalid, or two rows contradict each other.
    """
    titles, problems, notes = choose_titles(found.rows, named), Problems(), Notes()
    if not {Field.NAME, Field.ADDRESS, Field.BMC, Field.MAC} & titles.keys():
        shown = ", ".join(dict.fromkeys(title for row in found.rows for title in row.values))
        problems.add(
            "", "names no server", "a column such as `name`, `ip` or `bmc_ip`, or `--column`", value=shown, file=file
        )
    servers = [_Reader(row, titles, problems, notes, file).read() for row in _servers_only(found, titles, notes)]
    if not servers and not problems.lines:
        problems.add("", f"has no servers ({'; '.join(notes.lines())})", "a list with at least one", file=file)
    problems.raise_if_any()
    merged = _merge(_name(servers, notes), problems, file)
    problems.raise_if_any()
    used = {title for several in titles.values() for title in several}
    used |= {title for row in found.rows for title in role_titles(row)}
    _note_doubtful(merged, notes)
    unused = dict.fromkeys(title for row in found.rows for title in row.values if title not in used)
    offers = _offer_private_addresses(found.rows, titles, unused)
    return Taken(found.kind, tuple(merged), titles, tuple(unused), (*found.notes, *notes.lines(), *offers))


def _offer_private_addresses(
    rows: Sequence[Row], titles: Mapping[Field, Sequence[str]], unused: Collection[str]
) -> Iterator[str]:
    if Field.ADDRESS not in titles or Field.SSH_ADDRESS in titles:
        return
    for title in private_titles(rows):
        if title in unused:
            columns = (f"address={title}", f"{Field.SSH_ADDRESS.key}={titles[Field.ADDRESS][0]}")
            options = " ".join(f"--column {shlex.quote(column)}" for column in columns)
            yield f"the hosts reach each other at {titles[Field.ADDRESS][0]}; to use {title} for that: `{options}`"


def _note_doubtful(servers: Sequence[Server], notes: Notes) -> None:
    """Name the hosts that may be no servers."""
    worst = worst_manager([server.fitness for server in servers])
    result = "but the list has no other servers" if worst is Fitness.DEVICE else "so never chosen as a manager"
    advice = "remove from the inventory and the stack file any that is not a server"
    for server in servers:
        if server.fitness is Fitness.DEVICE:
            notes.add_in_full(f"named or described like a switch, PDU or access point, {result}; {advice}", server.name)
        elif server.fitness > worst:
            notes.add_in_full(f"not listed as a general server or a swarm member, {result}; {advice}", server.name)


def _servers_only(found: ServerList, titles: Mapping[Field, Sequence[str]], notes: Notes) -> Iterable[Row]:
    """Yield the rows without sums, remarks, other devices and the workstation itself."""
    telling = [title for field, several in titles.items() if field is not Field.NAME for title in several]
    names = [_first(row, *(title.lower() for title in titles.get(Field.NAME, ()))) for row in found.rows]
    # A device with a row for each card may have its role only in the first.
    devices = {name: role for name, row in zip(names, found.rows, strict=True) if name and (role := other_device(row))}
    for name, row in zip(names, found.rows, strict=True):
        if found.is_table and _is_remark(row, name, telling, notes):
            continue
        if _is_no_ssh_host(row, name, notes) or _is_other_device(row, name, devices, notes):
            continue
        _note_cautions(row, name, notes)
        yield row


def _is_remark(row: Row, name: str, telling: Sequence[str], notes: Notes) -> bool:
    """Return True for a sum or comment in a table. Like the next two rules, it notes the reason."""
    if telling and not any(title in row.values for title in telling):
        notes.add("left out, because nothing tells a server", row.place)
    elif name.startswith("#"):
        notes.add("left out, because the name begins with #", row.place)
    else:
        return False
    return True


def _is_no_ssh_host(row: Row, name: str, notes: Notes) -> bool:
    connection = _first(row, "ansible_connection") or "ssh"
    if "localhost" in row.values.get("inventory_hostname", ()) or connection.endswith("local"):
        notes.add("left out, because it is this computer", row.place)
    elif not _SSH.fullmatch(connection) or "ansible_network_os" in row.values:
        notes.leave_out("Ansible does not reach it as a Linux server by SSH", row.place)
    elif _first(row, "localhost.enabled") == "true":
        notes.leave_out("it is this computer", name or row.place)
    elif address := _first(row, "winrm.address"):
        notes.leave_out("it is a Windows host with WinRM", name or address)
    else:
        return False
    return True


def _is_other_device(row: Row, name: str, devices: Mapping[str, str], notes: Notes) -> bool:
    role = other_device(row) if role_titles(row) or not name else devices.get(name, "")
    if role:
        notes.leave_out(f"{role} is not a server role or group", name or row.place)
    return bool(role)


def _note_cautions(row: Row, name: str, notes: Notes) -> None:
    status = _first(row, "status", "status.value")
    options = " ".join(_first(row, f"ansible_ssh_{part}args") for part in ("", "common_", "extra_"))
    if _JUMP.search(options) or _first(row, "ssh.bastion.address", "ssh.options.proxyjump"):
        notes.add("behind a jump host, which you must add to `jumps` and `ssh.jump` in the inventory", row.place)
    if _AWAY.search(status.lower()):
        notes.add(f"taken, although its status is {status}", name or row.place)


def _without_redfish_parts(place: BmcPlace) -> BmcPlace:
    has_redfish_port = place.protocol is BmcProtocol.REDFISH and place.port
    if not (place.system or place.plain_http or has_redfish_port):
        return place
    port = 0 if has_redfish_port else place.port
    return replace(place, system="", plain_http=False, port=port, dropped=(*place.dropped, "the parts for Redfish"))


def _first(row: Row, *titles: str) -> str:
    return next((text for title in row.values if title.lower() in titles for text in row.values[title]), "")


@cache
def _adapter(kind: Any) -> TypeAdapter[Any]:
    return TypeAdapter(kind)


class _Reader:
    """Reader of one row. Adds a problem for each invalid value."""

    def __init__(
        self, row: Row, titles: Mapping[Field, Sequence[str]], problems: Problems, notes: Notes, file: str
    ) -> None:
        self._row, self._titles, self._problems, self._notes, self._file = row, titles, problems, notes, file
        self._label = row.place
        self._label = self._text(Field.NAME) or row.place

    def read(self) -> Server:
        name = self._text(Field.NAME)
        address, dns_name = self._address()
        ssh_address = self._value(Field.SSH_ADDRESS, Endpoint, lambda text: ip_in(text) or text)
        if ip_in(name):  # a host of Ansible may have no other name
            name, address, ssh_address = "", address or ip_in(name), ssh_address or ip_in(name)
        server = Server(
            self._row.place,
            full_name=name,
            address=address,
            dns_name=dns_name or name,
            macs=self._macs(),
            serial=self._value(Field.SERIAL, Serial, own_serial),
            uuid=self._value(Field.UUID, Uuid, own_uuid),
            rack=self._value(Field.RACK, Text),
            user=self._value(Field.SSH_USER, Login),
            ssh_port=self._port(Field.SSH_PORT),
            ssh_address="" if ssh_address == address else ssh_address,
            fitness=fitness_of(self._row, name),
        )
        return self._with_bmc(server)

    def _filled(self, field: Field) -> list[str]:
        """Return the columns of a field that have a value in this row. For a BMC, those of its maker come first."""
        found = [title for title in self._titles.get(field, ()) if title in self._row.values]
        if len(found) > 1 and field.name.startswith("BMC_") and (bmc := self._filled(Field.BMC)):
            return [next((title for title in found if title[:3].lower() == bmc[0][:3].lower()), found[0])]
        return found

    def _texts(self, field: Field) -> tuple[str, ...]:
        found = [text for title in self._filled(field) for text in self._row.values[title]]
        solved = tuple(text for text in found if "{{" not in text)
        if len(solved) < len(found):
            self._notes.add("templates of Ansible, which are left out", f"{self._label} ({field})")
        return solved

    def _text(self, field: Field) -> str:
        texts = self._texts(field)
        if len(set(texts)) > 1:
            self._notes.add("the first of several values is used", f"{self._label} ({field})")
        return next(iter(texts), "")

    def _value(self, field: Field, kind: Any, own: Callable[[str], str] = str) -> Any:
        """Return the normal form of a value.

        :param own: drops the placeholder of a maker.
        """
        text = own(self._text(field))
        return self._checked(field, text, kind) if text else ""

    def _checked(self, field: Field, text: Any, kind: Any) -> Any:
        """Return the normal form of a value; empty after adding a problem."""
        if _SHORTENED.fullmatch(str(text)):
            self._refuse(field, text, "was shortened by a spreadsheet; allowed: the whole value, in a column with text")
            return ""
        try:
            return _adapter(kind).validate_python(text)
        except ValidationError as error:
            self._refuse(field, text, error.errors()[0]["msg"])
            return ""

    def _refuse(self, field: Field, text: Any, what: str) -> None:
        title = self._filled(field)[0]
        place = self._row.place if self._label == self._row.place else f"{self._row.place} ({self._label})"
        # In a row whose cells have moved, any value may be the password.
        shown = ... if Field.BMC_PASSWORD in self._titles or "@" in str(text) else str(text)
        self._problems.add(f"{place}: {title}", what, value=shown, file=self._file)

    def _address(self) -> tuple[str, str]:
        """Return the address, or the DNS name in its place."""
        parts = [part for text in self._texts(Field.ADDRESS) for part in re.split(r"[\s,;|]+", text) if part]
        found = sorted(filter(None, map(ip_in, parts)), key=lambda each: ":" in each)
        if not found and parts:
            if re.search("[g-z]", parts[0].lower()):
                self._notes.add("names instead of addresses", f"{self._label} ({parts[0]})")
                return "", parts[0]
            self._checked(Field.ADDRESS, parts[0], Address)
        elif len(parts) > 1:
            what = "the first of several addresses is used" if len(found) > 1 else "text beside the address is left out"
            self._notes.add(what, f"{self._label} ({found[0]})")
        return str(self._checked(Field.ADDRESS, found[0], Address)) if found else "", ""

    def _macs(self) -> tuple[str, ...]:
        texts: list[str] = []
        for text in self._texts(Field.MAC):
            # Six pairs may have spaces between them, and so may several addresses.
            pairs = re.fullmatch(r"\w{2}( \w{2}){5}", text)
            texts += [text.replace(" ", ":")] if pairs else re.split(r"[\s,;|/]+", text)
        return tuple(dict.fromkeys(str(self._checked(Field.MAC, text, Mac)) for text in texts if text))

    def _port(self, field: Field) -> int:
        text = self._text(field)
        # Programs write numbers of a column with gaps as 623.0.
        number = re.fullmatch(r"(\d+)(\.0+)?", text)
        return int(self._checked(field, int(number[1]) if number else text, Port) or 0) if text else 0

    def _with_bmc(self, server: Server) -> Server:
        text, kind = self._text(Field.BMC), self._text(Field.BMC_TYPE).lower()
        user, password = self._text(Field.BMC_USER), self._text(Field.BMC_PASSWORD)
        declared = next((protocol for pattern, protocol in _PROTOCOLS if pattern.search(kind)), None)
        if not self._has_usable_bmc(text, kind, declared) or not (place := self._bmc_place(text, declared)):
            return server
        implied = self._implied_protocol(place)
        protocol = declared or place.protocol or implied
        if protocol is BmcProtocol.IPMI:
            place = _without_redfish_parts(place)
        port, redfish_port = self._bmc_ports(place, protocol)
        if place.dropped:
            self._notes.add("parts of the BMC's URL that are left out", f"{self._label} ({' '.join(place.dropped)})")
        if place.plain_http:
            self._notes.add("with `plain_http`, so their BMC password is sent unencrypted", self._label)
        return replace(
            server,
            bmc=str(self._checked(Field.BMC, ip_in(place.host) or place.host, Endpoint)),
            protocol=protocol,
            bmc_port=port,
            redfish_port=redfish_port,
            # Some programs export stars instead of a password.
            login=BmcLogin(user, password) if user and password.strip("*\u2022") else place.login,
            system=place.system,
            plain_http=place.plain_http,
        )

    def _has_usable_bmc(self, text: str, kind: str, protocol: BmcProtocol | None) -> bool:
        if text.lower() in ("", "no", "false", "dhcp"):
            if (kind and not text) or text.lower() == "dhcp":
                self._notes.add("the list has no address for their BMC", self._label)
            return False
        if kind and protocol is None:
            self._notes.add("without a BMC, because Metalswarm does not speak its protocol", f"{self._label} ({kind})")
            return False
        return True

    def _bmc_place(self, text: str, protocol: BmcProtocol | None) -> BmcPlace | None:
        try:
            place = split_bmc(text)
        except ValueError:
            self._refuse(Field.BMC, text, "is not a URL; allowed: one such as redfish://10.9.0.11:443")
            return None
        if place.protocol is None and protocol is not BmcProtocol.IPMI and place.port in _WEB_PORTS:
            place = replace(place, protocol=BmcProtocol.REDFISH)
        # Ironic gives the system as its path.
        return replace(place, system=self._text(Field.BMC_SYSTEM).rstrip("/").rpartition("/")[2] or place.system)

    def _implied_protocol(self, place: BmcPlace) -> BmcProtocol | None:
        """Return Redfish if a system's ID, the title of a column or a web port points to it."""
        titles = (self._filled(field)[0] for field in (Field.BMC, Field.BMC_PORT) if self._text(field))
        if (
            place.system
            or any("redfish" in title.lower() for title in titles)
            or self._port(Field.BMC_PORT) in _WEB_PORTS
        ):
            return BmcProtocol.REDFISH
        return None

    def _bmc_ports(self, place: BmcPlace, protocol: BmcProtocol | None) -> tuple[int, int]:
        """Return the values for the inventory's `port` and `redfish_port`."""
        column = self._port(Field.BMC_PORT)
        own = int(place.port and (self._checked(Field.BMC, place.port, Port) or 0))
        is_url = place.protocol is BmcProtocol.REDFISH
        if protocol is BmcProtocol.REDFISH:
            # A list of several protocols may have IPMI's port in each row.
            return (own if is_url else 0) or (0 if column == _IPMI_PORT else column) or own, 0
        if protocol is not BmcProtocol.AUTO:
            return column or own, 0
        if column in _WEB_PORTS or (column and "redfish" in self._filled(Field.BMC_PORT)[0].lower()):
            return (0, own or column) if is_url else (own, column)
        return (column, own) if is_url else (column or own, 0)


def _name(servers: Sequence[Server], notes: Notes) -> list[Server]:
    """Give each server a name for the inventory."""
    full = {server.full_name.lower().rstrip(".") for server in servers if server.full_name}
    often = Counter(host_name(name) for name in full)
    named = []
    for server in servers:
        short = host_name(server.full_name)
        # Hosts of two domains may have the same name.
        name = short if often[short] < 2 else _label(server.full_name)
        if not name:
            where = server.address or "".join(server.macs[:1])
            bmc = server.bmc and f"bmc-{server.bmc}-{server.system}"
            name = _label(server.serial or bmc or f"host-{where or server.place}")
            notes.add("without a name, so they have a new one", f"{server.place} ({name})")
        elif name != server.full_name:
            notes.add("shortened names", f"{server.full_name} ({name})")
        named.append(replace(server, name=name))
    return named


def _merge(servers: Iterable[Server], problems: Problems, file: str) -> list[Server]:
    """Make one server of rows with the same name. A list may have one for each network card."""
    found: dict[str, Server] = {}
    for server in servers:
        if not is_name(server.name):
            problems.add(
                server.place, "is not a name", "letters, digits and hyphens", value=server.full_name, file=file
            )
            continue
        first = found.setdefault(server.name, server)
        if first is server:
            continue
        merged = first
        for part in _SINGLE:
            one, other = getattr(first, part), getattr(server, part)
            if one and other and one != other:
                what = f"{server.name} is already in {first.place}, with another {part.replace('_', ' ')}"
                problems.add(server.place, what, "each server once", file=file)
                break
            merged = replace(merged, **{part: one or other})
        known = {first.fitness, server.fitness} - {Fitness.UNKNOWN}
        merged = replace(merged, fitness=min(known, default=Fitness.UNKNOWN))
        found[server.name] = replace(merged, macs=tuple(dict.fromkeys((*first.macs, *server.macs))))
    return list(found.values())


def lacking(servers: Sequence[Server]) -> tuple[str, ...]:
    """Return a line for each value that servers lack."""
    notes, racks = Notes(), any(server.rack for server in servers)
    missing: Mapping[str, Callable[[Server], bool]] = {
        "without an address, so on hold": lambda server: not server.address,
        "without a BMC": lambda server: not server.bmc,
        "without a login for the BMC": lambda server: bool(server.bmc) and server.login is None,
        "without a rack": lambda server: racks and not server.rack,
    }
    for server in servers:
        for what, lacks in missing.items():
            if lacks(server):
                notes.add(what, server.name)
    return notes.lines()
