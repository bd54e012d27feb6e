"""The program for the boot host: it needs nothing but Python, and installs a machine only once."""

import http.client
import json
import os
import socket
import subprocess
import threading
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Iterator
from contextlib import nullcontext
from ipaddress import IPv4Interface
from pathlib import Path

import pytest

from metalswarm.context import Context
from metalswarm.netboot import armed, boot_host
from metalswarm.netboot.armed import _ARM
from metalswarm.netboot.boot_host import BOOT_PROGRAM
from metalswarm.netboot.server import service
from metalswarm.netboot.server.answers import prove
from metalswarm.netboot.server.dnsmasq import configuration, find_address, known_hosts
from metalswarm.netboot.server.image import DiskImage
from metalswarm.netboot.server.prepare import _check_disk, _published_digest, _unpacker
from metalswarm.netboot.task import ARMED_SECONDS, LEASE_SECONDS, InstallTask
from metalswarm.settings.access import Access
from metalswarm.settings.codec import encode
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.sections.installation import BootSpec, Dhcp, System
from metalswarm.wait import Pending, Run, wait_until
from tests.host_python import HOST_PYTHON
from tests.unit.small_fleet import small_fleet

MAC, OTHER = "52:54:00:00:00:01", "52:54:00:00:00:02"
IMAGE = System("https://files/a.qcow2", "sha256:0")
ANSWERS = "disk {disk} of {mac} by {url}"
SECRET = "4d53573100112233445566778899aabb"
HARDWARE = "serial=S1\nmac=eth0 52:54:00:00:00:01\ndisk=vda|20971520|1|"


def test_the_program_runs_without_any_package(tmp_path: Path) -> None:
    program = tmp_path / "boot.pyz"
    program.write_bytes(BOOT_PROGRAM.archive)
    done = subprocess.run([HOST_PYTHON, "-I", "-S", program, "serve", "--help"], capture_output=True, text=True)
    assert "--until-eof" in done.stdout, done.stderr


