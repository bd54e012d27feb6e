"""Check on a host, before its engine starts, that Docker's networks cut off nobody who reaches the host now."""

import ipaddress
import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from metalswarm.cluster.quorum import Rule, waives
from metalswarm.context import Context
from metalswarm.docker.spec import EngineSpec
from metalswarm.errors import PlanRefused
from metalswarm.settings.checking.networks import Bridge, bridges, free_pools
from metalswarm.ssh.server_end import CONNECTION
from metalswarm.ssh.session import Ssh

_SCRIPT = f"""
cat /proc/net/route
sed -n 's/^nameserver[[:space:]]*/nameserver /p' /etc/resolv.conf /run/systemd/resolve/resolv.conf 2>/dev/null || true
{CONNECTION}
[ -z "$connection" ] || echo "client ${{connection%% *}}"
"""


@dataclass(frozen=True)
class Route:
    """An IPv4 route of a host.

    :ivar direct: it has no gateway.
    """

    to: ipaddress.IPv4Network
    direct: bool
    metric: int = 0


def parse_routes(text: str) -> tuple[Route, ...]:
    """Parse /proc/net/route of a little-endian host, without the bridges that Docker creates anew."""
    routes = []
    for line in text.splitlines():
        parts = line.split()
        if len(parts) < 11 or parts[0] in ("Iface", "docker0", "docker_gwbridge"):
            continue
        to, gateway, mask = (bytes.fromhex(parts[at])[::-1] for at in (1, 2, 7))
        network = ipaddress.IPv4Network((to, str(ipaddress.IPv4Address(mask))))
        routes.append(Route(network, not any(gateway), int(parts[6])))
    return tuple(routes)


def cut_off(
    made: Iterable[Bridge], routes: Iterable[Route], reached: Mapping[str, str]
) -> tuple[tuple[Bridge, str], ...]:
    """Return each new bridge that would take over the way to an address, with the name of that address.

    :param reached: addresses by name; host names are left out.
    """
    found = []
    for name, text in reached.items():
        try:
            address = ipaddress.IPv4Address(text)
        except ValueError:
            continue
        now = max((route for route in routes if address in route.to), key=_rank, default=None)
        for bridge in made:
            taken = isinstance(bridge.subnet, ipaddress.IPv4Network) and address in bridge.subnet
            if bridge.subnet and taken and (now is None or _rank(now) < (bridge.subnet.prefixlen, 0)):
                found.append((bridge, f"{name} ({address})"))
    return tuple(found)


def _rank(route: Route) -> tuple[int, int]:
    """Return a sort key: the kernel takes the longest prefix, then the lowest metric."""
    return route.to.prefixlen, -route.metric


_KEYS = ("bip", "bridge", "default-address-pools", "fixed-cidr")


def changes_networks(found: str | None, wanted: str) -> bool:
    """Return True if the engine would create docker0 with other settings than before.

    :param found: daemon.json on the host, or None.
    """
    try:
        before = json.loads(found or "{}")
    except ValueError:
        return True
    after = json.loads(wanted)
    return not isinstance(before, dict) or any(before.get(key) != after.get(key) for key in _KEYS)


def refuse_cut_off(ctx: Context, ssh: Ssh, spec: EngineSpec, *, first: bool) -> None:
    """Refuse to start an engine whose networks would cut off the operator, a jump host or another host of the cluster.

    :param first: the engine was never started. When it joins a swarm, it creates docker_gwbridge too.
    :raises PlanRefused: with the setting that solves it.
    """
    lines = ssh.script(_SCRIPT).stdout.splitlines()
    told = [line.split() for line in lines if line.startswith(("client ", "nameserver "))]
    routes = parse_routes("\n".join(lines))
    reserved = [route.to for route in routes if route.direct and route.to.prefixlen]
    reserved += [ipaddress.IPv4Network(each[1]) for each in told if each[0] == "nameserver" and _is_ipv4(each[1])]
    cluster = ctx.fleet.clusters.get(spec.authority)
    reached = {name: ctx.access(name).own_address for name in (cluster.hosts if cluster else ())}
    reached.update(("the client of this SSH connection", each[1]) for each in told if each[0] == "client")
    made = bridges(spec.daemon, reserved, in_swarm=first and bool(spec.authority))
    found = cut_off(made, routes, reached)
    if found and waives(ctx.fleet.overrides_of(spec.host), Rule.NETWORKS):
        ctx.run.progress(f"{spec.host}: networks overridden: {'; '.join(map(_describe, found))}")
    elif found:
        addresses = [ipaddress.ip_address(address) for address in reached.values() if _is_ipv4(address)]
        pools = free_pools(addresses, [route.to for route in routes if route.to.prefixlen])
        keys = sorted({bridge.setting for bridge, _ in found} - {"default-address-pools"})
        raise PlanRefused(
            "the engine was not started, because its networks would cut off the host",
            host=spec.host,
            tried=["compared Docker's networks with the host's routes"],
            seen="; ".join(map(_describe, found)),
            next_step="".join(f"remove `docker.daemon.{key}` from the stack file, " for key in keys)
            + f"set `docker.daemon.default-address-pools: {pools}` in the stack file",
        )


def _describe(found: tuple[Bridge, str]) -> str:
    return f"{found[0]} would hide {found[1]}"


def _is_ipv4(text: str) -> bool:
    try:
        return bool(ipaddress.IPv4Address(text))
    except ValueError:
        return False
