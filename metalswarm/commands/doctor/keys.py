"""SSH keys that open a host, and that the configuration has revoked or does not know."""

from dataclasses import replace

from metalswarm.context import Context
from metalswarm.errors import SILENT, HostError
from metalswarm.features.ssh_keys.host import observe_keys, profile_keys
from metalswarm.features.ssh_keys.plan import FEATURE, Authorized, Keys, by_id
from metalswarm.model.finding import REFRESH, UPDATE, Cure, Finding, Look, Run
from metalswarm.settings.access import Access
from metalswarm.ssh.session import Ssh


def check_keys(ctx: Context, ssh: Ssh) -> list[Finding]:
    access = ssh.access
    try:
        keys = observe_keys(ctx, ssh)
    except HostError as error:
        if error.fault in SILENT:
            raise
        cure = Cure(Look("correct the configuration of sshd"))
        return [Finding.warning("other-keys", f"host {access.host}", f"cannot list its SSH keys: {error.brief}", cure)]
    in_pool = access.host in ctx.fleet.hosts
    listed = (FEATURE.spec(ctx.fleet, access.host) or {}) if in_pool else {}
    if not listed:
        # The removal of a whole list revokes nothing.
        keys = replace(keys, recorded={})
    known = {*by_id(listed), *keys.revoked(listed), *profile_keys(ctx, access.key)}
    return [*filter(None, (_revoked(access, keys, listed), _unknown(access, keys, known) if in_pool else None))]


def _revoked(access: Access, keys: Authorized, listed: Keys) -> Finding | None:
    """Return a fault and no warning, because somebody who was locked out can still log in."""
    if not (places := keys.describe_revoked(listed)):
        return None
    manage = t"give {access.host} a pool with `ssh_keys` in the stack file, and run {UPDATE}"
    text = f"revoked SSH keys are still authorized: {places}"
    return Finding.fault("revoked-keys", f"host {access.host}", text, Cure(t"run {REFRESH}" if listed else manage))


def _unknown(access: Access, seen: Authorized, known: set[str]) -> Finding | None:
    others, limited = seen.others(known), seen.others({*known, *seen.unlimited})
    if not others:
        return None
    adopt = Cure(t"list them under `ssh_keys` in the stack file, and run {UPDATE}. Then remove the keys to revoke")
    by_hand = Cure(
        t"`ssh_keys` takes no options such as `command=` or `from=`, so do not list {', '.join(limited)}. To revoke "
        t"such a key, delete its line from {' or '.join(seen.files)} in {Run('metalswarm ssh', access.host)}"
    )
    text = f"these SSH keys of {access.user} are neither in the profile nor in `ssh_keys`: {', '.join(others)}"
    cure = Cure.join(". ", [adopt] * (others != limited) + [by_hand] * bool(limited))
    return Finding.warning("other-keys", f"host {access.host}", text, cure)
