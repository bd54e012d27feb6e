"""Rules for a state that Pulumi's own commands have changed: `stack rename`, `state move`, `state taint` and others.

Each refusal names a way out that changes no host.
"""

import shlex
from collections.abc import Iterable, Sequence

from metalswarm.cluster.preview import names_in_short
from metalswarm.errors import PlanRefused
from metalswarm.stored.resource import PLAN, StoredResource

_REINSTALL = "To reinstall {host}, which erases its disks, increase `hosts.{host}.generation` in the stack file"
_INSTEAD = {
    **dict.fromkeys(("BootDevice", "Power", "HostReady", "DockerEngine"), _REINSTALL),
    **dict.fromkeys(
        ("ConsulMember", "SwarmNode", "ManagerNode"),
        "To let {host} join anew, move it to a pool with `purpose: ready` for one update",
    ),
    "Hook": "To run the hook again, change its `run`",
    "DockerStacks": "To restart a service, use `docker service update --force`",
    "ClusterIdentity": "To get new keys, increase the numbers in the cluster's `identity`",
}
"""The usual aim of a forced replacement, other than a repair, by the type of the resource."""


def refuse_foreign_resources(stored: Sequence[StoredResource], *, owner: str, stack: str) -> None:
    """Refuse a state with resources that another stack has created. A run would change or delete that stack's hosts.

    :param owner: `project/stack` by which the settings identify this stack.
    :param stack: its present `project/stack`.
    :raises PlanRefused: with the command that has caused it, and the way out.
    """
    if copied := [resource for resource in stored if resource.stack != stack]:
        raise PlanRefused(
            f"the state of {stack} is a copy of the state of {copied[0].stack}; nothing was touched",
            next_step="run `pulumi state remove --all`, which forgets the copy and changes no host. The next update "
            "finds the hosts of this stack again",
        )
    plans = [resource.owner for resource in stored if resource.kind == PLAN]
    if plans and owner not in plans:
        raise other_name(plans[0], owner, stack)
    if moved := [resource for resource in stored if resource.owner not in (owner, stack)]:
        former = moved[0].owner
        raise PlanRefused(
            f"the state has resources of {former}, as after `pulumi state move`; nothing was touched",
            seen=f"resources of {names_in_short(sorted({resource.name for resource in moved}))}",
            next_step=f"run `pulumi state remove --force --target-dependents {_urns(moved)}`, which changes no host. "
            f"The next update of {former} finds these hosts again; to move one, then remove it from its pool there. "
            f"If this stack itself was called {former}, set `{_renamed(former, stack)}` in the stack file instead",
        )


def other_name(known: str, owner: str, stack: str) -> PlanRefused:
    """Describe a stack whose settings give it another identity than its hosts know.

    :param known, owner, stack: `project/stack` in the state, in the settings, and for Pulumi.
    """
    if known == stack:
        return PlanRefused(
            f"`renamed` says that this stack was called {owner}, but its hosts belong to {known}; nothing was touched",
            next_step="remove `renamed` from the stack file",
        )
    return PlanRefused(
        f"this stack was renamed, and its hosts, services and backups know it as {known}; nothing was touched",
        next_step=f"set `{_renamed(known, stack)}` in the stack file. The stack then keeps them, and nothing restarts",
    )


def _renamed(first: str, stack: str) -> str:
    project, _, name = stack.rpartition("/")
    return f"renamed: {{old: {first.removeprefix(f'{project}/')}, new: {name}}}"


def refuse_second_creation(wanted: StoredResource, stored: Sequence[StoredResource]) -> None:
    """Refuse to create a resource that exists. Pulumi would delete the same real thing afterwards, as the old one.

    :raises PlanRefused: the replacement is forced, or the state has the resource under another name.
    """
    existing = [resource for resource in stored if resource.exists]
    if any(resource.urn == wanted.urn for resource in existing):
        raise _forced(wanted, [resource for resource in existing if resource.tainted])
    for resource in existing:
        if wanted.subject and resource.subject == wanted.subject and resource.name != wanted.name:
            raise PlanRefused(
                f"the state has {wanted.kind} {wanted.name} under the name {resource.name}, as after "
                "`pulumi state rename`; nothing was touched",
                next_step=f"run `pulumi state rename {_urns([resource])} {shlex.quote(wanted.name)}`",
            )


def _forced(wanted: StoredResource, tainted: Sequence[StoredResource]) -> PlanRefused:
    repair = (
        f"run `pulumi state untaint {_urns(tainted)}`, then `pulumi up --refresh`"
        if tainted
        else "run `pulumi up --refresh` without the request for a replacement"
    )
    instead = _INSTEAD.get(wanted.kind, "").format(host=wanted.inputs.get("host"))
    return PlanRefused(
        f"{wanted.kind} {wanted.name} cannot be replaced by force, because the old and the new resource would be the "
        "same thing; it was not touched",
        seen="`pulumi state taint` has marked resources" if tainted else "`--replace`, or a resource option like it",
        next_step=". ".join(
            filter(None, [f"{repair}, which repairs whatever differs from the configuration", instead])
        ),
    )


def _urns(resources: Iterable[StoredResource]) -> str:
    return shlex.join(dict.fromkeys(resource.urn for resource in resources))
