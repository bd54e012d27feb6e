"""Resources of the stack, which the engine does not show to a provider."""

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from metalswarm.errors import SettingsError
from metalswarm.rollout.unfinished import Built, Resource
from metalswarm.runtime.command.saved_state import load_revealed_state, load_state
from metalswarm.runtime.provider.process import process
from metalswarm.settings.spec import OnLeave
from metalswarm.stored.journal import UnsavedChange
from metalswarm.stored.state import State

_MEMBERS = ("ConsulMember", "SwarmNode")


def find_empty(owner: str, clusters: Iterable[str]) -> frozenset[str]:
    """Return the ids of the clusters that no host had joined before this run.

    Return none of them if the state cannot be read or is incomplete.

    :param owner: `project/stack`.
    """
    members = None if process.unsaved.earlier(owner) else _members(owner)
    return frozenset() if members is None else frozenset(clusters) - {cluster for _, cluster in members}


def has_swarm(owner: str, cluster: str) -> bool:
    """Return False if a cluster is known to have no swarm to lose: none was formed, or its deletion has begun.

    :param cluster: its id.
    """
    killed = process.unsaved.earlier(owner).values()
    if nodes := [one for one in killed if one.kind == "SwarmNode" and one.props.get("cluster") == cluster]:
        return not any(one.operation == "delete" for one in nodes)
    members = _members(owner)
    return members is None or ("SwarmNode", cluster) in members


def read_architecture(owner: str, host: str) -> str:
    """Return the CPU of a host's system, as `uname -m` names it. Empty if the state does not tell."""
    ready = (_readable(owner, load_state) or State()).host_outputs("HostReady", host)
    return str((ready.get("report") or {}).get("arch", ""))


def read_built(owner: str) -> Built:
    """Return the resources of all hosts. In a preview, the engine does not mention those that it will delete."""
    if not process.has_registered():
        # No resource has passed on the configuration, which locates and decrypts the journal.
        return Built()
    built = read_resources(owner, process.unsaved.earlier(owner).values())
    if built.stored is None:
        process.warn("the state cannot be read, so this preview may omit removals that an earlier update has left")
    return built


def read_resources(owner: str, journal: Iterable[UnsavedChange]) -> Built:
    """Return the resources in the state and in the journal of killed runs. A program can call this too."""
    killed = tuple(
        Resource(change.host, change.kind, change.props, change.operation, change.ended)
        for change in journal
        if change.host
    )
    if (state := _readable(owner, load_revealed_state)) is None:
        return Built(None, killed)
    outputs = [(resource.kind, resource.outputs) for resource in state.ours]
    stored = tuple(Resource(str(props["host"]), kind, props) for kind, props in outputs if "host" in props)
    deployments = {str(props["cluster"]): props for kind, props in outputs if kind == "DockerStacks"}
    stacks = {cluster: tuple(props["stacks"]) for cluster, props in deployments.items()}
    services = {cluster: tuple(props.get("deployed") or ()) for cluster, props in deployments.items()}
    return Built(stored, killed, stacks, services)


def read_stacks_state(owner: str) -> dict[str, tuple[Mapping[str, Any], Mapping[str, Any]]]:
    """Return inputs and outputs of `DockerStacks` by cluster id; nothing if the state cannot be read."""
    stored = (_readable(owner, load_revealed_state) or State()).of_kind("DockerStacks")
    return {str(stacks.inputs["cluster"]): (stacks.inputs, stacks.outputs) for stacks in stored}


def may_reinstall(owner: str) -> bool:
    """Return False if the state shows, even without its passphrase, that no host has `on_destroy: reinstall`."""
    if (state := _readable(owner, load_state)) is None:
        return True
    powers = (power.outputs for power in state.of_kind("Power"))
    return any(outputs.get("on_destroy", OnLeave.KEEP) not in (OnLeave.KEEP, OnLeave.OFF) for outputs in powers)


def _members(owner: str) -> frozenset[tuple[str, str]] | None:
    """Return type and cluster id of the resources that make hosts members. None if the state cannot be read."""
    if (state := _readable(owner, load_state)) is None:
        return None
    return frozenset((member.kind, str(member.inputs.get("cluster"))) for member in state.of_kind(*_MEMBERS))


def _readable(owner: str, load: Callable[[str], State]) -> State | None:
    """Return None if the state cannot be read."""
    try:
        return load(owner)
    except SettingsError:
        return None
