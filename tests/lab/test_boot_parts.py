"""Parts that a boot host prepares: facts of an image, the RAM system, and packages with drivers. No server boots."""

import gzip
import hashlib
import json
import os
import re
import socket
import subprocess
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from http.server import BaseHTTPRequestHandler, SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import asyncssh
import pytest

from lab.machine.cloud_image import ensure_cloud_image
from lab.spec import LabSpec
from metalswarm.host.marker import read_marker
from metalswarm.netboot.boot_host import BOOT_PROGRAM
from metalswarm.netboot.kexec import ram_system
from metalswarm.netboot.server.image import DiskImage, read_image
from metalswarm.netboot.server.machine import parse_machine
from metalswarm.netboot.server.packages import fetch_packages
from metalswarm.netboot.server.prepare import system_files
from metalswarm.netboot.task import InstallTask
from metalswarm.settings.access import Access
from metalswarm.settings.codec import decode, encode
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.sections.installation import System
from metalswarm.ssh.pool import SshPool
from metalswarm.wait import Run
from tests.host_python import HOST_PYTHON
from tests.unit.netboot.surveys import ADDRESS, CLIENT, survey

pytestmark = [pytest.mark.lab, pytest.mark.emulated]
COVERS = ("metalswarm/netboot",)

SERVER = Path(__file__).parents[2] / "metalswarm/netboot/server"
ROOT_UUID, VIRTIO = "11111111-1111-4111-8111-111111111111", "pci:v00001AF4d*sv*sd*bc*sc*i*"
BNXT = "pci:v000014E4d000016D7sv*sd*bc*sc*i*"
TABLE = """label: gpt
start=2048, size=2048, type=C12A7328-F81F-11D2-BA4B-00A0C93EC93B
start=4096, size=131072
"""


def run(*command: str | Path, stdin: str = "") -> str:
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"{command}: {done.stderr[-2000:]}"
    return done.stdout


def make_image(folder: Path) -> Path:
    """Make an image of Debian whose kernel drives virtual machines only."""
    root, disk = folder / "root", folder / "debian.raw"
    kernel = root / "lib/modules/6.1.0-1-cloud-amd64"
    for path, text in {
        "etc/os-release": 'ID=debian\nVERSION_CODENAME="bookworm"\n',
        "etc/apt/sources.list.d/debian.sources": "# für\nURIs: mirror+file:///etc/apt/mirrors/debian.list\n",
        "etc/apt/mirrors/debian.list": "https://mirror.example.net/debian\n",
        "etc/precious": "data",
        "lib/firmware/e100/d101m_ucode.bin.xz": "",
        # Without kernels, which this machine may have.
        "var/lib/dpkg/status": re.sub(
            r"(?ms)^Package: linux-image.*?\n\n", "", Path("/var/lib/dpkg/status").read_text()
        ),
        f"{kernel.relative_to(root)}/modules.alias": f"# Aliases\nalias {VIRTIO} virtio_pci\n",
        f"{kernel.relative_to(root)}/modules.builtin": "kernel/drivers/block/virtio-blk.ko\n",
    }.items():
        (root / path).parent.mkdir(parents=True, exist_ok=True)
        (root / path).write_text(text, encoding="latin-1" if "für" in text else None)
    keys = root / "usr/share/keyrings"
    keys.mkdir(parents=True)
    keys.joinpath("debian-archive-keyring.gpg").write_bytes(
        Path("/usr/share/keyrings/debian-archive-keyring.gpg").read_bytes()
    )
    with disk.open("wb") as file:
        file.truncate(70 * 2**20)
    run("sfdisk", "--quiet", disk, stdin=TABLE)
    system = ("-U", ROOT_UUID, "-L", "cloud img", "-O", "metadata_csum,^metadata_csum_seed", "-d", root)
    run("mke2fs", "-q", "-t", "ext4", *system, "-E", f"offset={4096 * 512}", disk, "64m")
    return disk


@dataclass(frozen=True)
class BootHost:
    folder: Path
    disk: Path
    system: System

    @property
    def image(self) -> DiskImage:
        text = (self.folder / "images" / self.system.folder / "image.json").read_text()
        return decode(DiskImage, json.loads(text))


