"""Network of the lab: a bridge in a network namespace of its own, and one interface of this machine on it.

This machine's packet filter, forwarding and bridge-netfilter settings do not affect a
bridge in another namespace. A host is connected when its system starts (lab/machine/system.py).
"""

import json

from lab.process import Daemon, output
from lab.spec import HostSpec, LabError, LabSpec
from metalswarm.wait import Run

BRIDGE = "switch"
_UPLINK = "uplink"
# Arguments: SWITCH PORT SECONDS. It ends when the port is gone.
_FLAP = 'set -e; while :; do for state in down up; do ip -netns "$1" link set "$2" $state; sleep "$3"; done; done'


def network_up(spec: LabSpec) -> bool:
    """Check that the bridge and this machine's interface exist and are connected."""
    return (
        _has_namespace(spec)
        and _link(BRIDGE, spec.switch) is not None
        and (_link(_UPLINK, spec.switch) or {}).get("master") == BRIDGE
        and _address(spec) == str(spec.mirror_address)
    )


def ensure_network(spec: LabSpec) -> bool:
    """Make the missing parts of the network, without disconnecting hosts; True when something was made.

    :raises LabError: the subnet is in use on this machine.
    """
    if network_up(spec):
        return False
    _refuse_overlap(spec)
    inside = ["ip", "-netns", spec.switch]
    if not _has_namespace(spec):
        output(["ip", "netns", "add", spec.switch])
    if _link(BRIDGE, spec.switch) is None:
        output([*inside, "link", "add", BRIDGE, "type", "bridge", "forward_delay", "0"])
    output([*inside, "link", "set", BRIDGE, "up"])
    if _link(_UPLINK, spec.switch) is None:
        if _link(spec.interface) is not None:
            output(["ip", "link", "delete", spec.interface])
        output(["ip", "link", "add", spec.interface, "type", "veth", "peer", "name", _UPLINK, "netns", spec.switch])
    output([*inside, "link", "set", _UPLINK, "master", BRIDGE, "up"])
    output(["ip", "address", "replace", f"{spec.mirror_address}/{spec.subnet.prefixlen}", "dev", spec.interface])
    output(["ip", "link", "set", spec.interface, "up"])
    return True


def set_cable(spec: LabSpec, host: str, *, plugged: bool) -> None:
    """Disconnect a host at the switch, or connect it again; the host's own interface shows the change.

    :raises LabError: the host is off.
    """
    if _link(host, spec.switch) is None:
        raise LabError(f"{host} is off and not connected to the switch", next_step="switch it on first")
    output(["ip", "-netns", spec.switch, "link", "set", host, "up" if plugged else "down"])


def set_flapping(spec: LabSpec, host: HostSpec, run: Run, *, seconds: float | None) -> None:
    """Take a host's link down and up in turn, for `seconds` each. With None, leave it up.

    :raises LabError: the link is to flap, and the host is off or has two cables.
    """
    flapping = Daemon("flapping link", host.directory / "flapping.pid", host.directory / "flapping.log")
    if seconds and host.redundant:
        raise LabError(f"{host.name} has two cables", next_step="take one of them out with `metalswarm lab pull`")
    if flapping.stop(run) and _link(host.name, spec.switch) is not None:
        set_cable(spec, host.name, plugged=True)
    if seconds:
        set_cable(spec, host.name, plugged=False)
        flapping.start(["sh", "-c", _FLAP, "flap", spec.switch, host.name, f"{seconds:g}"], run)


def remove_network(spec: LabSpec) -> bool:
    """Remove the network; True when there was one."""
    removed = False
    if _link(spec.interface) is not None:
        output(["ip", "link", "delete", spec.interface])
        removed = True
    if _has_namespace(spec):
        output(["ip", "netns", "delete", spec.switch])
        removed = True
    return removed


def _has_namespace(spec: LabSpec) -> bool:
    return any(line.split()[0] == spec.switch for line in output(["ip", "netns", "list"]).splitlines() if line.strip())


def _link(name: str, namespace: str | None = None) -> dict[str, object] | None:
    """Return an interface as `ip link` describes it; None for a missing one."""
    inside = ["-netns", namespace] if namespace else []
    links: list[dict[str, object]] = json.loads(output(["ip", "-json", *inside, "link", "show"]))
    return next((link for link in links if link.get("ifname") == name), None)


def _address(spec: LabSpec) -> str | None:
    """Return the address of the lab's interface on this machine."""
    for interface in json.loads(output(["ip", "-json", "-4", "address", "show"])):
        if interface.get("ifname") == spec.interface:
            return next((entry["local"] for entry in interface.get("addr_info", ())), None)
    return None


def _refuse_overlap(spec: LabSpec) -> None:
    for route in json.loads(output(["ip", "-json", "-4", "route", "show", "root", str(spec.subnet)])):
        if route.get("dev") != spec.interface:
            raise LabError(
                f"subnet {spec.subnet} is in use on this machine",
                seen=f"route {route['dst']} over {route.get('dev')}",
                next_step="choose another subnet for the lab",
            )
