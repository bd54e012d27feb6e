"""The package of Docker Engine: its installation, and refusals that protect what others have installed."""

import re
from collections.abc import Callable, Sequence
from pathlib import PurePosixPath

from metalswarm.advice import on_host
from metalswarm.context import Context
from metalswarm.docker import spec as paths
from metalswarm.docker.repository import PACKAGE, ensure_repository
from metalswarm.docker.spec import TLS_PORT, EngineSpec
from metalswarm.docker.store import CONTAINERD_ROOT, ImageStore, chosen_store, major_version
from metalswarm.errors import HostError, HostFault, PlanRefused
from metalswarm.host.facts import read_release
from metalswarm.host.package_managers import Apt, Dnf, packages_of
from metalswarm.host.packages import Packages, WouldRemove
from metalswarm.host.script import HostScript
from metalswarm.host.service import ensure_units, restart
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Deadline, Run

# Debian 13 has the `docker` command in a package of its own.
_ALONG = {"docker.io": "docker-cli"}
# The packages that come with an engine, and go when another engine replaces it.
_PARTS = {
    "docker.io": ("docker-cli", "containerd", "runc", "tini", "tini-static"),
    "docker-ce": ("docker-ce-cli", "containerd.io"),
    "moby-engine": ("docker-cli", "moby-cli", "containerd", "moby-containerd", "runc", "moby-runc"),
}


def ensure_package(
    ctx: Context, ssh: Ssh, spec: EngineSpec, *, started: str, before: Callable[[str], None] | None
) -> str:
    """Install and pin the engine's package with the `docker` command, and return its version.

    :param started: package version that Metalswarm started last. Only this engine may be replaced.
    :param before: called with the reason before a running engine gets another package, which is downloaded by then;
        None if no engine runs.
    :raises PlanRefused: it would remove a package of somebody else, or replace the engine by an older one.
    """

    def deadline() -> Deadline:
        return ctx.run.deadline(ctx.fleet.deadlines.packages)

    packages, along = packages_of(ssh), _ALONG.get(spec.package, "")
    if spec.package == PACKAGE:
        ensure_repository(ssh, packages, spec.repository, spec.version, deadline())
    changes = started and packages.installed(spec.package) is None
    former = next((name for name in _PARTS if changes and packages.installed(name) == started), "")
    # A new version of the same package may drop parts too.
    parts = (*_PARTS.get(former, ()), *_PARTS.get(spec.package, ())) if started else ()
    replaces = (former, *parts) if former else parts

    def prepare(due: str) -> None:
        if former:
            _refuse_older(spec, due, former, started)
        is_new = not (started or before)
        if is_new and isinstance(packages, Apt):
            ensure_recommended(ssh, packages, deadline())
        if is_new and chosen_store(spec.daemon, due, has_classic_data=False) is ImageStore.CONTAINERD:
            _place_images(ctx.run, ssh, spec.data_root)
        if before:
            packages.download(spec.package, due, deadline(), along=along)
            # Some packages restart a running engine during their installation.
            before(f"{spec.package} {due}")

    try:
        version = packages.ensure(
            spec.package, spec.version, deadline(), along=along, replaces=replaces, before=prepare
        )
    except WouldRemove as error:
        pool = ctx.fleet.hosts[spec.host].pool
        raise PlanRefused(error.what, host=spec.host, next_step=_choices(spec.host, pool, error.packages)) from None
    if before is None and isinstance(packages, Dnf):
        ensure_modules(ssh, packages, deadline())
    if ssh.script("command -v docker", check=False).rc:
        # Any version works with any engine, so system upgrades may replace it.
        packages.ensure("docker-cli", "*", deadline(), pin=False)
    if isinstance(packages, Apt):
        ssh.write(RUNTIME_RULE, _RULE, mode=0o644)
    return version


