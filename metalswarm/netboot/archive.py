"""The program for the boot host as one file, which Python runs without an installation."""

import io
import zipfile
from functools import cache
from pathlib import Path

_ROOT = Path(__file__).parents[2]
_MODULES = (
    "metalswarm/host/__init__.py",
    "metalswarm/host/hardware.py",
    "metalswarm/host/hardware.sh",
    "metalswarm/host/network_plan.py",
    "metalswarm/netboot/__init__.py",
    "metalswarm/netboot/task.py",
    "metalswarm/settings/__init__.py",
    "metalswarm/settings/access.py",
    "metalswarm/settings/codec.py",
    "metalswarm/settings/sections/__init__.py",
    "metalswarm/settings/sections/installation.py",
    "metalswarm/settings/sections/layout.py",
    "metalswarm/settings/sections/requirements.py",
    "metalswarm/settings/values/__init__.py",
    "metalswarm/settings/values/identifiers.py",
)
"""Modules that the program shares with Metalswarm. They need the standard library only."""
_FOLDERS = ("metalswarm/netboot/server", "metalswarm/netboot/ram")
_MAIN = "from metalswarm.netboot.server.__main__ import main\nmain()\n"


@cache
def boot_program() -> bytes:
    """Return the content of `boot.pyz`. The same sources always give the same bytes."""
    names = [*_MODULES]
    for folder in _FOLDERS:
        names += sorted(str(path.relative_to(_ROOT)) for path in (_ROOT / folder).glob("*.*"))
    # The package's own `__init__.py` is for Pulumi programs.
    texts = {"__main__.py": _MAIN, "metalswarm/__init__.py": "", **{name: (_ROOT / name).read_text() for name in names}}
    made = io.BytesIO()
    with zipfile.ZipFile(made, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, text in texts.items():
            archive.writestr(zipfile.ZipInfo(name), text, zipfile.ZIP_DEFLATED)
    return made.getvalue()
