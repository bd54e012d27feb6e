"""The host features in the status of a host."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from metalswarm.context import Context
from metalswarm.features.host import observe_features
from metalswarm.features.plan import configured
from metalswarm.host.spec import ReadyStatus
from metalswarm.settings.access import Access


def with_features(ctx: Context, access: Access, ready: ReadyStatus, *, bmc_answers: Callable[[], bool]) -> ReadyStatus:
    """Add the features that differ from the configuration, or cannot be read.

    :param bmc_answers: a BMC that does not answer has a finding of its own, and is not asked again.
    """
    changes = [
        replace(change, for_status=True) for change in configured(ctx.fleet, access.host) if change.new is not None
    ]
    found = observe_features(ctx, access, [one for one in changes if not one.feature.needs_bmc or bmc_answers()])
    lines = [*found.drifted.values(), *(f"{name} was not checked: {why}" for name, why in found.unread.items())]
    if not lines:
        return ready
    condition = "other settings" if ready.ready else ready.condition
    cause = "; ".join(filter(None, (ready.cause, *lines)))
    return replace(ready, condition=condition, cause=cause, next_step=ready.next_step or found.next_step)
