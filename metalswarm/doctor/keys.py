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
    others = seen.others({*by_id(FEATURE.spec(ctx.fleet, access.host)), *profile_keys(ctx, access.key)})
    if not others:
        return None
    return Trouble(
        f"these SSH keys of {access.user} are neither in the profile nor in `ssh_keys`: {', '.join(others)}",
        "list them under `ssh_keys` in the stack file, and run `pulumi up`. Then remove those that you want to revoke",
    )
