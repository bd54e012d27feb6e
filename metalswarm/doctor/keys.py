"""SSH keys that open a host, and that the configuration does not know."""

from __future__ import annotations

from metalswarm.context import Context
from metalswarm.doctor.report import Trouble
from metalswarm.errors import SILENT, HostError
from metalswarm.features.ssh_keys.files import read_key_files
from metalswarm.features.ssh_keys.host import profile_keys
from metalswarm.features.ssh_keys.plan import FEATURE, Authorized, by_id
from metalswarm.ssh.session import Ssh

__all__ = ["find_other_keys"]


def find_other_keys(ctx: Context, ssh: Ssh) -> Trouble | None:
    access = ssh.access
    if access.host not in ctx.fleet.hosts:
        return None
    try:
        seen = Authorized(read_key_files(ssh))
    except HostError as error:
        if error.fault in SILENT:
            raise
        return Trouble(f"cannot list its SSH keys: {error.brief}", "correct the configuration of sshd")
    known = {*by_id(FEATURE.spec(ctx.fleet, access.host)), *profile_keys(ctx, access.key)}
    others, limited = seen.others(known), seen.others({*known, *seen.unlimited})
    if not others:
        return None
    adopt = "list them under `ssh_keys` in the stack file, and run `pulumi up`. Then remove those to revoke"
    by_hand = (
        f"`ssh_keys` takes no options such as `command=` or `from=`, so do not list {', '.join(limited)}. "
        f"To revoke such a key, delete its line from {' or '.join(seen.files)} in `metalswarm ssh {access.host}`"
    )
    return Trouble(
        f"these SSH keys of {access.user} are neither in the profile nor in `ssh_keys`: {', '.join(others)}",
        ". ".join([adopt] * (others != limited) + [by_hand] * bool(limited)),
    )
