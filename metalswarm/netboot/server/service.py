"""HTTP service for machines that are installed. For network boots, dnsmasq is its child.

`python3 boot.pyz serve FOLDER [--until-eof]` serves the network that FOLDER/service.json describes:

    FOLDER/tasks/HOST.json   InstallTask, written when an installation is armed
    FOLDER/tasks/HOST.lease  touched while a run waits for the machine; not for an installation over SSH
    FOLDER/machines/HOST     lines for dnsmasq that make the machine known; FOLDER/known has all of them
    FOLDER/logs/HOST         reports of the installation, a JSON object in each line
    FOLDER/hardware/HOST     what the RAM system has found
    FOLDER/media/HOST/       its virtual CD, under a secret name
    FOLDER/requests          last DHCP request of each network card
    FOLDER/address           where it listens
    FOLDER/serving           digest of the program and the settings that it runs with
    FOLDER/../ram, images    what machines fetch
"""

from __future__ import annotations

import contextlib
import hashlib
import hmac
import json
import os
import shlex
import signal
import socket
import struct
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from ipaddress import IPv4Address, IPv4Interface, IPv4Network
from pathlib import Path
from socketserver import TCPServer
from typing import Any
from urllib.parse import parse_qs, urlsplit

from metalswarm.netboot.server.answers import (
    answer_file,
    boot_script,
    end_script,
    grub_script,
    machine_script,
    parse_machine,
    prove,
)
from metalswarm.netboot.server.child import Dnsmasq, port_holders
from metalswarm.netboot.server.dhcp import listen, record_requests
from metalswarm.netboot.server.dnsmasq import SHIM, configuration, find_address
from metalswarm.netboot.server.medium import send_medium
from metalswarm.netboot.server.prepare import system_files
from metalswarm.netboot.server.rehearsal import Rehearsal, rehearse
from metalswarm.netboot.task import ARMED_SECONDS, LEASE_SECONDS, PORT, TEST_MEDIUM, Event, InstallTask
from metalswarm.settings.codec import decode
from metalswarm.settings.sections.installation import BootMethod, BootSpec

__all__ = ["serve"]

_LONGEST_REPORT = 100_000
_BY_BMC = "its BMC"
_PUBLIC = ("ram", "images")
"""Folders with what machines fetch. They hold nothing secret."""


