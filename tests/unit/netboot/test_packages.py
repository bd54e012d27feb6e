"""Drivers that an image has together with the packages that the boot host fetches for it."""

from pathlib import Path

import pytest

from metalswarm.netboot.server import packages
from metalswarm.netboot.server.command import run
from metalswarm.netboot.server.image import DiskImage, Drivers, Release
from tests.unit.host.debian_root import build_package

TG3, SMARTPQI = "pci:v000014E4d00001657*", "pci:v00009005d0000028F*"
UBUNTU = DiskImage(1, 1, True, True, True, root=1, release=Release("ubuntu"), drivers=Drivers((TG3,), ("sd_mod",)))
# The result of depmod, which needs real modules.
EXTRA = {"lib/modules/6.8.0-1-generic/modules.alias": f"alias {SMARTPQI} smartpqi\n".encode()}
KERNEL = EXTRA | {"lib/modules/6.8.0-1-generic/modules.builtin": b"kernel/fs/ext4/ext4.ko\n"}


@pytest.mark.parametrize(
    ("files", "drivers"),
    [
        (EXTRA, Drivers((TG3, SMARTPQI), ("sd_mod",))),
        (KERNEL, Drivers((SMARTPQI,), ("ext4",))),
        ({"lib/firmware/ice.pkg.zst": b""}, Drivers((TG3,), ("sd_mod",), ("ice.pkg",))),
    ],
    ids=["extra modules", "new kernel", "firmware"],
)
def test_the_drivers_of_the_image_count_unless_a_new_kernel_replaces_them(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, files: dict[str, bytes], drivers: Drivers
) -> None:
    build_package(tmp_path, "linux", "1", "", files)
    monkeypatch.setattr(packages, "run", lambda *words: "" if words[0] in ("apt-cache", "depmod") else run(*words))
    monkeypatch.setattr(packages, "_image_apt", lambda *_: [])
    monkeypatch.setattr(packages, "_download", lambda *_: [tmp_path / "linux_1.deb"])
    assert packages.fetch_packages(tmp_path, UBUNTU) == drivers
    (tmp_path / "linux_1.deb").unlink()
    assert packages.fetch_packages(tmp_path, UBUNTU) == drivers, "from its record"
