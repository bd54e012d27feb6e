"""MTU of the ingress network. Docker cannot change a network, so it is created again."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from metalswarm.compose.normal_form import MTU_OPTION
from metalswarm.context import Context
from metalswarm.docker.api import DockerApi, EngineRefused
from metalswarm.errors import PlanRefused
from metalswarm.swarm.labels import change_labels
from metalswarm.swarm.managers import open_manager
from metalswarm.wait import Pending, wait_until

__all__ = ["ensure_ingress"]

_DEFAULT = 1500
# Label of the swarm with the settings of the removed network, in case that the run ends before the new one exists.
_KEPT = "metalswarm.ingress"
_VXLAN_IDS = "com.docker.network.driver.overlay.vxlanid_list"


def ensure_ingress(ctx: Context, cluster: str, mtu: int | None) -> None:
    """Give the swarm an ingress network with this MTU, and with the subnet and options that it has.

    :param mtu: None for Docker's default.
    :raises PlanRefused: services publish ports through the present network.
    """
    wanted, name = str(mtu or _DEFAULT), ctx.fleet.clusters[cluster].name
    with open_manager(ctx, cluster) as (manager, _):
        old = next((network for network in manager.networks() if network.get("Ingress")), {})
        options = {key: value for key, value in (old.get("Options") or {}).items() if key != _VXLAN_IDS}
        if old and options.get(MTU_OPTION, str(_DEFAULT)) == wanted:
            return
        if users := _users(manager, old):
            raise PlanRefused(
                f"{name}: the MTU of the ingress network cannot change while services use it: {', '.join(users)}",
                next_step=f"restore `clusters.{name}.swarm.mtu` in the stack file. To change it, first remove the "
                "`ports` of these services in one update, then change the MTU and add them again",
            )
        ctx.run.progress(f"{name}: creating the ingress network with MTU {wanted}")
        labels = manager.swarm()["Spec"].get("Labels") or {}
        kept = json.loads(labels.get(_KEPT, "{}"))
        if old:
            kept = {"Name": old["Name"], "Options": options, "IPAM": {"Config": old["IPAM"].get("Config") or []}}
            change_labels(manager, lambda _: {_KEPT: json.dumps(kept)}, ctx.run.deadline(ctx.fleet.deadlines.swarm))
            manager.remove("networks", str(old["Id"]))
        options = {**kept.get("Options", {}), MTU_OPTION: wanted}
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
    return sorted(
        service["Spec"]["Name"]
        for service in manager.services()
        if any(each["NetworkID"] == network.get("Id") for each in service.get("Endpoint", {}).get("VirtualIPs") or ())
    )
