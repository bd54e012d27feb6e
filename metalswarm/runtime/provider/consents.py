"""The consents of one run: those that the state has as used up, and those that this run uses up if it succeeds."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any

from metalswarm.cluster.consents import Used, after_success, all_given, with_renewal, without_used
from metalswarm.cluster.fleet_plan import FleetPlan
from metalswarm.errors import MetalError, SettingsError
from metalswarm.runtime.command.saved_state import load_state
from metalswarm.settings.spec import Fleet
from metalswarm.stored.consents import pending_deletions, stored_consents, used_by_unknown_update

if TYPE_CHECKING:
    from metalswarm.context import Context


class Consents:
    """Only a run whose settings have a consent reads the state for it."""

    def __init__(self) -> None:
        self._used: Used | None = None
        self._written: Fleet | None = None
        self._is_planned = False

    def for_plan(self, last: FleetPlan, written: Fleet) -> Used:
        """Return the used consents when the engine checks the plan, which comes before all changes."""
        self._written, self._is_planned = written, True
        if not (last.settings and all_given(written)):
            self._used = {}
        elif (stored := _read(written.owner)) is not None and last.used_consents is not None:
            self._used = stored
        else:
            self._used = used_by_unknown_update(last.written, last.used_consents or {})
        return self._used

    def valid(self, written: Fleet) -> Fleet:
        """Return the settings without the used consents.

        If the state cannot be read, :meth:`for_plan` decides later. An update without the plan is refused then.
        """
        if self._used is None:
            self._written, self._used = written, (_read(written.owner) if all_given(written) else None) or {}
        return without_used(written, self._used)

    def recover(self, ctx: Context) -> Used:
        """Take the used consents from the swarms before a stack's first update, which may follow a lost state."""
        from metalswarm.swarm.used_consents import read_used_consents

        if self._written is None or not all_given(self._written):
            return {}
        self._used = read_used_consents(ctx)
        return self._used

    def store(self, ctx: Context) -> None:
        """Copy the used consents to the swarms, when an update has succeeded."""
        from metalswarm.swarm.used_consents import store_used_consents

        if self._is_planned and self._written:
            store_used_consents(ctx, after_success(self._written, self._used or {}))

    def at_success(self, owner: str) -> dict[str, Any]:
        """Return the inputs of `UsedConsents`; none in a run without the plan."""
        if not self._is_planned or self._written is None:
            return {}
        consents, deletions = after_success(self._written, self._used or {}), []
        if consents:
            with suppress(SettingsError):  # the next run then takes the deletions for done, which allows less
                deletions = pending_deletions(load_state(owner), self._written)
        return {"consents": consents, "deletions": deletions}

    def explained(self, text: str) -> str:
        """Add the renewal to advice that asks for a used consent."""
        return with_renewal(text, self._written, self._used) if self._written and self._used else text

    @contextmanager
    def explaining(self) -> Iterator[None]:
        """Do the same for the error of a block."""
        try:
            yield
        except MetalError as error:
            error.next_step = self.explained(error.next_step)
            raise


def _read(owner: str) -> Used | None:
    """Return None if the state cannot be read."""
    try:
        return stored_consents(load_state(owner))
    except SettingsError:
        return None
