"""Classes of providers, which format 1 stores under `providers` instead of `metalswarm.providers`."""

from importlib import import_module
from importlib.util import find_spec
from pathlib import Path

lazy import dill  # commands open no provider


def present_name(module: str, name: str) -> str:
    """Return the module that has a stored class now. A class in the project's own package `providers` stays there."""
    package, _, rest = module.partition(".")
    ours = package == "providers" and rest and find_spec(f"metalswarm.providers.{rest.partition('.')[0]}")
    return f"metalswarm.{module}" if ours and not (_has_own_providers() and _defines(module, name)) else module


def _has_own_providers() -> bool:
    """Return False in a clone, whose package `providers` is ours."""
    return _folders("providers") != _folders("metalswarm.providers")


def _folders(package: str) -> list[Path]:
    spec = find_spec(package)
    return [Path(folder).resolve() for folder in (spec.submodule_search_locations or () if spec else ())]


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