@pytest.fixture(scope="module")
def boot_host(tmp_path_factory: pytest.TempPathFactory) -> BootHost:
    """Prepare this machine as boot host, with the program that Metalswarm sends there."""
    if os.geteuid() != 0:
        pytest.skip("a boot host needs root")
    work = tmp_path_factory.mktemp("boot")
    disk = make_image(work)
    system = System(disk.as_uri(), f"sha256:{hashlib.sha256(disk.read_bytes()).hexdigest()}")
    (work / "boot.pyz").write_bytes(BOOT_PROGRAM.archive)
    (work / "images.json").write_text(json.dumps([encode(system)]))
    run(HOST_PYTHON, "-I", work / "boot.pyz", "prepare", work / "host", work / "images.json")
    run("apt-get", "-qq", "-oDPkg::Lock::Timeout=300", "install", "--yes", "--no-install-recommends", "xfsprogs")
    return BootHost(work / "host", disk, system)


def test_an_image_tells_what_it_needs(boot_host: BootHost) -> None:
    image = boot_host.image
    assert (image.size, image.end) == (70 * 2**20, (4096 + 131072) * 512)
    assert (image.gpt, image.uefi, image.bios, image.root) == (True, True, False, 2)
    assert (image.efi_loader, image.root_block) == (False, 1024)
    assert {ROOT_UUID, "cloud img"} < {*image.names}
    assert (image.release.codename, image.release.mirror) == ("bookworm", "https://mirror.example.net/debian")
    assert image.kernel == "6.1.0-1-cloud-amd64"
    assert image.drivers.aliases == (VIRTIO,)
    assert image.drivers.builtin == ("virtio_blk",)
    assert image.drivers.firmware == ("e100/d101m_ucode.bin",)


def test_an_image_of_an_earlier_version_is_described_once_more(boot_host: BootHost) -> None:
    facts = boot_host.folder / "images" / boot_host.system.folder / "image.json"
    known = facts.read_text()
    facts.unlink()
    work = boot_host.disk.parent
    run(HOST_PYTHON, "-I", work / "boot.pyz", "prepare", boot_host.folder, work / "images.json")
    assert facts.read_text() == known


def test_the_ram_system_has_the_drivers_of_all_disks_and_only_their_firmware(boot_host: BootHost) -> None:
    files = run("sh", "-c", 'zstd -dc "$1" | cpio --quiet -t', "sh", boot_host.folder / "ram/ram")
    for driver in ("vmd", "nvme", "hpsa", "mpi3mr", "megaraid_sas", "bnxt_en", "ice"):
        assert f"/{driver}.ko\n" in files
    for driver in ("bonding", "8021q", "r8152", "mmc_block", "sdhci-pci"):
        assert f"/{driver}.ko\n" in files, "for rented servers and small PCs"
    assert "firmware/isci/isci_firmware.bin\n" in files
    assert "carl9170" not in files, "firmware of a wireless card, from the same package"


@contextmanager
def loop_device(file: Path) -> Iterator[str]:
    device = run("losetup", "--find", "--show", file).strip()
    try:
        # Some kernels know no partition tables.
        subprocess.run(["partx", "--add", device], capture_output=True, check=False)
        yield device
    finally:
        subprocess.run(["partx", "--delete", device], capture_output=True, check=False)
        run("losetup", "--detach", device)


# Arguments: root of the RAM system, a script, and its arguments.
IN_RAM_SYSTEM = """
mount --bind /dev "$1/dev" && mount -t proc proc "$1/proc" && mount --bind /sys "$1/sys"
ram=$1
shift
exec chroot "$ram" /bin/busybox sh -c '/bin/busybox --install -s /bin; export PATH=/usr/sbin:/usr/bin:/sbin:/bin
report() { echo "$*"; }
fail() { echo "failed: $*"; exit 1; }
for step in /*.sh; do [ "$step" = /drivers.sh ] || [ "$step" = /hardware.sh ] || . "$step"; done
script=$1; shift; eval "$script"' "$@"
"""


@pytest.fixture
def ram(boot_host: BootHost, tmp_path: Path) -> Path:
    """Unpack the RAM system, with the steps that the boot service sends to it."""
    root = tmp_path / "ram"
    for folder in ("dev", "proc", "sys", "run"):
        (root / folder).mkdir(parents=True)
    run("sh", "-c", 'cd "$1" && zstd -dc "$2" | cpio --quiet -idu', "sh", root, boot_host.folder / "ram/ram")
    for step in ("common.sh", "others.sh", "entries.sh", "boot_order.sh", "packages.sh"):
        (root / step).write_text((SERVER / step).read_text())
    return root


