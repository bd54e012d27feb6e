"""Scan of address ranges for BMCs: ping, Redfish service root, and optionally a login."""

import json
import re
import select
import socket
from collections.abc import Iterable, Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network
from typing import Any

from metalswarm.bmc.detect import CAPABILITIES_PROBE
from metalswarm.bmc.ipmi.channel import GET_AUTH_CAPABILITIES
from metalswarm.bmc.jump import JumpRoute, SshSource
from metalswarm.bmc.redfish.connection import ROOT
from metalswarm.bmc.redfish.http import Http
from metalswarm.bmc.redfish.tls import AnyCertificate, fingerprint_of, unverified
from metalswarm.bmc.rmcp.packets import FrameRejected, Pong, decode_pong, decode_sessionless, encode_ping
from metalswarm.bmc.rmcp.udp import Route, UdpWire, Unreachable, resolve
from metalswarm.commands.discover.identify import log_in
from metalswarm.commands.discover.match import Found, Known, Match, RedfishRoot, ScanOptions, match
from metalswarm.errors import BmcError, Cancelled, InputError
from metalswarm.parallel import in_parallel
from metalswarm.settings.checking.networks import parse_address
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.spec import HostFacts
from metalswarm.wait import Deadline, Run

_THREADS = 128
_LARGEST_ROOT = 65536


def service_roots(
    addresses: Sequence[str], port: int, *, run: Run, rate: float, timeout: float = 5.0, route: Route | None = None
) -> dict[str, RedfishRoot]:
    """Request the Redfish service root of every address over HTTPS. Return those that answer.

    Takes at least addresses / `rate` seconds. If none answers, it takes up to addresses / 128 * 2 * `timeout` seconds.

    :param rate: new connections each second.
    :param timeout: half the seconds for a connection and its answer together.
    :raises Cancelled: the run was cancelled.
    """
    began = run.clock()
    context = unverified()
    position = {address: number for number, address in enumerate(addresses)}

    def probe(address: str) -> RedfishRoot | None:
        run.pause(began + position[address] / rate - run.clock())
        return _root(address, port, AnyCertificate(context), run.deadline(2 * timeout), route)

    roots = in_parallel(probe, addresses, limit=_THREADS)
    return {address: root for address, root in roots.items() if root is not None}


def _root(
    address: str, port: int, shown: AnyCertificate, deadline: Deadline, route: Route | None = None
) -> RedfishRoot | None:
    """Request one service root within the deadline. Compressed answers are not supported.

    :raises Cancelled: the run was cancelled.
    """
    http: Http | None = None
    try:
        http = Http(resolve(address, port, route), address, address, shown, deadline)
        answer = http.exchange("GET", ROOT, headers={}, body=None, limit=deadline)
    except Cancelled, BmcError:  # only a jump host raises the latter
        raise
    except Exception:  # not a Redfish service
        return None
    finally:
        if http is not None:
            http.close()
    if len(answer.body) > _LARGEST_ROOT:
        return None
    return parse_root(answer.status, answer.body, shown.certificate)


def parse_root(status: int, body: bytes, certificate: bytes) -> RedfishRoot | None:
    """Parse a service root. None for any other answer.

    :param certificate: DER; empty for none.
    """
    try:
        data: Any = json.loads(body)
    except ValueError, RecursionError:
        return None
    if status != 200 or not isinstance(data, dict):
        return None
    if "RedfishVersion" not in data and "ServiceRoot" not in str(data.get("@odata.type", "")):
        return None
    return RedfishRoot(
        version=_line(data.get("RedfishVersion")),
        vendor=_line(data.get("Vendor")),
        product=_line(data.get("Product")),
        fingerprint=fingerprint_of(certificate) if certificate else "",
    )


def _line(value: Any) -> str:
    return value.strip() if isinstance(value, str) and value.isprintable() and len(value) < 200 else ""


_SLICE = 0.2  # seconds between two checks for a cancelled run
_LARGEST = 1024


@dataclass
class Sweep:
    """Result of pinging addresses.

    :ivar pongs: by address.
    :ivar sent: number of pings sent.
    :ivar unroutable: addresses without a route.
    """

    pongs: dict[str, Pong] = field(default_factory=dict)
    sent: int = 0
    unroutable: set[str] = field(default_factory=set)


