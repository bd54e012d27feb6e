"""The seeds of a stack, and the rotation numbers that select one.

Each seed has its own range of rotation numbers, above those of the seed before. A new seed is therefore an ordinary
rotation of every secret, and skips the next CA of the old seed, which hosts already trust.
"""

from dataclasses import astuple

from metalswarm.errors import SettingsError
from metalswarm.settings.sections.swarm import Identity

Seeds = bytes | tuple[bytes, ...]
"""The first seed, or all seeds in their order."""

# Above the largest number in the configuration and its next CA.
_RANGE = 10_000_000


def rotation_number(number: int, seed_number: int) -> int:
    """Return the rotation number for a number under `identity`."""
    return (seed_number - 1) * _RANGE + number


def split_number(rotation: int) -> tuple[int, int]:
    """Return the arguments of :func:`rotation_number`."""
    earlier, number = divmod(int(rotation), _RANGE)
    return number, earlier + 1


def describe_number(rotation: int) -> str:
    number, seed_number = split_number(rotation)
    return f"{number} of seed {seed_number}" if seed_number > 1 else str(number)


def with_seed(identity: Identity, seed_number: int) -> Identity:
    return Identity(*(rotation_number(number, seed_number) for number in astuple(identity)))


def seed_name(seed_number: int) -> str:
    """Return the name of the secret."""
    return f"seed-{seed_number}" if seed_number > 1 else "seed"


def all_seeds(seeds: Seeds) -> tuple[bytes, ...]:
    return (seeds,) if isinstance(seeds, bytes) else seeds


def seed_of(seeds: Seeds, rotation: int) -> bytes:
    """Return the seed of a rotation number.

    :raises SettingsError: it is missing, or an earlier one is.
    """
    known, wanted = all_seeds(seeds), split_number(rotation)[1]
    if wanted > len(known):
        key = f"metalswarm:{seed_name(len(known) + 1)}"
        raise SettingsError(
            [f"{key}: is missing; allowed: one secret for each seed up to `seed_number: {wanted}`"],
            next_step=store_seed(key),
        )
    return known[wanted - 1]


def refuse_older_seed(old: int, new: int) -> None:
    if new < old:
        raise SettingsError(
            [f"seed_number = {new}: revoked keys would become valid again; allowed: {old} or more"],
            next_step=f"set `seed_number: {old}` in the stack file",
        )


def store_seed(key: str) -> str:
    """Return the advice for a missing seed after the first one."""
    command = f"pulumi config set --secret {key}"
    return f"`{command}` (asks for your copy); or, only if no update has used it, `openssl rand -base64 32 | {command}`"