def run_inside(ram: Path, script: str, *arguments: str) -> str:
    """Run a script in the RAM system, after its functions."""
    # Packages may restart services: they must not see those of this machine.
    alone = ("unshare", "--mount", "--propagation", "private", "--pid", "--fork", "--kill-child")
    inside = (*alone, "sh", "-euc", IN_RAM_SYSTEM, "sh")
    return run(*inside, ram, "sh", script, *arguments)


def test_the_ram_system_takes_the_hosts_usual_login_and_opens_a_tunnel(ram: Path, tmp_path: Path) -> None:
    key, task = asyncssh.generate_private_key("ssh-ed25519"), InstallTask("1", "n1", secret="ab12")
    with socket.create_server(("127.0.0.1", 0)) as one, socket.create_server(("127.0.0.1", 0)) as other:
        port, far_port = one.getsockname()[1], other.getsockname()[1]
    old = survey(login=f"{CLIENT} 1 {ADDRESS} {port}", root_type="overlay")
    archive, host_key = ram_system.login_archive("a/b", task, old, "admin", key.export_public_key().decode())
    subprocess.run(["cpio", "--quiet", "-iu"], input=gzip.decompress(archive), cwd=ram, check=True)
    serve = """echo 'ListenAddress 127.0.0.1' >>/task/sshd_config; . /steps/over_ssh.sh
        start_sshd || cat /run/sshd.log >&2
        timeout 60 sh -c 'until [ -e /task/leave ]; do sleep 1; done' && sleep 3"""
    access = Access("n1", "127.0.0.1", port, "admin", sudo=True, host_key=host_key)
    (tmp_path / "ping").write_text("ok")
    with (
        ThreadPoolExecutor() as background,
        ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=tmp_path)) as service,
        SshPool(Credentials({"metalswarm:ssh-default": key.export_private_key().decode()}, {})) as pool,
    ):
        running = background.submit(run_inside, ram, serve)
        threading.Thread(target=service.handle_request, daemon=True).start()
        ssh = pool.connect(access, deadline=Run().deadline(30))
        assert ram_system.is_ram_system(read_marker(ssh))
        assert (ram_system.old_survey(ssh), ram_system.has_written(ssh)) == (old, False)
        assert ram_system.is_from_rescue(ssh)
        with ssh.tunnel_back(far_port, service.server_address) as is_open:
            assert ssh.run(["wget", "-qO-", f"http://127.0.0.1:{far_port}/ping"]).stdout == "ok"
            assert is_open()
        ram_system.give_task(ssh, task)
        assert (ram / "task/secret").read_text() == "ab12\n"
        ram_system.restart(ssh)
        running.result()


class Interrupted(BaseHTTPRequestHandler):
    """A boot service that ends during the first request, and is there again for the next."""

    asked = 0

    def do_GET(self) -> None:
        type(self).asked += 1
        if self.path == "/images/gone":
            self.send_error(404)
        elif self.asked > 1:
            self.send_response(200)
            self.end_headers()
            self.wfile.write(b"image")

    def log_message(self, *_: object) -> None:
        pass


def test_a_boot_service_that_was_away_is_asked_again_for_an_image(ram: Path) -> None:
    digest = hashlib.sha512(b"image").hexdigest()
    with ThreadingHTTPServer(("127.0.0.1", 0), Interrupted) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        script = f"END=3 source=debian url=http://127.0.0.1:{server.server_port}; fetch $1 {digest} /run/image"
        assert run_inside(ram, f"{script} && cat /run/image", "disk") == "fetching debian\nimage"
        said = run_inside(ram, f"({script}) || true", "gone")
        server.shutdown()
    assert "failed: cannot fetch debian (wget: server returned error: HTTP/1.0 404" in said
    assert Interrupted.asked == 3, "a final answer is not asked for again"


def test_old_systems_and_seeds_on_other_disks_get_other_names_and_keep_their_files(
    boot_host: BootHost, ram: Path, tmp_path: Path
) -> None:
    old, xfs = tmp_path / "old", tmp_path / "xfs"
    # Written from the same image, and with a seed as install.sh makes it.
    old.write_bytes(boot_host.disk.read_bytes())
    os.truncate(old, 100 * 2**20)
    run("sfdisk", "--quiet", "--relocate", "gpt-bak-std", old)
    run("sfdisk", "--quiet", "--append", old, stdin="size=32768\n")
    with xfs.open("wb") as file:
        file.truncate(400 * 2**20)
    run("mkfs.xfs", "-q", "-m", "uuid=22222222-2222-4222-8222-222222222222", xfs)
    names = [*boot_host.image.names, "22222222-2222-4222-8222-222222222222"]
    with loop_device(old) as first, loop_device(xfs) as second:
        run("mkfs.vfat", "-n", "CIDATA", f"{first}p3")
        separate = ('names=$1; shift; keep_apart "$@"', "\n".join(names), first, second)
        said = run_inside(ram, *separate)
        assert len(said.splitlines()) == 3, said
        seen = run("blkid", "--probe", first, f"{first}p1", f"{first}p2", f"{first}p3", second)
        assert not [name for name in (*names, "CIDATA") if f'"{name}"'.lower() in seen.lower()], seen
        assert run("grub-fstest", old, "cat", "(loop0,gpt2)/etc/precious") == "data"
        assert run_inside(ram, *separate) == "", "the second time nothing is left to do"


