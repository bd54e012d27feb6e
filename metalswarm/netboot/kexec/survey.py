"""The hardware and the network of a running system."""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from ipaddress import ip_address
from typing import Any

from metalswarm.host.hardware import SCRIPT
from metalswarm.script_files import read_script
from metalswarm.ssh.session import Ssh

Entry = Mapping[str, Any]
"""An interface, an address or a route, as `ip -json` prints it."""

_SURVEY = read_script(__package__, "survey.sh")
_DRIVERS = read_script("metalswarm.netboot", "ram/drivers.sh")
_STUB, _TAILSCALE = "127.0.0.53", "100.100.100.100"
_NETWORK = ("links=", "routes=", "reply=")
_DISKLESS = ("aufs", "nfs", "nfs4", "overlay", "ramfs", "rootfs", "squashfs", "tmpfs")


@dataclass(frozen=True)
class Survey:
    """Parsed output of survey.sh, hardware.sh and drivers.sh.

    :ivar text: the output itself.
    :ivar client, address, port: of the SSH connection, as the server sees it.
    :ivar is_rescue: it does not run from a disk, so a restart would start another system.
    :ivar memory, available: in bytes.
    :ivar links: by name.
    :ivar reply: the route to `client`.
    :ivar dns: servers that outlive this system. `has_dns` also counts those that run on it.
    :ivar wireless: names of cards.
    """

    text: str
    client: str
    address: str
    port: int
    cpu: str
    is_container: bool
    is_rescue: bool
    memory: int
    available: int
    links: Mapping[str, Entry]
    routes: tuple[Entry, ...]
    reply: Entry
    dns: tuple[str, ...]
    has_dns: bool
    wireless: tuple[str, ...]

    @property
    def addresses(self) -> list[tuple[Entry, Entry]]:
        """Each link with each of its addresses."""
        return [(link, address) for link in self.links.values() for address in link.get("addr_info", ())]

    @property
    def hardware(self) -> str:
        """The lines for the boot service, without those about the interfaces of containers."""
        return "\n".join(line for line in self.text.splitlines() if not (line.startswith(_NETWORK) or "=veth" in line))


def take_survey(ssh: Ssh) -> Survey:
    """Ask a running system. Changes nothing."""
    return parse_survey(ssh.script(f"(\n{_SURVEY}\n)\nset +e\n{SCRIPT}\n{_DRIVERS}", timeout=120).stdout)


def parse_survey(text: str) -> Survey:
    found: dict[str, list[str]] = {}
    for line in text.splitlines():
        key, _, value = line.partition("=")
        found.setdefault(key, []).append(value)
    client, _, address, port = found["login"][0].split()
    resolvers = [each for each in found.get("dns", ()) if each != _STUB and "%" not in each]
    dns = (each for each in resolvers if each != _TAILSCALE and not ip_address(each).is_loopback)
    return Survey(
        text=text,
        client=client,
        address=address,
        port=int(port),
        cpu=found["cpu"][0],
        is_container="container" in found,
        is_rescue=found["root_type"][0] in _DISKLESS,
        memory=int(found["memory"][0]) * 1024,
        available=int(found["available"][0]) * 1024,
        links={link["ifname"]: link for link in json.loads(found["links"][0])},
        routes=tuple(route for table in found["routes"] for route in json.loads(table or "[]")),
        reply=json.loads(found["reply"][0])[0],
        dns=tuple(dict.fromkeys(dns)),
        has_dns=bool(resolvers),
        wireless=tuple(found.get("wireless", ())),
    )
