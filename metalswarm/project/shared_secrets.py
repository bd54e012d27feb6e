"""Secrets that a stack has in common with other stacks of its project, as after a copy of its configuration."""

import os
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from itertools import combinations, permutations
from pathlib import Path

from metalswarm.commands.environments.sharing import (
    KEEP_SEED,
    describe_shared_seed,
    exposed_stacks,
    needs_keys,
    shared_repositories,
)
from metalswarm.commands.environments.stack_files import has_stored_seed, is_keeping_seed
from metalswarm.commands.environments.states import Environment, read_environments
from metalswarm.errors import SettingsError
from metalswarm.parallel import in_parallel
from metalswarm.pki.seed_traces import SeedTraces, seed_mark
from metalswarm.project.pulumi_cli import ask_pulumi
from metalswarm.project.stack import Stack
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.spec import Fleet


@dataclass(frozen=True, repr=False)
class _Opened:
    """A stack with its decrypted configuration.

    :ivar environment: with the settings of its stack file.
    """

    environment: Environment
    config: Mapping[str, str]
    seeds: tuple[bytes, ...]
    seed_number: int

    @property
    def keeps_seed(self) -> bool:
        return self.config.get(KEEP_SEED) == self.environment.short_name


def read_configs(folder: Path, names: Iterable[str]) -> tuple[dict[str, dict[str, str]], dict[str, str]]:
    """Return the decrypted configuration of each stack, and the reason for each one that cannot be read."""

    def read(name: str) -> dict[str, str] | str:
        try:
            return Stack(name, folder).config()
        except SettingsError as error:
            return error.problems[0]

    answers = in_parallel(read, names, limit=4)
    return (
        {name: answer for name, answer in answers.items() if not isinstance(answer, str)},
        {name: answer for name, answer in answers.items() if isinstance(answer, str)},
    )


def seeds_in(config: Mapping[str, str], variables: Mapping[str, str]) -> tuple[bytes, ...]:
    """Return the seeds of a stack; none if one is missing or invalid."""
    with suppress(SettingsError):
        return Credentials.from_config(config, variables).seeds()
    return ()


@dataclass(frozen=True)
class Sharing:
    """A result of the comparison.

    :ivar is_refused: False if a stack could not be compared, or shares on purpose.
    """

    text: str
    is_refused: bool = True


def describe_sharing(folder: Path, fleets: Mapping[str, Fleet]) -> Iterator[Sharing]:
    """Describe each backup repository, seed and Portainer password of two stacks.

    :param fleets: settings of the stack files, by the stack's name.
    """
    for first, second in combinations((Environment(name, fleet=fleet) for name, fleet in fleets.items()), 2):
        for text in shared_repositories(first, second):
            yield Sharing(text, is_refused=not any(is_keeping_seed(folder, one.name) for one in (first, second)))
    if any(has_stored_seed(folder, name) for name in fleets) or _has_seed_variable():
        yield from _shared_secrets(folder, fleets)


def _has_seed_variable() -> bool:
    return not Credentials.from_config({}).absent(["seed"])


def _shared_secrets(folder: Path, fleets: Mapping[str, Fleet]) -> Iterator[Sharing]:
    """Ask Pulumi for the secrets and states. Also name the stacks that cannot be compared."""
    try:
        environments = read_environments(partial(ask_pulumi, folder))
    except SettingsError as error:
        text = f"the seeds of the stacks were not compared: {error.problems[0]}\n  next: {error.next_step}"
        yield Sharing(text, is_refused=False)
        return
    with_file = [stack for stack in environments if stack.short_name in fleets and needs_keys(fleets[stack.short_name])]
    if not with_file or len(environments) < 2:
        return
    configs, locked = read_configs(folder, (stack.name for stack in with_file))
    unread = {stack.name: stack.unreadable for stack in environments if stack.unreadable} | locked
    for name, why in unread.items():
        yield Sharing(f"the seed of stack {name} was not compared with all others: {why}", is_refused=False)
    opened = {
        stack.name: _open(stack, fleets[stack.short_name], configs[stack.name])
        for stack in with_file
        if stack.name in configs
    }
    known = [opened[stack.name].environment if stack.name in opened else stack for stack in environments]
    yield from map(Sharing, dict.fromkeys(_shared_seeds(known, opened)))
    for first, second in combinations(opened.values(), 2):
        yield from map(Sharing, _shared_passwords(first, second))


def _open(stack: Environment, fleet: Fleet, config: Mapping[str, str]) -> _Opened:
    seeds, stored = seeds_in(config, os.environ), seeds_in(config, {})
    traces = stack.traces
    if traces and not any(map(traces.has, seeds)):
        seeds = stored  # this shell has the variables of another stack
    if not traces and len(stored) >= fleet.seed_number:
        traces = SeedTraces(mark=seed_mark(stored[fleet.seed_number - 1]))
    owner = stack.owner if stack.traces or stack.has_keys else ""
    return _Opened(replace(stack, owner=owner, traces=traces, fleet=fleet), config, seeds, fleet.seed_number)


def _shared_seeds(environments: Iterable[Environment], opened: Mapping[str, _Opened]) -> Iterator[str]:
    for own, other in permutations(environments, 2):
        if own.name not in opened or own.short_name == other.short_name:
            continue
        if any(opened[name].keeps_seed for name in (own.name, other.name) if name in opened):
            continue
        exposed = exposed_stacks(own, opened[own.name].seeds, opened[own.name].seed_number, other)
        # A stack without keys gets a new seed, which cures both without a restart.
        if exposed and (unused := [stack for stack in (own, other) if not stack.owner]):
            exposed = unused
        yield from (describe_shared_seed(stack, other if stack is own else own) for stack in exposed)


def _shared_passwords(first: _Opened, second: _Opened) -> Iterator[str]:
    theirs = _portainer_passwords(second)
    for password, key in _portainer_passwords(first).items():
        if password in theirs:
            names = f"{first.environment.name} and {second.environment.name}"
            yield (
                f"stacks {names} have the same password for Portainer, which gives root on both clusters\n"
                f"  next: in the stack that came later, store another password with `pulumi config set --secret {key}`"
            )


def _portainer_passwords(stack: _Opened) -> dict[str, str]:
    """Return the configuration key of each stored password, by its value."""
    clusters = stack.environment.fleet.clusters.values() if stack.environment.fleet else ()
    consoles = (cluster.manager.portainer for cluster in clusters)
    keys = (f"metalswarm:secret-{console.password}" for console in consoles if console)
    return {stack.config[key]: key for key in keys if key in stack.config}
