"""ACL tokens, the gossip keyring, and reloads of Consul agents.

Token IDs are derived from the seed, so creating a token twice gives the same token.
"""

import json
import re
from collections.abc import Callable, Iterable
from typing import Any

from metalswarm.advice import continue_or_read_log
from metalswarm.consul import spec as paths
from metalswarm.consul.api import UNKNOWN_TOKEN, ConsulApi, ConsulRefused, ConsulSilent, await_consul, open_api
from metalswarm.consul.keys import AgentKeys
from metalswarm.consul.plan import Keyring, KeyringVerb, keyring_step
from metalswarm.consul.register import render_swarm_policy
from metalswarm.consul.spec import MemberSpec
from metalswarm.pki.secrets import ClusterSecrets
from metalswarm.settings.secrets.seeds import describe_number
from metalswarm.settings.validate import known_names
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Deadline, Pending, wait_until

# Consul's built-in policy, the same in every datacenter.
_GLOBAL_MANAGEMENT = "00000000-0000-0000-0000-000000000001"

USER_POLICY = "metalswarm-user"
"""Policy for people: everything but tokens, policies, the gossip key and the entries of Metalswarm."""

_USER_RULES = """\
agent_prefix "" { policy = "read" }
event_prefix "" { policy = "write" }
key_prefix "" { policy = "write" }
key_prefix "docker-swarm/" { policy = "read" }
key_prefix "metalswarm/" { policy = "read" }
node_prefix "" { policy = "read" }
operator = "read"
query_prefix "" { policy = "write" }
service_prefix "" { policy = "write" }
service "docker-swarm" { policy = "read" }
session_prefix "" { policy = "write" }
"""


def ensure_tokens(api: ConsulApi, spec: MemberSpec, secrets: ClusterSecrets) -> bool:
    """Create or correct the host's agent token and registration token. Return True if one of them changed.

    :param api: opened with the management token.
    """
    node = [{"NodeName": spec.host, "Datacenter": spec.datacenter}]
    use = f"registration of the swarm node {spec.host}"
    ensure_policy(api, _policy_name(spec, secrets), use, render_swarm_policy(spec))
    agent = {
        "AccessorID": secrets.agent_accessor(spec.host),
        "SecretID": secrets.agent_token(spec.host),
        "Description": f"Consul agent on {spec.host}",
        "NodeIdentities": node,
    }
    swarm = {
        "AccessorID": secrets.swarm_accessor(spec.host),
        "SecretID": secrets.swarm_token(spec.host),
        "Description": use,
        "Policies": [{"Name": _policy_name(spec, secrets)}],
    }
    return ensure_token(api, agent) | ensure_token(api, swarm)


def has_agent_token(api: ConsulApi, spec: MemberSpec, secrets: ClusterSecrets) -> bool:
    """Return False for a host that Consul has removed."""
    return _token(api, secrets.agent_accessor(spec.host)) is not None


def create_user_token(api: ConsulApi, policy: str, owner: str, *, hours: int) -> str:
    """Create a token for a person, and return its secret ID. Consul deletes the token after `hours`.

    :param api: opened with the management token.
    :param policy: name of an existing policy, or :data:`USER_POLICY`.
    :param owner: the person, for the token's description.
    :raises InputError: there is no such policy.
    """
    if policy == USER_POLICY:
        ensure_policy(api, policy, "people, by `metalswarm consul`", _USER_RULES)
    else:
        known_names("--policy", [policy], [str(each["Name"]) for each in api.get("acl/policies")], "policy in Consul")
    body = {"Description": owner, "Policies": [{"Name": policy}], "ExpirationTTL": f"{hours}h"}
    return str(api.put("acl/token", body)["SecretID"])


def remove_user_tokens(api: ConsulApi, tokens: Iterable[dict[str, Any]], stack: str) -> None:
    """Delete those of the tokens that `metalswarm consul` has made.

    :param stack: `project/stack`, the end of their description.
    """
    for token in tokens:
        if token.get("ExpirationTime") and str(token.get("Description")).endswith(f" of {stack}"):
            remove_token(api, token["AccessorID"])


