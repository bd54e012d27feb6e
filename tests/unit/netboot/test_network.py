"""The boot service with a real dnsmasq, in a network namespace of its own with one server."""

import json
import os
import shutil
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from select import select

import pytest

from metalswarm.netboot.boot_host import BOOT_PROGRAM
from metalswarm.netboot.server.dhcp import DhcpRequest, Sender
from metalswarm.settings.codec import decode, encode
from metalswarm.settings.sections.installation import BootSpec, Dhcp
from tests.host_python import HOST_PYTHON
from tests.waiting import wait_for

pytestmark = pytest.mark.skipif(
    os.geteuid() != 0 or not all(map(shutil.which, ("dnsmasq", "ip", "iptables"))),
    reason="needs root, dnsmasq-base, iproute2 and iptables",
)

MAC, OTHER = "52:54:00:00:00:01", "52:54:00:00:00:02"

# Standard input: a DHCP message. It leaves the server's network card.
SEND = """
import socket, sys
with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as card:
    card.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
    card.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"card")
    card.sendto(sys.stdin.buffer.read(), ("255.255.255.255", 67))
"""
HOLD = "import socket, sys; s = socket.socket(type=socket.{kind}); s.bind(('', {port})); s.listen() if {port} > 99 else 0; print('held', flush=True); sys.stdin.read()"  # noqa: E501


class Network:
    """Namespaces of a boot host and of a server, and a folder for the boot service.

    :ivar systemd: socket at which the service reports that it is ready.
    """

    def __init__(self, folder: Path) -> None:
        self.host, self.server = (f"ms-unit-{os.getpid()}-{end}" for end in ("host", "server"))
        self.folder = folder / "eno2"
        self.children: list[subprocess.Popen[str]] = []
        self.systemd = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.systemd.setblocking(False)
        self.systemd.bind(f"{folder}/notify")

    def up(self) -> None:
        for name in (self.host, self.server):
            subprocess.run(["ip", "netns", "add", name], check=True)
        link = ["ip", "-netns", self.host, "link"]
        subprocess.run([*link, "add", "eno2", "type", "veth", "peer", "card", "netns", self.server], check=True)
        subprocess.run([*link, "set", "eno2", "up"], check=True)
        subprocess.run(["ip", "-netns", self.server, "link", "set", "card", "up"], check=True)
        for name, address, card in ((self.host, "10.99.0.2/24", "eno2"), (self.server, "10.99.0.11/24", "card")):
            subprocess.run(["ip", "-netns", name, "address", "add", address, "dev", card], check=True)

    def down(self) -> None:
        for child in reversed(self.children):
            child.communicate(timeout=10)  # they end with their standard input
        for name in (self.host, self.server):
            subprocess.run(["ip", "netns", "delete", name], check=False)
        self.systemd.close()

    def start(self, *command: str) -> subprocess.Popen[str]:
        """Start a program on the boot host, until the test ends."""
        whole = ["ip", "netns", "exec", self.host, *command]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        self.children.append(subprocess.Popen(whole, text=True, **pipes))
        return self.children[-1]

    def serve(self, dhcp: Dhcp) -> subprocess.Popen[str]:
        """Start the boot service, for one known server."""
        (self.folder / "logs").mkdir(parents=True)
        (self.folder.parent / "loaders").mkdir()
        (self.folder / "known").write_text(f"{MAC},set:metalswarm,10.99.0.11\n")
        (self.folder / "boot.pyz").write_bytes(BOOT_PROGRAM.archive)
        (self.folder / "service.json").write_text(json.dumps(encode(BootSpec("eno2", None, dhcp, "10.99.0.0/24"))))
        program = ["env", f"NOTIFY_SOCKET={self.folder.parent}/notify", HOST_PYTHON, "-I", f"{self.folder}/boot.pyz"]
        return self.start(*program, "serve", str(self.folder), "--until-eof")

    def ask(self, mac: str, kind: int, *options: bytes) -> None:
        """Send a DHCP message of this kind as the server's network card."""
        head = b"\1\1\6\0" + b"abcd" + bytes(20) + bytes.fromhex(mac.replace(":", "")) + bytes(202)
        message = head + b"\x63\x82\x53\x63" + bytes((53, 1, kind)) + b"".join(options) + b"\xff"
        command = ["ip", "netns", "exec", self.server, sys.executable, "-c", SEND]
        subprocess.run(command, input=message, check=True)

    def requests(self) -> list[DhcpRequest]:
        file = self.folder / "requests"
        return [decode(DhcpRequest, json.loads(line)) for line in file.open()] if file.exists() else []


