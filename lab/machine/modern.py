"""The second kind of host: Debian with the programs of Ubuntu 26.04, a login that is not root, and a hardened sshd."""

import shutil
from pathlib import Path

from lab.process import output, put_link
from lab.spec import HostSpec, LabSpec

LINK = "modern"
"""Name of the link to these programs, in the directory of such a machine and in the mirror."""
_USER = "admin"

# Only the lab's own scripts log in as root.
_SSHD = """\
AllowUsers {user} root@{workstation}
MaxSessions 2
MaxAuthTries 3
MaxStartups 10:30:60
AllowAgentForwarding no
X11Forwarding no
ClientAliveInterval 15
"""


def is_modern(machine_directory: Path) -> bool:
    return (machine_directory / LINK).exists()


def login_of(host: HostSpec) -> str:
    return _USER if is_modern(host.machine_directory) else "root"


def install_modern(root: Path, lab: LabSpec, host: HostSpec) -> None:
    """Convert the new system under `root`."""
    programs = host.machine_directory / LINK
    _add_user(root)
    _replace_coreutils(root, programs / "coreutils")
    shutil.copy(programs / "sudo", root / "usr/bin/sudo")
    (root / "usr/bin/sudo").chmod(0o4755)
    (root / "etc/ssh/sshd_config.d/hardened.conf").write_text(_SSHD.format(user=_USER, workstation=lab.mirror_address))
    (root / "etc/apt/sources.list.d/modern.list").write_text(f"deb [trusted=yes] {lab.mirror_url}/{LINK} ./\n")


def _add_user(root: Path) -> None:
    output(["chroot", str(root), "/usr/sbin/useradd", "--create-home", "--shell=/bin/bash", "--password=*", _USER])
    shutil.copytree(root / "root/.ssh", root / "home" / _USER / ".ssh")
    output(["chroot", str(root), "/usr/bin/chown", "-R", f"{_USER}:{_USER}", f"/home/{_USER}"])
    rule = root / "etc/sudoers.d" / _USER
    rule.write_text(f"{_USER} ALL=(ALL) NOPASSWD: ALL\n")
    rule.chmod(0o440)


def _replace_coreutils(root: Path, uutils: Path) -> None:
    directory = root / "usr/lib/uutils"
    directory.mkdir()
    shutil.copy(uutils, directory)
    for name in set(output([str(uutils), "--list"]).split()) - {uutils.name}:
        (directory / name).hardlink_to(directory / uutils.name)
        (root / "usr/bin" / name).unlink()
        put_link(root / "usr/bin" / name, Path("/usr/lib/uutils", name))
