"""Steps that every form of program takes: read the settings, and register the resources."""

import json
import os
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path
from typing import Any

import pulumi

from metalswarm.cluster.checkpoints import refuse_shared_state, relies_on_own_disk
from metalswarm.cluster.parallel import advice
from metalswarm.components.internal.fleet import BuiltFleet, Waits, build_fleet
from metalswarm.components.internal.inputs import Secrets, read_secrets
from metalswarm.components.internal.secrecy import stack_file_secrecy
from metalswarm.errors import MetalError, PlanRefused
from metalswarm.paths import is_file
from metalswarm.project.backend_url import backend_url
from metalswarm.providers.applied_settings import AppliedSettings
from metalswarm.runtime.command.cli_process import find_cli, may_update
from metalswarm.runtime.command.selected import for_stack
from metalswarm.runtime.command.state_members import read_unencrypted
from metalswarm.runtime.program.contents import update_contents
from metalswarm.runtime.program.destroying import describe_destroy
from metalswarm.runtime.program.internals import parallel_operations
from metalswarm.runtime.program.settle import settle
from metalswarm.runtime.provider.unsaved import warnings
from metalswarm.runtime.server import SECRECY
from metalswarm.settings.codec import encode
from metalswarm.settings.load import load_fleet, refuse_ignored_keys
from metalswarm.settings.secrets.secrecy import Secrecy
from metalswarm.settings.spec import Fleet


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
        _refuse_watch()
        if is_update := may_update():
            refuse_ignored_keys(Path(f"Pulumi.{pulumi.get_stack()}.yaml"))
        mistakes: list[str] = []
        load = partial(load_fleet, root=Path.cwd(), owner=owner, unencrypted=partial(read_unencrypted, owner))
        fleet = load(document, warnings=mistakes if is_update else None)
        if is_update and relies_on_own_disk(fleet, os.environ):
            refuse_shared_state(backend_url(Path.cwd()))
        secrets = read_secrets(fleet)
        envrc = Path(".envrc").read_text(encoding="utf-8") if is_file(Path(".envrc")) else ""
        of_shell = advice(fleet, os.environ, parallel_operations(), envrc)
        for line in (*mistakes, *of_shell, *warnings(fleet)):
            pulumi.log.warn(for_stack(secrecy.masked(line), pulumi.get_stack()))
    except MetalError as error:
        raise pulumi.RunError(for_stack(secrecy.masked(str(error)), pulumi.get_stack())) from None
    return fleet, secrets


def _refuse_watch() -> None:
    if (cli := find_cli()) and cli.command == "watch":
        raise PlanRefused(
            "`pulumi watch` would apply each saved file without a preview; nothing was touched",
            next_step="run `pulumi up` after each edit",
        )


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
