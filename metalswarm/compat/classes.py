"""Names that our modules had in release 4067d1b. States and journals refer to classes by the name of that time."""

from __future__ import annotations

from importlib import import_module
from importlib.util import find_spec

import dill

__all__ = ["accept_former_names", "present_name"]


def present_name(module: str, name: str) -> str:
    """Return the module that has a stored class now. A class in the project's own package `providers` stays there."""
    package, _, rest = module.partition(".")
    ours = package == "providers" and rest and find_spec(f"metalswarm.providers.{rest.partition('.')[0]}")
    return f"metalswarm.{module}" if ours and not _defines(module, name) else module


def _defines(module: str, name: str) -> bool:
    try:
        return hasattr(import_module(module), name)
    except ModuleNotFoundError as error:
        if not f"{module}.".startswith(f"{error.name}."):
            raise  # the module exists, and one of its imports does not
        return False


def accept_former_names() -> None:
    """Open classes in the state by their present names."""
    find_class = dill.Unpickler.find_class
    dill.Unpickler.find_class = lambda self, module, name: find_class(self, present_name(module, name), name)
