"""Settings and services of the last update, read from the stack's state."""

import json
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

from metalswarm.deployment.record import stack_of
from metalswarm.settings.codec import plain_values
from metalswarm.settings.spec import Fleet, HostFacts, HostSpec
from metalswarm.settings.validate import natural
from metalswarm.stored.resource import StoredResource
from metalswarm.stored.state import State

# A changed role of a host is a difference of the host.
_MEMBERS = ("managers", "workers", "consul_servers", "container_managers")
_STACKS = ("stacks", "workloads", "safe_updates")


def compared_fleet(files: Fleet, state: State) -> tuple[Fleet, str]:
    """Return the settings to compare the hosts with, and a line for the operator; empty if nothing has changed.

    :param files: settings from the files.
    """
    fleet = state.fleet
    if fleet is None:
        return files, "this stack has no update yet, so the hosts are compared with the configuration files"
    changed = list(_differences(plain_values(fleet), plain_values(files)))
    if not changed:
        return files, ""
    hosts = {name: _contacted(host, files.facts(name)) for name, host in fleet.hosts.items()}
    return (
        replace(fleet, hosts=hosts, folder=files.folder),
        f"the configuration differs from the last update ({'; '.join(changed)}), so hosts and services are compared "
        "with that update. `pulumi preview` shows what the next one changes",
    )


def _contacted(host: HostSpec, facts: HostFacts | None) -> HostSpec:
    """Return a host of the last update, contacted as the inventory says now: a hold or another login counts at once.

    The host gets a new address only in an update.
    """
    if facts is None:
        return host
    last = host.access.routed_as(facts.access)
    access = replace(facts.access, address=last.address, outer=last.outer, port=last.port, ssh_address=last.ssh_address)
    bmc = host.bmc.reached_as(facts.bmc) if host.bmc else None
    return replace(host, hold=facts.hold, access=access, bmc=bmc)


@dataclass(frozen=True)
class DeployedService:
    """Service of a Docker stack after the last update.

    :ivar digest: of its settings.
    :ivar replicas: None if unknown, and for a global service.
    """

    digest: str
    replicas: int | None = None


def deployed_services(state: State) -> dict[str, dict[str, DeployedService]]:
    """Return the services that the last update has deployed, by cluster id and name.

    Docker stacks that it has not finished are left out.
    """
    clusters = {}
    for stacks in state.of_kind("DockerStacks"):
        cluster, outputs = stacks.inputs["cluster"], stacks.outputs
        if "deployed" in outputs and (
            services := _deployed(stacks, unfinished_stacks(state, cluster, outputs["stacks"]))
        ):
            clusters[cluster] = services
    return clusters


def unfinished_stacks(state: State, cluster: str, names: Collection[str]) -> set[str]:
    """Return those of a cluster's Docker stacks that the last update has not deployed, or has yet to remove.

    :param cluster: its id.
    """
    planned = state.plan_inputs.get("stacks", {}).get(cluster, {})
    outputs = _outputs_of_stacks(state, cluster)
    done = (outputs.get("stacks") or {}) if "deployed" in outputs else {}
    undeployed = {name for name in names if name not in done or done[name] != planned.get(name, done[name])}
    return undeployed | set(done).difference(names) | set(outputs.get("unfinished", ()))


def stopped_stacks(state: State, cluster: str) -> set[str]:
    """Return the Docker stacks whose last release has failed because of its version.

    :param cluster: its id.
    """
    return set(_outputs_of_stacks(state, cluster).get("stopped") or ())


def _outputs_of_stacks(state: State, cluster: str) -> Mapping[str, Any]:
    return next((outputs for outputs in state.outputs("DockerStacks") if outputs.get("cluster") == cluster), {})


def _deployed(stacks: StoredResource, unfinished: Collection[str]) -> dict[str, DeployedService]:
    # An update without the `docker` command on its machine knows only the files.
    plans = json.loads(stacks.inputs.get("plan") or "{}").values()
    planned = {name: service for plan in plans for name, service in plan.get("services", {}).items()}
    replicas = {name: int(count) for name, one in planned.items() if (count := one.get("deploy.replicas"))}
    return {
        name: DeployedService(digest, replicas.get(name))
        for name, digest in stacks.outputs["deployed"].items()
        if stack_of(name, stacks.outputs["stacks"]) not in unfinished
    }


def _differences(last: Mapping[str, Any], now: Mapping[str, Any]) -> Iterator[str]:
    hosts = _changed(last["hosts"], now["hosts"])
    if hosts:
        yield f"hosts {', '.join(hosts)}"
    sides = [{one["name"]: one for one in side["clusters"].values()} for side in (last, now)]
    clusters = _changed(*({name: _without(one, _MEMBERS + _STACKS) for name, one in side.items()} for side in sides))
    if clusters:
        yield f"clusters {', '.join(clusters)}"
    stacks = _changed(*({name: [one[key] for key in _STACKS] for name, one in side.items()} for side in sides))
    if left := [name for name in stacks if name not in clusters]:
        yield f"services of {', '.join(left)}"
    yield from (name for name in ("docker", "consul") if last[name] != now[name])


def _changed(last: Mapping[str, Any], now: Mapping[str, Any]) -> list[str]:
    return sorted((name for name in {*last, *now} if last.get(name) != now.get(name)), key=natural)


def _without(cluster: Mapping[str, Any], keys: Collection[str]) -> dict[str, Any]:
    return {key: value for key, value in cluster.items() if key not in keys}
