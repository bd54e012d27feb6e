"""The members of all clusters before this run, which Pulumi shows only to their own resources."""

import json

from metalswarm.features.contract import Member
from metalswarm.features.saved_members import member_properties, members_in, unencrypted_clusters
from metalswarm.runtime.command import cli_process, saved_state


def read_members(owner: str) -> dict[str, Member]:
    """:raises SettingsError: the state cannot be read."""
    state = saved_state.load_state(owner)
    if '"ciphertext"' in json.dumps(member_properties(state)):
        state = saved_state.load_revealed_state(owner)
    return members_in(state)


def read_unencrypted(owner: str) -> set[str]:
    """Return the ids of the clusters that run without a private network. A program with mocks has no state.

    :raises SettingsError: the state cannot be read.
    """
    return unencrypted_clusters(read_members(owner)) if cli_process.find_cli() else set()
