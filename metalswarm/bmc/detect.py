"""Detection of a BMC's protocol for `protocol: auto`; results are cached."""

import json
import os
import queue
import re
import threading
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from metalswarm.bmc.errors import AGAIN, NO_PROTOCOL, advice, failure
from metalswarm.bmc.ipmi.channel import GET_AUTH_CAPABILITIES
from metalswarm.bmc.redfish.connection import ROOT
from metalswarm.bmc.redfish.http import Garbled, Hangup, Http, Silence, Wire
from metalswarm.bmc.redfish.tls import AnyCertificate, CertificateRefused
from metalswarm.bmc.rmcp.packets import encode_ping, encode_sessionless
from metalswarm.bmc.rmcp.udp import Route, UdpWire, Unreachable, resolve
from metalswarm.errors import BmcError, BmcFault, Cancelled
from metalswarm.settings.access import BmcAddress, BmcProtocol
from metalswarm.wait import Deadline

# RMCP presence ping (ASF 2.0, section 3.2.4.2); needs no session.
_PING = encode_ping(0)
# For BMCs that ignore the ping.
CAPABILITIES_PROBE = encode_sessionless(GET_AUTH_CAPABILITIES, 0)
_PONG_CLASS = b"\x06\x00"
_RESEND_SECONDS = 0.5  # seconds until a ping counts as lost
_SLICE = 0.1
_BUSY = (429, 500, 502, 503, 504)


def answers_ipmi(address: str, port: int, deadline: Deadline, host: str = "", route: Route | None = None) -> bool:
    """Return True if the address answers the RMCP presence ping, or else the first request of an IPMI login.

    :raises Cancelled: the run was cancelled.
    """
    try:
        wire = UdpWire(resolve(address, port, route), deadline.run, host)
    except Unreachable:
        return False
    try:
        while not deadline.passed:
            wire.send(_PING)
            for datagram in wire.receive(min(deadline.at, deadline.run.clock() + _RESEND_SECONDS)):
                if datagram.startswith(_PONG_CLASS):
                    return True
            wire.send(CAPABILITIES_PROBE)
    except Unreachable:
        return False
    finally:
        wire.close()
    return False


def answers_redfish(bmc: BmcAddress, connect: Deadline, answer: Deadline, route: Route | None = None) -> bool | None:
    """Return True for a Redfish service root, False if there is none. None if the BMC may only be slow or busy.

    Sends no secret, so any certificate is accepted.

    :param connect: deadline for the TCP connection, which a slow web server accepts at once.
    :param answer: deadline for TLS and the answer.
    """
    http: Http | None = None
    try:
        endpoint = resolve(bmc.address, bmc.redfish_port, route)
        Wire(endpoint, bmc.host, connect, None).connect_tcp(bmc.address, bmc.redfish_port).close()
        http = Http(endpoint, bmc.address, bmc.host, None if bmc.plain_http else AnyCertificate(), answer)
        root = http.exchange("GET", ROOT, headers={}, body=None, limit=answer)
    except Unreachable, CertificateRefused, Garbled:
        return False
    except Silence, Hangup:
        return None
    finally:
        if http is not None:
            http.close()
    return None if root.status in _BUSY else root.ok and "RedfishVersion" in root.json()


def _probe(
    address: BmcAddress, deadline: Deadline, redfish: Deadline, *, enough: BmcProtocol, route: Route | None = None
) -> dict[BmcProtocol, bool | None]:
    """Probe both protocols in parallel. Return True, False, or None for one that may only be slow.

    :param redfish: deadline for the answer of a web server that has accepted the connection.
    :raises BmcError: JUMP.
    """
    failures: list[BmcError] = []
    answers: queue.Queue[tuple[BmcProtocol, bool | None]] = queue.Queue()
    probes: dict[BmcProtocol, Callable[[], bool | None]] = {
        BmcProtocol.REDFISH: lambda: answers_redfish(address, deadline, redfish, route),
        BmcProtocol.IPMI: lambda: answers_ipmi(address.address, address.port, deadline, address.host, route),
    }

    def probe(protocol: BmcProtocol) -> None:
        found: bool | None = False
        try:
            found = probes[protocol]()
        except Cancelled:
            pass
        except BmcError as error:
            failures.append(error)
        finally:
            answers.put((protocol, found))

    for protocol in probes:
        threading.Thread(target=probe, args=(protocol,), daemon=True, name=f"presence {address.host}").start()
    results: dict[BmcProtocol, bool | None] = {}
    for _ in probes:
        protocol, results[protocol] = _next_result(answers, deadline, address.host)
        if failures:
            raise failures[0]
        if results[protocol] and protocol is enough:
            break
    return results


