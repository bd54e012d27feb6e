"""Disk image of Debian with cloud-init, like the one that Debian publishes, for emulated machines.

It has the same partitions, finds its root by PARTUUID, uses netplan and Debian's signed boot loaders, and has no mdadm.
"""

import hashlib
import shutil
import struct
from pathlib import Path
from typing import IO

from lab.process import made_once, output, run
from lab.sources import machine_source
from lab.spec import LabError, System
from metalswarm.wait import Run

# How long systemd waits for a disk. On a busy machine, udev needs more than the default of 90 s to find one.
DEVICE_SECONDS = 600

_PACKAGES = (
    "ca-certificates",
    "cloud-guest-utils",
    "cloud-init",
    "cloud-initramfs-growroot",
    "curl",
    "dbus",
    "e2fsprogs",
    "grub-cloud-amd64",
    "grub-efi-amd64-signed",
    "initramfs-tools",
    "iproute2",
    "iputils-ping",
    "linux-image-cloud-amd64",
    "netplan.io",
    "openssh-server",
    "shim-signed",
    "sudo",
    "systemd-sysv",
    "udev",
    "zstd",
)

_SECTOR, _MIB = 512, 2**20
_BIOS_START, _ESP_START, _ROOT_START = 1 * _MIB, 4 * _MIB, 128 * _MIB
_ROOT_ID, _ESP_ID = (f"5c0e1a6e-7d3b-4f0a-9a51-0000000000{number:02}" for number in (1, 15))
_FILE_SYSTEM_ID = "0b9d6a52-3c1f-4e87-b6d4-7a2e5f90c311"

_TABLE = """\
label: gpt
p14 : start={bios}, size={bios_size}, type=21686148-6449-6E6F-744E-656564454649
p15 : start={esp}, size={esp_size}, type=C12A7328-F81F-11D2-BA4B-00A0C93EC93B, uuid={esp_id}
p1 : start={root}, size={root_size}, type=4F68BCE3-E8CD-4DB1-96E7-FBCAF984B709, uuid={root_id}
"""

# An emulated processor does not speculate, so it needs no mitigations. With random addresses, the emulator would
# translate each program anew at every start. The lab's mirror lacks the package for AppArmor.
_OPTIONS = (
    "quiet mitigations=off norandmaps apparmor=0 console=tty0 console=ttyS0,115200 "
    f"systemd.default_device_timeout_sec={DEVICE_SECONDS} systemd.default_timeout_start_sec=600"
)
_FILES = {
    # Only virtio drivers, so that the emulated processor unpacks little.
    "etc/initramfs-tools/conf.d/lab": "MODULES=list\nCOMPRESS=zstd\nCOMPRESSLEVEL=1\nFSTYPE=ext4\n",
    "etc/initramfs-tools/modules": "virtio_pci\nvirtio_blk\nvirtio_scsi\nsd_mod\nvirtio_net\next4\n",
    # For a menu that the system writes anew, after the installation of another kernel.
    "etc/default/grub.d/20_lab.cfg": (
        f'GRUB_TIMEOUT=0\nGRUB_TERMINAL_OUTPUT=console\nGRUB_CMDLINE_LINUX="{_OPTIONS}"\n'
    ),
    "etc/default/grub.d/10_cloud.cfg": "GRUB_DISABLE_LINUX_UUID=true\nGRUB_DISABLE_LINUX_PARTUUID=false\n",
}

# The lab cannot give the RAM system `norandmaps`, so dpkg has that effect when the RAM system calls it in the image.
_FIXED_ADDRESSES = "pre-invoke=! grep -qs metalswarm.url= /proc/cmdline || echo 0 >/proc/sys/kernel/randomize_va_space"

# Modules that an installed host needs. Each costs the emulated processor about a second.
_CLOUD = """\
datasource_list: [NoCloud, None]
disable_root: true
cloud_init_modules: [growpart, resizefs, set_hostname, update_etc_hosts, users_groups, ssh]
cloud_config_modules: [apt_configure]
cloud_final_modules: [scripts_user]
system_info:
  distro: debian
  default_user: {name: debian, lock_passwd: true, shell: /bin/bash}
  paths: {cloud_dir: /var/lib/cloud, templates_dir: /etc/cloud/templates}
  network: {renderers: [netplan]}
"""

