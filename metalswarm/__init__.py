"""Bare metal as a Pulumi diff: powered-off servers to a running Docker Swarm."""

import sys
from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from metalswarm.components.program import run
    from metalswarm.components.public import ConsulCluster, DockerHost, StackEngine, SwarmCluster
    from metalswarm.components.swarm import Swarm

__all__ = ["ConsulCluster", "DockerHost", "StackEngine", "Swarm", "SwarmCluster", "run"]

_MODULES = {**dict.fromkeys(__all__, "public"), "Swarm": "swarm", "run": "program"}


def _component(name: str) -> Any:
    """Import components at their first use, because the command line does without Pulumi."""
    if name not in _MODULES:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    import_module("metalswarm.runtime.program.provider_start").start_provider()
    # Stored, because a program may ask for `DockerHost` hundreds of times.
    globals()[name] = getattr(import_module(f"metalswarm.components.{_MODULES[name]}"), name)
    return globals()[name]


if not TYPE_CHECKING:
    # A type checker that sees this accepts every misspelt name.
    __getattr__ = _component

if any(word.endswith("pulumi-language-python-exec") for word in sys.orig_argv):
    import_module("metalswarm.runtime.garbage").collect_rarely()
    import_module("metalswarm.runtime.program.emptied").refuse_emptied_program()
