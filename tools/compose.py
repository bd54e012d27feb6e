"""Docker Compose for the demo: this machine's, else the official release, else conda-forge's build."""

from __future__ import annotations

from pathlib import Path

from tools.cache import ROOT, SHARED, ToolError, made_once, say, usable
from tools.downloads import from_conda_forge
from tools.packages import run

__all__ = ["compose"]

# These tools run before the checkout has an environment, so they do not import the product.
_ASK = """\
from metalswarm.compose.projects.program import find_compose
from metalswarm.errors import MetalError
from metalswarm.project.official_compose import install_compose

try:
    find_compose() or install_compose()
except MetalError as error:
    raise SystemExit(str(error))
print(find_compose())
"""
_VERSION = "5.5.1"


def compose() -> Path:
    """Return the program, where the product finds it. A missing one is downloaded, about 30 MB."""
    try:
        return Path(run([ROOT / ".venv/bin/python", "-c", _ASK]).strip())
    except ToolError as error:
        say(f"taking Docker Compose from conda-forge, because its official release cannot be used\n{error}")
    return _from_conda_forge()


def _from_conda_forge() -> Path:
    package = f"docker-compose={_VERSION}"
    folder = made_once(SHARED / f"compose-{_VERSION}", lambda draft: from_conda_forge(package, "docker-compose", draft))
    link = usable(SHARED / "bin") / "docker-compose"
    link.unlink(missing_ok=True)
    link.symlink_to(folder / link.name)
    return link