def test_a_name_that_cannot_be_changed_stops_the_installation(ram: Path, tmp_path: Path) -> None:
    swap = tmp_path / "swap"
    with swap.open("wb") as file:
        file.truncate(2**20)
    run("mkswap", "-L", "root", swap)
    with loop_device(swap) as device:
        said = run_inside(ram, '(names=root; keep_apart "$1") || true', device)
    assert (
        f"failed: {device} has a UUID or label that the new system looks for, and it cannot be changed: it is swap"
        in said
    )
    assert "The disk for the new system was not changed. Next: erase the other one with `wipe`" in said


def test_drivers_that_an_image_lacks_come_from_its_distribution(boot_host: BootHost) -> None:
    card = "driver=eno1|bnxt_en|pci:v000014E4d000016D7sv00001028sd00000000bc02sc00i00"
    images = boot_host.folder / "images"
    virtual = parse_machine("driver=eth0|virtio_pci|pci:v00001AF4d00001000sv00001AF4sd00000001bc02sc00i00")
    said: list[str] = []
    digests, image = system_files(images, boot_host.system, virtual, said.append, pytest.fail)
    assert said == []
    assert ([*digests], image) == (["disk.zst"], boot_host.image)
    digests, image = system_files(images, boot_host.system, parse_machine(card), said.append, pytest.fail)
    assert said == ["the boot host fetches what the image lacks: bnxt_en"]
    packages = images / boot_host.system.folder / "packages.tar"
    assert digests["packages.tar"] == hashlib.sha512(packages.read_bytes()).hexdigest()
    names = run("tar", "-t", "-f", packages)
    assert re.search(r"^linux-image-6\.1\.0-\d+-amd64_", names, re.MULTILINE)
    assert "libc6_" not in names, "the image has it already"
    assert image is not None
    assert BNXT in image.drivers.aliases


def test_added_packages_replace_a_kernel_for_virtual_machines(boot_host: BootHost, ram: Path, tmp_path: Path) -> None:
    """The new system's own dpkg installs them on its disk, while the RAM system runs."""
    source = ensure_cloud_image(LabSpec.cache, LabSpec.system, Run())
    disk, work = tmp_path / "disk", tmp_path / "image"
    run("qemu-img", "convert", "-O", "raw", source, disk)
    work.mkdir()
    image = read_image(disk, work / "apt")
    assert BNXT not in image.drivers.aliases
    assert BNXT in fetch_packages(work, image).aliases
    os.truncate(disk, 5 * 2**30)
    run("sfdisk", "--quiet", "--relocate", "gpt-bak-std", disk)
    (ram / "packages").write_bytes((work / "packages.tar").read_bytes())
    with loop_device(disk) as device:
        # No udev runs here, and this kernel may know no partition tables.
        table = "mount -o bind /dev /host/dev; read_table() { chroot /host partx --update $disk; }"
        # Nor may it know the file system of the EFI partition. `report` runs once the root is mounted.
        table += "; report() { sed -i /vfat/d /run/new/etc/fstab; }"
        (ram / "host").mkdir()
        run("mount", "--bind", "/", ram / "host")
        try:
            add = "disk=$1 root=$2 distribution=debian packages=digest; add_packages /run/packages"
            run_inside(ram, f"{table}; mv /packages /run/; {add}", device, str(image.root))
        finally:
            run("umount", ram / "host")
    after = read_image(disk, tmp_path / "apt")
    assert BNXT in after.drivers.aliases
    assert "bnx2x/bnx2x-e2-7.13.21.0.fw" in after.drivers.firmware
    assert " main non-free-firmware\n" in run("grub-fstest", disk, "cat", "(loop0,gpt1)/etc/apt/sources.list")
    status = (tmp_path / "apt/status").read_text()
    assert "Package: linux-image-amd64\nStatus: install ok installed" in status
    assert not re.search(r"^Package: linux-image\S*-cloud-amd64$", status, re.MULTILINE)