class _Tasks:
    """Armed installations and their logs."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._lock = threading.Lock()

    def _all(self, host: str = "*") -> Iterator[InstallTask]:
        for path in sorted(self._folder.glob(f"tasks/{host}.json")):
            # A task may be removed meanwhile.
            with contextlib.suppress(FileNotFoundError, ValueError):
                yield decode(InstallTask, json.loads(path.read_text()))

    def of_installer(self, id_: str) -> InstallTask | None:
        """Find the task of an installer, which has no other proof than its number."""
        return next((task for task in self._all() if task.id == id_ and task.answers), None)

    def mac(self, task: InstallTask) -> str:
        """Return the MAC of the machine that has begun the task. Empty if none has."""
        return next((line["mac"] for line in self.events(task) if line["event"] == Event.STARTED), "")

    def of(self, mac: str) -> list[InstallTask]:
        """List the tasks that may be for the machine with this network card.

        A task without MACs may be for any machine, until one has proved that it is meant.
        """
        wanted, open_ = mac.lower().replace("-", ":"), []
        for task in self._all():
            starter = self.mac(task)
            if not starter and self._is_late(task):
                continue
            if wanted in task.macs or wanted == starter:
                return [task]
            if not task.macs and not starter:
                open_.append(task)
        return open_

    def medium(self, name: str) -> Path | None:
        """Find the virtual CD with this name, as long as its machine may begin the task."""
        for file in self._folder.glob("media/*/*.iso"):
            if hmac.compare_digest(file.name.encode(), name.encode()):
                tasks = self._all(file.parent.name)
                return file if any(not (self.mac(task) or self._is_late(task)) for task in tasks) else None
        return None

    def _is_late(self, task: InstallTask) -> bool:
        """Return True if the machine may no longer begin the task."""
        limits = {f"{task.host}.json": ARMED_SECONDS, f"{task.host}.lease": LEASE_SECONDS}
        files = ((self._folder / "tasks" / name, seconds) for name, seconds in limits.items())
        return any(file.exists() and time.time() - file.stat().st_mtime > seconds for file, seconds in files)

    def proven(self, mac: str, text: str, proof: str) -> InstallTask | None:
        """Find the task whose machine has written the text."""
        tasks = self.of(mac)
        if not proof:
            tasks = [replace(task, secret="") for task in tasks if not self._needs_proof(task)]
        return next((task for task in tasks if hmac.compare_digest(prove(task.secret, text), proof)), None)

    def _needs_proof(self, task: InstallTask) -> bool:
        """Return True if the secret is required. An optional one is, once the machine has shown that it knows it."""
        if task.secret_optional:
            return any(line["event"] == Event.STARTED and line["text"].endswith(_BY_BMC) for line in self.events(task))
        return bool(task.secret)

    def note(self, task: InstallTask, event: str, text: str, **more: str) -> None:
        line = json.dumps({"time": round(time.time(), 1), "event": event, "text": text, **more})
        with self._lock, (self._folder / "logs" / task.host).open("a") as log:
            log.write(line + "\n")

    def events(self, task: InstallTask) -> list[dict[str, str]]:
        try:
            return [json.loads(line) for line in (self._folder / "logs" / task.host).read_text().splitlines()]
        except FileNotFoundError:
            return []

    def has(self, task: InstallTask, *events: Event) -> bool:
        return any(line["event"] in events for line in self.events(task))


class _BmcHandler(BaseHTTPRequestHandler):
    """Serves only virtual CDs."""

    protocol_version = "HTTP/1.1"
    timeout = 60
    server: _Server

    def log_message(self, *arguments: object) -> None:
        """Write no line for each request; the log of a machine has what matters."""

    def do_GET(self) -> None:
        name = self.path.removeprefix("/media/")
        file = self.server.folder.parent / "loaders" / name if name == TEST_MEDIUM else self.server.tasks.medium(name)
        if file and file.exists():
            send_medium(self, file)
        else:
            self.send_error(404)

    do_HEAD = do_GET


class _Handler(_BmcHandler):
    def do_GET(self) -> None:
        if self.path.startswith("/media/"):
            super().do_GET()
            return
        # GRUB leaves its connections open, and uses the same ports at every boot. A connection that lingers here
        # would block the next boot, so it ends with a reset: at its timeout, or with this process.
        linger = struct.pack("ii", not self.close_connection, 0)
        self.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, linger)
        url = urlsplit(self.path)
        query = {key: values[0] for key, values in parse_qs(url.query).items()}
        first, _, rest = url.path.strip("/").partition("/")
        id_, _, part = rest.partition("/")
        if first == "boot.ipxe":
            self._boot(query)
        elif first == "boot.grub":
            self._boot({"mac": id_.replace(":", "-")}, grub=True)
        elif first == "ping":
            self._reply("ok\n")
        elif first == "answers":
            self._answers(id_, part)
        elif first == "installed":
            self._installed(id_, query)
        else:
            self._file(url.path.strip("/"))

    def do_POST(self) -> None:
        url = urlsplit(self.path)
        query = {key: values[0] for key, values in parse_qs(url.query).items()}
        length = int(self.headers.get("Content-Length", 0))
        body = self.rfile.read(min(length, _LONGEST_REPORT)).decode(errors="replace")
        if length > _LONGEST_REPORT:
            self._reply("", 413)
        elif url.path == "/start":
            self._start(query, body)
        elif url.path == "/report":
            self._report(query, body)
        elif url.path == "/rehearse":
            self._rehearse(body)
        else:
            self._reply("", 404)

    def _boot(self, query: dict[str, str], *, grub: bool = False) -> None:
        tasks, mac = self.server.tasks, query.get("mac", "")
        found = [task for task in tasks.of(mac) if task.id not in self.server.refused.get(mac, ())]
        ended = any(tasks.has(task, Event.STARTED, Event.FAILED) for task in found)
        for task in found if not ended else ():
            if task.macs:
                tasks.note(task, Event.BOOTED, "the boot loader runs")
        if grub:
            network = self.server.network
            mask = str(network.netmask) if network and IPv4Address(self.client_address[0]) in network else ""
            self._reply(grub_script(self.server.url, armed=bool(found), ended=ended, mask=mask))
        else:
            self._reply(boot_script(self.server.url, armed=bool(found), ended=ended))

    def _start(self, query: dict[str, str], hardware: str) -> None:
        """Answer with the machine's script. Its first line proves the rest."""
        tasks, nonce, mac = self.server.tasks, query.get("nonce", ""), query.get("mac", "")
        task = tasks.proven(mac, f"start {nonce}", query.get("proof", ""))
        if task is None:
            self._refuse(mac)
            return
        with self.server.starting:
            # The same machine may ask again, because the answer was lost.
            begun = [line["nonce"] for line in tasks.events(task) if line["event"] == Event.STARTED]
            if any(nonce != other for other in begun):
                tasks.note(task, Event.FAILED, f"a second machine at {self.client_address[0]} asks for this system")
                self._reply("", 403)
                return
            if not begun:
                compared = ["MAC", *(["serial number"] if task.serial else []), *(["UUID"] if task.uuid else [])]
                how = task.secret_from if task.secret else " and ".join(compared)
                tasks.note(task, Event.STARTED, f"the RAM system runs, identified by {how}", nonce=nonce, mac=mac)
        (self.server.folder / "hardware" / task.host).write_text(hardware)
        machine, images = parse_machine(hardware, mac), self.server.folder.parent / "images"
        try:
            say, warn = (partial(tasks.note, task, event) for event in ("preparing", Event.WARNING))
            files = partial(system_files, images, layout=task.storage is not None)
            digests, image = files(task.system, machine, say, warn) if task.system else ({}, None)
        except SystemExit as error:
            script = f"fail {shlex.quote(str(error))}\n"
        else:
            script = machine_script(task, machine, self.server.url, digests, image)
        self._reply(f"{prove(task.secret, f'{nonce}{chr(10)}{script}')}\n{script}")

    def _rehearse(self, body: str) -> None:
        """Answer the workstation, whose connections come from the boot host itself."""
        client = self.client_address[0]
        if self.server.rehearses and client in ("127.0.0.1", self.server.server_address[0]):
            asked = decode(Rehearsal, json.loads(body))
            if asked.task.system and not asked.task.system.installer:
                self._reply(rehearse(self.server.folder.parent, asked, self.server.url))
                return
        self._reply("", 403)

    def _refuse(self, mac: str) -> None:
        """Refuse a machine that does not know the secret."""
        tasks = self.server.tasks
        found = tasks.of(mac)
        who = f"the machine at {self.client_address[0]} with the MAC {mac}"
        why = (
            f"{who} cannot read the secret that was left in its BMC; nothing was changed. Next: enable the BMC's "
            "system interface (KCS). If it has Redfish, `bmc.protocol: redfish` identifies the server by its MAC"
        )
        for task in found:
            if task.macs and not tasks.has(task, Event.FAILED):
                tasks.note(task, Event.FAILED, why)
        self.server.refused[mac.replace(":", "-")] = {task.id for task in found}
        self._reply("", 403)

    def _answers(self, id_: str, part: str) -> None:
        """Serve an answer file to the installer that knows the number of its task."""
        task = self.server.tasks.of_installer(id_)
        if task is None or self.server.tasks.has(task, Event.INSTALLED):
            self._reply("", 404)
            return
        machine = parse_machine((self.server.folder / "hardware" / task.host).read_text(), self.server.tasks.mac(task))
        # cloud-init of an Ubuntu installer asks for several files.
        self._reply(answer_file(task, machine, self.server.url) if part in ("", "user-data") else "")

    def _installed(self, id_: str, query: dict[str, str]) -> None:
        """Serve the script that an installer runs in the new system, and take the host key that it sends."""
        task = self.server.tasks.of_installer(id_)
        if task and "key" in query:
            self.server.tasks.note(task, Event.INSTALLED, query["key"])
        self._reply(end_script(f"{self.server.url}/installed/{id_}") if task else "", 200 if task else 404)

    def _report(self, query: dict[str, str], text: str) -> None:
        tasks, event = self.server.tasks, query.get("event", "")
        task = tasks.proven(query.get("mac", ""), f"{event} {text}", query.get("proof", ""))
        # Only the machine that has begun the task knows the number that it has sent.
        known = task is not None and query.get("nonce") in [line.get("nonce", "") for line in tasks.events(task)]
        if task and known:
            tasks.note(task, event, text)
        self._reply("ok\n" if known else "", 200 if known else 403)

    def _file(self, name: str) -> None:
        root = self.server.folder.parent
        path = (root / name).resolve()
        if not any(path.is_relative_to((root / part).resolve()) for part in _PUBLIC) or not path.is_file():
            self._reply("", 404)
            return
        with path.open("rb") as source:
            self.send_response(200)
            self.send_header("Content-Length", str(os.fstat(source.fileno()).st_size))
            self.end_headers()
            self.wfile.flush()
            try:
                self.connection.sendfile(source)
            except OSError:  # the machine was switched off
                self.close_connection = True

    def _reply(self, text: str, status: int = 200) -> None:
        body = text.encode()
        self.send_response(status)
        self.send_header("Content-Type", "text/plain")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


