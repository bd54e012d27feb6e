"""Power: the power state of one host."""

from typing import Any

import pulumi
from pulumi.dynamic import Resource

from metalswarm.cluster.diff import BEGUN
from metalswarm.machine.plan import leave_action
from metalswarm.machine.spec import MachineSpec
from metalswarm.providers.boot_device import machine_spec
from metalswarm.providers.properties import incarnation_of
from metalswarm.providers.resource import HostResource
from metalswarm.runtime.provider.process import process


class PowerProvider(HostResource):
    inputs = MachineSpec
    in_system = False
    evicts = True
    quiet = ("assignment", "boot_device", "generation", "install", "macs", "override", "serial", "uuid")

    def identity(self, props: dict[str, Any]) -> str:
        return f"{props['host']}/{incarnation_of(props)}/power"

    def apply(self, props: dict[str, Any], before: dict[str, Any]) -> dict[str, Any]:
        from metalswarm.machine.boot import power_first
        from metalswarm.machine.power import keep_power, settle_restore

        spec, moved = machine_spec(props), False
        ctx = process.ctx(spec.owner)
        if "state" in before:
            moved = (before.get("bmc") or {}) != (props.get("bmc") or {})
            state = keep_power(ctx, spec, process.records(spec.owner), moved=moved)
        else:
            state = power_first(ctx, spec, process.records(spec.owner))
        return {"state": state, **_restores(settle_restore(ctx, spec, moved=moved))}

    def _evict(self, spec: dict[str, Any], before: dict[str, Any]) -> dict[str, Any]:
        """Contact nothing. An evicted host is off, so the first update after the hold switches it on."""
        return {**before, "evicted": True, BEGUN: True}

    def refresh(self, props: dict[str, Any]) -> dict[str, Any]:
        from metalswarm.machine.power import read_power, read_restore

        spec = machine_spec(props)
        if not spec.bmc:
            return {}
        ctx = process.ctx(spec.owner)
        return {"state": read_power(ctx, spec.bmc), **_restores(read_restore(ctx, spec))}

    def drift(self, olds: dict[str, Any], news: dict[str, Any]) -> tuple[str, ...]:
        lacking = ["state"] if olds.get("state") not in (None, news.get("power")) else []
        if news.get("power_restore") and olds.get("restores") not in (None, news["power_restore"]):
            lacking.append("restores")
        return tuple(lacking)

    def foresee(self, olds: dict[str, Any], news: dict[str, Any]) -> dict[str, Any]:
        if "state" not in olds:
            return {"first_power": str(news["power"]) if news.get("bmc") else ""}
        return {"power": str(news["power"]) if olds["state"] not in (None, news["power"]) else ""}

    def delete_remote(self, props: dict[str, Any]) -> None:
        from metalswarm.machine.power import release_power

        spec = machine_spec(props)
        action = leave_action(process.leaving(spec.host), on_leave=spec.on_leave, on_destroy=spec.on_destroy)
        release_power(process.ctx(spec.owner), spec, action)


def _restores(policy: str | None) -> dict[str, Any]:
    """Return the policy as an output, if the settings ask for one."""
    return {} if policy is None else {"restores": policy}


class Power(Resource, module="metalswarm", name="Power"):
    """Outputs: `state` (`on` or `off`), `restores` (state after a power failure, if the settings ask for one)."""

    state: pulumi.Output[str]
    restores: pulumi.Output[str]

    def __init__(self, name: str, props: dict[str, Any], opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__(PowerProvider(), name, {**props, "state": None, "restores": None}, opts)
