"""Addresses for the servers that a list knows only by a DNS name."""

import ipaddress
import socket
from dataclasses import replace

from metalswarm.commands.importers.rows import Notes
from metalswarm.commands.importers.servers import Taken
from metalswarm.parallel import in_parallel


def resolve_names(taken: Taken) -> Taken:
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