class _Server(ThreadingHTTPServer):
    request_queue_size = 512
    daemon_threads = True
    rehearses = False

    def handle_error(self, request: object, client_address: object) -> None:
        """Write no traceback for a machine that was switched off or starts another kernel."""
        if not isinstance(sys.exception(), ConnectionError | TimeoutError):
            super().handle_error(request, client_address)  # type: ignore[arg-type]

    def shutdown_request(self, request: socket.socket | tuple[bytes, socket.socket]) -> None:
        """Close without a shutdown, which would come before the reset and leave the connection in TIME_WAIT."""
        self.close_request(request)

    def server_bind(self) -> None:
        """Bind without looking up this host's name, which takes long in a network without DNS."""
        TCPServer.server_bind(self)

    def __init__(self, folder: Path, address: str, network: IPv4Network | None = None, *, bmc_port: int = 0) -> None:
        """:param bmc_port: listen there, and only for BMCs."""
        super().__init__((address, bmc_port or PORT), _BmcHandler if bmc_port else _Handler)
        self.folder, self.network = folder, network
        self.tasks = _Tasks(folder)
        self.starting = threading.Lock()
        # Tasks whose secret a machine does not know, by MAC. They do not boot it again.
        self.refused: dict[str, set[str]] = {}
        self.url = f"http://{address}:{PORT}"


