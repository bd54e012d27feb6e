"""Machine that virtual servers run on: what it is, what it lacks, and how to get that."""

from __future__ import annotations

import os
import platform
import re
import shlex
import shutil
import ssl
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from tools.cache import ROOT, ToolError, is_cached, usable

__all__ = ["IN_A_CONTAINER", "Machine", "install_advice", "missing_packages", "observe", "refuse", "require"]

IN_A_CONTAINER = """\
docker run -it --rm --privileged --cgroupns=host -v "$PWD:/metalswarm" -v /metalswarm/.venv \\
        -v metalswarm:/metalswarm/.metalswarm -w /metalswarm python:3.15-trixie \\
        sh -c 'make demo; exec bash'"""
"""Command that runs the demo elsewhere, then opens a shell. Overlays need volumes, which every Docker has on a disk."""

_GIB = 2**30
_FIRST, _LATER = 8, 3
"""GiB of disk that the first run needs, and those that find its builds."""
_MEMORY = 3.5
"""GiB. The kernel takes some of the 4 GB that a machine has."""

# What each server needs: namespaces, and an overlay that is written on the disk of this checkout.
_PROBE = 'mount -t overlay overlay -o "lowerdir=$1/low,upperdir=$1/up,workdir=$1/work" "$1/root"'


@dataclass(frozen=True)
class Machine:
    """Machine as it was seen.

    :ivar system: name and version, as "Fedora Linux 43".
    :ivar debian: it has the packages of Debian or Ubuntu.
    :ivar root: this process is root's.
    :ivar refused: reason why the kernel refuses virtual servers; empty if it allows them, or was not asked.
    :ivar disk, memory: free space for this checkout, and all memory; GiB.
    :ivar missing: Debian packages that the demo needs before it can install others.
    :ivar built: an earlier run has built the programs.
    """

    system: str
    debian: bool
    root: bool
    python: tuple[int, int]
    refused: str
    disk: float
    memory: float
    missing: tuple[str, ...]
    built: bool


def require() -> None:
    """Check this machine before anything is downloaded, built or installed.

    :raises ToolError: the demo cannot run; with all reasons, and what to do.
    """
    if error := refuse(observe()):
        raise error


def refuse(machine: Machine) -> ToolError | None:
    """Decide whether the demo can run on a machine; the error names all that it lacks."""
    elsewhere, here = [], []
    if not machine.debian:
        elsewhere.append(f"{machine.system}, without the packages of Debian or Ubuntu")
    if machine.refused:
        elsewhere.append(f"the kernel refuses virtual servers: {machine.refused}")
    if machine.memory < _MEMORY:
        elsewhere.append(f"{machine.memory:.1f} GB of memory, needed are 4")
    if machine.python < (3, 15):
        version = ".".join(map(str, machine.python))
        elsewhere.append(f"Python {version}, needed is 3.15 or newer; `make demo PYTHON=python3.15` chooses another")
    needed = _LATER if machine.built else _FIRST
    if machine.disk < needed:
        here.append((f"{machine.disk:.1f} GB of free disk, needed are {needed}", "free some disk space"))
    if machine.missing:
        here.append((f"not installed: {', '.join(machine.missing)}", install_advice(machine.missing)))
    if not machine.root:
        # sudo has a PATH of its own, which lacks a Go or Pulumi that was installed by hand.
        here.append(("not root", '`sudo -E env "PATH=$PATH" make demo`: it makes virtual servers'))
    if not elsewhere and not here:
        return None
    if elsewhere:
        other = "run it on Debian 12 or Ubuntu 24.04, or newer: in a virtual machine, or in a container"
        cure = f"{other}:\n    {IN_A_CONTAINER}"
    else:
        cure = "; ".join(cure for _, cure in here)
    seen = "\n        ".join([*elsewhere, *(seen for seen, _ in here)])
    return ToolError("starting the demo", seen=seen, next_step=cure)


def observe() -> Machine:
    """Look at this machine. Nothing stays of the probe."""
    built = is_cached("consul-*/consul") and is_cached("stackengine-*/stackengine")
    linux = platform.system() == "Linux"
    root = os.geteuid() == 0
    return Machine(
        system=_system(),
        debian=linux and bool(shutil.which("apt-get")),
        root=root,
        python=sys.version_info[:2],
        refused=_ask_kernel() if linux and root else "",
        disk=shutil.disk_usage(ROOT).free / _GIB,
        memory=os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / _GIB,
        missing=missing_packages(),
        built=built,
    )


def missing_packages(*, for_tests: bool = False) -> tuple[str, ...]:
    """List the Debian packages that a minimal system lacks for the first downloads.

    :param for_tests: and for `make test`, which installs nothing.
    """
    if not shutil.which("apt-get"):
        return ()
    has_authorities = ssl.get_default_verify_paths().cafile or os.path.exists("/etc/ssl/certs/ca-certificates.crt")
    present = {"ca-certificates": has_authorities, "git": shutil.which("git")}
    if for_tests:
        present["openssh-client"] = shutil.which("ssh-keygen")
    return tuple(package for package, is_present in present.items() if not is_present)


def install_advice(packages: Sequence[str]) -> str:
    sudo = "sudo " if os.geteuid() else ""
    return f"`{sudo}apt-get update && {sudo}apt-get install --yes {' '.join(packages)}`"


def _system() -> str:
    """Return the name and version of the operating system."""
    if platform.system() == "Darwin":
        return f"macOS {platform.mac_ver()[0]}"
    try:
        release = Path("/etc/os-release").read_text(encoding="utf-8")
    except OSError:
        return f"{platform.system()} {platform.release()}"
    name = re.search(r"^PRETTY_NAME=(.*)$", release, re.MULTILINE)
    return shlex.split(name[1])[0] if name else "an unknown Linux"


def _ask_kernel() -> str:
    """Start what a virtual server is made of; return the kernel's refusal, or nothing."""
    if not any(os.access(path, os.W_OK) for path in _hierarchies()):
        return "control groups are read-only"
    with tempfile.TemporaryDirectory(prefix="probe-", dir=usable(ROOT / ".metalswarm", content=False)) as folder:
        for name in ("low", "up", "work", "root"):
            Path(folder, name).mkdir()
        spaces = ["unshare", "--mount", "--net", "--pid", "--fork"]
        done = subprocess.run(
            [*spaces, "sh", "-c", _PROBE, "probe", folder],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            env={**os.environ, "LC_ALL": "C"},
            check=False,
        )
    return " / ".join(done.stdout.split("\n")).strip(" /").replace(folder, ROOT.name) if done.returncode else ""


def _hierarchies() -> list[Path]:
    """List the mount points of control groups: version 2 has one, version 1 one for each controller."""
    lines = Path("/proc/self/mountinfo").read_text(encoding="utf-8").splitlines()
    fields = [(line.split()[4], line.partition(" - ")[2].split()[0]) for line in lines]
    return [Path(path) for path, kind in fields if kind in ("cgroup", "cgroup2")]