def sweep(
    addresses: Sequence[str], port: int, *, run: Run, rate: float, timeout: float = 1.0, rounds: int = 2
) -> Sweep:
    """Ping every address.

    Takes at most `rounds` * (addresses / `rate` + `timeout`) seconds.

    :param rate: pings each second.
    :param timeout: seconds to wait after the last ping of a round.
    :raises Cancelled: the run was cancelled.
    """
    found = Sweep()
    asked = frozenset(addresses)
    families = {address: socket.AF_INET6 if ip_address(address).version == 6 else socket.AF_INET for address in asked}
    sockets = {family: socket.socket(family, socket.SOCK_DGRAM) for family in set(families.values())}
    try:
        poller = select.poll()
        by_descriptor = {each.fileno(): each for each in sockets.values()}
        for descriptor, each in by_descriptor.items():
            each.setblocking(False)
            poller.register(descriptor, select.POLLIN)

        def wait(until: float) -> None:
            """Receive answers until then, or at least those that have arrived."""
            while True:
                if run.cancel.is_set():
                    raise Cancelled("cancelled while searching for BMCs", next_step="nothing was written; run it again")
                left = until - run.clock()
                for ready, _ in poller.poll(max(0.0, min(left, _SLICE)) * 1000):
                    _take(by_descriptor[ready], asked, port, found)
                if until <= run.clock():
                    return

        for number in range(rounds):
            done = found.pongs.keys() | found.unroutable
            silent = [address for address in addresses if address not in done]
            began = run.clock()
            for count, address in enumerate(silent):
                wait(began + count / rate)
                _ping(sockets[families[address]], address, port, number, found)
            end = run.clock() + timeout
            while silent and run.clock() < end and len(found.pongs) + len(found.unroutable) < len(asked):
                wait(min(end, run.clock() + _SLICE))
    finally:
        for each in sockets.values():
            each.close()
    return found


def _sweep_through(route: Route, addresses: Sequence[str], spec: ScanOptions, run: Run) -> Sweep:
    """Ping every address from a jump host. Takes up to addresses / 128 * 2 * `spec.timeout` seconds."""
    began = run.clock()
    position = {address: number for number, address in enumerate(addresses)}

    def probe(address: str) -> tuple[int, Pong | None]:
        run.pause(began + position[address] / spec.rate - run.clock())
        sent = 0
        with suppress(Unreachable), closing(UdpWire(resolve(address, spec.port, route), run, address)) as wire:
            for tag in range(2):
                for datagram in _probes(tag):
                    wire.send(datagram)
                sent += 1
                if pong := next(filter(None, map(_presence, wire.receive(run.clock() + spec.timeout))), None):
                    return sent, pong
        return sent, None

    results = in_parallel(probe, addresses, limit=_THREADS)
    pongs = {address: pong for address, (_, pong) in results.items() if pong}
    return Sweep(pongs, sum(sent for sent, _ in results.values()))


def _probes(tag: int) -> list[bytes]:
    """Return the datagrams of a ping. Some BMCs ignore it, so a repeated one comes with an IPMI request."""
    return [encode_ping(tag), CAPABILITIES_PROBE] if tag else [encode_ping(tag)]


def _presence(datagram: bytes) -> Pong | None:
    """Decode the answer to either probe."""
    try:
        decode_sessionless(datagram, GET_AUTH_CAPABILITIES, 0)
    except FrameRejected:
        return decode_pong(datagram)
    return Pong(0, ipmi=True)


def _ping(out: socket.socket, address: str, port: int, tag: int, found: Sweep) -> None:
    try:
        for datagram in _probes(tag):
            out.sendto(datagram, (address, port))
        found.sent += 1
    except BlockingIOError:
        return  # a full queue counts as a lost datagram
    except OSError:
        found.unroutable.add(address)


def _take(ready: socket.socket, asked: frozenset[str], port: int, found: Sweep) -> None:
    while True:
        try:
            datagram, peer = ready.recvfrom(_LARGEST)
        except OSError:
            return
        pong = _presence(datagram)
        address = str(ip_address(peer[0].partition("%")[0]))
        if pong is not None and address in asked and peer[1] == port:
            found.pongs.setdefault(address, pong)


@dataclass(frozen=True)
class Discovery:
    """Result of a scan.

    :ivar looked: number of scanned addresses.
    :ivar sent: number of pings sent.
    """

    matches: tuple[Match, ...]
    looked: int = 0
    sent: int = 0
    known: tuple[Known, ...] = field(default=(), repr=False)

    def to_dict(self) -> dict[str, Any]:
        return {
            "addresses": self.looked,
            "datagrams": self.sent,
            "found": [
                each.found.to_dict()
                | {"verdict": each.verdict.name.lower(), "host": each.known.host if each.known else None}
                for each in self.matches
            ],
        }


