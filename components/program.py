"""The program of a stack: reads its settings and registers the resources of every host and cluster."""

import os
import sys
from collections.abc import Callable
from typing import Any

import pulumi

from metalswarm.components.internal.fleet import BuiltFleet
from metalswarm.components.internal.outputs import fleet_outputs
from metalswarm.components.internal.secrecy import kept_secret, stack_file_secrecy
from metalswarm.components.internal.steps import read_settings, register, stack_settings
from metalswarm.runtime.program.exiting import exit_cleanly, refuse_early_exit
from metalswarm.runtime.program.sdk import trim

__all__ = ["read_settings", "register", "run", "stack_settings"]


def run(more: Callable[[BuiltFleet], None] | None = None) -> None:
    """Run the program of a stack. A project's `__main__.py` needs no more than this call.

    :param more: registers resources of your own beside those of the settings.
    :raises pulumi.RunError: the settings are invalid.
    """
    exit_cleanly()
    refuse_early_exit()
    trim(os.environ)
    secrecy = stack_file_secrecy()
    fleet, secrets = read_settings(stack_settings(), secrecy)
    path = sys.path.copy()

    async def program() -> dict[str, Any]:
        # After the last line of `__main__.py`, Python no longer finds its modules, but `more` may import them.
        sys.path[:0] = [folder for folder in path if folder not in sys.path]
        await register(fleet, secrets, more, secrecy=secrecy)
        return {name: kept_secret(secrecy, value) for name, value in fleet_outputs(fleet).items()}

    pulumi.run(program)
