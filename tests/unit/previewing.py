"""A preview without an engine: the real components and providers, asked in the order in which the engine asks them."""

from collections.abc import Collection
from dataclasses import dataclass
from typing import Any

from pulumi.output import Unknown

from metalswarm.features.plan import revision_outputs
from metalswarm.machine.spec import MachineSpec
from metalswarm.providers.boot_device import BootDeviceProvider
from metalswarm.providers.boot_service import BootServiceProvider
from metalswarm.providers.cluster_identity import ClusterIdentityProvider
from metalswarm.providers.consul_member import ConsulMemberProvider
from metalswarm.providers.docker_engine import DockerEngineProvider
from metalswarm.providers.fleet_plan import FleetPlanProvider
from metalswarm.providers.formed import ConsulFormedProvider, RingFormedProvider, SwarmFormedProvider
from metalswarm.providers.hook import HookProvider
from metalswarm.providers.host_ready import HostReadyProvider
from metalswarm.providers.manager_node import ManagerNodeProvider
from metalswarm.providers.power import PowerProvider
from metalswarm.providers.rebalance import RebalanceProvider
from metalswarm.providers.resource import HostResource
from metalswarm.providers.swarm_node import SwarmNodeProvider
from metalswarm.runtime.provider import preview
from metalswarm.runtime.provider.process import process
from metalswarm.settings.codec import decode
from metalswarm.settings.spec import Fleet
from tests.unit.components.registration import Registered, register
from tests.unit.providers.wire import arriving

# In the order of their dependencies.
PROVIDERS: dict[str, HostResource] = {
    each.__name__.removesuffix("Provider"): each()
    for each in (
        FleetPlanProvider,
        ClusterIdentityProvider,
        BootServiceProvider,
        BootDeviceProvider,
        PowerProvider,
        HostReadyProvider,
        ConsulFormedProvider,
        ConsulMemberProvider,
        DockerEngineProvider,
        SwarmFormedProvider,
        SwarmNodeProvider,
        RingFormedProvider,
        ManagerNodeProvider,
        RebalanceProvider,
        HookProvider,
    )
}


@dataclass(frozen=True)
class Preview:
    """What a preview shows.

    :ivar lines: of its summary.
    :ivar hosts: those with a resource that the engine would create, change or delete.
    """

    lines: tuple[str, ...]
    hosts: frozenset[str]


def preview_of(
    old: Fleet | None,
    new: Fleet,
    *,
    installed: dict[str, int] | None = None,
    unfinished: Collection[str] = (),
    inputs: dict[str, dict[str, Any]] | None = None,
) -> Preview:
    """Preview an update of the settings from `old` to `new`.

    :param installed: generation of a host's system, where it differs from the old settings.
    :param unfinished: hosts whose installation failed in the last update.
    :param inputs: other values of inputs than the new settings give, by resource.
    """
    before = dict(registered(old)) if old else {}
    for name in [name for name in before if _host(name) in unfinished]:
        if name.split()[0] not in ("BootDevice", "Power"):
            del before[name]
    after = registered(new)
    process.preview = preview.Preview()
    replaced: set[str] = set()
    hosts = {_host(name) for name in before.keys() - after.keys()}
    for kind, provider in PROVIDERS.items():
        for name in sorted(name for name in after if name.split()[0] == kind):
            news, host = arriving({**after[name].inputs, **(inputs or {}).get(name, {})}), _host(name)
            for key, sources in after[name].edges.items():
                if replaced & set(sources) or not set(sources) <= before.keys():
                    news[key] = Unknown()
            if name not in before:
                provider.check({}, news)
                replaced.add(name)
                hosts.add(host)
                continue
            olds = arriving(before[name].inputs)
            checked = arriving(provider.check(olds, news).inputs)
            if kind == "FleetPlan":
                olds = arriving(provider.check({}, olds).inputs)
                checked = arriving(provider.check(olds, news).inputs)
            id_ = f"{host}/{decode(MachineSpec, olds).incarnation}" if kind == "BootDevice" else name
            found = provider.diff(id_, {**olds, **_outputs(kind, olds, installed or {})}, checked)
            if found.changes:
                hosts.add(host)
            if found.replaces:
                replaced.add(name)
    return Preview(process.preview.report().lines, frozenset(hosts & ({*new.hosts} | ({*old.hosts} if old else set()))))


def _host(name: str) -> str:
    return name.split()[1].partition(".")[0]


def registered(fleet: Fleet) -> dict[str, Registered]:
    """Return the resources that the settings ask for, without components."""
    return {name: resource for name, resource in register(fleet).items() if resource.custom}


def _outputs(kind: str, inputs: dict[str, Any], installed: dict[str, int]) -> dict[str, Any]:
    """Return the outputs of a resource that is as wanted."""
    if kind == "BootDevice":
        generation = inputs.get("generation", 0.0) if inputs.get("power", "on") == "on" else 0.0
        system = (inputs.get("install") or {}).get("system", "")
        made = {"device": inputs.get("boot_device", "default"), "installed": installed.get(inputs["host"], generation)}
        return {**made, "system": system}
    if kind == "DockerEngine":
        version = inputs.get("version", "26.1").rstrip("*")
        return {"engine_version": f"{version}+dfsg1", "refuses_hosts": True, **revision_outputs(kind, inputs)}
    if kind == "HostReady":
        return revision_outputs(kind, inputs)
    if kind == "DockerStacks":
        return {"marked": True}
    if kind == "SwarmNode":
        return {"node_id": f"id-{inputs['host']}", "membership": "member"}
    return {"state": inputs.get("power", "on")} if kind == "Power" else {}