def discover(
    addresses: Sequence[str],
    spec: ScanOptions,
    *,
    known: Sequence[Known] = (),
    credentials: Credentials,
    run: Run,
    ssh: SshSource | None = None,
) -> Discovery:
    """Scan all addresses. Changes nothing.

    :param ssh: returns the SSH connections, for `spec.jump`.
    :raises BmcError: JUMP: the jump host has failed, so the result would be incomplete.
    :raises SettingsError: the credential profile has no secret.
    :raises Cancelled: the run was cancelled.
    """
    if spec.profile:
        credentials.bmc(spec.profile)  # before anything is sent
    run.progress(f"pinging {len(addresses)} addresses")
    route = JumpRoute(spec.jump, ssh) if spec.jump else None
    if route:
        route.check(run, udp=True)
        pinged = _sweep_through(route, addresses, spec, run)
    else:
        pinged = sweep(addresses, spec.port, run=run, rate=spec.rate, timeout=spec.timeout)
    roots = {}
    if spec.redfish_port:
        run.progress(f"{len(pinged.pongs)} answered a ping; searching for Redfish")
        roots = service_roots(addresses, spec.redfish_port, run=run, rate=spec.rate, route=route)
    if route:
        route.check(run, udp=True, anew=True)
    found = [
        Found(
            address,
            port=spec.port,
            ipmi=address in pinged.pongs,
            redfish=roots.get(address),
            redfish_port=spec.redfish_port,
            jump=spec.jump_name,
        )
        for address in addresses
        if address in pinged.pongs or address in roots
    ]
    if spec.profile:
        run.progress(f"logging in to {len(found)} BMCs")
        pins = {address: each.fingerprint for each in known if each.fingerprint for address in each.bmc_addresses}
        found = log_in(found, spec, pins=pins, credentials=credentials, run=run, ssh=ssh)
    return Discovery(match(found, known), len(addresses), pinged.sent, tuple(known))


def known_hosts(facts: Mapping[str, HostFacts], files: Mapping[str, str]) -> tuple[Known, ...]:
    """Collect the hosts of inventory files with the ids of their machines. Resolves the names of BMCs.

    :param files: inventory file of each host.
    """
    return tuple(
        Known(
            name,
            files[name],
            serial=host.serial or "",
            uuid=host.uuid or "",
            bmc=host.bmc.address if host.bmc else "",
            bmc_addresses=_addresses(host.bmc.address) if host.bmc else (),
            system=host.bmc.system if host.bmc else "",
            fingerprint=host.bmc.fingerprint if host.bmc else "",
        )
        for name, host in facts.items()
    )


def _addresses(name: str) -> tuple[str, ...]:
    if address := parse_address(name):
        return (str(address),)
    try:
        answers = socket.getaddrinfo(name, None, type=socket.SOCK_DGRAM)
    except OSError:
        return ()
    return tuple(dict.fromkeys(str(where[0]) for *_, where in answers))


MOST = 65536
"""Maximum number of addresses in one run, as in a /16."""

_ALLOWED = "a network (10.9.1.0/24), a range (10.9.1.10-10.9.1.40 or 10.9.1.10-40), an address, or several with commas"
_NARROWER = "scan only the network of the BMCs, or a larger one in several runs: metalswarm discover 10.9.0.0/16"
_SHORT = re.compile(r"(\d+\.\d+\.\d+\.)(\d+)-(\d{1,3})")


def parse_ranges(texts: Iterable[str]) -> tuple[str, ...]:
    """Parse address ranges. Return the addresses in order without duplicates, network and broadcast addresses.

    :raises InputError: with all invalid parts, or for more than :data:`MOST` addresses.
    """
    parts = [part for text in texts for part in re.split(r"[,\s]+", text) if part]
    problems: list[str] = []
    spans: list[tuple[int, int, type[IPv4Address] | type[IPv6Address]]] = []
    for part in parts:
        try:
            spans.append(_span(part))
        except ValueError as error:
            problems.append(f"RANGE = {part}: {error}; allowed: {_ALLOWED}")
    if not parts:
        problems.append(f"RANGE: is empty; allowed: {_ALLOWED}")
    total = sum(last - first + 1 for first, last, _ in spans)
    if total > MOST:
        whole = f"RANGE = {','.join(parts)}: {'has' if len(parts) == 1 else 'have together'} {total} addresses"
        problems.append(f"{whole}; allowed: at most {MOST} in one run, as in a /16")
    if problems:
        raise InputError(problems, next_step=_NARROWER if total > MOST else None)
    return tuple(dict.fromkeys(str(kind(number)) for first, last, kind in spans for number in range(first, last + 1)))


def _span(part: str) -> tuple[int, int, type[IPv4Address] | type[IPv6Address]]:
    if "/" in part:
        try:
            network = ip_network(part)
        except ValueError:
            raise ValueError("is not a network, or has bits set beyond its length") from None
        first, last = int(network[0]), int(network[-1])
        if network.version == 4 and network.prefixlen < 31:
            first, last = first + 1, last - 1
        return first, last, type(network[0])
    if short := _SHORT.fullmatch(part):
        part = f"{short[1]}{short[2]}-{short[1]}{short[3]}"
    begin, _, end = part.partition("-")
    try:
        low, high = ip_address(begin), ip_address(end or begin)
    except ValueError:
        raise ValueError("is not an address or range") from None
    if low.version != high.version:
        raise ValueError("mixes IPv4 and IPv6")
    if int(low) > int(high):
        raise ValueError("ends before it begins")
    return int(low), int(high), type(low)