@pytest.fixture
def url(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    """Serve a folder with one armed machine, without dnsmasq."""
    image = tmp_path / "images" / IMAGE.folder
    for folder in (image, *(tmp_path / "eth0" / name for name in ("tasks", "logs", "hardware"))):
        folder.mkdir(parents=True)
    (image / "disk.zst.sha512").write_text("d1")
    (image / "disk.zst").write_text("image")
    (image / "image.json").write_text(json.dumps(encode(DiskImage(2**30, 2**30, gpt=True, bios=True, uefi=True))))
    monkeypatch.setattr(service, "PORT", 0)
    server = service._Server(tmp_path / "eth0", "127.0.0.1")
    thread = threading.Thread(target=server.serve_forever)
    thread.start()
    yield f"http://127.0.0.1:{server.server_address[1]}"
    server.shutdown()
    server.server_close()
    thread.join()


def arm(
    folder: Path, secret: str = SECRET, macs: tuple[str, ...] = (MAC,), answers: str = "", *, optional: bool = False
) -> None:
    task = InstallTask("n1-1", "n1", macs, IMAGE, serial="S1", secret=secret, answers=answers, secret_optional=optional)
    (folder / "eth0/tasks/n1.json").write_text(json.dumps(encode(task)))
    (folder / "eth0/logs/n1").write_text("")


def log(folder: Path) -> list[tuple[str, str]]:
    return [(line["event"], line["text"]) for line in map(json.loads, (folder / "eth0/logs/n1").open())]


def request(url: str, path: str, body: str | None = None, **query: str) -> tuple[int, str]:
    full = f"{url}/{path}?{urllib.parse.urlencode({'mac': MAC, **query})}"
    try:
        with urllib.request.urlopen(full, data=None if body is None else body.encode()) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def start(url: str, nonce: str, secret: str = SECRET) -> tuple[int, str]:
    return request(url, "start", HARDWARE, nonce=nonce, proof=prove(secret, f"start {nonce}"))


def test_a_machine_that_knows_the_secret_gets_its_task_once(url: str, tmp_path: Path) -> None:
    arm(tmp_path)
    assert "kernel" in request(url, "boot.ipxe")[1]
    status, answer = start(url, "a")
    proof, _, script = answer.partition("\n")
    assert (status, proof) == (200, prove(SECRET, f"a\n{script}"))
    assert "disk=/dev/vda" in script
    assert start(url, "a") == (status, answer), "its answer may have been lost"
    assert start(url, "b")[0] == 403
    assert "installed already" in request(url, "boot.ipxe")[1]
    events = [event for event, _ in log(tmp_path)]
    assert events == ["booted", "started", "failed"]
    assert log(tmp_path)[1][1] == "the RAM system runs, identified by its BMC"
    assert log(tmp_path)[2][1] == "a second machine at 127.0.0.1 asks for this system"


def test_a_machine_that_does_not_know_the_secret_gets_nothing(url: str, tmp_path: Path) -> None:
    arm(tmp_path)
    assert start(url, "x", "00" * 16) == (403, "")
    assert start(url, "x", "00" * 16) == (403, "")
    ((event, text),) = log(tmp_path)
    assert event == "failed"
    assert "cannot read the secret that was left in its BMC" in text
    assert request(url, "boot.ipxe")[1].endswith("exit 1\n")


def test_a_machine_without_known_macs_is_found_by_its_secret(url: str, tmp_path: Path) -> None:
    arm(tmp_path, macs=())
    other = "52-54-00-00-00-02"
    assert "kernel" in request(url, "boot.ipxe", mac=other)[1]
    assert request(url, "start", HARDWARE, mac=other.replace("-", ":"), nonce="x", proof="")[0] == 403
    assert "booting from disk" in request(url, "boot.ipxe", mac=other)[1], "a stranger gets the RAM system once"
    assert "kernel" in request(url, "boot.ipxe", mac=MAC.replace(":", "-"))[1]
    assert start(url, "a")[0] == 200
    proof = prove(SECRET, "installed ssh-ed25519 A")
    assert request(url, "report", "ssh-ed25519 A", event="installed", nonce="a", proof=proof)[0] == 200
    assert "installed already" in request(url, "boot.ipxe")[1]
    assert "no installation is armed" in request(url, "boot.ipxe", mac="52-54-00-00-00-03")[1]
    assert [event for event, _ in log(tmp_path)] == ["started", "installed"]


@pytest.mark.parametrize("optional", [False, True])
def test_reports_need_the_secret_too(url: str, tmp_path: Path, optional: bool) -> None:
    arm(tmp_path, optional=optional)
    start(url, "a")
    assert request(url, "report", "ssh-ed25519 A", event="installed", nonce="a", proof="")[0] == 403
    proof = prove(SECRET, "installed ssh-ed25519 A")
    assert request(url, "report", "ssh-ed25519 A", event="installed", nonce="b", proof=proof)[0] == 403
    assert request(url, "report", "ssh-ed25519 A", event="installed", nonce="a", proof=proof)[0] == 200
    assert log(tmp_path)[1:] == [("installed", "ssh-ed25519 A")]


def test_an_installer_gets_its_answers_until_it_has_ended(url: str, tmp_path: Path) -> None:
    arm(tmp_path)
    assert request(url, "installed/n1-1", key="ssh-ed25519 A")[0] == 404, "only an installer has no other proof"
    arm(tmp_path, answers=ANSWERS)
    start(url, "a")
    assert request(url, "answers/n1-1") == (200, f"disk /dev/vda of {MAC} by {url.rpartition(':')[0]}:0")
    assert request(url, "answers/n1-1/meta-data") == (200, "")
    assert request(url, "answers/n1-2")[0] == 404
    assert "ssh-keygen" in request(url, "installed/n1-1")[1]
    assert request(url, "installed/n1-1", key="ssh-ed25519 A+B=")[0] == 200
    assert log(tmp_path)[-1] == ("installed", "ssh-ed25519 A+B=")
    assert request(url, "answers/n1-1")[0] == 404


def test_a_bmc_without_a_mailbox_leaves_mac_and_serial_number(url: str, tmp_path: Path) -> None:
    arm(tmp_path, secret="")
    assert request(url, "report", "ssh-ed25519 A", event="installed", nonce="", proof="")[0] == 403
    assert start(url, "a", "")[0] == 200
    assert log(tmp_path)[-1][1].endswith("identified by MAC and serial number")


@pytest.mark.parametrize(("optional", "status"), [(True, 200), (False, 403)])
def test_only_an_optional_secret_admits_a_machine_without_access_to_its_bmc(
    url: str, tmp_path: Path, optional: bool, status: int
) -> None:
    arm(tmp_path, optional=optional)
    assert request(url, "start", HARDWARE, mac=OTHER, nonce="x", proof="")[0] == 403
    assert start(url, "a", "")[0] == status
    assert log(tmp_path)[-1][1].endswith("identified by MAC and serial number") is optional
    assert request(url, "report", "ssh-ed25519 A", event="installed", nonce="a", proof="")[0] == status


def test_a_machine_that_comes_too_late_keeps_its_system(url: str, tmp_path: Path) -> None:
    arm(tmp_path, secret="")
    begun = time.time() - ARMED_SECONDS
    os.utime(tmp_path / "eth0/tasks/n1.json", (begun + 60, begun + 60))
    assert "kernel" in request(url, "boot.ipxe")[1]
    os.utime(tmp_path / "eth0/tasks/n1.json", (begun - 60, begun - 60))
    assert "no installation is armed" in request(url, "boot.ipxe")[1]
    assert start(url, "a", "")[0] == 403


def test_a_restart_erases_nothing_once_the_run_has_ended(url: str, tmp_path: Path, monkeypatch) -> None:
    """The run's context is real, and its boot host is this directory."""
    monkeypatch.setattr(boot_host, "_folder", lambda *_: str(tmp_path / "eth0"))
    monkeypatch.setattr(boot_host, "_connect", lambda *_, **__: None)
    monkeypatch.setattr(boot_host.os, "geteuid", lambda: 0)
    (tmp_path / "eth0/machines").mkdir()
    (tmp_path / "eth0/reserved").touch()
    boot, lease = BootSpec("eth0", Access("boot", "127.0.0.1")), tmp_path / "eth0/tasks/n1.lease"
    fleet, long_ago = small_fleet(tmp_path), (time.time() - 2 * LEASE_SECONDS,) * 2

    def run() -> Context:
        return Context.open(fleet, Credentials.from_config({}), Run(), folder=tmp_path)

    with run() as ctx:
        with monkeypatch.context() as quickly:
            quickly.setattr(armed, "LEASE_SECONDS", 0.3)
            armed.arm_task(ctx, boot, InstallTask("n1-1", "n1", (MAC,), IMAGE, serial="S1", secret=SECRET), "")
            os.utime(lease, long_ago)
            renewed = lambda: armed.has_task(ctx, boot, "n1") or Pending("expired")  # noqa: E731
            wait_until("the run renews the lease", renewed, deadline=Run().deadline(30), interval=0.05)
        assert "kernel" in request(url, "boot.ipxe")[1]
        (renewal,) = (thread for thread in threading.enumerate() if thread.name == "leases")
    renewal.join(30)
    assert not renewal.is_alive()
    os.utime(lease, long_ago)
    assert "no installation is armed" in request(url, "boot.ipxe")[1]
    assert start(url, "a")[0] == 403
    with run() as ctx:
        assert not armed.has_task(ctx, boot, "n1"), "so the next run arms it again"
        armed.keep_task(ctx, boot, "n1")
        assert start(url, "a")[0] == 200
        os.utime(lease, long_ago)
        assert armed.has_task(ctx, boot, "n1"), "an installation that has begun needs no run"
        assert start(url, "a")[0] == 200


def test_a_new_task_ends_those_of_the_machines_earlier_names(tmp_path: Path) -> None:
    for folder in ("machines", "tasks", "logs"):
        (tmp_path / folder).mkdir()
    others = {"mac": (MAC, "10.0.0.9"), "address": (OTHER, "10.0.0.11"), "near": (OTHER, "10.0.0.1")}
    for name, (mac, address) in others.items():
        (tmp_path / "machines" / name).write_text(known_hosts((mac,), address))
        (tmp_path / "tasks" / f"{name}.json").write_text("{}")
    own = [str(tmp_path), "n1", known_hosts((MAC,), "10.0.0.11"), "{}", f"{MAC}\n10.0.0.11", "lease"]
    (tmp_path / "reserved").write_text("10.0.0.1\n10.0.0.12\n")
    subprocess.run(["sh", "-euc", _ARM, "sh", *own], input=b"{}", check=True)
    assert {path.stem for path in (tmp_path / "tasks").iterdir()} == {"n1", "near"}
    assert (tmp_path / "known").read_text().splitlines() == [
        f"{MAC},set:metalswarm,10.0.0.11",
        f"{OTHER},set:metalswarm,10.0.0.1",
        "id:metalswarm-10.0.0.12,10.0.0.12",
    ]


def test_files_outside_of_the_public_folders_are_not_served(url: str, tmp_path: Path) -> None:
    arm(tmp_path)
    assert request(url, f"images/{IMAGE.folder}/disk.zst") == (200, "image")
    for path in ("eth0/tasks/n1.json", "images/../eth0/tasks/n1.json", "images/%2e%2e/eth0/tasks/n1.json", "images"):
        assert request(url, path)[0] == 404
    assert request(url, "boot.ipxe", mac="52:54:00:00:00:02")[1].endswith("exit 1\n"), "an unknown machine"


@pytest.mark.parametrize("dhcp", Dhcp)
def test_dnsmasq_gets_the_part_of_its_mode(dhcp: Dhcp, tmp_path: Path) -> None:
    (tmp_path / "machines").mkdir()
    (tmp_path / "machines/n1").write_text(known_hosts((MAC,), "10.0.0.11" if dhcp is Dhcp.FULL else ""))
    spec = BootSpec("lo", None, dhcp, "10.0.0.0/24", "10.0.0.254", ("10.0.0.253",))
    text = configuration(spec, IPv4Interface("10.0.0.1/24"), tmp_path, tmp_path)
    assert ("dhcp-ignore=tag:!metalswarm" in text) is (dhcp is not Dhcp.NONE)
    assert ("dhcp-range=10.0.0.0,proxy" in text) is (dhcp is Dhcp.PROXY)
    assert ("dhcp-option=option:router,10.0.0.254" in text) is (dhcp is Dhcp.FULL)


LINKS = [
    {
        "ifname": "eno2",
        "addr_info": [{"local": "192.168.1.2", "prefixlen": 24}, {"local": "10.0.0.2", "prefixlen": 24}],
    },
    {"ifname": "eno3"},
]


@pytest.mark.parametrize(
    ("interface", "dhcp", "subnet", "found"),
    [
        ("eno2", Dhcp.PROXY, "", "192.168.1.2/24"),
        ("eno2", Dhcp.PROXY, "10.0.0.0/24", "10.0.0.2/24"),
        ("eno2", Dhcp.FULL, "10.0.1.0/24", None),
        ("eno2", Dhcp.NONE, "10.0.1.0/24", "192.168.1.2/24"),
        ("eno3", Dhcp.PROXY, "", None),
    ],
)
def test_the_service_answers_in_its_own_network(interface: str, dhcp: Dhcp, subnet: str, found: str | None) -> None:
    address = find_address(LINKS, BootSpec(interface, None, dhcp, subnet))
    assert address == (found and IPv4Interface(found))


def test_only_disk_images_are_accepted(tmp_path: Path) -> None:
    file, packed = tmp_path / "image", tmp_path / "packed"
    sector = bytes(510) + b"\x55\xaa"
    file.write_bytes(sector)
    _check_disk(file, "u")
    assert _unpacker(file) is None
    with packed.open("wb") as target:
        subprocess.run(["gzip", "--stdout", file], stdout=target, check=True)
    assert _unpacker(packed) == "gzip -d", "whatever its URL ends with"
    for content in (packed.read_bytes(), sector + bytes(2**15 - 511) + b"CD001"):
        file.write_bytes(content)
        with pytest.raises(SystemExit, match="u is no image of a disk with a system"):
            _check_disk(file, "u")


SUMS = f"{'a' * 128}  debian-13.qcow2\n{'b' * 128}  debian-13.raw\n"
BSD = f"# debian-13.qcow2: 1 byte\nSHA256 (debian-13.qcow2) = {'c' * 64}\n"


def test_both_forms_of_digest_lists_are_read() -> None:
    assert _published_digest(SUMS, "debian-13.raw", "list") == ("sha512", "b" * 128)
    assert _published_digest(BSD, "debian-13.qcow2", "list") == ("sha256", "c" * 64)
    beside = "https://files/debian-13.latest.qcow2.CHECKSUM"
    assert _published_digest(BSD, "debian-13.latest.qcow2", beside) == ("sha256", "c" * 64)
    with pytest.raises(SystemExit, match=r"list has no digest of debian-13$"):
        _published_digest(SUMS, "debian-13", "list")


@pytest.mark.parametrize(("header", "resets"), [("User-Agent: GRUB 2.12", True), ("Connection: close", False)])
def test_a_connection_that_is_left_open_is_reset_so_that_the_next_boot_can_use_its_port(
    url: str, monkeypatch: pytest.MonkeyPatch, header: str, resets: bool
) -> None:
    monkeypatch.setattr(service._Handler, "timeout", 3)
    with socket.create_connection(("127.0.0.1", int(url.rpartition(":")[2])), 60) as link:
        link.sendall(f"GET /images/{IMAGE.folder}/disk.zst HTTP/1.1\r\n{header}\r\n\r\n".encode())
        answer = http.client.HTTPResponse(link)
        answer.begin()
        assert answer.read() == b"image"
        with pytest.raises(ConnectionResetError) if resets else nullcontext():
            assert link.recv(1) == b""
