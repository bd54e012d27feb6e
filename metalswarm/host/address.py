"""Check that a cluster can use the address of a host. Consul binds to it, whatever interface the swarm uses."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from metalswarm.cluster.quorum import Rule, waives
from metalswarm.context import Context
from metalswarm.errors import HostError, PlanRefused, SettingsError
from metalswarm.host.connection import connect
from metalswarm.host.firewall import blocked_by_peer, was_ready
from metalswarm.host.plan import Shortfall
from metalswarm.settings.access import Access
from metalswarm.settings.spec import HostSpec, Moment, PowerState
from metalswarm.ssh.server_end import server_end
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Pending, wait_until

_CONSUL_RPC = 8300
# Other hosts may still be installing, or be left out of this update.
_READY_SECONDS = 60.0
_PEERS = 2

# Arguments: the host's address, and its family. Prints a line of flags, then each address with its interface.
_OBSERVE = f"""
# list the addresses of the host
shown=$(ip -o address show scope global)
if ip route get "$1" 2>/dev/null | grep -q '^local ' || grep -qsx 1 "/proc/sys/net/$2/ip_nonlocal_bind"; then
  printf 'binds '
fi
[ -z "$(ss -Hltn 'sport = :{_CONSUL_RPC}')" ] || printf serves
echo
echo "$shown" | awk 'NF {{sub("/.*", "", $4); print $4, $2}}'
"""


@dataclass(frozen=True)
class _Seen:
    """Addresses of one host.

    :ivar present: address -> network interface.
    :ivar binds: a program can bind to the address in the inventory.
    :ivar serves: a Consul server runs.
    """

    access: Access
    present: Mapping[str, str]
    binds: bool
    serves: bool

    def other_on(self, interface: str) -> str:
        """Return the address of an interface. Empty if it has none, or has the address in the inventory."""
        found = [address for address, name in self.present.items() if name == interface]
        return found[0] if found and self.access.address not in found else ""


def refuse_wrong_address(ctx: Context, ssh: Ssh, *, known: bool) -> None:
    """Refuse an address before it gets into certificates and Consul, where a server cannot change it.

    Call this after the host's hooks, which may add the address or open ports.

    :param known: the host has a Docker Engine from an earlier update.
    :raises PlanRefused: with the edit of the inventory.
    """
    host = ctx.fleet.hosts.get(ssh.access.host)
    if host is None or host.cluster is None or (known and not ssh.access.ssh_address):
        return
    seen, interface = _observe(ssh), _interface(ctx, host)
    found = _missing(ssh, seen, interface)
    if not found and not known and seen.other_on(interface):
        found = _any_closed(ctx, ssh, host)
        if found and waives(ctx.fleet.overrides_of(host.name), Rule.NETWORKS):
            ctx.run.progress(f"{host.name}: networks overridden: {found}")
            return
    if found:
        what = "its cluster cannot use the addresses in the inventory"
        raise PlanRefused(what, host=host.name, seen=found.seen, next_step=found.next_step)


def find_wrong_address(ctx: Context, ssh: Ssh) -> Shortfall | None:
    """Return why the cluster cannot use the host's address. Also works before the first update."""
    host = ctx.fleet.hosts.get(ssh.access.host)
    # The host feature gives a host its address in a private network, and reports if it is missing.
    if host is None or host.cluster is None or host.access.outer:
        return None
    seen, interface = _observe(ssh), _interface(ctx, host)
    found = _missing(ssh, seen, interface)
    if not found and host.is_consul_server and seen.other_on(interface):
        return _closed(ctx, ssh, _others(ctx, host)[:_PEERS], interface, inbound=True)
    return found


def _observe(ssh: Ssh) -> _Seen:
    address = ssh.access.address
    flags, *lines = ssh.script(_OBSERVE, address, "ipv6" if ":" in address else "ipv4").stdout.splitlines()
    present = dict(line.split() for line in lines)
    return _Seen(ssh.access, present, "binds" in flags or address in present, "serves" in flags)


def _interface(ctx: Context, host: HostSpec) -> str:
    return ctx.fleet.clusters[host.cluster or ""].swarm.interface or ""