def serve(folder: Path, *, until_eof: bool) -> None:
    """Serve until a signal comes or dnsmasq ends.

    :param until_eof: end with standard input too, so that the service never outlives the process that holds it.
    :raises SystemExit: always.
    """
    text = (folder / "service.json").read_bytes()
    spec = decode(BootSpec, json.loads(text))
    shown = subprocess.run(["ip", "-json", "-4", "address"], capture_output=True, text=True, check=True).stdout
    address = find_address(json.loads(shown), spec)
    if address is None:
        sys.exit(f"interface {spec.interface} has no IPv4 address {f'in {spec.subnet}' if spec.subnet else ''}")
    own = _own_loopback(folder) if address.ip.is_loopback and spec.method is BootMethod.SSH else str(address.ip)
    try:
        server = _Server(folder, own, address.network)
    except OSError as error:
        sys.exit(f"cannot listen at {own} port {PORT}/tcp: {error.strerror}{port_holders()}")
    server.rehearses = spec.method is BootMethod.SSH
    _listen_for_bmcs(server, spec.media_url, json.loads(shown))
    dnsmasq = _start_dnsmasq(folder, spec, address) if spec.method is BootMethod.PXE else None
    ended = threading.Event()
    _call_at_end(dnsmasq.end if dnsmasq else ended.set, until_eof=until_eof)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    if dnsmasq and (why := dnsmasq.refusal()):
        sys.exit(f"dnsmasq does not start: {why}{port_holders()}")
    (folder / "address").write_text(own)
    (folder / "serving").write_text(hashlib.sha256((folder / "boot.pyz").read_bytes() + text).hexdigest())
    sys.stdout.write(f"serves {spec.interface} at {server.url}\n")
    sys.stdout.flush()
    _tell_systemd()
    if dnsmasq:
        sys.exit(f"dnsmasq ended with status {dnsmasq.wait()}")
    ended.wait()
    sys.exit()


def _listen_for_bmcs(main: _Server, media_url: str, links: list[dict[str, Any]]) -> None:
    """Also listen at `media_url`, if that has an address of this host. Any other URL is that of a proxy."""
    url = urlsplit(media_url)
    address, port = url.hostname or "", url.port or 80
    is_local = any(each.get("local") == address for link in links for each in link.get("addr_info", ()))
    if url.scheme != "http" or url.path or not is_local or (address, port) == main.server_address:
        return
    try:
        server = _Server(main.folder, address, bmc_port=port)
    except OSError as error:
        sys.exit(f"cannot listen at {address} port {port}/tcp for `boot.media_url`: {error.strerror}")
    threading.Thread(target=server.serve_forever, daemon=True).start()


def _own_loopback(folder: Path) -> str:
    """Return a loopback address for this service, so that those of several stacks can have the same port."""
    first, second, third = hashlib.sha256(bytes(folder)).digest()[:3]
    return f"127.{first % 254 + 1}.{second}.{third}"


def _start_dnsmasq(folder: Path, spec: BootSpec, address: IPv4Interface) -> Dnsmasq:
    settings, loaders = folder / "dnsmasq.conf", folder.parent / "loaders"
    settings.write_text(configuration(spec, address, folder, loaders, signed=(loaders / SHIM).exists()))
    threading.Thread(target=record_requests, args=(listen(spec.interface), folder / "requests"), daemon=True).start()
    return Dnsmasq(settings, folder / "dnsmasq.log")


def _call_at_end(end: Callable[[], None], *, until_eof: bool) -> None:
    def end_with_input() -> None:
        sys.stdin.read()
        end()

    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: end())
    if until_eof:
        threading.Thread(target=end_with_input, daemon=True).start()


def _tell_systemd() -> None:
    """Report that the service is ready, if systemd has started it (sd_notify(3))."""
    if place := os.environ.get("NOTIFY_SOCKET"):
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify:
            notify.connect(place.replace("@", "\0", 1))
            notify.send(b"READY=1")
