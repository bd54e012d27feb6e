"""Addresses and logins of hosts and BMCs, as plain values that resources can store."""

from __future__ import annotations

import ipaddress
from dataclasses import dataclass, replace
from enum import StrEnum

__all__ = [
    "Access",
    "BmcAddress",
    "BmcProtocol",
    "IpmiDriver",
    "Jump",
    "bracketed",
    "every_address",
    "is_loopback",
    "with_port",
]


class BmcProtocol(StrEnum):
    IPMI = "ipmi"
    REDFISH = "redfish"
    AUTO = "auto"


class IpmiDriver(StrEnum):
    BUILTIN = "builtin"
    PYGHMI = "pyghmi"


@dataclass(frozen=True)
class Jump:
    """An SSH jump host.

    :ivar key: profile name of the private key; never the key.
    :ivar host_key: `type base64`, as in a known_hosts line without its host field.
    """

    address: str
    port: int
    user: str
    key: str
    host_key: str


@dataclass(frozen=True)
class Access:
    """The addresses and the SSH login of one host.

    :ivar host: name in the inventory.
    :ivar address: at which the other hosts of its cluster reach it.
    :ivar port: SSH port at :attr:`login_address`.
    :ivar key: profile name of the private key; never the key.
    :ivar sudo: the user is not root and uses `sudo -n`.
    :ivar host_key: `type base64` from the inventory; None pins the key at first contact.
    :ivar ssh_address: IP address or DNS name for the workstation; None if it connects to :attr:`own_address`.
    :ivar outer: the address in the inventory, if `address` is in a private network.
    """

    host: str
    address: str
    port: int = 22
    user: str = "root"
    key: str = "default"
    sudo: bool = False
    host_key: str | None = None
    jump: Jump | None = None
    ssh_address: str | None = None
    outer: str = ""

    @property
    def own_address(self) -> str:
        """The address in the inventory, for installations and for everybody outside the host's cluster."""
        return self.outer or self.address

    @property
    def login_address(self) -> str:
        """The address to which the workstation or the jump host connects."""
        return self.ssh_address or self.own_address

    @property
    def login_setting(self) -> str:
        """The key of :attr:`login_address` in the host's inventory entry."""
        return "ssh.address" if self.ssh_address else "address"

    def routed_as(self, now: Access) -> Access:
        """Return a stored access with the current SSH address and its port, which change without an update.

        With another `address`, the inventory may describe another system, so the stored values stay.
        """
        if now.own_address == self.own_address and (now.ssh_address or self.ssh_address):
            return replace(self, ssh_address=now.ssh_address, port=now.port, jump=now.jump)
        return self


@dataclass(frozen=True)
class BmcAddress:
    """The address and protocol of one BMC.

    :ivar host: name in the inventory.
    :ivar port: port of the protocol; with `auto`, the IPMI port.
    :ivar credentials: profile name of user and password; never the password.
    :ivar redfish_port: the Redfish port with `auto`.
    :ivar fingerprint: `sha256:` and 64 digits of the only accepted certificate; empty checks against a CA.
    :ivar ca: PEM file of that CA, relative to the project's folder; empty for the system's CAs.
    :ivar plain_http: Redfish without TLS.
    :ivar system: Redfish id of the host's system, if one BMC has several and `serial` or `uuid` do not identify it.
    :ivar driver: client for IPMI sessions.
    :ivar jump: SSH host from which the BMC is reached; None if this workstation reaches it.
    """

    host: str
    address: str
    port: int
    protocol: BmcProtocol
    credentials: str
    redfish_port: int = 443
    fingerprint: str = ""
    ca: str = ""
    plain_http: bool = False
    system: str = ""
    serial: str = ""
    uuid: str = ""
    driver: IpmiDriver = IpmiDriver.BUILTIN
    jump: Jump | None = None

    @property
    def place(self) -> tuple[str, int, str]:
        """Address, port and system, which are unique for each host."""
        return self.address, self.port, self.system

    def reached_as(self, now: BmcAddress | None) -> BmcAddress:
        """Return a stored address with the inventory's current certificate, login, jump host, protocol and driver.

        If the inventory names another BMC or another of its systems, the stored values stay.
        """
        if now is None or now.address != self.address or self.system not in ("", now.system):
            return self
        if now.protocol is self.protocol and now.port != self.port:
            return self
        return replace(now, serial=self.serial or now.serial, uuid=self.uuid or now.uuid)


def bracketed(address: str) -> str:
    """Return the address as written in a URL: an IPv6 address in brackets (RFC 3986, section 3.2.2)."""
    return f"[{address}]" if ":" in address else address


def with_port(address: str, port: int) -> str:
    """Return address and port, as in `10.0.0.1:2376` or `[fd00::1]:2376`."""
    return f"{bracketed(address)}:{port}"


def every_address(of: str) -> str:
    """Return the address on which a service listens for all addresses of a host.

    :param of: the host's own address. `[::]` accepts both families. IPv4 hosts keep `0.0.0.0`, so that their existing
        units do not change.
    """
    return "[::]" if ":" in of else "0.0.0.0"  # noqa: S104


def is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"
