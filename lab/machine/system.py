"""Running system of a machine: systemd-nspawn on its disk, with its own control groups and network namespace."""

import contextlib
import ctypes
import os
import signal
import subprocess
from pathlib import Path

from lab.machine.disk import MachineDisk
from lab.router import bridge_of
from lab.spec import HostSpec, LabSpec

REBOOT_STATUS = 133
"""Exit status of systemd-nspawn --keep-unit after a reboot inside (EXIT_FORCE_RESTART)."""

_CGROUPS = Path("/sys/fs/cgroup")

# Arguments: SWITCH BRIDGE PORT ADDRESS/PREFIX GATEWAY MAC CGROUP[:CGROUP...] PROGRAM [ARGUMENT...]. Joins the control
# groups, connects the new network namespace to the lab's switch, and becomes PROGRAM.
_START = """\
set -eu
switch=$1 bridge=$2 port=$3 address=$4 gateway=$5 mac=$6 cgroups=$7
shift 7
IFS=:
for cgroup in $cgroups; do
    echo 0 >"$cgroup/cgroup.procs"
done
unset IFS
ip link set lo up
# The network namespace of the previous boot may still exist, with its end of the cable.
ip -netns "$switch" link delete "$port" 2>/dev/null || true
ip link add eth0 address "$mac" type veth peer name "$port" netns "$switch"
ip -netns "$switch" link set "$port" master "$bridge" up
ip address add "$address" dev eth0
ip link set eth0 up
[ -z "$gateway" ] || ip route add default via "$gateway"
exec "$@"
"""

_ENVIRONMENT = {
    # Container engines load programs into the kernel that nspawn's filter would refuse.
    "SYSTEMD_SECCOMP": "0",
    # Swarm writes network settings in /proc/sys, and an engine makes control groups.
    "SYSTEMD_NSPAWN_API_VFS_WRITABLE": "1",
}


def boot_command(lab: LabSpec, host: HostSpec, disk: MachineDisk, cgroups: list[Path]) -> list[str]:
    """Return the command that runs the system; its process becomes systemd-nspawn."""
    network = [
        lab.switch,
        bridge_of(host),
        host.name,
        str(lab.interface_of(host)),
        lab.gateway_of(host),
        host.mac,
        ":".join(str(group) for group in cgroups),
    ]
    nspawn = [
        "systemd-nspawn",
        "--quiet",
        "--boot",
        "--register=no",
        "--keep-unit",
        f"--directory={disk.root}",
        f"--machine={lab.name}-{host.name}",
        f"--hostname={host.name}",
        "--network-namespace-path=/proc/self/ns/net",
        "--kill-signal=SIGRTMIN+4",
        "--capability=all",
        "--private-users=no",
        "--resolv-conf=off",
        "--timezone=off",
        "--link-journal=no",
        "--console=pipe",
        *(f"--bind={source}:{target}" for source, target in disk.binds.items()),
        # Parameter of the system's own systemd: versions 256 and 257 refuse cgroup v1 without it.
        "SYSTEMD_CGROUP_ENABLE_LEGACY_FORCE=1",
    ]
    return ["unshare", "--net", "--", "/bin/sh", "-c", _START, "start", *network, *nspawn]


def start_system(command: list[str], console: Path) -> subprocess.Popen[bytes]:
    """Start the system, with its console in a file."""
    _keep_clock()
    with console.open("ab") as output:
        return subprocess.Popen(
            command,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            env={**os.environ, **_ENVIRONMENT},
            # The caller blocks the signals that it waits for; the system must get them.
            preexec_fn=lambda: signal.pthread_sigmask(signal.SIG_SETMASK, ()),
        )


def _keep_clock() -> None:
    """Tell the kernel a time zone, because it moves its clock by the first one. Each systemd does so as it boots."""
    if not Path("/run/systemd/system").exists():
        ctypes.CDLL(None).settimeofday(None, bytes(8))


def end_everything() -> None:
    """Kill and reap all other processes of this process namespace; the caller must be its first process."""
    if os.getpid() != 1:
        raise RuntimeError("only the first process of a process namespace may end all others")
    try:
        os.kill(-1, signal.SIGKILL)
        while True:
            os.waitpid(-1, 0)
    except ProcessLookupError, ChildProcessError:
        return


def ensure_cgroups(lab: str, machine: str) -> list[Path]:
    """Make an empty group `<lab>/<machine>/system` in every hierarchy; groups of an earlier boot are removed."""
    groups = []
    for hierarchy in _hierarchies():
        group = hierarchy / lab / machine / "system"
        _remove(group)
        group.mkdir(parents=True, exist_ok=True)
        for parent in (hierarchy, hierarchy / lab, hierarchy / lab / machine):
            _enable_controllers(parent)
        for child in (hierarchy / lab, hierarchy / lab / machine, group):
            _fill_cpuset(child)
        groups.append(group)
    return groups


def cgroups_of(lab: str, machine: str) -> list[Path]:
    """List the groups that hold the system of a machine, one in each hierarchy."""
    return [hierarchy / lab / machine for hierarchy in _hierarchies()]


def remove_cgroups(lab: str, machine: str = "") -> bool:
    """Remove the groups of a machine, or of the whole lab, after their processes; True when there were some."""
    removed = False
    for group in cgroups_of(lab, machine):
        removed |= _remove(group)
    return removed


def thaw_cgroups(lab: str, machine: str) -> None:
    """Wake the paused containers of a machine. With cgroup v1, not even SIGKILL ends them."""
    for directory, _, _ in os.walk(_CGROUPS / "freezer" / lab / machine):
        with contextlib.suppress(OSError):  # the group has just ended
            Path(directory, "freezer.state").write_text("THAWED")


def _hierarchies() -> list[Path]:
    """List the mount points of all hierarchies: cgroup v2 has one, cgroup v1 one for each controller."""
    found = []
    for line in Path("/proc/self/mountinfo").read_text().splitlines():
        fields, _, tail = line.partition(" - ")
        path = Path(fields.split()[4])
        if tail.split()[0] in ("cgroup", "cgroup2") and _CGROUPS in (path, path.parent) and path not in found:
            found.append(path)
    return found


def _remove(group: Path) -> bool:
    if not group.is_dir():
        return False
    for directory, _, _ in os.walk(group, topdown=False):
        Path(directory).rmdir()
    return True


def _enable_controllers(group: Path) -> None:
    """Enable the controllers of cgroup v2 in the groups below."""
    controllers, control = group / "cgroup.controllers", group / "cgroup.subtree_control"
    if not controllers.exists():
        return
    for controller in controllers.read_text().split():
        with contextlib.suppress(OSError):
            control.write_text(f"+{controller}")


def _fill_cpuset(group: Path) -> None:
    """Copy processors and memory nodes from the parent: cgroup v1 lets no process into a cpuset without them."""
    for name in ("cpuset.cpus", "cpuset.mems"):
        wanted, given = group / name, group.parent / name
        if wanted.exists() and given.exists() and not wanted.read_text().strip():
            wanted.write_text(given.read_text())
