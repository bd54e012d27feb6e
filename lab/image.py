"""Base systems of the hosts, each made once with mmdebstrap: the lower layer of every host's disk."""

import hashlib
import shutil
import subprocess
from pathlib import Path

from lab.process import locked, made_once, namespaced, run
from lab.sources import machine_source
from lab.spec import LabError, System
from metalswarm.wait import Run

MIRROR = "http://mirror.invalid"
"""URL of the lab's mirror in an image; an install replaces it."""

_PACKAGES = (
    "ca-certificates",
    "curl",
    "dbus",
    "iproute2",
    "iptables",
    "iputils-ping",
    "kmod",
    "openssh-server",
    "procps",
    "sudo",
    "systemd-sysv",
)

_CGROUPS_WRITABLE = """\
[Unit]
Description=Let container engines make control groups
DefaultDependencies=no
Before=sysinit.target

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/usr/local/sbin/lab-cgroups

[Install]
WantedBy=sysinit.target
"""

_REMOUNT = """\
#!/bin/sh
for hierarchy in /sys/fs/cgroup /sys/fs/cgroup/*; do
    if mountpoint -q "$hierarchy"; then mount -o remount,bind,rw "$hierarchy"; fi
done
"""

_MASKED = (
    # These would hold the package lock or look for networks and terminals that do not exist.
    "apt-daily.timer",
    "apt-daily-upgrade.timer",
    "apt-daily.service",
    "apt-daily-upgrade.service",
    "dpkg-db-backup.timer",
    "e2scrub_all.timer",
    "fstrim.timer",
    "console-getty.service",
    "getty.target",
    "systemd-networkd-wait-online.service",
    "systemd-logind.service",
)

_SSHD = """\
# Logins arrive before any name service; a lab host has none.
UseDNS no
PermitRootLogin prohibit-password
PasswordAuthentication no
MaxStartups 100:30:200
MaxSessions 100
HostKey /etc/ssh/ssh_host_ed25519_key
"""


def image_key() -> str:
    """Digest this file, so that a changed recipe makes a new image."""
    return hashlib.sha256(Path(__file__).read_bytes()).hexdigest()[:12]


def image_path(cache: Path, system: System) -> Path:
    return cache / f"image-{system}-{image_key()}"


def ensure_image(cache: Path, system: System, run_: Run) -> Path:
    """Return the image's root directory; a missing image is made in about a minute and takes 250 MB."""

    def make(partial: Path) -> None:
        source = machine_source(system)
        run_.progress(f"image: installing a {system} base system from {source.uri}, about a minute")
        root = partial / "root"
        log = cache / "image.log"
        include = f"--include={','.join(_PACKAGES)}"
        command = ["mmdebstrap", "--variant=minbase", include, source.suite, str(root), source.uri]
        with log.open("wb") as output:
            result = run(
                # The kernel ends the namespaces with this process, and with them all mounts and processes.
                ["setpriv", "--pdeathsig", "KILL", *namespaced(command)],
                stdout=output,
                stderr=subprocess.STDOUT,
            )
        if result.returncode:
            raise LabError(
                "the base image could not be made",
                tried=["mmdebstrap from the machine's own apt source"],
                seen=" / ".join(log.read_text(errors="replace").splitlines()[-3:]),
                next_step=f"read {log}; run again, it starts over",
            )
        _configure(root, system)

    return made_once(image_path(cache, system), make) / "root"


def _configure(root: Path, system: System) -> None:
    """Remove the identity of the system under `root`, and whatever expects hardware or other networks."""
    for path in (root / "etc/ssh").glob("ssh_host_*"):
        path.unlink()
    (root / "etc/machine-id").write_text("")
    _link(root / "var/lib/dbus/machine-id", "/etc/machine-id")
    remount = root / "usr/local/sbin/lab-cgroups"
    remount.write_text(_REMOUNT)
    remount.chmod(0o755)
    units = root / "etc/systemd/system"
    (units / "lab-cgroups.service").write_text(_CGROUPS_WRITABLE)
    _link(units / "sysinit.target.wants/lab-cgroups.service", "/etc/systemd/system/lab-cgroups.service")
    for unit in _MASKED:
        _link(units / unit, "/dev/null")
    (root / "etc/ssh/sshd_config.d/lab.conf").write_text(_SSHD)
    (root / "etc/resolv.conf").unlink(missing_ok=True)
    (root / "etc/resolv.conf").write_text("")
    (root / "etc/apt/sources.list").write_text(f"deb [trusted=yes] {MIRROR}/{system} ./\n")
    (root / "etc/apt/apt.conf.d/10lab").write_text('Acquire::Languages "none";\n')
    for archive in (root / "var/cache/apt/archives").glob("*.deb"):
        archive.unlink()


def _link(path: Path, target: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.unlink(missing_ok=True)
    path.symlink_to(target)


def remove_image(cache: Path, system: System) -> bool:
    """Remove the image; True when there was one.

    :raises LabError: a running host, of any lab, uses the image.
    """
    image = image_path(cache, system)
    if not image.exists():
        return False
    for mounts in Path("/proc").glob("[0-9]*/mountinfo"):
        try:
            used = f"{image}/" in mounts.read_text()
        except OSError:
            continue
        if used:
            raise LabError("the image is in use", seen=f"process {mounts.parent.name}", next_step="lab down first")
    with locked(image.with_name(image.name + ".lock")):
        doomed = image.with_name(image.name + ".partial")
        image.rename(doomed)
        shutil.rmtree(doomed)
    return True
