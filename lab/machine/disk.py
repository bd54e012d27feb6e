"""Disk of a machine: an overlay on the base image, a counter of network installs, and the new system of an install."""

import json
import os
import shutil
import uuid
from dataclasses import dataclass
from pathlib import Path

from lab.image import MIRROR
from lab.machine.modern import install_modern, is_modern
from lab.process import output, replace_file
from lab.spec import HostSpec, LabSpec

_CLAIM = "var/lib/metalswarm"
"""Folder of the ownership marker; it stays when the marker is removed."""


@dataclass(frozen=True)
class DiskState:
    """Contents of a disk, as far as they decide the next boot.

    :ivar installed: a complete system is on the disk.
    :ivar claimed: the system has had an ownership marker.
    :ivar unclaimed: number of network installs in a row without a marker, the present system's included.
    """

    installed: bool = False
    claimed: bool = False
    unclaimed: int = 0


class MachineDisk:
    """Disk in the folder of a machine.

    :ivar root: mount point of the system.
    """

    def __init__(self, directory: Path) -> None:
        self._disk = directory / "disk"
        self._old = directory / "disk.old"
        self._counter = directory / "installs.json"
        self._installed = self._disk / "installed"
        # `below` may link to the upper layer of a finished system, which this disk begins with and never changes.
        self._layers = (self._disk / "upper", self._disk / "below")
        self.root = directory / "root"

    @property
    def binds(self) -> dict[Path, str]:
        """Return the folders for container engines, with their paths in the system: no overlay works on an overlay."""
        docker = {self._disk / "docker": "/var/lib/docker"}
        if is_modern(self._disk.parent):  # like a server with a separate disk for Docker
            return docker
        return {**docker, self._disk / "containerd": "/var/lib/containerd"}

    def observe(self) -> DiskState:
        image = self._image()
        installed = image is not None and image.exists()
        claimed = installed and any((layer / _CLAIM).exists() for layer in self._layers)
        return DiskState(installed, claimed, 0 if claimed else self._read().get("unclaimed", 0))

    def installs(self) -> int:
        """Return the number of all network installs."""
        return self._read().get("total", 0)

    def _image(self) -> Path | None:
        """Return the image below the installed system; None without a complete system."""
        try:
            return Path(self._installed.read_text().strip())
        except FileNotFoundError:
            return None

    def _read(self) -> dict[str, int]:
        try:
            counter: dict[str, int] = json.loads(self._counter.read_text())
        except FileNotFoundError:
            return {}
        return counter

    def _write(self, **counter: int) -> None:
        replace_file(self._counter, json.dumps(counter))

    def reset_counter(self) -> None:
        """Set the number of unclaimed installs to 0."""
        self._write(total=self.installs(), unclaimed=0)

    def wipe(self) -> None:
        """Remove everything on the disk, and count an install."""
        unclaimed = self.observe().unclaimed
        self._write(total=self.installs() + 1, unclaimed=unclaimed + 1)
        shutil.rmtree(self._old, ignore_errors=True)
        if self._disk.exists():
            # Renamed first: a machine that is killed during the removal has no system instead of half a system.
            self._disk.rename(self._old)
        for part in ("upper", "work", "docker", "containerd"):
            (self._disk / part).mkdir(parents=True)
        shutil.rmtree(self._old, ignore_errors=True)

    def finish(self, image: Path) -> None:
        """Record that the system on the disk is complete, and its base `image`."""
        replace_file(self._installed, f"{image}\n")

    def mount(self, image: Path) -> None:
        """Mount the system at `root`.

        :param image: base of a new system; an installed system keeps its own.
        """
        image = self._image() or image
        self.root.mkdir(exist_ok=True)
        upper, below = self._layers
        lower = f"{below}:{image}" if below.is_symlink() else image
        layers = f"lowerdir={lower},upperdir={upper},workdir={self._disk / 'work'}"
        output(["mount", "-t", "overlay", "overlay", "-o", layers, str(self.root)])

    def unmount(self) -> None:
        if os.path.ismount(self.root):
            output(["umount", str(self.root)])


def install_system(root: Path, lab: LabSpec, host: HostSpec) -> None:
    """Write a host's name, identity, apt source and SSH keys into the new system under `root`."""
    (root / "etc/machine-id").write_text(uuid.uuid4().hex + "\n")
    (root / "etc/hostname").write_text(host.name + "\n")
    known = [host] if lab.routed else lab.machines
    neighbours = "".join(f"{lab.interface_of(machine).ip}\t{machine.name}\n" for machine in known)
    (root / "etc/hosts").write_text(f"127.0.0.1\tlocalhost\n{neighbours}")
    packages = root / "etc/apt/sources.list"
    packages.write_text(packages.read_text().replace(MIRROR, lab.mirror_url))
    host_key = root / "etc/ssh/ssh_host_ed25519_key"
    output(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", f"root@{host.name}", "-f", str(host_key)])
    ssh = root / "root/.ssh"
    ssh.mkdir(mode=0o700, exist_ok=True)
    keys = ssh / "authorized_keys"
    keys.touch(mode=0o600)
    keys.write_text(lab.key.with_suffix(".pub").read_text())
    if is_modern(host.machine_directory):
        install_modern(root, lab, host)