@pytest.mark.parametrize("content", ["a file system", "unknown data"])
def test_a_disk_for_docker_that_holds_data_is_refused_unless_wipe_names_it(
    ram: Path, tmp_path: Path, content: str
) -> None:
    disk = tmp_path / "disk"
    disk.write_bytes(bytes(2**24))
    functions = (SERVER / "layout.sh").read_text().partition("\nfor each in $disks")[0]
    check = f"{functions}\ndata=$1 wipe=$2; (refuse_data) || true"
    with loop_device(disk) as device:
        assert run_inside(ram, check, device, "") == ""
        run("mke2fs", "-q", device) if content == "a file system" else Path(device).write_bytes(b"precious")
        assert f"failed: {device}, the disk for Docker, holds data" in run_inside(ram, check, device, "/dev/other")
        assert run_inside(ram, check, device, f"/dev/other {device}") == ""


def test_a_physical_server_gets_its_microcode_or_a_warning(
    boot_host: BootHost, monkeypatch: pytest.MonkeyPatch
) -> None:
    images, machine, warnings = boot_host.folder / "images", parse_machine("microcode=GenuineIntel"), []
    with monkeypatch.context() as mirror:
        mirror.setattr("metalswarm.netboot.server.packages._COMPONENTS", {"debian": "main"})
        assert [*system_files(images, boot_host.system, machine, print, warnings.append)[0]] == ["disk.zst"]
    system_files(images, boot_host.system, machine, print, warnings.append)  # the next server does not try again
    assert ["it gets no microcode" in line for line in warnings] == [True, True]
    monkeypatch.setattr("metalswarm.netboot.server.packages._RETRY_SECONDS", 0)
    assert "intel-microcode.tar" in system_files(images, boot_host.system, machine, print, pytest.fail)[0]
    assert "intel-microcode_" in run("tar", "-t", "-f", images / boot_host.system.folder / "intel-microcode.tar")


def test_the_sources_of_a_published_image_get_the_firmware_component_once(ram: Path) -> None:
    sources = ram / "apt/sources.list.d/debian.sources"
    sources.parent.mkdir(parents=True)
    text = "Types: deb deb-src\nComponents: main{0}\n\n# main\nComponents: main{0} contrib\n"
    sources.write_text(text.format(""))
    run_inside(ram, "follow_firmware /apt; follow_firmware /apt")
    assert sources.read_text() == text.format(" non-free-firmware")


def test_a_file_system_grows_without_its_inode_tables_being_written(ram: Path, tmp_path: Path) -> None:
    disk = tmp_path / "disk"
    run("mke2fs", "-q", "-t", "ext4", disk, "1g")
    os.truncate(disk, 32 * 2**30)
    with loop_device(disk) as device:
        # As on a kernel that has not loaded ext4.
        run_inside(ram, 'mount -t tmpfs none /sys/fs; mount() { :; }; mount_new "$1"', device)
    groups = re.findall(r"^Group \d+: .*", run("dumpe2fs", disk), re.MULTILINE)
    assert len(groups) == 256
    assert not [group for group in groups[8:] if "ITABLE_ZEROED" in group]


def test_firmware_that_takes_no_boot_entry_is_refused_only_beside_an_old_system(boot_host: BootHost, ram: Path) -> None:
    locked = "mkdir -p /run/efi; EFI=/run/efi others=$1; mount() { :; }; modprobe() { :; }; efibootmgr() { false; }"
    script = f"{locked}; (check_boot_order; echo written; boot_first /dev/new) || true"
    with loop_device(boot_host.disk) as old:
        (said,) = run_inside(ram, script, old).splitlines()
    assert f"so the old system on {old} could start; nothing was changed" in said
    assert run_inside(ram, script, "").startswith("written\nwarning the firmware accepts no boot entry for /dev/new")


def test_with_bios_another_disk_with_a_boot_loader_is_named(ram: Path) -> None:
    for name, code in (("old", b"\xeb"), ("data", b"\0")):
        (ram / name).write_bytes(code + bytes(509) + b"\x55\xaa")
    said = run_inside(ram, "EFI=/none disk=/dev/new others='/old /data'; check_boot_order")
    assert said == "warning /old has a boot loader too. If it starts, put /dev/new first in the BIOS setup\n"
