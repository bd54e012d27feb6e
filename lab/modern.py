"""Programs for modern hosts: Docker Engine 29, containerd 2, uutils and sudo-rs."""

from __future__ import annotations

import re
import shutil
from collections.abc import Sequence
from pathlib import Path

from lab.machine.modern import LINK
from lab.mirror import ensure_program, index_repository
from lab.process import made_once, output, put_link
from lab.sources import download_packages
from lab.spec import LabSpec, System

__all__ = ["ENGINE_PACKAGES", "download_testing", "make_modern"]

ENGINE_PACKAGES = ("docker.io", "docker-cli", "containerd", "runc", "tini-static")


def make_modern(lab: LabSpec, hosts: Sequence[str]) -> None:
    """Let these hosts of a running lab get the modern system at each later installation. Missing programs are built."""
    dockerd, uutils = ensure_program("dockerd"), ensure_program("uutils")
    name = f"modern-{dockerd.parent.name}-{uutils.parents[1].name}"
    programs = made_once(lab.cache / name, lambda draft: _collect(draft, lab.system, dockerd, uutils))
    put_link(lab.directory / "mirror/www" / LINK, programs)
    for host in hosts:
        put_link(lab.machine(host).machine_directory / LINK, programs)


def download_testing(directory: Path, system: System, packages: Sequence[str]) -> None:
    """Download packages of Debian's testing release, without their dependencies."""
    download_packages(directory, system, "testing", packages)


def _collect(target: Path, system: System, dockerd: Path, uutils: Path) -> None:
    """Fill a directory with an apt repository for the engine, and the programs `coreutils` and `sudo`."""
    work = target / "work"
    work.mkdir()
    download_testing(work, system, (*ENGINE_PACKAGES, "sudo-rs"))
    for package in list(work.glob("*.deb")):
        output(["dpkg-deb", "--raw-extract", str(package), str(work / package.name.partition("_")[0])])
    _replace_daemon(work / "docker.io", dockerd)
    for name in ENGINE_PACKAGES:
        output(["dpkg-deb", "-Zzstd", "-z1", "--build", str(work / name), str(target / f"{name}.deb")])
    shutil.copyfile(work / "sudo-rs/usr/lib/cargo/bin/sudo", target / "sudo")
    shutil.copy(uutils, target)
    shutil.rmtree(work)
    index_repository(target)


def _replace_daemon(package: Path, dockerd: Path) -> None:
    shutil.copy(dockerd, package / "usr/sbin/dockerd")
    (package / "DEBIAN/md5sums").unlink()
    version = output([str(dockerd), "--version"]).split()[2].rstrip(",")
    control = package / "DEBIAN/control"
    text = re.sub(r"(?m)^Version: .*", f"Version: {version}-1", control.read_text())
    control.write_text(re.sub(r"containerd \(>= [^)]*\)", "containerd (>= 2)", text))
