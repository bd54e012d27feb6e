"""Programs for modern hosts: Docker Engine 29, containerd 2, uutils and sudo-rs."""

import re
import shutil
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from lab.machine.modern import LINK
from lab.mirror import ensure_packages, ensure_program, index_repository
from lab.own_kernel import copy_with_packages
from lab.process import made_once, output, put_link
from lab.sources import download_packages
from lab.spec import LabSpec, System
from metalswarm.wait import Run

ENGINE_PACKAGES = ("docker.io", "docker-cli", "containerd", "runc", "tini-static")


def make_modern(lab: LabSpec, hosts: Sequence[str]) -> None:
    """Let these hosts of a running lab get the modern system at each later installation. Missing programs are built."""
    dockerd, uutils = ensure_program("dockerd"), ensure_program("uutils")
    name = f"modern-{dockerd.parent.name}-{uutils.parents[1].name}"
    programs = made_once(lab.cache / name, lambda draft: _collect(draft, lab.system, dockerd, uutils))
    put_link(lab.directory / "mirror/www" / LINK, programs)
    for host in hosts:
        put_link(lab.machine(host).machine_directory / LINK, programs)


def install_newest_engine(lab: LabSpec) -> None:
    """Let all hosts of a running lab with own kernels get the modern hosts' engine at each later installation."""
    dockerd, image = ensure_program("dockerd"), (lab.directory / "image").resolve()

    def make(draft: Path) -> None:
        engine = draft / "engine"
        engine.mkdir()
        _pack_engine(engine, lab.system, dockerd)
        repositories = [engine, ensure_packages(lab.cache, lab.system, Run())]
        copy_with_packages(image, draft / "root", repositories, ENGINE_PACKAGES)
        shutil.rmtree(engine)

    made = made_once(lab.cache / f"modern-{dockerd.parent.name}-{image.parent.name}", make)
    put_link(lab.directory / "image", made / "root")


def download_testing(directory: Path, system: System, packages: Sequence[str]) -> None:
    """Download packages of Debian's testing release, without their dependencies."""
    download_packages(directory, system, "testing", packages)


def _collect(target: Path, system: System, dockerd: Path, uutils: Path) -> None:
    """Fill a directory with an apt repository for the engine, and the programs `coreutils` and `sudo`."""
    _pack_engine(target, system, dockerd)
    with _unpacked(target, system, ["sudo-rs"]) as work:
        shutil.copyfile(work / "sudo-rs/usr/lib/cargo/bin/sudo", target / "sudo")
    shutil.copy(uutils, target)


def _pack_engine(target: Path, system: System, dockerd: Path) -> None:
    """Fill a directory with an apt repository for the engine."""
    with _unpacked(target, system, ENGINE_PACKAGES) as work:
        _replace_daemon(work / "docker.io", dockerd)
        for name in ENGINE_PACKAGES:
            output(["dpkg-deb", "-Zzstd", "-z1", "--build", str(work / name), str(target / f"{name}.deb")])
    index_repository(target)


@contextmanager
def _unpacked(parent: Path, system: System, packages: Sequence[str]) -> Iterator[Path]:
    """Yield a temporary directory with a subdirectory for each of these packages of Debian's testing release."""
    with TemporaryDirectory(dir=parent) as name:
        work = Path(name)
        download_testing(work, system, packages)
        for package in list(work.glob("*.deb")):
            output(["dpkg-deb", "--raw-extract", str(package), str(work / package.name.partition("_")[0])])
        yield work


def _replace_daemon(package: Path, dockerd: Path) -> None:
    shutil.copy(dockerd, package / "usr/sbin/dockerd")
    (package / "DEBIAN/md5sums").unlink()
    version = output([str(dockerd), "--version"]).split()[2].rstrip(",")
    control = package / "DEBIAN/control"
    text = re.sub(r"(?m)^Version: .*", f"Version: {version}-1", control.read_text())
    control.write_text(re.sub(r"containerd \(>= [^)]*\)", "containerd (>= 2)", text))