RUNTIME_RULE = "/etc/apt/apt.conf.d/52metalswarm-runtime"
# A hold would also stop `upgrade`, and a new engine that needs a newer runtime.
_RULE = """\
// Written by Metalswarm. Its updates replace these packages, while the host is drained.
Unattended-Upgrade::Package-Blacklist { "(moby-)?(containerd|runc)$"; "containerd[.]io$"; };
// `metalswarm status` finds their pending fixes in the package lists.
APT::Periodic::Update-Package-Lists "1";
"""
_EXPOSED = 'if [ -x /usr/bin/unattended-upgrade ] && [ -e "$1" ] && [ ! -e "$2" ]; then echo yes; fi'


def is_runtime_exposed(ssh: Ssh) -> bool:
    """Return True if unattended-upgrades may replace containerd and runc of an engine that Metalswarm has started."""
    return bool(ssh.script(_EXPOSED, paths.STARTED, RUNTIME_RULE).stdout)


def _choices(host: str, pool: str, removed: Sequence[str]) -> str:
    remove = f"remove {', '.join(removed)} yourself in `metalswarm ssh {host}`"
    engine = next((name for name in removed if name in _PARTS), None)
    if engine is None:
        return f"{remove}; or set `docker.package` in the stack file to a package that works with it"
    return (
        f"set `docker.package: {engine}` in the stack file, which lets Metalswarm manage this engine; "
        f"or set `pools.{pool}.engine: keep`, which leaves it as it is; or {remove}, which stops its containers"
    )


def _refuse_older(spec: EngineSpec, due: str, former: str, have: str) -> None:
    """Refuse another package with an earlier release, which may not find the images and containers."""
    if major_version(due) < major_version(have):
        raise PlanRefused(
            f"Docker Engine would be downgraded from {former} {have} to {spec.package} {due}",
            host=spec.host,
            next_step=f"set `docker.package: {former}` in the stack file; or increase the `generation` of the host, "
            "which reinstalls it and erases its disks",
        )


# Prints each drop-in that sets the engine's command, after "yes" if it has the port $1.
_COMMANDS = """
for file in /etc/systemd/system/docker.service.d/*.conf /run/systemd/system/docker.service.d/*.conf; do
  grep -Eqs '^[[:space:]]*ExecStart[[:space:]]*=' "$file" || continue
  if grep -q ":$1" "$file"; then echo "yes $file"; else echo "no $file"; fi
done
"""


def refuse_own_command(ssh: Ssh, *, first: bool) -> None:
    """Refuse a drop-in of somebody else that sets the engine's command. systemd would use only theirs or ours.

    :param first: Metalswarm has not configured this engine yet. Later, only a drop-in that closes our port is refused.
    :raises PlanRefused: naming the file.
    """
    host, ours = ssh.access.host, PurePosixPath(paths.DROP_IN).name
    for line in ssh.script(_COMMANDS, str(TLS_PORT)).stdout.splitlines():
        listens, file = line.split(" ", 1)
        name = PurePosixPath(file).name
        if name != ours and (first or (name > ours and listens == "no")):
            remove = on_host(host, f"sed -i.old -z -E 's/(^|\\n)\\s*ExecStart\\s*=(\\\\\\n|[^\\n])*//g' {file}")
            raise PlanRefused(
                f"{file} sets the command of Docker Engine (ExecStart), which Metalswarm needs for port {TLS_PORT}",
                host=host,
                next_step=f"run {remove}, which removes only these lines, and move the options that you need to "
                "`docker.daemon` in the stack file; or set `engine: keep` for the host's pool",
            )


_REPLACED = """
pid=$(systemctl show --property=MainPID --value containerd.service)
case $(readlink "/proc/${pid:-0}/exe" || true) in *' (deleted)') echo yes ;; esac
"""


def renew_runtime(ssh: Ssh, deadline: Deadline) -> None:
    """Restart containerd if a package has replaced its program. The old one cannot run the new one's helpers."""
    if ssh.script(_REPLACED).stdout:
        deadline.run.progress(f"{ssh.access.host}: restarting containerd, which was upgraded")
        restart(ssh, "containerd.service", deadline=deadline)


_EXTRA = "kernel-modules-extra"
# From release 10, the RHEL family has the modules for iptables and bridges in that package (docker-ce-packaging#1340).
_SPLIT = re.compile(r"(almalinux|centos|rhel|rocky)-[1-9]\d")
# Prints the running kernel if it lacks them.
_LACKING = "modinfo xt_addrtype >/dev/null 2>&1 || uname -r"


