"""Check that overlay networks without a subnet of their own have an address for every task."""

from collections.abc import Sequence

from metalswarm.compose.checked import CheckedService, CheckedStack
from metalswarm.compose.remarks import stack_note
from metalswarm.compose.services.routes import NETWORK
from metalswarm.compose.syntax.objects import object_name
from metalswarm.model.finding import Finding
from metalswarm.settings.sections.swarm import SwarmSpec
from metalswarm.settings.spec import Availability, HostSpec, PowerState

# The addresses of the network, its gateway and its broadcast.
_RESERVED = 3


def check_overlay_sizes(
    stacks: Sequence[CheckedStack], services: Sequence[CheckedService], hosts: Sequence[HostSpec], swarm: SwarmSpec
) -> list[Finding]:
    """Add a problem for each network that is too small. Return a note if the ingress network is.

    That is no problem, because the user may have created a larger ingress network.
    """
    free = 2 ** (32 - swarm.subnet_size) - _RESERVED
    active = {
        host.name
        for host in hosts
        if host.availability is Availability.ACTIVE and host.power is PowerState.ON
        if not (host.hold or host.evict or host.lost)
    }
    members: dict[str, list[CheckedService]] = {}
    for one in services:
        for name in one.settings.get("networks") or ("default",):
            members.setdefault(object_name(one.stack.name, "networks", name, one.stack.normal), []).append(one)
    for stack in stacks:
        for name, known, entry in stack.networks():
            if (entry.get("ipam") or {}).get("config") or (entry.get("driver") or "overlay") != "overlay":
                continue
            tasks = [_tasks(one, active) for one in members.get(known, ())]
            # Each node with a task has a load balancer. Only a global service certainly runs on several.
            nodes = max([any(tasks), *(_tasks(one, active) for one in members.get(known, ()) if one.mode == "global")])
            if (needed := sum(tasks) + sum(map(_has_virtual_ip, members.get(known, ()))) + nodes) > free:
                what = f"has {free} addresses (/{swarm.subnet_size}), and its services, tasks and nodes need {needed}"
                _refuse(stack, name, known, what)
    published = [one for one in services if any((port.get("mode") or "ingress") == "ingress" for port in one.ports)]
    needed = sum(_tasks(one, active) + 1 for one in published) + len(hosts)
    if not published or needed <= free:
        return []
    largest = max(published, key=lambda one: one.tasks)
    text = (
        f"an ingress network of the default size has {free} addresses, and the nodes and the "
        f"services with published ports need {needed}. Publish the ports of {largest.name} with `mode: host`"
    )
    return [stack_note("ingress-too-small", largest.stack.name, text)]


def _refuse(stack: CheckedStack, name: str, known: str, what: str) -> None:
    if known == NETWORK:
        allowed = "a larger subnet that no host and no other network uses, like 10.250.0.0/22; or fewer replicas"
        stack.refuse(("subnet",), f"is not set, so the proxy's network {what}", allowed)
    else:
        stack.refuse(("networks", name), what, "a larger subnet in `ipam.config` of this network, or fewer replicas")


def _tasks(service: CheckedService, active: set[str]) -> int:
    """Return the number of tasks that certainly run. The settings do not tell all facts that constraints can name."""
    if service.mode == "global":
        return 0 if service.constraints else len(active)
    return service.tasks


def _has_virtual_ip(service: CheckedService) -> bool:
    return str(service.deploy.get("endpoint_mode")).lower() != "dnsrr"