def _others(ctx: Context, host: HostSpec) -> list[HostSpec]:
    members = (one for one in ctx.fleet.members(host.cluster or "") if one.name != host.name)
    return [one for one in members if one.power is PowerState.ON and not one.hold and not one.lost]


def _missing(ssh: Ssh, seen: _Seen, interface: str) -> Shortfall | None:
    if seen.binds:
        return None
    access = seen.access
    if access.ssh_address:
        step = (
            f"correct `hosts.{access.host}.address` in the inventory; or configure {access.address} on the host, for "
            "example in a hook with `after: ready`"
        )
    else:
        step = _edits(access, seen.other_on(interface) or server_end(ssh)[0])
    has = ", ".join(f"{address} on {name}" for address, name in seen.present.items()) or "none"
    return Shortfall(f"Consul cannot bind to {access.address}, which is not an address of the host; it has {has}", step)


def _any_closed(ctx: Context, ssh: Ssh, host: HostSpec) -> Shortfall | None:
    """Test all Consul servers, so that none of them starts with an address that has to change."""
    others, interface = _others(ctx, host), _interface(ctx, host)
    # The hooks of another server may not have opened its ports yet.
    servers = [
        one
        for one in others
        if one.is_consul_server and not any(hook.moment is Moment.READY for hook in one.hooks.values())
    ]

    def settled() -> bool | Pending:
        needs_peer = host.is_consul_server and not any(was_ready(ctx, one) for one in others)
        late = {one.name for one in (others if needs_peer else servers) if not was_ready(ctx, one)}
        late -= ctx.slots.failures()
        return Pending(f"not ready: {', '.join(sorted(late))}", last=False) if late else True

    deadline = ctx.run.deadline(_READY_SECONDS)
    if not wait_until("other hosts are ready for a test of Consul's port", settled, deadline=deadline, host=host.name):
        ctx.run.progress(f"{host.name}: Consul's port is not tested with hosts that are not ready")
    ready = [one for one in others if was_ready(ctx, one)]
    own = _closed(ctx, ssh, ready[:_PEERS], interface, inbound=True) if host.is_consul_server else None
    return own or _closed(ctx, ssh, (one for one in servers if one in ready), interface, inbound=False)


def _closed(ctx: Context, ssh: Ssh, others: Iterable[HostSpec], interface: str, *, inbound: bool) -> Shortfall | None:
    """Find a Consul server whose port is open on the swarm's interface, but blocked at its own address.

    :param inbound: this host is the server; otherwise the others are.
    """
    ports = [f"{_CONSUL_RPC}/tcp"]
    for other in others:
        try:
            peer = connect(ctx, other.name)
            client, server = (peer, ssh) if inbound else (ssh, peer)
            seen = _observe(server)
            if (
                seen.other_on(interface)
                and not blocked_by_peer(client, server, ports, interface=interface)
                and blocked_by_peer(client, server, ports)
            ):
                return _blocked(_observe(client), seen, interface)
        except (HostError, SettingsError) as error:
            ctx.run.progress(f"{ssh.access.host}: Consul's port was not tested with {other.name}: {error.brief}")
    return None


def _blocked(client: _Seen, server: _Seen, interface: str) -> Shortfall:
    name, address = server.access.host, server.access.address
    step = f"open {_CONSUL_RPC}/tcp, 8301/tcp and 8301/udp at {address} for the hosts of the cluster"
    # A running server cannot change its address.
    if not (server.serves or client.serves):
        edits = (_edits(one.access, inner) for one in (server, client) if (inner := one.other_on(interface)))
        step = f"{', '.join(edits)}, and do the same for any other hosts of the cluster; or {step}"
    return Shortfall(
        f"a firewall blocks {_CONSUL_RPC}/tcp from {client.access.host} to {name} at {address}. Consul uses this "
        f"address, although the swarm uses {interface}",
        step,
    )


def _edits(access: Access, inner: str) -> str:
    settings = [*([] if access.ssh_address else [f"ssh.address: {access.address}"]), f"address: {inner}"]
    return ", ".join(f"set `hosts.{access.host}.{setting}` in the inventory" for setting in settings)
