"""ManagerNode: the container manager on one node."""

from dataclasses import replace
from typing import Any

import pulumi
from pulumi.dynamic import Resource

from metalswarm.providers.leaving import await_successors, cluster_is_destroyed, last_is_given_up
from metalswarm.providers.properties import spec_of
from metalswarm.providers.resource import HostResource
from metalswarm.runtime.provider.process import process
from metalswarm.stackengine.spec import ManagerNodeSpec


class ManagerNodeProvider(HostResource):
    inputs = ManagerNodeSpec
    starts_with_host = True
    replaces = ("parent_id", "cluster", "driver")
    evicts = True

    def identity(self, props: dict[str, Any]) -> str:
        return f"{props['parent_id']}/manager/{props['driver']}"

    def apply(self, props: dict[str, Any], before: dict[str, Any]) -> dict[str, Any]:
        from metalswarm.stackengine.node import ensure_manager_node

        ctx, spec = process.ctx(str(props["owner"])), spec_of(ManagerNodeSpec, props)
        ensure_manager_node(ctx, replace(spec, known=before.get("registered") is not None))
        return {"registered": True}

    def refresh(self, props: dict[str, Any]) -> dict[str, Any]:
        from metalswarm.stackengine.ring import observe_manager_node

        seen = observe_manager_node(process.ctx(str(props["owner"])), spec_of(ManagerNodeSpec, props))
        return {"registered": seen.registered}

    def drift(self, olds: dict[str, Any], news: dict[str, Any]) -> tuple[str, ...]:
        return ("registered",) if olds.get("registered") is False else ()

    def end(self, id_: str, seen: dict[str, Any]) -> None:
        await_successors(seen)
        super().end(id_, seen)

    def delete_remote(self, props: dict[str, Any]) -> None:
        from metalswarm.stackengine.node import remove_manager_node
        from metalswarm.swarm.membership.needed import refuse_needed_host
        from metalswarm.volumes.updating.update import ClusterVolumes

        ctx = process.ctx(str(props["owner"]))
        destroyed = cluster_is_destroyed(ctx, props)
        abandoned = last_is_given_up(ctx, props, lambda cluster: cluster.container_managers)
        if not destroyed:
            # This resource is deleted first, so a refusal here leaves the host unchanged.
            wanted = ClusterVolumes(ctx, str(props["cluster"]), process.warn).wanted_constraints
            refuse_needed_host(ctx, str(props["cluster"]), str(props["host"]), wanted)
        remove_manager_node(ctx, spec_of(ManagerNodeSpec, props), destroying_cluster=destroyed or abandoned)


class ManagerNode(Resource, module="metalswarm", name="ManagerNode"):
    """Outputs: `registered` (True if the controller lists the node)."""

    registered: pulumi.Output[bool]

    def __init__(self, name: str, props: dict[str, Any], opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__(ManagerNodeProvider(), name, {**props, "registered": None}, opts)
