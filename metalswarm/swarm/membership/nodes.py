"""Changes of a node in the managers' list. Each function waits until the change is visible."""

from collections.abc import Callable, Mapping
from typing import Any

from metalswarm.advice import on_host, restart_docker
from metalswarm.cluster.quorum import may_remove
from metalswarm.docker.api import DockerApi, EngineRefused, EngineSilent, EngineUnready
from metalswarm.errors import ClusterError
from metalswarm.model.labels import VOLUME_LABEL
from metalswarm.model.node import Node, Role
from metalswarm.swarm.state import View, observe_view
from metalswarm.swarm.tasks.jobs import retire_before_removal, retire_before_update
from metalswarm.wait import Deadline, Pending, wait_until


def _patiently[T](probe: Callable[[], T | Pending]) -> Callable[[], T | Pending]:
    """Let a probe outlast a leader election, during which the managers refuse every call.

    The error of a manager that has been demoted is raised, so that the caller asks another one.
    """

    def ask() -> T | Pending:
        try:
            return probe()
        except (EngineSilent, EngineUnready) as error:
            if isinstance(error, EngineUnready) and error.is_no_manager:
                raise
            return Pending(str(error).replace("\n", " "))

    return ask


def set_availability(api: DockerApi, node: str, availability: str, *, deadline: Deadline, host: str) -> None:
    """Set the node's availability: active, pause or drain."""
    change(api, node, {"Availability": availability}, deadline=deadline, host=host)


def ask_role(api: DockerApi, node: str, role: Role, *, deadline: Deadline, host: str) -> None:
    """Request a role without waiting for the node to take it."""
    change(api, node, {"Role": role.value}, deadline=deadline, host=host)


def demote(api: DockerApi, view: View, node: str, *, deadline: Deadline, host: str) -> None:
    """Demote a manager, alive or dead, and wait until it is out of Raft. Its engine may learn of it later.

    :param view: current node list, used to check the quorum again.
    :raises ClusterError: the other managers would have no majority.
    """
    if not may_remove(view.managers, view.reachable, (node,)):
        silent = [other.name for other in view.nodes if other.voter and not other.reachable]
        raise ClusterError(
            "its demotion would lose the quorum",
            host=host,
            seen=f"{len(view.reachable)} of {len(view.managers)} managers reachable",
            next_step=f"run `pulumi up --refresh`, which starts {', '.join(silent)} again",
        )
    ask_role(api, node, Role.WORKER, deadline=deadline, host=host)
    await_node(
        api,
        node,
        "has left Raft",
        lambda found: "it is still a voter" if found.voter else None,
        deadline=deadline,
        host=host,
    )


def await_node(
    api: DockerApi,
    node: str,
    what: str,
    missing: Callable[[Node], str | None],
    *,
    deadline: Deadline,
    host: str,
    next_step: str = "",
) -> Node:
    """Wait until a node is listed and `missing` returns None.

    :param missing: returns the unmet condition, or None.
    :param next_step: default: restart the host's engine.
    """

    def probe() -> Node | Pending:
        found = api.node(node)
        if found is None:
            return Pending(f"not listed by the manager {api.host}")
        lacks = missing(found)
        return Pending(lacks) if lacks else found

    return wait_until(
        what,
        _patiently(probe),
        deadline=deadline,
        fail=lambda late, seen: ClusterError(late, seen=f"{node}: {seen}", next_step=next_step or restart_docker(host)),
        host=host,
    )


def await_down(api: DockerApi, node: str, *, deadline: Deadline, host: str, next_step: str) -> None:
    """Wait until the managers report a node as down, or no longer list it.

    :param next_step: advice if the node still answers them at the deadline.
    """
    alive = False

    def probe() -> bool | Pending:
        nonlocal alive
        alive = False
        found = api.node(node)
        if found is None or found.down:
            return True
        alive = found.ready
        return Pending(f"it is {found.state} at {found.address}")

    def fail(late: str, seen: str) -> ClusterError:
        again = "run the same command again: after each leader election, Swarm takes up to 33 s to report a dead node"
        return ClusterError(late, seen=f"{node}: {seen}", next_step=next_step if alive else again)

    wait_until(f"node {node} is down", _patiently(probe), deadline=deadline, fail=fail, host=host)


def remove(api: DockerApi, node: str, *, deadline: Deadline, host: str) -> None:
    """Remove a stopped node from the managers' list. Succeeds if it is not listed."""
    if api.node(node) is None:
        return

    def probe() -> bool | Pending:
        found = api.node(node)
        if found is not None and found.voter:
            return Pending("it is still a voter")
        retire_before_removal(api, node)
        api.node_remove(node, force=True)
        return True

    wait_until(
        f"node {node} is removed from the managers' list",
        _patiently(probe),
        deadline=deadline,
        next_step=f"run {on_host(api.host, f'docker node rm --force {node}')}",
        host=host,
    )


def prune(api: DockerApi, node: str, *, left: bool = False, deadline: Deadline, host: str) -> None:
    """Remove the old entry of a reinstalled host from the managers' list, after the managers report it as down.

    :param left: the old engine confirmed that it left. The managers need a few seconds to notice.
    :raises ClusterError: not down in time, so another machine may use this host name.
    """
    if not left:
        await_down(
            api,
            node,
            deadline=deadline,
            host=host,
            next_step=f"rename the other machine with the host name {host}, at the address above: names must be unique",
        )
    found = api.node(node)
    if found is None:
        return
    # A node without a vote can be removed, not demoted (swarmkit, manager/controlapi/node.go).
    if found.voter:
        demote(api, observe_view(api), node, deadline=deadline, host=host)
    remove(api, node, deadline=deadline, host=host)


def _changed(found: Node, wanted: Mapping[str, Any]) -> dict[str, Any]:
    """Return the new spec with the present labels of volumes, because one may have moved since the caller looked."""
    labels = {
        key: value for key, value in wanted.get("Labels", found.labels).items() if not key.startswith(VOLUME_LABEL)
    }
    labels |= {key: value for key, value in found.labels.items() if key.startswith(VOLUME_LABEL)}
    return {**found.spec, **wanted, "Labels": labels}


def rewrite(api: DockerApi, node: str, *, deadline: Deadline, host: str) -> None:
    """Write a node's spec unchanged, to test that Raft accepts a write."""
    change(api, node, {}, deadline=deadline, host=host)


def change(api: DockerApi, node: str, wanted: Mapping[str, Any], *, deadline: Deadline, host: str) -> None:
    """Change some fields of a node's spec, but no labels of volumes. Repeat if another client changed the node too.

    :param wanted: without any field, the spec is written as it is.
    """

    def as_wanted(spec: Mapping[str, Any]) -> bool:
        return all(spec.get(key) == value or (not value and not spec.get(key)) for key, value in wanted.items())

    def probe() -> bool | Pending:
        found = api.node(node)
        if found is None:
            return Pending("not listed")
        if wanted and as_wanted(found.spec):
            return True
        try:
            spec = _changed(found, wanted)
            retire_before_update(api, node, spec)
            api.node_update(found, spec)
        except EngineRefused as error:
            if error.is_outdated:
                return Pending("the node was changed at the same time")
            raise
        return True

    wait_until(
        f"node {node} has its new {', '.join(wanted).lower()}" if wanted else "the swarm accepts a write",
        _patiently(probe),
        deadline=deadline,
        next_step="run `pulumi up --refresh`, which reads the swarm again",
        host=host,
    )
