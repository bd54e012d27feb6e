"""Machine with its own kernel: User-mode Linux on a disk image, with a tap interface at the lab's switch."""

import contextlib
import os
import signal
import socket
import struct
import subprocess
from pathlib import Path

from lab.machine.system import REBOOT_STATUS
from lab.process import output, put_link, replace_file, run
from lab.router import bridge_of
from lab.spec import HostSpec, LabSpec

_DISK_SIZE, _MEMORY = "8G", "1536M"
# The machine's private tmpfs. The kernel keeps its memory in a file there, and a socket's path must be short.
_RUNTIME = Path("/run/systemd")
_CONSOLE_MAGIC, _CONSOLE_VERSION = 0xCAFEBABE, 2

# Each unit costs seconds of a boot, and these have nothing to do.
_MASKED = (
    "modprobe@.service",
    "systemd-modules-load.service",
    "systemd-binfmt.service",
    "systemd-pstore.service",
    "kmod-static-nodes.service",
    "ldconfig.service",
    "systemd-journal-catalog-update.service",
    "e2scrub_reap.service",
)

_SET_UP = """\
#!/bin/sh
set -eu
ip link set vec0 name eth0
ip address add {address} dev eth0
ip link set eth0 up
[ -z "{gateway}" ] || ip route add default via "{gateway}"
# Debian builds User-mode Linux without nftables for IPv4.
if ! iptables-nft --wait --new-chain LAB 2>/dev/null || ! iptables-nft --delete-chain LAB; then
    update-alternatives --quiet --set iptables /usr/sbin/iptables-legacy
    update-alternatives --quiet --set ip6tables /usr/sbin/ip6tables-legacy
fi
"""

_UNIT = """\
[Unit]
Description=Set up the network of User-mode Linux
After=network-pre.target
Before=network.target network-online.target ssh.service
Wants=network.target

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/usr/local/sbin/lab-network
"""


def write_disk_image(root: Path, lab: LabSpec, host: HostSpec) -> None:
    """Adapt the new system under `root` to User-mode Linux, and copy it into the machine's disk image."""
    set_up = _SET_UP.format(address=lab.interface_of(host), gateway=lab.gateway_of(host))
    replace_file(root / "usr/local/sbin/lab-network", set_up, 0o755)
    units = root / "etc/systemd/system"
    (units / "lab-network.service").write_text(_UNIT)
    put_link(units / "multi-user.target.wants/lab-network.service", Path("../lab-network.service"))
    (units / "sysinit.target.wants/lab-cgroups.service").unlink()
    for unit in _MASKED:
        put_link(units / unit, Path("/dev/null"))
    # Every reload of systemd runs these programs, and the machine needs only one of them.
    for generator in (root / "usr/lib/systemd/system-generators").iterdir():
        if generator.name != "systemd-fstab-generator":
            generator.unlink()
    # The machine has no power button, but its management console can press these keys.
    put_link(units / "ctrl-alt-del.target", Path("/usr/lib/systemd/system/poweroff.target"))
    options = "lazy_itable_init=0,lazy_journal_init=1"
    output(["mke2fs", "-q", "-t", "ext4", "-E", options, "-d", str(root), str(_disk_image(host)), _DISK_SIZE])


def start_kernel(lab: LabSpec, host: HostSpec) -> subprocess.Popen[bytes]:
    """Start the kernel, with its console and the journal in a file. A reboot ends it with `REBOOT_STATUS`."""
    _plug(lab, host)
    # For a reboot, the kernel executes its argument 0. It must end instead, because the BMC chooses the boot device.
    reboot = host.machine_directory / "reboot"
    replace_file(reboot, f"#!/bin/sh\nexit {REBOOT_STATUS}\n", 0o755)
    command = [
        *("taskset", "--cpu-list", str(_cpu_of(host))),
        *("nsenter", f"--net=/run/netns/{lab.switch}", "bash", "-c", 'exec -a "$0" "$@"', str(reboot)),
        str(lab.directory / "kernel"),
        *(f"mem={_MEMORY}", f"uml_dir={_RUNTIME}", f"umid={host.name}"),
        *(f"ubd0={_disk_image(host).name}", "root=/dev/ubda", "rw"),
        f"vec0:transport=tap,ifname={host.name},mac={host.mac}",
        *("con=null", "con0=null,fd:1", "quiet", "systemd.journald.forward_to_console=1"),
        "seccomp=auto",  # Linux 6.16 and later run much faster with it, and earlier versions ignore it
    ]
    with (host.machine_directory / "console.log").open("ab") as console:
        return subprocess.Popen(
            command,
            cwd=_disk_image(host).parent,
            stdin=subprocess.DEVNULL,
            stdout=console,
            stderr=console,
            env={**os.environ, "TMPDIR": str(_RUNTIME)},
            # The caller blocks the signals that it waits for.
            preexec_fn=lambda: signal.pthread_sigmask(signal.SIG_SETMASK, ()),
        )


def shut_down(host: HostSpec) -> None:
    """Ask the system to power off. A kernel that has not started that far ignores it, as with a power button."""
    request = b"cad"
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as console, contextlib.suppress(OSError):
        console.bind("")
        message = struct.pack("III512s", _CONSOLE_MAGIC, _CONSOLE_VERSION, len(request), request)
        console.sendto(message, str(_RUNTIME / host.name / "mconsole"))


def _cpu_of(host: HostSpec) -> int:
    """Choose one CPU. Each system call switches between two processes, which takes three times as long across CPUs."""
    cpus = sorted(os.sched_getaffinity(0))
    return cpus[sum(host.address.packed) % len(cpus)]


def _disk_image(host: HostSpec) -> Path:
    return host.machine_directory / "disk" / "system.raw"


def _plug(lab: LabSpec, host: HostSpec) -> None:
    switch = ["ip", "-netns", lab.switch]
    run([*switch, "link", "delete", host.name], stderr=subprocess.DEVNULL)  # of the previous boot, if there was one
    output([*switch, "tuntap", "add", host.name, "mode", "tap"])
    output([*switch, "link", "set", host.name, "master", bridge_of(host), "up"])
