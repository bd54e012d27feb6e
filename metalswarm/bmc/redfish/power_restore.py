"""Power restore policy (DSP0268, `PowerRestorePolicy` of a ComputerSystem)."""

from collections.abc import Mapping, Sequence
from typing import Any, Protocol

from metalswarm.bmc.errors import failure, other_policy
from metalswarm.bmc.redfish.auth import describe
from metalswarm.bmc.redfish.changes import store
from metalswarm.bmc.redfish.connection import RedfishConnection, patch
from metalswarm.errors import BmcError, BmcFault
from metalswarm.settings.spec import PowerRestore

POLICY = "PowerRestorePolicy"

_WORDS = {PowerRestore.OFF: "AlwaysOff", PowerRestore.PREVIOUS: "LastState", PowerRestore.ON: "AlwaysOn"}
_POLICIES = {word: policy for policy, word in _WORDS.items()}
_ALLOWABLE = f"{POLICY}@Redfish.AllowableValues"


class _Policy(Protocol):
    def read_policy(self) -> tuple[Mapping[str, Any], str, str]:
        """Return the resource that accepts a change of the policy, its path, and its ETag."""


def decode_policy(resource: Mapping[str, Any]) -> PowerRestore | None:
    """Decode the policy. None for a value that the standard does not have."""
    return _POLICIES.get(str(resource.get(POLICY)))


def read_restore(bmc: _Policy, connection: RedfishConnection) -> PowerRestore | None:
    """Read the policy. None if the BMC's value is unknown.

    :raises BmcError: COMMAND: the BMC has no policy.
    """
    resource, path, _ = bmc.read_policy()
    if resource.get(POLICY) is None:
        raise failure(
            connection.address,
            BmcFault.COMMAND,
            "does not support setting the power restore policy over Redfish",
            tried=[f"read {path}"],
            seen=f"no {POLICY}",
            next_step=other_policy(connection.address),
        )
    return decode_policy(resource)


def set_restore(bmc: _Policy, connection: RedfishConnection, policy: PowerRestore) -> None:
    """Set the power restore policy and read it back. Some BMCs need a second attempt.

    :raises BmcError: COMMAND: refused or not supported. NOT_APPLIED: the BMC reports another policy.
    """
    tried: list[str] = []
    seen, answer = store(
        connection,
        "power restore policy",
        policy,
        look=lambda: read_restore(bmc, connection),
        fits=lambda shown: shown is policy,
        write=lambda: patch(connection, "power restore policy", lambda: _written(bmc, connection, policy), tried),
        tried=tried,
    )
    if seen is policy:
        return
    if answer is not None and not answer.ok:
        raise _refused(connection, policy, describe(answer), tried, answer.status)
    raise failure(
        connection.address,
        BmcFault.NOT_APPLIED,
        f"power restore policy is not {policy}",
        tried=tried,
        seen=f"power restore policy {seen or 'unknown'}",
        next_step=other_policy(connection.address),
    )


def _written(bmc: _Policy, connection: RedfishConnection, policy: PowerRestore) -> tuple[Mapping[str, Any], str, str]:
    resource, path, tag = bmc.read_policy()
    offered = resource.get(_ALLOWABLE)
    if isinstance(offered, list) and offered and _WORDS[policy] not in offered:
        known = ", ".join(_POLICIES.get(str(word), str(word)) for word in offered)
        supported = [_POLICIES[word] for word in offered if word in _POLICIES]
        raise _refused(connection, policy, f"supported: {known}", supported=supported)
    return {POLICY: _WORDS[policy]}, path, tag


def _refused(
    connection: RedfishConnection,
    policy: PowerRestore,
    seen: str,
    tried: list[str] | None = None,
    code: int | None = None,
    supported: Sequence[PowerRestore] = (),
) -> BmcError:
    return failure(
        connection.address,
        BmcFault.COMMAND,
        f"refuses the power restore policy {policy}",
        tried=tried or (),
        seen=seen,
        code=code,
        next_step=other_policy(connection.address, supported),
    )
