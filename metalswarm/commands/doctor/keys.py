"""SSH keys that open a host, and that the configuration has revoked or does not know."""

from dataclasses import replace

from metalswarm.commands.doctor.report import Trouble
from metalswarm.context import Context
from metalswarm.errors import SILENT, HostError
from metalswarm.features.ssh_keys.host import observe_keys, profile_keys
from metalswarm.features.ssh_keys.plan import FEATURE, Authorized, Keys, by_id
from metalswarm.settings.access import Access
from metalswarm.ssh.session import Ssh

REVOKED_KEYS = "revoked-keys"
"""Code of the one result that is no warning, because somebody who was locked out can still log in."""


def check_keys(ctx: Context, ssh: Ssh) -> dict[str, Trouble | None]:
    """Return the warnings by their codes."""
    access = ssh.access
    try:
        keys = observe_keys(ctx, ssh)
    except HostError as error:
        if error.fault in SILENT:
            raise
        return {"other-keys": Trouble(f"cannot list its SSH keys: {error.brief}", "correct the configuration of sshd")}
    in_pool = access.host in ctx.fleet.hosts
    listed = (FEATURE.spec(ctx.fleet, access.host) or {}) if in_pool else {}
    if not listed:
        # The removal of a whole list revokes nothing.
        keys = replace(keys, recorded={})
    known = {*by_id(listed), *keys.revoked(listed), *profile_keys(ctx, access.key)}
    return {
        REVOKED_KEYS: _revoked(access, keys, listed),
        "other-keys": _unknown(access, keys, known) if in_pool else None,
    }


def _revoked(access: Access, keys: Authorized, listed: Keys) -> Trouble | None:
    if not (places := keys.describe_revoked(listed)):
        return None
    manage = f"give {access.host} a pool with `ssh_keys` in the stack file, and run `pulumi up`"
    return Trouble(
        f"revoked SSH keys are still authorized: {places}", "run `pulumi up --refresh`" if listed else manage
    )


def _unknown(access: Access, seen: Authorized, known: set[str]) -> Trouble | None:
    others, limited = seen.others(known), seen.others({*known, *seen.unlimited})
    if not others:
        return None
    adopt = "list them under `ssh_keys` in the stack file, and run `pulumi up`. Then remove the keys to revoke"
    by_hand = (
        f"`ssh_keys` takes no options such as `command=` or `from=`, so do not list {', '.join(limited)}. "
        f"To revoke such a key, delete its line from {' or '.join(seen.files)} in `metalswarm ssh {access.host}`"
    )
    return Trouble(
        f"these SSH keys of {access.user} are neither in the profile nor in `ssh_keys`: {', '.join(others)}",
        ". ".join([adopt] * (others != limited) + [by_hand] * bool(limited)),
    )
