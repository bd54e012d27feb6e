"""A mount that puts containerd's image store on the disk of Docker's data. That store ignores `data-root`."""

from metalswarm.docker.store import CONTAINERD_ROOT
from metalswarm.host.script import HostScript
from metalswarm.host.service import ensure_units
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Run

_NEEDS_MOUNT = HostScript.load(__package__, "image-disk.sh")
_UNIT = "var-lib-containerd.mount"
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


def place_images(run: Run, ssh: Ssh, data_root: str) -> None:
    """Mount a directory of `data_root` for containerd, if that is on another disk and containerd has no data yet."""
    if not _NEEDS_MOUNT.run(ssh, data_root, CONTAINERD_ROOT):
        return
    source = f"{data_root.rstrip('/')}/containerd-root"
    run.progress(f"{ssh.access.host}: mounting {source} at {CONTAINERD_ROOT}, so that images are on Docker's disk")
    ssh.run(["install", "-d", "-m", "700", "--", source])
    ensure_units(ssh, {_UNIT: _MOUNT.format(source=source, target=CONTAINERD_ROOT)}, enabled=[_UNIT])
    ssh.run(["systemctl", "start", _UNIT])
