"""The end of the program: wait for all hosts, and report failed ones in one line each."""

import asyncio
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

import pulumi
from pulumi.runtime.settings import SETTINGS, get_root_resource
from pulumi.runtime.stack import Stack

from metalswarm.cluster.rollout_state.registrations import RegistrationsFile
from metalswarm.runtime.command.cli_process import find_cli
from metalswarm.runtime.command.selected import for_stack
from metalswarm.runtime.program.provider_start import program_lock
from metalswarm.runtime.program.registration import Skipped, read_registrations
from metalswarm.runtime.provider.presence import has_died, holding
from metalswarm.runtime.provider.stall import note_path, read_note
from metalswarm.runtime.server import SUMMARY
from metalswarm.settings.data_folder import DataFolder

_LOOK_SECONDS = 1.0
# The engine reports the failed operations of a dead server at once, so three quiet seconds mean the end.
_QUIET_LOOKS = 3

_DIED = (
    "the provider process ended too early: it was killed, or this machine ran out of memory\n"
    "  next: run the same command again; it continues"
)
# Pulumi cuts progress messages to the width that its other columns leave, but shows the preview's summary in full.
_WATCH = "To see what each host and stack waits for, run `metalswarm status --watch` in a second terminal."

_last: dict[str, Callable[[], object]] = {}


def register_last(owner: str, register: Callable[[], object]) -> None:
    """Have :func:`settle` register a resource if all others succeed. A dependency on them would hinder `--target`."""
    _last[owner] = register


async def settle(owner: str) -> None:
    """Wait until all resources are registered or have failed. Then fail with one line for each failed host.

    The SDK would report a skipped resource with a traceback, and would not name the hosts that have stopped.
    The program must still fail: after a success, Pulumi would delete the resources that are missing.

    :param owner: `project/stack`.
    :raises pulumi.RunError: a registration failed, or the provider process died.
    """
    manager = SETTINGS.rpc_manager
    provider = _Provider(owner)
    rpcs: list[asyncio.Future[Any]] = []
    stalled: dict[str, str] | None = None
    died = False
    with holding(program_lock()):
        await asyncio.sleep(0)  # a registration enters the list when its task first runs
        while manager.rpcs and not (stalled or died):
            begun, manager.rpcs = [asyncio.ensure_future(rpc) for rpc in manager.rpcs], []
            rpcs += begun
            # One future for all. To wait for thousands again each second takes a tenth of the program's time.
            every = asyncio.gather(*begun, return_exceptions=True)
            while not (every.done() or stalled or died):
                before = _count_done(begun)
                await asyncio.wait([every], timeout=_LOOK_SECONDS)
                provider.report_registrations()
                stalled = provider.stalled()
                died = provider.died(answered=_count_done(begun) > before)
    errors = [error for rpc in rpcs if rpc.done() and (error := rpc.exception())]
    failed = {urn for error in errors if isinstance(error, Skipped) for urn in error.failed}
    stopped = dict(map(_host_and_link, failed))
    stopped.update(stalled or {})
    died = died or provider.has_died()  # the engine may have reported all failures before the first look
    provider.clear(lock=died)  # Pulumi deletes resources after this, so a living provider keeps its lock
    if died:
        drop_pending()
        # The errors of the engine name each operation that the process has not answered, and no cause.
        raise pulumi.RunError(_DIED)
    others = {str(error): None for error in errors if not isinstance(error, Skipped)}
    if others and not stalled:
        return  # the SDK reports the error with its origin, after all registrations have ended
    if stopped:
        drop_pending()
        lines = [
            f"{name}: stopped at {link}; its other resources were skipped"
            for name, link in sorted(stopped.items())
            if link != "AppliedSettings"  # it belongs to no host, and its error names one
        ]
        done = "Other hosts were updated as far as possible."
        if "FleetPlan" in stopped.values():
            # Everything else waits for it.
            lines, done = [], "No host was changed."
        advice = f"{done} Fix the errors under Diagnostics, then run the same command again."
        raise pulumi.RunError("\n".join([*others, *lines, advice]))
    if register := _last.pop(owner, None):
        register()
    if pulumi.runtime.is_dry_run():
        await _summarise(owner)
    # The SDK ends the program when this list is empty, even if the stack's outputs are not registered yet. A dummy
    # entry prevents that.
    manager.rpcs.append(asyncio.ensure_future(asyncio.sleep(0)))


async def _summarise(owner: str) -> None:
    """Show the summary of the preview below all resources."""
    answer = await pulumi.runtime.invoke_async(SUMMARY, {"owner": owner})
    if lines := list(answer["lines"]):
        if (cli := find_cli()) and cli.command in ("up", "update"):
            lines.append(_WATCH)
        pulumi.log.info(for_stack("\n".join(lines), pulumi.get_stack()))


def _host_and_link(urn: str) -> tuple[str, str]:
    """Return the host or cluster of a failed resource, and what to call the resource."""
    _, _, kind, name = urn.split("::", 3)
    link = kind.rpartition(":")[2]
    if link == "Hook":
        host, _, hook = name.partition(".")
        return host, f"hook {hook}"
    return name, link


def _count_done(rpcs: Iterable[asyncio.Future[Any]]) -> int:
    return sum(rpc.done() for rpc in rpcs)


class _Provider:
    """Files through which the provider process reports that a host is stuck and that the process runs.

    A third one tells that process which hosts it need not wait for.
    """

    def __init__(self, owner: str) -> None:
        # A preview must not read or delete the files of an update that runs at the same time.
        self._acts = not pulumi.runtime.is_dry_run()
        self._note = note_path(owner)
        self._presence = DataFolder.of_config(Path.cwd(), owner, pulumi.Config("metalswarm").get("fleet")).lock
        self._registrations = RegistrationsFile(Path.cwd(), owner)
        self._quiet = 0
        self.clear(lock=True)

    def report_registrations(self) -> None:
        if self._acts:
            self._registrations.write(read_registrations())

    def stalled(self) -> dict[str, str] | None:
        """Return the resource at which each host is stuck, once no other operation runs."""
        return read_note(self._note) if self._acts else None

    def died(self, *, answered: bool) -> bool:
        """Return True if the process has died and the engine has reported all of its operations.

        :param answered: a registration has ended since the last call.
        """
        if answered or not self.has_died():
            self._quiet = 0
            return False
        self._quiet += 1
        return self._quiet >= _QUIET_LOOKS

    def has_died(self) -> bool:
        """Return True if the process has ended, and neither the engine nor a user has stopped it."""
        return self._acts and has_died(self._presence)

    def clear(self, *, lock: bool) -> None:
        """Delete the files, so that the next run does not read them."""
        if self._acts:
            self._note.unlink(missing_ok=True)
            self._registrations.remove()
            if lock:
                self._presence.unlink(missing_ok=True)


def drop_pending() -> None:
    """Drop what the SDK would wait for or report: skipped resources, and those that the engine will never answer."""
    SETTINGS.rpc_manager.clear()
    with SETTINGS.lock:
        SETTINGS.outputs.clear()
    stack = get_root_resource()
    if isinstance(stack, Stack):
        stack.outputs.clear()
