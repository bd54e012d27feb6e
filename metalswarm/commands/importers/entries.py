"""Inventory entries for the servers of a list, and profiles for the logins of their BMCs."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from itertools import chain, count
from typing import Any

from metalswarm.commands.discover.entries import placeholder
from metalswarm.commands.importers.servers import Server, host_name
from metalswarm.settings.access import BmcProtocol
from metalswarm.settings.secrets.credentials import BmcLogin

HOLD = "imported: set the address of its system"
"""Hold of a server whose address the list does not have."""

_DEFAULT = "default"


def profiles_of(servers: Sequence[Server], given: Mapping[str, str], others: Iterable[str] = ()) -> dict[str, str]:
    """Return the credential profile of each server with a BMC. Servers with the same login share one.

    :param given: profiles that the inventory has, by host.
    :param others: further profiles of the inventory, whose logins may be different.
    """
    first: dict[BmcLogin | None, str] = {}
    for server in servers:
        if server.bmc:
            first.setdefault(server.login, server.name)
    logins = Counter(server.login for server in servers if server.bmc)
    known: dict[BmcLogin | None, str] = {None: _DEFAULT}
    for server in servers:
        if server.name in given and server.login:
            known.setdefault(server.login, given[server.name])
    taken = {*given.values(), *others, *([_DEFAULT] if None in logins else [])}
    for login, often in logins.most_common():
        if login in known:
            continue
        profile = (host_name(login.user) if login and often > 1 else "") or first[login]
        names = chain([_DEFAULT, profile], (f"{profile}-{number}" for number in count(2)))
        known[login] = next(name for name in names if name not in taken)
        taken.add(known[login])
    return {server.name: given.get(server.name) or known[server.login] for server in servers if server.bmc}


def host_entry(server: Server, profile: str, defaults: Mapping[str, Any]) -> dict[str, Any]:
    """Return the entry of a server. It leaves out what `defaults` of the same file have.

    :param profile: credential profile of its BMC.
    """
    entry: dict[str, Any] = {"address": server.address or placeholder(server.bmc, server.name)}
    wanted = {"protocol": str(_protocol(server)), "credentials": profile}
    more: dict[str, Any] = {key: value for key, value in wanted.items() if defaults.get("bmc", {}).get(key) != value}
    usual = 0 if server.plain_http else 443
    more |= {key: value for key, value in (("system", server.system), ("plain_http", server.plain_http)) if value}
    is_usual = server.bmc_port in (0, usual if server.protocol is BmcProtocol.REDFISH else 623)
    more |= {} if is_usual else {"port": server.bmc_port}
    more |= {"redfish_port": server.redfish_port} if server.redfish_port not in (0, usual) else {}
    entry["bmc"] = ({"address": server.bmc, **more} if more else server.bmc) if server.bmc else "none"
    login = {"address": server.ssh_address, "user": server.user, "port": server.ssh_port}
    ssh = {key: value for key, value in login.items() if value and defaults.get("ssh", {}).get(key) != value}
    more = {"ssh": ssh, "serial": server.serial, "uuid": server.uuid, "macs": list(server.macs), "rack": server.rack}
    entry |= {key: value for key, value in more.items() if value}
    return entry if server.address else {**entry, "hold": HOLD}


def first_document(servers: Sequence[Server], profiles: Mapping[str, str], user: str) -> dict[str, Any]:
    """Return the content of a new inventory file.

    :param user: SSH user of servers for which the list has none.
    """
    servers = [replace(server, user=server.user or user) for server in servers]
    defaults = {
        "ssh": {"user": _usual((server.user for server in servers), user), "key": _DEFAULT},
        "bmc": {
            "protocol": str(_usual((_protocol(server) for server in servers if server.bmc), BmcProtocol.AUTO)),
            "credentials": _usual(profiles.values(), _DEFAULT),
        },
    }
    return {
        "defaults": defaults,
        "hosts": {server.name: host_entry(server, profiles.get(server.name, ""), defaults) for server in servers},
    }


def _protocol(server: Server) -> BmcProtocol:
    # BMCs with their own IPMI ports may share an address, where Redfish would control another server.
    return server.protocol or (BmcProtocol.AUTO if server.bmc_port in (0, 623) else BmcProtocol.IPMI)


def _usual(values: Iterable[Any], otherwise: Any) -> Any:
    """Return the most frequent value. A missing one counts as `otherwise`."""
    return next(iter(Counter(value or otherwise for value in values).most_common(1)), (otherwise, 0))[0]
