"""`metalswarm init --new-seed` gives a copied stack its own seeds."""

from collections.abc import Iterator, Mapping, Sequence
from functools import partial

from metalswarm.commands.environments.states import Environment, environment_of, read_environments
from metalswarm.errors import MetalError
from metalswarm.local.manual import manual
from metalswarm.paths import path_exists
from metalswarm.project.pulumi_cli import ask_pulumi, store_secret
from metalswarm.project.setup.stack_secrets import random_seed
from metalswarm.project.shared_secrets import read_configs, seeds_in
from metalswarm.project.stack import Stack
from metalswarm.settings.data_folder import DataFolder
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.secrets.seeds import seed_name

# A shared SSH key or BMC login belongs to the operators, not to an environment.
_OF_AN_ENVIRONMENT = tuple(f"metalswarm:{kind}-" for kind in ("secret", "manager", "hook", "registry"))


def replace_copied_seeds(stack: Stack) -> Iterator[str]:
    """Store new seeds in a stack that has no keys yet, and yield lines for the user.

    A stored seed is replaced only if another stack has it too, so that no seed is ever lost.

    :raises MetalError: hosts have keys from the present seeds, or it is unknown whether a stored seed is a copy.
    """
    config = stack.config()
    _refuse_used(stack, config)
    others = read_environments(partial(ask_pulumi, stack.folder), without=stack.short_name)
    configs, locked = read_configs(stack.folder, (other.name for other in others))
    credentials = Credentials.from_config(config)
    seeds: Sequence[bytes | None] = [None] if credentials.absent(["seed"]) else credentials.seeds()
    kept = []
    for number, seed in enumerate(seeds, 1):
        key = f"metalswarm:{seed_name(number)}"
        if seed and key in config and not _is_copied(seed, others, configs):
            kept.append(key)
            continue
        store_secret(stack.folder, stack.name, key, random_seed())
        yield f"stored a new {key} in stack {stack.name}. Keep a copy: `pulumi config get {key} --stack {stack.name}`"
    _refuse_unknown(stack, kept, {other.name: other.unreadable for other in others if other.unreadable} | locked)
    yield from (f"kept {key}, because no other stack in this backend has it" for key in kept)
    yield from _describe_copies(stack, config, configs)


def _refuse_used(stack: Stack, config: Mapping[str, str]) -> None:
    if environment_of(stack.name, stack.state()).has_keys:
        raise MetalError(
            f"the hosts of stack {stack.name} already have keys from its seed, so the seed was not replaced",
            next_step=f"rotate the seed instead: {manual('security/rotate-secrets.md')}",
        )
    if path_exists(DataFolder.of_config(stack.folder, stack.owner, config.get("metalswarm:fleet")).journal):
        raise MetalError(
            f"an unfinished update of stack {stack.name} may have given keys to its hosts, so the seed was not "
            "replaced",
            next_step=f"run `pulumi up --stack {stack.name}`, which finishes that update",
        )


def _is_copied(seed: bytes, others: Sequence[Environment], configs: Mapping[str, Mapping[str, str]]) -> bool:
    in_use = any(other.traces.has(seed) for other in others)
    return in_use or any(seed in seeds_in(config, {}) for config in configs.values())


def _refuse_unknown(stack: Stack, kept: Sequence[str], unread: Mapping[str, str]) -> None:
    if kept and unread:
        commands = (
            f"`openssl rand -base64 32 | pulumi config set --secret {key} --stack {stack.name}`" for key in kept
        )
        raise MetalError(
            f"{', '.join(kept)} was not replaced, because it is unknown whether another stack has a copy of it",
            seen="; ".join(f"{name}: {reason}" for name, reason in unread.items()),
            next_step=f"if no host or backup of {stack.name} needs the present seed, run {', then '.join(commands)}",
        )


def _describe_copies(
    stack: Stack, config: Mapping[str, str], configs: Mapping[str, Mapping[str, str]]
) -> Iterator[str]:
    """Name the stored secrets that a new seed does not change."""
    for name, theirs in configs.items():
        keys = [key for key, value in config.items() if key.startswith(_OF_AN_ENVIRONMENT) and theirs.get(key) == value]
        if keys:
            yield f"\nThese secrets are still the same as in {name}. Replace each secret that must not open {name}:"
            yield from (f"  pulumi config set --secret {key} --stack {stack.name}" for key in keys)
