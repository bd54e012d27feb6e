"""The program of a stack: reads its settings and registers the resources of every host and cluster."""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import pulumi

from metalswarm.cluster.parallel import advice
from metalswarm.components.internal.fleet import BuiltFleet, Waits, build_fleet
from metalswarm.components.internal.inputs import Secrets, read_secrets
from metalswarm.components.internal.outputs import fleet_outputs
from metalswarm.components.internal.secrecy import kept_secret, stack_file_secrecy
from metalswarm.errors import MetalError
from metalswarm.providers.applied_settings import AppliedSettings
from metalswarm.runtime.command.selected import for_stack
from metalswarm.runtime.program.contents import update_contents
from metalswarm.runtime.program.destroying import describe_destroy
from metalswarm.runtime.program.exiting import exit_cleanly, exit_quickly, refuse_early_exit
from metalswarm.runtime.program.internals import parallel_operations
from metalswarm.runtime.program.sdk import trim
from metalswarm.runtime.program.settle import settle
from metalswarm.runtime.provider.unsaved import warnings
from metalswarm.runtime.server import SECRECY
from metalswarm.settings.codec import encode
from metalswarm.settings.load import load_fleet
from metalswarm.settings.secrecy import Secrecy
from metalswarm.settings.spec import Fleet

__all__ = ["read_settings", "register", "run", "stack_settings"]


def run(more: Callable[[BuiltFleet], None] | None = None) -> None:
    """Run the program of a stack. A project's `__main__.py` needs no more than this call.

    :param more: registers resources of your own beside those of the settings.
    :raises pulumi.RunError: the settings are invalid.
    """
    exit_cleanly()
    exit_quickly()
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


def stack_settings() -> Any:
    """Return the value of `metalswarm:fleet`; None without one. The project may have any name."""
    return json.loads(pulumi.Config("metalswarm").get("fleet") or "null")


def read_settings(document: Any, secrecy: Secrecy | None = None) -> tuple[Fleet, Mapping[str, Secrets]]:
    """Return the fleet and the secrets of its services, after warnings about this shell and about earlier runs.

    :param document: the fleet document.
    :param secrecy: the secrets in it, which no message shows.
    :raises pulumi.RunError: the settings are invalid.
    """
    secrecy = secrecy or Secrecy()
    owner = f"{pulumi.get_project()}/{pulumi.get_stack()}"
    try:
        fleet = load_fleet(document, root=Path.cwd(), owner=owner)
        secrets = read_secrets(fleet)
        envrc = Path(".envrc").read_text(encoding="utf-8") if Path(".envrc").is_file() else ""
        for line in (*advice(fleet, os.environ, parallel_operations(), envrc), *warnings(fleet)):
            pulumi.log.warn(for_stack(secrecy.masked(line), pulumi.get_stack()))
    except MetalError as error:
        raise pulumi.RunError(for_stack(secrecy.masked(str(error)), pulumi.get_stack())) from None
    return fleet, secrets


async def register(
    fleet: Fleet,
    secrets: Mapping[str, Secrets],
    more: Callable[[BuiltFleet], None] | None = None,
    options: Mapping[str, pulumi.ResourceOptions] | None = None,
    waits: Waits | None = None,
    secrecy: Secrecy | None = None,
) -> None:
    """Register all resources, wait for them, and report failed hosts.

    :param more: registers further resources.
    :param options: as in :func:`metalswarm.components.internal.fleet.build_fleet`.
    :param waits, secrecy: as there.
    :raises pulumi.RunError: a resource has failed.
    """
    secrecy = stack_file_secrecy() if secrecy is None else secrecy
    if secrecy:
        await pulumi.runtime.invoke_async(SECRECY, {"secrecy": json.dumps(encode(secrecy))})
    built = await build_fleet(fleet, secrets, options, waits, secrecy)
    # After the plan: a refused update changes nothing.
    AppliedSettings(fleet, pulumi.ResourceOptions(depends_on=[built.plan]))
    if more is not None:
        more(built)
    await settle(fleet.owner)
    if not await describe_destroy(fleet, built):
        await update_contents(fleet.owner, built)
