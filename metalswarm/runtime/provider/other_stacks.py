"""Comparison of the stack with the other stacks of its project, which the engine does not show to a provider."""

import subprocess
import time
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path

from metalswarm.commands.environments.sharing import (
    KEEP_SEED,
    describe_shared_seed,
    exposed_stacks,
    may_share_more,
    needs_keys,
    refuse_copied_seed,
    refuse_same_owner,
    refuse_sharing,
    refuse_unread,
    repairs_hosts,
    shared_repositories,
)
from metalswarm.commands.environments.states import Environment, environment_of, read_environments
from metalswarm.errors import SettingsError
from metalswarm.runtime.command.cli_process import ask_pulumi
from metalswarm.runtime.command.saved_state import load_state
from metalswarm.runtime.command.selected import RUN
from metalswarm.runtime.provider.process import process
from metalswarm.settings.spec import Fleet
lazy from metalswarm.commands.environments.stack_files import is_keeping_seed  # it loads pydantic

_GUARD_SECONDS = 120
# All that the comparison may add to an update that cannot begin to share anything, or that must not wait.
_RUNNING_SECONDS = 5


def compare_with_other_stacks(last: Fleet, new: Fleet, *, was_compared: bool = True) -> None:
    """Refuse a stack that would start with the owner of another, or that shares a seed or backups with one.

    :param last: settings of the last update.
    :param was_compared: False if that update was made by a version that did not refuse sharing.
    :raises PlanRefused: also if a new stack, seed or URL cannot be compared.
    """
    if not RUN.stack:
        return  # only Metalswarm's provider server knows the stack's name
    own = Environment(RUN.stack, new.owner, fleet=new)
    keeps_seed = process.setting(KEEP_SEED) == own.name
    seeds = _seeds() if needs_keys(new) else ()
    if not last.owner or (needs_keys(new) and not needs_keys(last)):
        others = _guard(own, seeds, keeps_seed=keeps_seed)
    elif (
        needs_keys(new)
        and not (keeps_seed or repairs_hosts(last, new))
        and (not was_compared or may_share_more(last, new))
    ):
        others, unread = _read_all(own.name)
        refuse_unread(own.name, unread)
    else:
        others = _read_quickly(own.name)
    refusals: list[str] = []
    for other in others:
        exposed = () if keeps_seed else exposed_stacks(own, seeds, new.seed_number, other)
        # Only the other stack can end its own exposure.
        warnings = [describe_shared_seed(other, own)] if other in exposed else []
        harms = [describe_shared_seed(own, other)] if own in exposed else []
        harms += shared_repositories(own, other)
        if harms and (keeps_seed or repairs_hosts(last, new) or is_keeping_seed(Path.cwd(), other.short_name)):
            warnings += harms
        else:
            refusals += harms
        for line in warnings:
            process.say_once(line, line)
    refuse_sharing(own.name, refusals)


def _guard(own: Environment, seeds: Sequence[bytes], *, keeps_seed: bool) -> list[Environment]:
    """Check a stack before its first update, or before its first Docker host. Return the other stacks."""
    others, unread = _read_all(own.name)
    if not (others or unread) or _has_keys(own):
        return others
    refuse_same_owner(own.name, own.owner, others)
    if not keeps_seed:
        refuse_copied_seed(own.name, seeds, others)
        refuse_unread(own.name, unread)
    return others


def _read_all(stack: str) -> tuple[list[Environment], list[str]]:
    """Return the other stacks, and the reasons why some cannot be read."""
    try:
        others = _read(stack, _GUARD_SECONDS)
    except SettingsError as error:
        return [], [error.problems[0]]
    return others, [f"{other.name}: {other.unreadable}" for other in others if other.unreadable]


def _has_keys(own: Environment) -> bool:
    """Return True if the stack only looks new: for a forced replacement, the engine passes on no earlier settings."""
    with suppress(SettingsError):
        return environment_of(own.name, load_state(own.owner)).has_keys
    return False


def _read_quickly(stack: str) -> list[Environment]:
    """Return the stacks that can be read quickly. `metalswarm validate` waits for all, and names those that fail."""
    if any(file.name != f"Pulumi.{stack}.yaml" for file in Path.cwd().glob("Pulumi.*.yaml")):
        with suppress(SettingsError):
            return _read(stack, _RUNNING_SECONDS)
    return []


def _read(stack: str, seconds: float) -> list[Environment]:
    return read_environments(partial(_ask, time.monotonic() + seconds), without=stack)


def _ask(deadline: float, *arguments: str) -> str:
    command = f"pulumi {' '.join(arguments[:2])}"
    try:
        if (seconds := deadline - time.monotonic()) > 0:
            return ask_pulumi(*arguments, seconds=seconds)
    except subprocess.CalledProcessError as error:
        raise SettingsError([f"{command}: {str(error.stderr).strip()}"]) from None
    except OSError as error:
        raise SettingsError([f"{command}: {error}"]) from None
    except subprocess.TimeoutExpired:
        pass
    raise SettingsError([f"{command}: no answer in time"])


def _seeds() -> tuple[bytes, ...]:
    """Return none without a valid seed. A preview does not need it, and an update then stops before any change."""
    with suppress(SettingsError):
        return process.seeds()
    return ()