@pytest.fixture
def network() -> Iterator[Network]:
    # dnsmasq is no root once it runs, and pytest's folders are private.
    folder = Path(tempfile.mkdtemp(prefix="metalswarm-boot-"))
    folder.chmod(0o755)
    network = Network(folder)
    try:
        network.up()
        yield network
    finally:
        network.down()
        shutil.rmtree(folder)


@pytest.mark.parametrize(("kind", "port"), [("SOCK_DGRAM", 67), ("SOCK_DGRAM", 69), ("SOCK_STREAM", 8067)])
def test_a_service_without_its_port_names_the_program_that_has_it(network: Network, kind: str, port: int) -> None:
    holder = network.start(sys.executable, "-c", HOLD.format(kind=kind, port=port))
    assert holder.stdout
    assert holder.stdout.readline() == "held\n"
    service = network.serve(Dhcp.FULL)
    assert service.stdout
    said = service.stdout.read()  # until it ends
    assert service.wait(timeout=10) == 1
    assert "serves" not in said
    with pytest.raises(BlockingIOError):
        network.systemd.recv(99)
    assert "ddress already in use" in said
    protocol = "udp" if kind == "SOCK_DGRAM" else "tcp"
    assert f"port {port}/{protocol} is held by python (process {holder.pid})" in said


def pxe(agent: bytes = b"PXEClient:Arch:00000") -> bytes:
    return bytes((60, len(agent))) + agent


IPXE = bytes((175, 1, 0))


@pytest.mark.parametrize("dhcp", Dhcp)
def test_requests_are_seen_behind_a_firewall_too(network: Network, dhcp: Dhcp) -> None:
    service = network.serve(dhcp)
    assert service.stdout
    assert service.stdout.readline() == "serves eno2 at http://10.99.0.2:8067\n"
    wait_for("the report to systemd", lambda: select([network.systemd], [], [], 0)[0], seconds=10)
    assert network.systemd.recv(99) == b"READY=1"
    subprocess.run(["ip", "netns", "exec", network.host, "iptables", "-P", "INPUT", "DROP"], check=True)
    for state in ("down", "up"):  # somebody pulls the cable
        subprocess.run(["ip", "-netns", network.host, "link", "set", "eno2", state], check=True)
    sent: Sequence[tuple[str, int, tuple[bytes, ...]]] = (
        (MAC, 1, (pxe(),)),
        (OTHER, 3, (pxe(), IPXE)),
        ("52:54:00:00:00:03", 1, ()),
        ("52:54:00:00:00:04", 7, ()),  # gives its address back
    )
    for mac, kind, options in sent:
        network.ask(mac, kind, *options)
    wait_for("three requests", lambda: len(network.requests()) == 3, seconds=10)
    assert [(each.mac, each.sender, each.offered) for each in network.requests()] == [
        (MAC, Sender.FIRMWARE, False),
        (OTHER, Sender.LOADER, True),
        ("52:54:00:00:00:03", Sender.SYSTEM, False),
    ]


def test_an_arm64_server_is_known_after_it_has_booted_from_disk(network: Network) -> None:
    service = network.serve(Dhcp.FULL)
    assert service.stdout
    assert service.stdout.readline() == "serves eno2 at http://10.99.0.2:8067\n"
    wait_for("the report to systemd", lambda: select([network.systemd], [], [], 0)[0], seconds=10)
    network.ask(MAC, 1, pxe(b"PXEClient:Arch:00011"), bytes((93, 2, 0, 11)))
    network.ask(MAC, 1)
    network.ask(OTHER, 1, pxe(b"PXEClient:Arch:00007"), bytes((93, 2, 0, 7)))
    wait_for("two requests", lambda: len(network.requests()) == 2, seconds=10)
    assert [(each.sender, each.arm64) for each in network.requests()] == [
        (Sender.SYSTEM, True),
        (Sender.FIRMWARE, False),
    ]