def remove_token(api: ConsulApi, accessor: str) -> None:
    try:
        api.delete(f"acl/token/{accessor}")
    except ConsulRefused:
        # It may have expired, or the update of another host was faster.
        if _token(api, accessor) is not None:
            raise


def ensure_management(api: ConsulApi, cluster: str, secrets: ClusterSecrets, number: int) -> bool:
    """Create the wanted management token with the previous one. Return True if it was created.

    :param number: its rotation number, for the description.
    """
    if holder(api, secrets.management_token) is not None:
        return False
    api.put(
        "acl/token",
        {
            "AccessorID": secrets.management_accessor,
            "SecretID": secrets.management_token,
            "Description": f"management of {cluster}, rotation {describe_number(number)}",
            "Policies": [{"ID": _GLOBAL_MANAGEMENT}],
        },
    )
    return True


def holder(api: ConsulApi, token: str) -> str | None:
    """Return the accessor ID of a token, or None if the token does not exist.

    :param token: secret ID.
    """
    try:
        return str(api.with_token(token).get("acl/token/self")["AccessorID"])
    except ConsulRefused as refused:
        if _is_unknown(refused):
            return None
        raise


def remove_tokens(api: ConsulApi, spec: MemberSpec, secrets: ClusterSecrets) -> None:
    """Delete the host's tokens and policy. Succeeds if they do not exist."""
    for accessor in (secrets.agent_accessor(spec.host), secrets.swarm_accessor(spec.host)):
        if _token(api, accessor) is not None:
            remove_token(api, accessor)
    policy = api.get(f"acl/policy/name/{_policy_name(spec, secrets)}")
    if policy is not None:
        api.delete(f"acl/policy/{policy['ID']}")


def _policy_name(spec: MemberSpec, secrets: ClusterSecrets) -> str:
    # Not the host name, because policy names allow no dots. The accessor ID is unique and no secret.
    return f"swarm-node-{secrets.swarm_accessor(spec.host)}"


def ensure_policy(api: ConsulApi, name: str, description: str, rules: str) -> None:
    wanted = {"Name": name, "Description": description, "Rules": rules}
    seen = api.get(f"acl/policy/name/{name}")
    if seen is None:
        api.put("acl/policy", wanted)
    elif any(seen.get(field) != value for field, value in wanted.items()):
        api.put(f"acl/policy/{seen['ID']}", {"ID": seen["ID"], **wanted})


def ensure_token(api: ConsulApi, wanted: dict[str, Any]) -> bool:
    seen = _token(api, wanted["AccessorID"])
    if seen is None:
        api.put("acl/token", wanted)
        return True
    if _same(seen, wanted):
        return False
    api.put(f"acl/token/{wanted['AccessorID']}", wanted)
    return True


def _same(seen: dict[str, Any], wanted: dict[str, Any]) -> bool:
    names = {policy["Name"] for policy in seen.get("Policies") or []}
    return (
        seen.get("Description") == wanted["Description"]
        and names == {policy["Name"] for policy in wanted.get("Policies", [])}
        and (seen.get("NodeIdentities") or []) == wanted.get("NodeIdentities", [])
    )


def _token(api: ConsulApi, accessor: str) -> dict[str, Any] | None:
    try:
        seen: dict[str, Any] | None = api.get(f"acl/token/{accessor}")
    except ConsulRefused as refused:
        if _is_unknown(refused):
            return None
        raise
    return seen


def _is_unknown(refused: ConsulRefused) -> bool:
    return refused.status == 403 and UNKNOWN_TOKEN in (refused.seen or "")


_DOING = {
    KeyringVerb.INSTALL: "installing the new key",
    KeyringVerb.USE: "activating the new key",
    KeyringVerb.REMOVE: "removing the old key",
}