_GRUB = """\
set timeout=0
linux /boot/{kernel} root=PARTUUID={root} ro {options}
initrd /boot/{initrd}
boot
"""
_FIND_ROOT = f"search.fs_uuid {_FILE_SYSTEM_ID} root\nset prefix=($root)/boot/grub\nconfigfile $prefix/grub.cfg\n"
_FSTAB = f"PARTUUID={_ROOT_ID} / ext4 rw,noatime,x-systemd.growfs 0 1\nPARTUUID={_ESP_ID} /boot/efi vfat defaults 0 0\n"
_GRUB_MODULES = ("part_gpt", "ext2", "search", "search_fs_uuid", "normal", "linux", "configfile")


def ensure_cloud_image(cache: Path, system: System, run_: Run) -> Path:
    """Return the image as qcow2 for BIOS and UEFI; a missing one is made in about two minutes."""

    def make(partial: Path) -> None:
        run_.progress(f"cloud image: installing {system}, about two minutes")
        root = partial / "root"
        _bootstrap(root, system, cache / "cloud-image.log")
        _configure(root)
        disk = partial / "disk.raw"
        _write_disk(disk, root, partial)
        output(["qemu-img", "convert", "-O", "qcow2", str(disk), str(partial / f"{system}.qcow2")])
        disk.unlink()
        shutil.rmtree(root)

    key = hashlib.sha256(Path(__file__).read_bytes()).hexdigest()[:12]
    return made_once(cache / f"cloud-image-{system}-{key}", make) / f"{system}.qcow2"


def _bootstrap(root: Path, system: System, log: Path) -> None:
    sources = log.with_suffix(".list")
    sources.write_text(machine_source(system).lines)
    before = [f'mkdir -p "$1/{Path(name).parent}"; printf %b {text!r} >"$1/{name}"' for name, text in _FILES.items()]
    command = [
        "mmdebstrap",
        "--mode=root",
        "--variant=minbase",
        f"--include={','.join(_PACKAGES)}",
        "--dpkgopt=path-exclude=/usr/share/doc/*",
        "--dpkgopt=path-exclude=/usr/share/man/*",
        "--dpkgopt=path-exclude=/usr/share/locale/*",
        *(f"--essential-hook={script}" for script in before),
        system.suite,
        str(root),
        str(sources),
    ]
    with log.open("wb") as text:
        result = run(command, stdout=text, stderr=text)
    if result.returncode:
        last = " / ".join(log.read_text(errors="replace").splitlines()[-3:])
        raise LabError("the cloud image could not be made", tried=["mmdebstrap"], seen=last, next_step=f"read {log}")


def _configure(root: Path) -> None:
    """Remove the system's identity, and let cloud-init and GRUB do as in a published image."""
    for name in (
        "etc/hostname",
        "etc/resolv.conf",
        *(f"etc/ssh/{key.name}" for key in root.glob("etc/ssh/ssh_host_*")),
    ):
        (root / name).unlink(missing_ok=True)
    (root / "etc/machine-id").write_text("")
    # cloud-init replaces this file by the user's sources, and no other.
    next((root / "etc/apt/sources.list.d").iterdir()).rename(root / "etc/apt/sources.list")
    (root / "etc/dpkg/dpkg.cfg.d/lab").write_text(f"{_FIXED_ADDRESSES}\n")
    (root / "etc/fstab").write_text(_FSTAB)
    (root / "boot/efi").mkdir(exist_ok=True)
    # With this file, an update of grub-cloud-amd64 installs the boot loaders.
    (root / "etc/grub.d/enable_cloud").touch()
    (root / "etc/cloud/cloud.cfg").write_text(_CLOUD)
    output(["chroot", str(root), "systemctl", "enable", "systemd-networkd.service"])
    kernel, initrd = (next((root / "boot").glob(name)).name for name in ("vmlinuz-*", "initrd.img-*"))
    (root / "boot/grub").mkdir(exist_ok=True)
    shutil.copytree(root / "usr/lib/grub/i386-pc", root / "boot/grub/i386-pc")
    (root / "boot/grub/grub.cfg").write_text(
        _GRUB.format(kernel=kernel, initrd=initrd, root=_ROOT_ID, options=_OPTIONS)
    )
    (root / "find-root.cfg").write_text(_FIND_ROOT)
    make = ["grub-mkimage", "-O", "i386-pc", "-p", "/boot/grub", "-c", "/find-root.cfg", "-o", "/core.img"]
    output(["chroot", str(root), *make, "biosdisk", *_GRUB_MODULES])
    for folder in ("var/cache/apt", "var/lib/apt/lists"):
        shutil.rmtree(root / folder)


