"""An evicted host that runs is a fault: its containers may serve data that the cluster has replaced."""

from enum import StrEnum

from metalswarm.bmc.interface import Power
from metalswarm.cluster.eviction import end_eviction
from metalswarm.cluster.verdict import Check
from metalswarm.commands.status.findings import Code, faulty
from metalswarm.context import Context
from metalswarm.machine.fencing import answers_ssh, observe_power
from metalswarm.model.node import Node
from metalswarm.settings.sections.fencing import Fence
from metalswarm.settings.spec import Fleet, HostSpec


class SignOfLife(StrEnum):
    POWER = "its BMC reports power on"
    SSH = "it answers over SSH"


def find_sign_of_life(ctx: Context, host: HostSpec) -> SignOfLife | None:
    power = observe_power(ctx, host)
    if power is Power.ON:
        return SignOfLife.POWER
    if power is None and answers_ssh(ctx, host.name):
        return SignOfLife.SSH
    return None


def running_check(fleet: Fleet, host: HostSpec, sign: SignOfLife, node: Node | None) -> Check:
    """Describe the power of an evicted host that runs.

    :param node: None once the swarm has removed it.
    """
    repaired = f"If it is repaired, {end_eviction(fleet, host)}, and run `pulumi up`"
    if node and node.ready:
        step = f"{host.name} is still a working node of its swarm, so {end_eviction(fleet, host)}"
    elif sign is SignOfLife.SSH:
        step = f"disconnect the power of {host.name}. {repaired}"
    elif node and host.fence is Fence.BMC:
        # Only the first update with `fence` cuts the power, and a restored swarm can have the node again.
        step = (
            f"run `pulumi up`, which powers {host.name} off and evicts it. "
            f"If it stays on, run `metalswarm power {host.name} off`"
        )
    else:
        step = f"run `metalswarm power {host.name} off`. {repaired}"
    return faulty(Code.ON, "evicted", f"is evicted, but {sign}, so it may serve outdated data", step)
