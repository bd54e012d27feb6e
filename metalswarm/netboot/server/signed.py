"""Debian's signed shim and GRUB, which start the RAM system on machines with UEFI, also with Secure Boot."""

from __future__ import annotations

import platform
import shutil
import sys
import tempfile
from pathlib import Path

from metalswarm.netboot.server.command import run
from metalswarm.netboot.server.dnsmasq import SHIM
from metalswarm.netboot.server.image import Release
from metalswarm.netboot.server.packages import own_apt
from metalswarm.netboot.task import PORT

__all__ = ["CD_GRUB", "fetch_signed_loaders"]

CD_GRUB = "gcdx64.efi"

_PACKAGES = ("shim-signed", "grub-efi-amd64-signed")
# shim loads GRUB by this name. It comes last, because its presence switches the service to these loaders.
_FILES = {
    CD_GRUB: "usr/lib/grub/x86_64-efi-signed/gcdx64.efi.signed",
    "grubx64.efi": "usr/lib/grub/x86_64-efi-signed/grubnetx64.efi.signed",
    SHIM: "usr/lib/shim/shimx64.efi.signed",
}
_MENU = f"configfile (http,$net_default_server:{PORT})/boot.grub/$net_default_mac\nexit 1\n"
_KEYS = Path("/usr/share/keyrings/debian-archive-keyring.gpg")


def fetch_signed_loaders(folder: Path) -> None:
    """Fetch the loaders, and again when there are newer ones, because firmware updates revoke old ones.

    :raises SystemExit: this host has no source for them. Earlier ones stay.
    """
    system = platform.freedesktop_os_release()
    if system["ID"] != "debian":
        sys.exit("only a boot host with Debian has a kernel that Debian's shim accepts")
    options = ["-oAPT::Sandbox::User=root"]
    if system.get("VERSION_ID") == "12":
        # Its own signed GRUB cannot use HTTP.
        options = own_apt(folder.with_name("apt"), Release("debian", "trixie"), _KEYS, Path("/dev/null"))
    with tempfile.TemporaryDirectory() as work:
        versions = run("apt-get", *options, "download", "--print-uris", *_PACKAGES, cwd=work)
        record = folder.with_name("loaders.versions")
        if all((folder / name).exists() for name in _FILES) and record.exists() and record.read_text() == versions:
            return
        run("apt-get", "-qq", *options, "download", *_PACKAGES, cwd=work)
        for package in Path(work).glob("*.deb"):
            run("dpkg-deb", "--extract", package, work)
        (folder / "grub").mkdir(exist_ok=True)
        (folder / "grub/grub.cfg").write_text(_MENU)
        for name, path in _FILES.items():
            shutil.copyfile(Path(work, path), folder / ".new")
            (folder / ".new").replace(folder / name)
    run("chmod", "-R", "a+rX", folder)
    record.write_text(versions)
