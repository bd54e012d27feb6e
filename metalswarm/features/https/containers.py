"""The container of a task that the proxy cannot reach: how long that may last, its cause and its cure. No I/O."""

import ipaddress
from collections.abc import Collection
from dataclasses import dataclass

SHORT_PATIENCE, LONG_PATIENCE = 10.0, 120.0
"""Seconds for which a running task may stay unreachable: if it has started, and if it may still be starting."""

_DOCKERS_DNS = ipaddress.ip_address("127.0.0.11")
_Address = ipaddress.IPv4Address | ipaddress.IPv6Address


@dataclass(frozen=True)
class Container:
    """The state of a container on its host.

    :ivar listeners: the address and port of each listening TCP socket.
    """

    has_health_check: bool
    listeners: tuple[tuple[_Address, int], ...] = ()

    @classmethod
    def parse(cls, output: str) -> Container:
        """Read the output of `listeners.sh`."""
        check, *sockets = output.split()
        listeners = {(_address(address), int(port, 16)) for address, port in (entry.split(":") for entry in sockets)}
        own = (listener for listener in listeners if listener[0] != _DOCKERS_DNS)
        return cls(check == "checked", tuple(sorted(own, key=lambda listener: (listener[1], str(listener[0])))))

    def patience(self, expected_ports: Collection[int]) -> float:
        """Swarm calls a task without a health check running while its program is still starting."""
        has_started = self.has_health_check or any(port in expected_ports for _, port in self.listeners)
        return SHORT_PATIENCE if has_started else LONG_PATIENCE

    def cause(self) -> str:
        sockets = (
            f"[{address}]:{port}" if address.version == 6 else f"{address}:{port}" for address, port in self.listeners
        )
        return f"it listens on {', '.join(sockets) or 'no port'}"

    def cure(self, service: str, port: int) -> str:
        addresses = [address for address, own in self.listeners if own == port]
        others = sorted({own for address, own in self.listeners if not address.is_loopback})
        if any(address.is_unspecified for address in addresses):
            return "run `metalswarm doctor`, which tests the connections between the hosts"
        if addresses:
            return f"make {service} listen on 0.0.0.0:{port}, because the proxy connects from another container"
        if others:
            return f"change the port in the labels of {service} from {port} to {' or '.join(map(str, others))}"
        slow = "" if self.has_health_check else ". If it starts slowly or waits for another service, add a health check"
        return f"make {service} listen on 0.0.0.0:{port}{slow}"


def general_cure(service: str, port: int) -> str:
    """Return the advice for a container that was not examined."""
    return f"make {service} listen on 0.0.0.0:{port}, or correct the port in its labels"


def _address(digits: str) -> _Address:
    """Decode an address, which the kernel writes as words of 32 bits, each with its lowest byte first."""
    words = (bytes.fromhex(digits[start : start + 8])[::-1] for start in range(0, len(digits), 8))
    address = ipaddress.ip_address(b"".join(words))
    return getattr(address, "ipv4_mapped", None) or address
