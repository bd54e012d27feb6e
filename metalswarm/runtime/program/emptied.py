"""Refusal of a program that has lost all its hosts, before Pulumi begins to delete them.

The provider refuses those deletions too, but once for each resource, and not in a preview.
"""

from threading import Event

import pulumi
from pulumi.runtime import stack as sdk

from metalswarm.errors import MetalError
from metalswarm.runtime.command.cli_process import find_cli
from metalswarm.runtime.program.exiting import exit_cleanly

hosts_registered = Event()
"""Set when the program builds its plan, which every program with hosts does."""


def refuse_emptied_program() -> None:
    """Check the program after its last registration. The SDK has no public hook for that moment."""
    finish = getattr(sdk, "_wait_for_shutdown", None)
    if finish is None:
        return

    async def check_and_finish() -> None:
        if not hosts_registered.is_set():
            _check(f"{pulumi.get_project()}/{pulumi.get_stack()}")
        await finish()

    sdk._wait_for_shutdown = check_and_finish


def _check(owner: str) -> None:
    cli = find_cli()
    if cli is None or cli.command not in ("up", "update", "preview"):
        return
    from metalswarm.runtime.command.saved_state import load_state

    try:
        had_hosts = load_state(owner).was_updated
    except MetalError:
        return  # The provider still refuses.
    if had_hosts:
        exit_cleanly()
        raise pulumi.RunError(
            f"the program has no hosts any more, so this update would delete all of {owner}; nothing was touched\n"
            "  next: restore its components or its call of `metalswarm.run()`. To give all servers back, then run "
            "`pulumi destroy`"
        )