def ensure_modules(ssh: Ssh, packages: Packages, deadline: Deadline) -> None:
    """Install the modules that Docker Engine needs, for the running kernel and a newer one that waits for a reboot.

    :raises HostError: NOT_READY: no package source has them for such a kernel.
    """
    if not _SPLIT.match(read_release(ssh).release) or not (kernel := ssh.script(_LACKING).stdout.strip()):
        return
    host, running = ssh.access.host, kernel.rpartition(".")[0]
    # The running kernel is last, so that the next run finds it lacking after an interruption.
    wanted = [*dict.fromkeys([packages.installed("kernel-core") or running, running])]
    packages.wait_free(deadline)
    offered = packages.available(_EXTRA, deadline)
    if missing := [version for version in wanted if version not in offered]:
        raise HostError(
            f"Docker Engine needs {_EXTRA}, and no package source has it for the kernel {' and '.join(missing)}",
            fault=HostFault.NOT_READY,
            host=host,
            seen=", ".join(offered[:10]) or "no such package",
            next_step=f"run {on_host(host, f'dnf -y install {_EXTRA} && dnf -y upgrade kernel-core && reboot')}, "
            "which restarts the host with the newest kernel",
        )
    for version in wanted:
        packages.install(_EXTRA, version, deadline, downgrade=False)


# Docker's own test for AppArmor, except for its parser. Source: containerd, pkg/apparmor (hostSupports).
_HAS_APPARMOR = "[ -d /sys/kernel/security/apparmor ] && grep -q Y /sys/module/apparmor/parameters/enabled"


def ensure_recommended(ssh: Ssh, apt: Apt, deadline: Deadline) -> None:
    """Install the packages that Docker only recommends, and that a new engine looks for at its start.

    :raises HostError: NOT_READY: containers would run without an AppArmor profile, although the kernel has AppArmor.
    """
    if not apt.installed("apparmor") and not ssh.script(_HAS_APPARMOR, check=False).rc:
        if not apt.available("apparmor", deadline):
            raise HostError(
                "no package source has apparmor, so containers would run without an AppArmor profile",
                fault=HostFault.NOT_READY,
                host=ssh.access.host,
                next_step="add the package apparmor to the host's mirror. To run containers without a profile, boot "
                "the host with the kernel parameter apparmor=0",
            )
        apt.ensure("apparmor", "*", deadline, pin=False)
    # Without it, Docker refuses to pull from public registries. A site with only a mirror may not have it.
    if not apt.installed("ca-certificates") and apt.available("ca-certificates", deadline):
        apt.ensure("ca-certificates", "*", deadline, pin=False)


_NEEDS_MOUNT = HostScript.load(__package__, "image-disk.sh")
_MOUNT_UNIT = "var-lib-containerd.mount"
# Without the disk, the host boots and containerd does not start.
_MOUNT = """\
[Unit]
Description=Container images on the disk of Docker's data
RequiresMountsFor="{source}"
Before=containerd.service

[Mount]
What={source}
Where={target}
Type=none
Options=bind,nofail

[Install]
RequiredBy=containerd.service
"""


def _place_images(run: Run, ssh: Ssh, data_root: str) -> None:
    """Mount a directory of `data_root` for containerd, if that is on another disk and containerd has no data yet.

    The image store of containerd ignores `data-root`.
    """
    if not _NEEDS_MOUNT.run(ssh, data_root, CONTAINERD_ROOT):
        return
    source = f"{data_root.rstrip('/')}/containerd-root"
    run.progress(f"{ssh.access.host}: mounting {source} at {CONTAINERD_ROOT}, so that images are on Docker's disk")
    ssh.run(["install", "-d", "-m", "700", "--", source])
    ensure_units(ssh, {_MOUNT_UNIT: _MOUNT.format(source=source, target=CONTAINERD_ROOT)}, enabled=[_MOUNT_UNIT])
    ssh.run(["systemctl", "start", _MOUNT_UNIT])
