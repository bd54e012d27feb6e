"""Kernel and base system for hosts with their own kernel: Debian's User-mode Linux, and the lab's image with Docker."""

import hashlib
import os
import shutil
from collections.abc import Sequence
from pathlib import Path

from lab.image import ensure_image
from lab.mirror import ensure_packages
from lab.process import made_once, namespaced, output
from lab.sources import download_packages
from lab.spec import LabError, LabSpec, System
from metalswarm.wait import Run

_VARIABLE = "METALSWARM_LAB_KERNEL"
# User-mode Linux starts processes slowly, so dpkg would take minutes there.
_INSTALLED = {
    System.DEBIAN_12: ("docker.io", "rsync", "python3", "lego", "wireguard-tools"),
    System.DEBIAN_13: ("docker.io", "docker-cli", "rsync", "python3", "lego", "wireguard-tools"),
}

# Arguments: ROOT PACKAGES REPOSITORY...
_INSTALL = """\
set -eu
root=$1 packages=$2
shift 2
export DEBIAN_FRONTEND=noninteractive TMPDIR=/tmp
mount -t proc proc "$root/proc"
mount -t tmpfs tmpfs "$root/tmp"
mkdir -p "$root/tmp/lists/partial"
for repository; do
    inside=/tmp/${repository##*/}
    mkdir "$root$inside"
    mount --bind -o ro "$repository" "$root$inside"
    echo "deb [trusted=yes] file:$inside ./" >>"$root/tmp/sources.list"
done
printf '#!/bin/sh\\nexit 101\\n' | install /dev/stdin "$root/usr/sbin/policy-rc.d"
apt() {
    chroot "$root" apt-get -qq -oDir::Etc::sourcelist=/tmp/sources.list -oDir::State::lists=/tmp/lists \\
        -oDir::Cache=/tmp -oDpkg::Options::=--force-unsafe-io -oDpkg::Use-Pty=0 "$@"
}
apt update
apt install --yes --no-install-recommends $packages
rm "$root/usr/sbin/policy-rc.d"
"""


def ensure_own_kernel(lab: LabSpec, run: Run) -> tuple[Path, Path]:
    """Return the kernel, and the root directory of its base system. Missing ones are made in about a minute."""
    supplied = _supplied_kernel()
    image, packages = ensure_image(lab.cache, lab.system, run), ensure_packages(lab.cache, lab.system, run)

    def make(draft: Path) -> None:
        run.progress("own kernel: fetching User-mode Linux, and installing Docker for it, about a minute")
        copy_with_packages(image, draft / "root", [packages], _INSTALLED[lab.system])
        _unpack_kernel(draft, draft / "root")

    key = hashlib.sha256(Path(__file__).read_bytes() + packages.name.encode()).hexdigest()[:12]
    made = made_once(lab.cache / f"own-kernel-{lab.system}-{key}", make)
    return supplied or made / "linux", made / "root"


def copy_with_packages(image: Path, root: Path, repositories: Sequence[Path], packages: Sequence[str]) -> None:
    """Copy a system to `root`, and install packages in the copy."""
    output(["cp", "--archive", str(image), str(root)])
    install = ["sh", "-c", _INSTALL, "install", str(root), " ".join(packages), *map(str, repositories)]
    output(["setpriv", "--pdeathsig", "KILL", *namespaced(install)])


def _supplied_kernel() -> Path | None:
    if not (given := os.environ.get(_VARIABLE)):
        return None
    kernel = Path(given).expanduser().resolve()
    if not kernel.is_file() or not os.access(kernel, os.X_OK):
        raise LabError(
            f"{_VARIABLE}={given} is not an executable file",
            next_step="set it to the path of a User-mode Linux binary, or unset it",
        )
    return kernel


def _unpack_kernel(directory: Path, root: Path) -> None:
    """Put the kernel into `directory`, and its modules into the system under `root`."""
    work = directory / "work"
    work.mkdir()
    # The build of Debian 13 needs a newer C library than Debian 12 has. This one runs on both.
    download_packages(work, System.DEBIAN_12, System.DEBIAN_12.suite, ["user-mode-linux"])
    output(["dpkg-deb", "--extract", str(next(work.glob("*.deb"))), str(work)])
    (work / "usr/bin/linux.uml").rename(directory / "linux")
    (root / "usr/lib/modules").mkdir(exist_ok=True)
    for modules in (work / "usr/lib/uml/modules").iterdir():
        modules.rename(root / "usr/lib/modules" / modules.name)
    shutil.rmtree(work)
