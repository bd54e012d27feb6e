"""The import paths `components` and `providers` of release 4067d1b, which a checkout still offers.

Both directories are also part of `metalswarm`. Python would load each file twice, with two copies of every class.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from importlib import import_module
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from importlib.util import find_spec
from types import ModuleType

__all__ = ["redirect_package"]


def redirect_package(package: str) -> None:
    """Make a top-level package and its modules other names for those in `metalswarm`.

    :param package: `__name__` of the package that is being imported. Nothing happens for one in `metalswarm`.
    """
    if "." not in package:
        sys.meta_path.insert(0, _Redirect(package))
        sys.modules[package] = import_module(f"metalswarm.{package}")


class _Redirect(MetaPathFinder, Loader):
    def __init__(self, package: str) -> None:
        self._prefix = f"{package}."

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        return ModuleSpec(name, self) if name.startswith(self._prefix) and find_spec(f"metalswarm.{name}") else None

    def exec_module(self, module: ModuleType) -> None:
        # An import returns whatever `sys.modules` has after this call.
        sys.modules[module.__name__] = import_module(f"metalswarm.{module.__name__}")
