"""Resources of the stack, which the engine does not show to a provider."""

from collections.abc import Callable, Iterable
from typing import Any

from metalswarm.errors import SettingsError
from metalswarm.machine.unsaved import UnsavedChange
from metalswarm.rollout.unfinished import Built, Resource
from metalswarm.runtime.command.saved_state import read_revealed_state, read_state
from metalswarm.runtime.provider.process import process
from metalswarm.settings.secrets.saved_secrets import OURS
from metalswarm.settings.spec import OnLeave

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
    ready = (one.get("outputs") or {} for kind, one in _resources(owner, read_state) or () if kind == "HostReady")
    return next((str((one.get("report") or {}).get("arch", "")) for one in ready if one.get("host") == host), "")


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
    if (resources := _resources(owner, read_revealed_state)) is None:
        return Built(None, killed)
    outputs = [(kind, one.get("outputs") or {}) for kind, one in resources if one["type"].startswith(OURS)]
    stored = tuple(Resource(str(props["host"]), kind, props) for kind, props in outputs if "host" in props)
    deployments = {str(props["cluster"]): props for kind, props in outputs if kind == "DockerStacks"}
    stacks = {cluster: tuple(props["stacks"]) for cluster, props in deployments.items()}
    services = {cluster: tuple(props.get("deployed") or ()) for cluster, props in deployments.items()}
    return Built(stored, killed, stacks, services)


def read_stacks_state(owner: str) -> dict[str, tuple[dict[str, Any], dict[str, Any]]]:
    """Return inputs and outputs of `DockerStacks` by cluster id; nothing if the state cannot be read."""
    resources = _resources(owner, read_revealed_state) or ()
    stored = (one for kind, one in resources if kind == "DockerStacks" and one["type"].startswith(OURS))
    return {str(one["inputs"]["cluster"]): (one["inputs"], one.get("outputs") or {}) for one in stored}


def may_reinstall(owner: str) -> bool:
    """Return False if the state shows, even without its passphrase, that no host has `on_destroy: reinstall`."""
    if (resources := _resources(owner, read_state)) is None:
        return True
    powers = (entry.get("outputs") or {} for kind, entry in resources if kind == "Power")
    return any(outputs.get("on_destroy", OnLeave.KEEP) not in (OnLeave.KEEP, OnLeave.OFF) for outputs in powers)


def _members(owner: str) -> frozenset[tuple[str, str]] | None:
    """Return type and cluster id of the resources that make hosts members. None if the state cannot be read."""
    if (resources := _resources(owner, read_state)) is None:
        return None
    return frozenset((kind, str(one["inputs"].get("cluster"))) for kind, one in resources if kind in _MEMBERS)


def _resources(owner: str, read: Callable[[str], dict[str, Any]]) -> list[tuple[str, dict[str, Any]]] | None:
    """Return type and entry of each resource. None if the state cannot be read."""
    try:
        resources = (read(owner)["deployment"] or {}).get("resources") or ()
    except SettingsError:
        return None
    return [(one["type"].rpartition(":")[2], one) for one in resources]
