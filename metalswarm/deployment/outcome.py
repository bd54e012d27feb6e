"""One error for an update whose stacks have ended in different ways."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from metalswarm.deployment.release import Release
from metalswarm.errors import Cancelled, ClusterError, MetalError

_NEXT_LINE = "\n    "


def combined(errors: Sequence[MetalError]) -> MetalError:
    """Return the only error, or one error with the texts of all of them."""
    distinct = [*{str(error): error for error in errors}.values()]
    if len(distinct) == 1:
        return distinct[0]
    details = [line for error in distinct for line in (_headline(error), *error.tried, error.seen) if line]
    cures = dict.fromkeys(error.next_step for error in distinct if error.next_step)
    return ClusterError(
        f"the deployment has failed in {len(distinct)} ways",
        seen=_NEXT_LINE.join(details),
        next_step=f".{_NEXT_LINE}".join(cures),
    )


def still_stopped(stacks: Mapping[str, Sequence[str]], error: MetalError | None) -> MetalError:
    """Return the error of an update that has left stacks alone.

    :param stacks: with the services that have failed in their last release.
    :param error: all other failures, and what Swarm still knows about those services.
    """
    names = sorted(stacks)
    what = "; ".join(
        f"stack {name} was not deployed, because {', '.join(stacks[name])} has failed with these files"
        for name in names
    )
    revert = f"revert the edit of stack {', '.join(names)} and run `pulumi up`"
    if error is None:
        return ClusterError(what, next_step=f"correct {', '.join(stacks[names[0]])}; or {revert}")
    seen = _NEXT_LINE.join(filter(None, (_headline(error), *error.tried, error.seen)))
    return ClusterError(
        what, seen=seen, next_step=f".{_NEXT_LINE}".join(filter(None, (error.next_step, f"To go back, {revert}")))
    )


def cancelled(releases: Sequence[Release], errors: Sequence[MetalError]) -> Cancelled:
    """Return the error of a cancelled update, with what had failed before. No host can be asked any more."""
    failures = [f"stack {release.name}: {release.reason}" for release in releases if release.has_failed]
    failures += dict.fromkeys(error.brief for error in errors if not isinstance(error, Cancelled))
    interrupted = [release.name for release in releases if isinstance(release.error, Cancelled)]
    what = f"cancelled during the release of {', '.join(interrupted)}" if interrupted else "cancelled while waiting"
    if not failures:
        return Cancelled(what, next_step="run the same command again; it resumes")
    return Cancelled(
        f"{what}, after a failure",
        seen=_NEXT_LINE.join(failures),
        next_step="correct what has failed, then run the same command again; it resumes",
    )


def _headline(error: MetalError) -> str:
    return f"{error.host}: {error.what}" if error.host else error.what
