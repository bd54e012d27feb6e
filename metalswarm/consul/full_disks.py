"""Servers that are unhealthy because their disk is full. Waiting does not cure them, so an update fails at once."""

from collections.abc import Collection
from dataclasses import replace

from metalswarm.advice import disk_full
from metalswarm.cluster.verdict import Wait
from metalswarm.consul import spec as paths
from metalswarm.consul.connect import dialable_servers
from metalswarm.consul.plan import Voters, decide_restart
from metalswarm.consul.spec import MemberSpec
from metalswarm.context import Context
from metalswarm.errors import ClusterError, HostError
from metalswarm.host.connection import connect_quietly
from metalswarm.host.marker import read_marker
from metalswarm.ssh.session import Ssh

# A server that is only low on disk space still works, and may be unhealthy for a moment for another reason.
_FULL_BYTES = 2**20


def refuse_full_disks(ctx: Context, spec: MemberSpec, unhealthy: Collection[str]) -> None:
    """End a wait for all servers to be healthy.

    :raises ClusterError: one of the unhealthy servers has a full disk.
    """
    if mounts := _full_disks(ctx, spec, unhealthy):
        raise _error(spec, mounts)


def refuse_restart_with_full_disks(ctx: Context, spec: MemberSpec, voters: Voters) -> None:
    """End a wait for the restart of a server.

    :raises ClusterError: the servers without a full disk are too few to keep the quorum.
    """
    mounts = _full_disks(ctx, spec, voters.ill - {spec.host})
    if mounts and isinstance(decide_restart(spec.host, replace(voters, healthy=voters.all - set(mounts))), Wait):
        raise _error(spec, mounts)


def _full_disks(ctx: Context, spec: MemberSpec, hosts: Collection[str]) -> dict[str, str]:
    """Return the full file system of each host, unless this update changes, reinstalls or removes the server."""
    mounts = {}
    for host in dialable_servers(ctx, spec):
        if host not in hosts or ctx.slots.acts(host):
            continue
        try:
            ssh = connect_quietly(ctx, host)
            if (mount := _full_mount(ssh)) and not _awaits_reinstall(ctx, ssh):
                mounts[host] = mount
        except HostError:
            continue  # it may be rebooting, and the wait has its own deadline
    return mounts


def _full_mount(ssh: Ssh) -> str:
    """Return the mount point of Consul's data if it has no free space or no free inode. Otherwise it is empty."""
    table = ssh.run(["df", "--block-size=1", "--output=avail,iavail,itotal,target", "--", paths.DATA]).stdout
    free, free_inodes, inodes, mount = table.splitlines()[-1].split(maxsplit=3)
    # btrfs reports no inodes at all.
    return mount if int(free) < _FULL_BYTES or (free_inodes == "0" and inodes != "0") else ""


def _awaits_reinstall(ctx: Context, ssh: Ssh) -> bool:
    marker = read_marker(ssh)
    return marker is not None and marker.generation < ctx.fleet.hosts[ssh.access.host].generation


def _error(spec: MemberSpec, mounts: dict[str, str]) -> ClusterError:
    return ClusterError(
        f"cannot continue: Consul is unhealthy on {', '.join(mounts)} because of a full disk",
        host=spec.host,
        seen="; ".join(f"{host}: no free space on {mount}" for host, mount in mounts.items()),
        next_step="; ".join(disk_full(host, mount) for host, mount in mounts.items()),
    )
