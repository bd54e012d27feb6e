"""User-mode Linux for the lab, built from Debian's source. Debian's own build lacks WireGuard and `inet` tables."""

from __future__ import annotations

import hashlib
import os
import shutil
import sys
from pathlib import Path

from tools.cache import ROOT, ToolError, cached, say
from tools.packages import run

__all__ = ["FOLDER", "kernel"]

# What systemd, Docker, Swarm's networks, the firewall and the private network need. Everything else is off.
_OPTIONS = """
64BIT BINFMT_ELF BINFMT_SCRIPT SYSVIPC POSIX_MQUEUE HIGH_RES_TIMERS NO_HZ_IDLE KEYS SECCOMP SECCOMP_FILTER
NULL_CHAN STDERR_CONSOLE MCONSOLE BLK_DEV BLK_DEV_UBD UML_NET_VECTOR UML_RANDOM DEVTMPFS DEVTMPFS_MOUNT
EXT4_FS EXT4_FS_POSIX_ACL EXT4_FS_SECURITY OVERLAY_FS TMPFS TMPFS_XATTR TMPFS_POSIX_ACL INOTIFY_USER AUTOFS_FS
NAMESPACES UTS_NS IPC_NS PID_NS NET_NS USER_NS CGROUPS MEMCG BLK_CGROUP CGROUP_SCHED FAIR_GROUP_SCHED CFS_BANDWIDTH
CGROUP_PIDS CGROUP_FREEZER CGROUP_DEVICE CGROUP_CPUACCT BPF_SYSCALL CGROUP_BPF
NET UNIX PACKET INET INET_DIAG INET_UDP_DIAG IPV6 IP_MULTICAST IP_ADVANCED_ROUTER IP_MULTIPLE_TABLES XFRM_USER INET_ESP
NETDEVICES NET_CORE BRIDGE VETH VXLAN DUMMY WIREGUARD
NETFILTER NETFILTER_ADVANCED BRIDGE_NETFILTER NF_CONNTRACK NF_CT_NETLINK NF_NAT
NF_TABLES NF_TABLES_INET NFT_CT NFT_NAT NFT_MASQ NFT_REJECT NFT_COMPAT NFT_FIB_IPV4 NFT_FIB_IPV6 NFT_FIB_INET
NETFILTER_XTABLES NETFILTER_XT_MARK NETFILTER_XT_NAT NETFILTER_XT_TARGET_MASQUERADE NETFILTER_XT_TARGET_REDIRECT
NETFILTER_XT_MATCH_ADDRTYPE NETFILTER_XT_MATCH_CONNTRACK NETFILTER_XT_MATCH_STATE NETFILTER_XT_MATCH_IPVS
NETFILTER_XT_MATCH_BPF NETFILTER_XT_MATCH_POLICY NETFILTER_XT_MATCH_COMMENT
IP_VS IP_VS_RR IP_VS_NFCT IP_VS_PROTO_TCP IP_VS_PROTO_UDP
"""
_WANTED = [f"CONFIG_{option}=y" for option in _OPTIONS.split()]
_PROGRAMS = ("gcc", "make", "flex", "bison", "bc", "xz")

FOLDER = f"kernel-{hashlib.sha256(' '.join(_WANTED).encode()).hexdigest()[:12]}"
"""Name of the kernel's folder in the cache."""


def kernel() -> Path:
    """Return the kernel, a program without modules. A missing one is built, in about 25 CPU minutes."""
    return cached(FOLDER, _build) / "linux"


def _build(folder: Path) -> None:
    if missing := [program for program in _PROGRAMS if not shutil.which(program)]:
        raise ToolError(
            "building User-mode Linux",
            seen=f"not on PATH: {', '.join(missing)}",
            next_step="`sudo apt-get install --yes build-essential flex bison bc`",
        )
    say("building User-mode Linux, about 25 CPU minutes")
    work = folder / "work"
    work.mkdir()
    source = _unpack_source(work)
    make = ["make", "--silent", f"--directory={source}", "ARCH=um"]
    (source / "wanted.config").write_text("\n".join(_WANTED) + "\n")
    run([*make, "KCONFIG_ALLCONFIG=wanted.config", "allnoconfig"])
    # Kconfig drops an option without a word if it was renamed or has a new dependency.
    if dropped := sorted(set(_WANTED) - set((source / ".config").read_text().splitlines())):
        raise ToolError(
            f"configuring {source.name}",
            seen=f"not set: {' '.join(dropped)}",
            next_step="add the options that they depend on to tools/kernel.py",
        )
    run([*make, f"--jobs={len(os.sched_getaffinity(0))}", "linux"])
    shutil.copy(source / "linux", folder)
    shutil.rmtree(work)


def _unpack_source(work: Path) -> Path:
    """Unpack the newest source of Debian's backports. Since Linux 6.16, User-mode Linux has a much faster mode."""
    name = run([sys.executable, "-m", "lab.kernel_source", work], {"PYTHONPATH": str(ROOT)}).split()[-1]
    run(["dpkg-deb", "--extract", next(work.glob(f"{name}_*.deb")), work])
    run(["tar", "--extract", f"--file={work}/usr/src/{name}.tar.xz", f"--directory={work}"])
    return work / name