def _next_result(
    answers: queue.Queue[tuple[BmcProtocol, bool | None]], deadline: Deadline, host: str
) -> tuple[BmcProtocol, bool | None]:
    while True:
        try:
            return answers.get(timeout=_SLICE)
        except queue.Empty:
            # Each probe ends by itself at the deadline; this only raises if the run is cancelled.
            deadline.run.pause(0, host=host)


# Seconds for the ping and the TCP connection. Only new or changed BMCs take that long.
_PROBE_SECONDS = 2.0
# Seconds for the service root of a web server that has accepted a connection. Old BMCs need several for TLS alone.
_ROOT_SECONDS = 15.0

_Key = tuple[str, int, int]


class ProtocolChoice:
    """Cache of detected protocols by BMC endpoint: in memory, and in a folder for later runs.

    :param folder: None caches for this run only.
    """

    def __init__(self, folder: Path | None) -> None:
        self._folder = folder
        self._lock = threading.Lock()
        self._chosen: dict[_Key, BmcProtocol] = {}
        self._using_ipmi: set[_Key] = set()
        self._unlicensed: dict[_Key, str] = {}
        self._reported_unwritable = False

    def settle(self, address: BmcAddress, deadline: Deadline, route: Route | None = None) -> BmcAddress:
        """Return the address with the detected protocol and its port. Probes each BMC once in a run.

        The cached protocol is used as soon as it answers. If a BMC that supports Redfish does not answer over it, this
        run uses IPMI. The cache, or a certificate or system in the inventory, shows that it supports Redfish. So may a
        web server that does not answer in time, and IPMI is not cached then.

        :raises BmcError: UNREACHABLE: neither protocol answers, or only IPMI for a BMC with several systems.
        :raises Cancelled: the run was cancelled.
        """
        if address.protocol is not BmcProtocol.AUTO:
            return address
        key = _key(address)
        with self._lock:
            known = self._chosen.get(key)
        if known is None:
            known = self._detect(key, address, deadline, route)
            with self._lock:
                self._chosen[key] = known
        return _with_protocol(address, known)

    def forget(self, address: BmcAddress) -> None:
        """Forget the protocol of a BMC that stopped answering; the next call detects it again."""
        with self._lock:
            self._chosen.pop(_key(address), None)
            self._using_ipmi.discard(_key(address))

    def over_ipmi(self, address: BmcAddress, deadline: Deadline, route: Route | None) -> BmcAddress | None:
        """Return the IPMI address of a BMC with `protocol: auto`. None if IPMI does not answer or cannot be used."""
        if address.protocol is not BmcProtocol.AUTO or address.system:
            return None
        if not answers_ipmi(address.address, address.port, deadline.within(_PROBE_SECONDS), address.host, route):
            return None
        return _with_protocol(address, BmcProtocol.IPMI)

    def missing_license(self, address: BmcAddress) -> str:
        with self._lock:
            return self._unlicensed.get(_key(address), "")

    def note_unlicensed(self, address: BmcAddress, reason: str) -> None:
        """Use IPMI for the rest of this run, because Redfish needs a license."""
        with self._lock:
            self._unlicensed[_key(address)] = reason
            self._chosen[_key(address)] = BmcProtocol.IPMI

    def stands_in(self, address: BmcAddress) -> bool:
        """Return True if this run uses IPMI because the BMC's Redfish does not answer."""
        with self._lock:
            return _key(address) in self._using_ipmi

    def _detect(self, key: _Key, address: BmcAddress, deadline: Deadline, route: Route | None) -> BmcProtocol:
        remembered = self._read(key)
        # Both settings apply to Redfish only.
        pinned = bool(address.fingerprint or address.system)
        preferred = BmcProtocol.REDFISH if pinned else remembered or BmcProtocol.REDFISH
        results = _probe(
            address, deadline.within(_PROBE_SECONDS), deadline.within(_ROOT_SECONDS), enough=preferred, route=route
        )
        answering = [protocol for protocol, answers in results.items() if answers]
        if not answering:
            raise failure(
                address,
                BmcFault.UNREACHABLE,
                "answers neither Redfish nor IPMI",
                tried=(
                    f"Redfish service root, TCP port {address.redfish_port}",
                    f"RMCP presence ping, UDP port {address.port}",
                ),
                next_step=advice(NO_PROTOCOL, address),
            )
        found = preferred if preferred in answering else answering[0]
        may_be_slow = results.get(BmcProtocol.REDFISH, False) is None
        if found is BmcProtocol.IPMI and (pinned or remembered is BmcProtocol.REDFISH or may_be_slow):
            self._fall_back_to_ipmi(key, address, deadline)
        elif found is not remembered:
            deadline.run.progress(f"{address.host}: BMC detected, using {found}")
            self._write(key, found, deadline)
        return found

    def _fall_back_to_ipmi(self, key: _Key, address: BmcAddress, deadline: Deadline) -> None:
        where = f"{address.address} port {address.redfish_port}"
        if address.system:
            raise failure(
                address,
                BmcFault.UNREACHABLE,
                f"does not answer Redfish, and IPMI cannot select one of several systems "
                f"('{address.system}' in the inventory)",
                tried=(f"Redfish service root, TCP port {address.redfish_port}", "RMCP presence ping: answered"),
                next_step=f"enable Redfish on the BMC (its web server), because {where} does not answer it. If the BMC "
                f"has just started, wait two minutes, then {AGAIN}",
            )
        with self._lock:
            self._using_ipmi.add(key)
        deadline.run.progress(
            f"{address.host}: its BMC does not answer Redfish ({where}); using IPMI for this run. The next run tries "
            f"Redfish again. If the BMC has no Redfish, set `hosts.{address.host}.bmc.protocol: ipmi` in the inventory"
        )

    def _path(self, key: _Key) -> Path | None:
        name = re.sub(r"[^0-9A-Za-z.-]", "_", "_".join(map(str, key)))
        return self._folder / f"{name}.json" if self._folder else None

    def _read(self, key: _Key) -> BmcProtocol | None:
        path = self._path(key)
        try:
            return BmcProtocol(json.loads(path.read_text(encoding="utf-8"))["protocol"]) if path else None
        except OSError, ValueError, KeyError, TypeError, RecursionError:
            return None  # a damaged cache file only costs a new detection

    def _write(self, key: _Key, protocol: BmcProtocol, deadline: Deadline) -> None:
        """Store the protocol. Report an unwritable cache once in a run."""
        path = self._path(key)
        if path is None:
            return
        fresh = path.with_suffix(f".{os.getpid()}.{threading.get_ident()}")
        try:
            path.parent.mkdir(parents=True, exist_ok=True)
            fresh.write_text(json.dumps({"protocol": protocol.value}) + "\n", encoding="utf-8")
            fresh.replace(path)
        except OSError as error:
            with self._lock:
                reported, self._reported_unwritable = self._reported_unwritable, True
            if not reported:
                deadline.run.progress(
                    f"cannot cache the protocols of BMCs: {path.parent} is not writable ({error.strerror}). "
                    "Each run detects them again"
                )


def _key(address: BmcAddress) -> _Key:
    return address.address, address.port, address.redfish_port


def _with_protocol(address: BmcAddress, protocol: BmcProtocol) -> BmcAddress:
    port = address.redfish_port if protocol is BmcProtocol.REDFISH else address.port
    return replace(address, protocol=protocol, port=port)
