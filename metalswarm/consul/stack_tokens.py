"""The tokens with which Docker stacks use their own keys in Consul."""

import re
from collections.abc import Collection
from contextlib import AbstractContextManager

from metalswarm.compose.consul import key_prefix
from metalswarm.consul.api import ConsulApi
from metalswarm.consul.connect import dialable_servers, leader_api
from metalswarm.consul.rotate import observe_certificates
from metalswarm.consul.secrets import ensure_policy, ensure_token, remove_token
from metalswarm.consul.spec import MemberSpec
from metalswarm.context import Context
from metalswarm.errors import ClusterError, HostError
from metalswarm.host.connection import connect
from metalswarm.locks import timeout
from metalswarm.wait import LOOK_SECONDS, Pending, wait_until

_POLICY = "metalswarm-stack-"
_DESCRIPTION = re.compile(r"services of the Docker stack (\S+), by Metalswarm")


def grant_access(ctx: Context, cluster: str, *, stack: str) -> None:
    """Create the token of a stack before its services get it. Its earlier tokens stay valid.

    :raises ClusterError: Consul has no leader.
    """
    spec = MemberSpec.asking(ctx.fleet, cluster)
    secrets, description = spec.secrets(ctx), f"services of the Docker stack {stack}, by Metalswarm"
    # Consul has no rule for the sessions of one token. A lock needs a session.
    rules = f'key_prefix "{key_prefix(stack)}" {{ policy = "write" }}\nsession_prefix "" {{ policy = "write" }}\n'
    token = {
        "AccessorID": secrets.stack_accessor(stack),
        "SecretID": secrets.stack_token(stack),
        "Description": description,
        "Policies": [{"Name": _POLICY + stack}],
    }
    with _open(ctx, spec) as api:
        ensure_policy(api, _POLICY + stack, description, rules)
        ensure_token(api, token)


def revoke_unused(ctx: Context, cluster: str, stacks: Collection[str]) -> None:
    """Delete all tokens except the present ones of these stacks. Keys stay, as volumes do."""
    spec = MemberSpec.asking(ctx.fleet, cluster)
    wanted = {*map(spec.secrets(ctx).stack_accessor, stacks)}
    with _open(ctx, spec) as api:
        for accessor in _read_tokens(api).keys() - wanted:
            remove_token(api, accessor)
        for policy in api.get("acl/policies") or ():
            if (stack := _stack_in(policy["Description"])) and stack not in stacks:
                api.delete(f"acl/policy/{policy['ID']}")


def stacks_with_wrong_tokens(ctx: Context, cluster: str, stacks: Collection[str]) -> list[str]:
    """Return the stacks whose token is missing, or whose revoked token is back, as after a restore of Consul."""
    spec = MemberSpec.asking(ctx.fleet, cluster)
    wanted = {spec.secrets(ctx).stack_accessor(stack): stack for stack in stacks}
    with leader_api(ctx, spec, deadline=ctx.run.deadline(LOOK_SECONDS)) as api:
        return sorted({stack for _, stack in _read_tokens(api).items() ^ wanted.items()})


def _open(ctx: Context, spec: MemberSpec) -> AbstractContextManager[ConsulApi]:
    return leader_api(ctx, spec, deadline=ctx.run.deadline(ctx.fleet.deadlines.consul), starts=True)


def _read_tokens(api: ConsulApi) -> dict[str, str]:
    """Return the stack of each such token, by its accessor ID."""
    tokens = api.get("acl/tokens") or ()
    return {token["AccessorID"]: stack for token in tokens if (stack := _stack_in(token.get("Description") or ""))}


def _stack_in(description: str) -> str:
    return match[1] if (match := _DESCRIPTION.fullmatch(description)) else ""


def await_authority(ctx: Context, cluster: str, stack: str) -> None:
    """Wait for a rotation that the hosts get in the same update. The released services no longer trust the old CA."""
    spec = MemberSpec.asking(ctx.fleet, cluster)

    def read_signer(host: str) -> int | None:
        try:
            ssh = connect(ctx, host, is_quiet=True)
            return observe_certificates(ctx, spec, ssh).leaf
        except HostError:  # it gets its certificate when it returns
            return None

    def failure(seen: str) -> ClusterError:
        return ClusterError(
            f"stack {stack} was not released, because its services would not trust the CA that Consul uses",
            seen=seen,
            next_step="correct what this update has reported about Consul or its CA, and run `pulumi up` again",
        )

    def probe() -> bool | Pending:
        signers = {host: signer for host in dialable_servers(ctx, spec) if (signer := read_signer(host))}
        behind = [host for host, signer in signers.items() if signer < spec.identity.ca]
        seen = f"still on the old CA: {', '.join(behind)}" if behind else "no server has a known certificate"
        if behind and all(ctx.slots.has_failed(host) or ctx.is_settled(host) for host in behind):
            raise failure(seen)
        return Pending(seen) if behind or not signers else True

    deadline = ctx.run.deadline(timeout(ctx, spec.cluster))
    wait_until("Consul's servers use the present CA", probe, deadline=deadline, fail=lambda _, seen: failure(seen))