def rotate_gossip(api: ConsulApi, key: str, *, host: str, deadline: Deadline) -> None:
    """Replace the gossip key on every member that gossip sees. Each step waits for all members.

    :param host: host that waits, for messages.
    :raises ClusterError: a member did not confirm in time. Both keys then work, and the next run continues.
    Source: Consul 1.15 API, operator/keyring.
    """
    acts: dict[KeyringVerb, Callable[[dict[str, str]], Any]] = {
        KeyringVerb.INSTALL: lambda body: api.post("operator/keyring", body),
        KeyringVerb.USE: lambda body: api.put("operator/keyring", body),
        KeyringVerb.REMOVE: lambda body: api.delete("operator/keyring", body),
    }

    def probe() -> bool | Pending:
        step = keyring_step(key, read_keyring(api))
        if step is None:
            return True
        acts[step.verb]({"Key": step.key})
        return Pending(_DOING[step.verb])

    what = "every Consul member has only the new gossip key"
    next_step = f"{continue_or_read_log(paths.UNIT, host)}. Until then both keys work"
    await_consul(what, probe, deadline, host=host, next_step=next_step, interval=0.3)


def read_keyring(api: ConsulApi) -> Keyring:
    """Return the keyrings of all members that gossip sees."""
    rings = [ring for ring in api.get("operator/keyring") or [] if not ring.get("WAN")]
    # Only one ring, because Consul's free edition has no network segments.
    ring = rings[0] if rings else {}
    return Keyring(int(ring.get("NumNodes") or 0), ring.get("Keys") or {}, ring.get("PrimaryKeys") or {})


def is_stale(content: bytes | None, key: str) -> bool:
    """Return True if this keyring file has any other key than `key`."""
    if content is None:
        return False
    try:
        return bool(json.loads(content) != [key])
    except ValueError:
        return True


def has_stale_keyring(ssh: Ssh, key: str) -> bool:
    return is_stale(ssh.read(paths.KEYRING), key)


def discard_stale_keyring(ssh: Ssh, key: str) -> bool:
    """Delete an outdated keyring file. Return True if it was deleted.

    The agent then uses the key of its configuration, which Serf reads only if there is no keyring file.
    """
    return has_stale_keyring(ssh, key) and ssh.remove(paths.KEYRING)


def _has_lost_policy(refusal: str) -> bool:
    """Return True if a client knows the management token, but not its policy.

    After one failed request for a policy, it treats that policy as missing until it restarts.
    Source: Consul 1.15, agent/consul/acl.go: collectPoliciesForIdentity.
    """
    return bool(re.search(r"AccessorID '(?!0{8}-)[0-9a-f-]{36}' lacks permission 'agent:write'", refusal))


def reload_agent(ssh: Ssh, keys: AgentKeys, *, deadline: Deadline) -> None:
    """Reload the agent and wait for its confirmation.

    :raises ClusterError: no confirmation in time.
    """

    def probe() -> bool | Pending:
        try:
            with open_api(ssh, keys) as api:
                api.put("agent/reload")
        except (ConsulRefused, ConsulSilent) as failed:
            # An agent with outdated secrets cannot check our token, and an expired certificate is not trusted. In both
            # cases the reload goes through systemd.
            if isinstance(failed, ConsulSilent) and "CERTIFICATE_VERIFY_FAILED" not in (failed.seen or ""):
                raise
            verb = "restart" if _has_lost_policy(failed.seen or "") else "reload"
            if verb == "restart":
                deadline.run.progress(f"{ssh.access.host}: restarting Consul, which has cached a failed ACL request")
            ssh.run(["systemctl", verb, "--", paths.UNIT], check=False)
            return Pending(failed.seen or failed.what)
        return True

    wait_until(
        "the agent has reloaded its secrets",
        probe,
        deadline=deadline,
        next_step=continue_or_read_log(paths.UNIT, ssh.access.host),
        host=ssh.access.host,
        passing=(ConsulSilent,),
    )
