"""The peers in the tunnels of a cluster, while hosts join and leave, and when the seed changes."""

from collections.abc import Iterable, Mapping
from dataclasses import replace

from metalswarm.context import Context
from metalswarm.errors import HostError, PlanRefused
from metalswarm.features.backups.peers import connect_briefly, known_hosts
from metalswarm.features.contract import Member
from metalswarm.features.members import MemberLists
from metalswarm.features.private_network.files import SCRIPT
from metalswarm.features.private_network.plan import FEATURE
from metalswarm.features.private_network.spec import NAME, Peer, TunnelSpec, peers_of
from metalswarm.features.private_network.wireguard import render_interface, render_peers
from metalswarm.parallel import in_parallel
from metalswarm.settings.secrets.seeds import rotation_number, seed_of
from metalswarm.settings.spec import Fleet
from metalswarm.ssh.session import Ssh


class Peers(MemberLists):
    feature = NAME
    missed = "its private network may lack new members and admit former ones"

    def install(self, ctx: Context, ssh: Ssh, spec: TunnelSpec) -> None:
        """Give a host its whole configuration."""
        with self._sending(ctx, ssh) as leaving:
            peers = _present(ctx.fleet, spec.cluster, leaving)
            SCRIPT.run(ssh, "install", stdin=_render(ctx, spec, peers))

    def _write(self, ctx: Context, ssh: Ssh, cluster: str, leaving: Mapping[str, Member]) -> None:
        fleet = ctx.fleet
        if cluster in fleet.clusters and (network := fleet.clusters[cluster].private_network):
            others = [peer for peer in _present(fleet, cluster, leaving) if peer.host != ssh.access.host]
            text = render_peers(seed(ctx, fleet.seed_number), cluster, network.port, others)
            SCRIPT.run(ssh, "peers", cluster, stdin=text)


def seed(ctx: Context, seed_number: int) -> bytes:
    return seed_of(ctx.credentials.seeds(), rotation_number(1, seed_number))


def _present(fleet: Fleet, cluster: str, leaving: Mapping[str, Member]) -> list[Peer]:
    """Return the wanted hosts and the leaving ones. Neither an address nor a key can belong to two peers."""
    wanted = peers_of(fleet, cluster)
    addresses, keys = {peer.address for peer in wanted}, {(peer.host, peer.outer) for peer in wanted}
    former = (Peer(name, one.address, one.outer) for name, one in leaving.items() if one.cluster == cluster)
    return wanted + [
        peer for peer in former if peer.outer and peer.address not in addresses and (peer.host, peer.outer) not in keys
    ]


def _render(ctx: Context, spec: TunnelSpec, peers: Iterable[Peer]) -> str:
    secret, others = seed(ctx, spec.seed_number), (peer for peer in peers if peer.host != spec.own.host)
    return render_interface(secret, spec) + render_peers(secret, spec.cluster, spec.port, others)


def switch_keys(ctx: Context, old: Fleet, cluster: str) -> None:
    """Give all present members the keys of the new seed at the same moment, because a tunnel has only one key.

    :raises PlanRefused: a member does not answer. No key has changed.
    """
    name, peers = old.clusters[cluster].name, peers_of(old, cluster)
    hosts = known_hosts(ctx, old.clusters[cluster].hosts)

    def stage(host: str) -> Ssh:
        spec = FEATURE.spec(old, host)
        assert spec
        text = _render(ctx, replace(spec, seed_number=ctx.fleet.seed_number), peers)
        try:
            ssh = connect_briefly(ctx, hosts[host])
            SCRIPT.run(ssh, "stage", stdin=text)
        except HostError as error:
            raise PlanRefused(
                f"the private network of {name} keeps its keys, because new ones would cut off this host",
                host=host,
                seen=error.brief,
                next_step=f"bring {host} back, and run the same command again. To give up its data instead, set "
                f"`hosts.{host}.lost: true` in the inventory",
            ) from error
        return ssh

    staged = in_parallel(stage, hosts)
    ctx.run.progress(f"{name}: switching the private network to the keys of seed {ctx.fleet.seed_number}")
    step = "run the same command again. Until then, this host may be cut off from its cluster"
    in_parallel(lambda host: SCRIPT.run(staged[host], "switch", next_step=step), staged, limit=len(staged) or 1)
