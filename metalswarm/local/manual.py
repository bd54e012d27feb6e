"""Path of the manual, which is part of the package."""

import sysconfig
from pathlib import Path

from metalswarm.paths import is_file

_CHECKOUT = Path(__file__).resolve().parents[2] / "docs"
# Where `pip` puts the data files of pyproject.toml.
_INSTALLED = Path(sysconfig.get_path("data"), "share", "metalswarm", "docs")


def manual(page: str, folder: Path | None = None) -> str:
    """Return the path of a page, so that a person can open it.

    :param page: its path in the manual, for example `failures/recovery.md`.
    :param folder: where the path is read; None for the current folder. Pages elsewhere get an absolute path.
    """
    path = (_CHECKOUT if is_file(_CHECKOUT / page) else _INSTALLED) / page
    folder = (folder or Path.cwd()).resolve()
    return str(path.relative_to(folder) if path.is_relative_to(folder) else path)


def settings_page(folder: Path | None = None) -> str:
    """Return the page with every setting, for the head of a settings file.

    Such a file is read on other machines too, where an absolute path of this one is wrong.
    """
    page = manual("settings.md", folder)
    return "settings.md in the manual" if Path(page).is_absolute() else page
