"""Requirements of a lab on this machine: Debian packages and downloads."""

import os
import shutil
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path

from lab.bmc.service import ensure_modules
from lab.machine.cloud_image import ensure_cloud_image
from lab.machine.emulator import PACKAGES
from lab.mirror import ensure_packages, ensure_program
from lab.process import made_once, output, run
from lab.spec import LabError, System
from metalswarm.wait import Run

_NEEDED = {
    "curl": ("curl",),
    "debian-archive-keyring": (),
    "e2fsprogs": ("mke2fs",),
    "gcc": ("gcc",),
    "iproute2": ("ip",),
    "ipmitool": ("ipmitool",),
    "iptables": ("iptables-save",),
    "libc6-dev": (),
    "libopenipmi-dev": (),
    "mmdebstrap": ("mmdebstrap",),
    "openipmi": ("ipmi_sim",),
    "openssh-client": ("ssh-keygen",),
    "procps": ("sysctl",),
    "systemd-container": ("systemd-nspawn",),
    "util-linux": ("nsenter", "setsid", "unshare"),
}
"""Programs that the lab needs, by package. No docker.io: its daemon would start and change this machine's rules."""


def missing(*, emulated: bool = False) -> list[str]:
    """List the needed Debian packages that are not installed.

    :param emulated: for emulated machines too.
    """
    needed = {**_NEEDED, **(dict.fromkeys(PACKAGES, ()) if emulated else {})}
    listing = run(
        ["dpkg-query", "--show", "--showformat", "${Package} ${db:Status-Status}\n", *needed],
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
    ).stdout.decode()
    installed = {
        name for name, _, state in (line.partition(" ") for line in listing.splitlines()) if state == "installed"
    }
    return [name for name, programs in needed.items() if name not in installed or not all(map(shutil.which, programs))]


def install(run_: Run | None = None, *, emulated: bool = False) -> bool:
    """Install the missing Debian packages; True when there were some.

    :param run_: receives the progress; standard error by default.
    :param emulated: for emulated machines too.
    :raises LabError: not root, or apt failed.
    """
    progress = (run_ or Run(progress=lambda line: print(line, file=sys.stderr, flush=True))).progress  # noqa: T201
    packages = missing(emulated=emulated)
    if not packages:
        return False
    if os.geteuid() != 0:
        raise LabError(f"Debian packages are missing: {' '.join(packages)}", next_step="run this as root")
    progress(f"installing Debian packages: {' '.join(packages)}")
    install_packages(packages)
    if still := missing(emulated=emulated):
        raise LabError(
            f"packages do not provide what the lab needs: {' '.join(still)}",
            tried=["apt-get install"],
            next_step="install them by hand and read what apt says",
        )
    return True


def install_packages(packages: Iterable[str]) -> None:
    # Another process may hold apt's lock: wait for it instead of failing.
    apt = ["apt-get", "-qq", "-oDPkg::Lock::Timeout=300"]
    quiet = {"DEBIAN_FRONTEND": "noninteractive"}
    output([*apt, "update"], env=quiet)
    output([*apt, "install", "--yes", "--no-install-recommends", *packages], env=quiet)


def fill_cache(cache: Path, system: System, run_: Run, *, emulated: bool = False) -> None:
    """Download and build all that labs share, so that the first `up` only starts programs."""
    if emulated:
        ensure_cloud_image(cache, system, run_)
    docker_cli(ensure_packages(cache, system, run_), cache / "docker-cli")
    ensure_program("stackengine")
    ensure_modules(cache)


def docker_cli(packages: Path, folder: Path) -> Path:
    """Return the docker command on PATH, or unpack one into `folder`; its daemon is not installed.

    :param packages: folder with the Debian packages of the lab's hosts.
    """
    if found := shutil.which("docker"):
        return Path(found)
    binary = folder / "usr" / "bin" / "docker"
    if not binary.exists():
        for package in packages.glob("docker*.deb"):
            output(["dpkg-deb", "--extract", str(package), str(folder)])
    return binary


def docker_compose(cache: Path, run_: Run) -> Path:
    """Return Debian's build of Docker Compose, which is unpacked and not installed. Debian 12 has only version 1."""

    def unpack(folder: Path) -> None:
        packages = ensure_packages(cache, System.DEBIAN_13, run_, more=("docker-compose",))
        output(["dpkg-deb", "--extract", str(next(packages.glob("docker-compose_*.deb"))), str(folder)])

    return made_once(cache / "docker-compose", unpack) / "usr" / "bin" / "docker-compose"