def _write_disk(disk: Path, root: Path, work: Path) -> None:
    """Write a partitioned disk without loop devices, which containers often lack."""
    core, find_root = ((root / name).rename(work / name) for name in ("core.img", "find-root.cfg"))
    used = int(output(["du", "-sm", str(root)]).split()[0])
    size = (used + used // 8 + 64) * _MIB
    _make_file(disk, _ROOT_START + size + _MIB)
    table = _TABLE.format(
        bios=_BIOS_START // _SECTOR,
        bios_size=(_ESP_START - _BIOS_START) // _SECTOR,
        esp_id=_ESP_ID,
        root_id=_ROOT_ID,
        esp=_ESP_START // _SECTOR,
        esp_size=(_ROOT_START - _ESP_START) // _SECTOR,
        root=_ROOT_START // _SECTOR,
        root_size=size // _SECTOR,
    )
    script = work / "table"
    script.write_text(table)
    output(["sh", "-c", 'exec sfdisk --quiet "$1" <"$2"', "sfdisk", str(disk), str(script)])
    place = f"offset={_ROOT_START},lazy_itable_init=1"
    content = ["-U", _FILE_SYSTEM_ID, "-d", str(root)]
    output(["mke2fs", "-q", "-t", "ext4", "-b", "4096", *content, "-E", place, str(disk), f"{size // 1024}k"])
    esp = work / "esp"
    _make_file(esp, _ROOT_START - _ESP_START)
    output(["mkfs.vfat", "-n", "ESP", str(esp)])
    output(["mmd", "-i", str(esp), "::/EFI", "::/EFI/BOOT", "::/EFI/debian"])
    for source, target in (
        (root / "usr/lib/shim/shimx64.efi.signed", "BOOT/BOOTX64.EFI"),
        (root / "usr/lib/grub/x86_64-efi-signed/grubx64.efi.signed", "BOOT/grubx64.efi"),
        (find_root, "debian/grub.cfg"),
    ):
        output(["mcopy", "-i", str(esp), str(source), f"::/EFI/{target}"])
    with disk.open("r+b") as file:
        file.seek(_ESP_START)
        file.write(esp.read_bytes())
        _install_grub(file, (root / "usr/lib/grub/i386-pc/boot.img").read_bytes(), core.read_bytes())


def _make_file(path: Path, size: int) -> None:
    """Make a file of zeroes that takes no room."""
    with path.open("wb") as file:
        file.truncate(size)


def _install_grub(disk: IO[bytes], boot: bytes, core: bytes) -> None:
    """Write GRUB for BIOS, as grub-bios-setup does on a real disk.

    The boot sector has the core's first sector at offset 0x5C. The core's own first sector has a list of the other
    sectors at its end. The bytes at 0x66 check the drive number, which firmware gives right.
    """
    first = _BIOS_START // _SECTOR
    sector, body = bytearray(boot), bytearray(core)
    struct.pack_into("<Q", sector, 0x5C, first)
    sector[0x66:0x68] = b"\x90\x90"
    struct.pack_into("<QH", body, _SECTOR - 12, first + 1, (len(body) - 1) // _SECTOR)
    disk.seek(0)
    disk.write(sector[:440])  # the rest is the partition table's
    disk.seek(_BIOS_START)
    disk.write(body)
