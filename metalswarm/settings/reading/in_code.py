"""Settings that the program gives in place of the stack file."""

from collections import Counter
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from metalswarm.errors import SettingsError
from metalswarm.settings.problems import Problems
from metalswarm.settings.reading.parse import merge, with_includes

COMPONENT_TYPE = "metalswarm:program:"
"""Beginning of the type of a DockerHost, ConsulCluster, SwarmCluster or StackEngine that a program creates."""


def gives_hosts(document: Any, root: Path) -> bool:
    """Return True if the settings of the stack name its hosts. Otherwise its program can do that.

    :param document: the value of `metalswarm:fleet`, valid or not; None for a stack without one.
    :param root: the project's folder, where included files are.
    """
    if isinstance(document, Mapping):
        return "inventory" in with_includes(document, root, Problems())
    return document is not None


def swarm_document(
    name: str,
    hosts: Mapping[str, Any],
    pools: Mapping[str, Mapping[str, Any]] | None,
    cluster: Mapping[str, Any],
    *,
    protected: bool,
) -> dict[str, Any]:
    """Return one swarm as a fleet document.

    :param hosts: entries of an inventory file.
    :param pools: without `cluster`; None puts all hosts into one pool.
    :param cluster: entry of `clusters`.
    :param protected: refuse the removal of each host.
    """
    pools = {name: {"hosts": [*hosts]}} if pools is None else pools
    defaults = {"bmc": {"credentials": "default"}}
    if protected:
        hosts = {host: {**entry, "protected": True} for host, entry in hosts.items()}
    return {
        "inventory": [{"defaults": defaults, "hosts": hosts}],
        "clusters": {name: cluster},
        "pools": {pool: {**one, "cluster": name} for pool, one in pools.items()},
    }


def whole_document(stack: Mapping[str, Any] | None, swarms: Iterable[Mapping[str, Any]]) -> dict[str, Any]:
    """Return the fleet document of a program.

    :param stack: the value of `metalswarm:fleet`, for what concerns all swarms.
    :raises SettingsError: two swarms have the same name, or a pool of the same name.
    """
    whole: dict[str, Any] = {"inventory": []}
    swarms = list(swarms)
    names = Counter(name for one in swarms for name in one["clusters"])
    if twice := [name for name, times in names.items() if times > 1]:
        raise SettingsError([f"clusters.{name}: is defined twice; allowed: each swarm once" for name in twice])
    for one in (stack or {}, *swarms):
        if twice := sorted(whole.get("pools", {}).keys() & one.get("pools", {}).keys()):
            raise SettingsError([f"pools.{name}: is in two swarms; allowed: each pool once" for name in twice])
        whole = merge(whole, {**one, "inventory": [*whole["inventory"], *one.get("inventory", ())]})
    return whole
