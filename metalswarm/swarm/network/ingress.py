"""MTU of the ingress network. Docker cannot change a network, so it is created again."""

import json
from collections.abc import Mapping
from typing import Any

from metalswarm.compose.normal_form import MTU_OPTION
from metalswarm.context import Context
from metalswarm.docker.api import DockerApi, EngineRefused
from metalswarm.errors import PlanRefused
from metalswarm.locks import cluster_lock
from metalswarm.swarm.labels import change_labels
from metalswarm.swarm.managers import open_manager
from metalswarm.swarm.network.mtu import DEFAULT_MTU, detected_mtu
from metalswarm.wait import Deadline, Pending, wait_until

# Label of the swarm with the settings of the removed network, in case that the run ends before the new one exists.
_KEPT = "metalswarm.ingress"
_VXLAN_IDS = "com.docker.network.driver.overlay.vxlanid_list"


def ensure_ingress(ctx: Context, cluster: str, mtu: int | None) -> None:
    """Give the swarm an ingress network with this MTU, and with the subnet and options that it has.

    :param mtu: None for the detected MTU, or else Docker's default.
    :raises PlanRefused: services publish ports through the present network.
    """
    with open_manager(ctx, cluster) as (manager, _):
        _set_mtu(ctx, manager, ctx.fleet.clusters[cluster].name, mtu or detected_mtu(manager) or DEFAULT_MTU)


def fit_ingress(ctx: Context, manager: DockerApi, cluster: str, *, host: str, deadline: Deadline) -> None:
    """Give the ingress network the detected MTU after a host has joined, unless the swarm has services."""
    mtu = detected_mtu(manager)
    if mtu is None or _has_mtu(_ingress(manager), mtu) or manager.services():
        return
    with cluster_lock("swarm", cluster, host=host, deadline=deadline):
        # Another host may have lowered it meanwhile.
        _set_mtu(ctx, manager, ctx.fleet.clusters[cluster].name, detected_mtu(manager) or mtu)


def _ingress(manager: DockerApi) -> Mapping[str, Any]:
    return next((network for network in manager.networks() if network.get("Ingress")), {})


def _has_mtu(network: Mapping[str, Any], mtu: int) -> bool:
    return bool(network) and (network.get("Options") or {}).get(MTU_OPTION, str(DEFAULT_MTU)) == str(mtu)


def _set_mtu(ctx: Context, manager: DockerApi, name: str, mtu: int) -> None:
    old = _ingress(manager)
    options = {key: value for key, value in (old.get("Options") or {}).items() if key != _VXLAN_IDS}
    if _has_mtu(old, mtu):
        return
    if users := _users(manager, old):
        raise PlanRefused(
            f"{name}: the MTU of the ingress network cannot change while services use it: {', '.join(users)}",
            next_step=f"restore `clusters.{name}.swarm.mtu` in the stack file. To change it, first remove the "
            "`ports` of these services in one update, then change the MTU and add them again",
        )
    ctx.run.progress(f"{name}: creating the ingress network with MTU {mtu}")
    labels = manager.swarm_labels()
    kept = json.loads(labels.get(_KEPT, "{}"))
    if old:
        kept = {"Name": old["Name"], "Options": options, "IPAM": {"Config": old["IPAM"].get("Config") or []}}
        change_labels(manager, lambda _: {_KEPT: json.dumps(kept)}, ctx.run.deadline(ctx.fleet.deadlines.swarm))
        manager.remove("networks", str(old["Id"]))
    options = {**kept.get("Options", {}), MTU_OPTION: str(mtu)}
    body = {"Name": "ingress", **kept, "Driver": "overlay", "Ingress": True, "Options": options}

    def create() -> bool | Pending:
        if any(network["Id"] == old.get("Id") for network in manager.networks()):
            return Pending("the old one is being removed")
        manager.network_create(body)
        return True

    wait_until(
        f"the ingress network of {name} is created",
        create,
        deadline=ctx.run.deadline(ctx.fleet.deadlines.swarm),
        next_step="run the same command again, which continues",
        passing=(EngineRefused,),
    )


def _users(manager: DockerApi, network: Mapping[str, Any]) -> list[str]:
    return sorted(service.name for service in manager.services() if network.get("Id") in service.balanced_networks)
