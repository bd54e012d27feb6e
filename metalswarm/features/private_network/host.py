"""The tunnel on a host, with its peers and keys. Changes keep the running interface, so nothing restarts."""

from collections.abc import Iterable, Mapping
from dataclasses import replace

from metalswarm.consul import spec as consul
from metalswarm.context import Context
from metalswarm.errors import HostError, PlanRefused
from metalswarm.features.backups.peers import connect_briefly, known_hosts
from metalswarm.features.contract import Member, MemberChange, OnHost
from metalswarm.features.members import MemberLists
from metalswarm.features.private_network import files
from metalswarm.features.private_network.files import RULES_UNIT, SCRIPT, TUNNEL_UNIT, Installed, Survey
from metalswarm.features.private_network.plan import FEATURE, objections
from metalswarm.features.private_network.reach import find_unreached
from metalswarm.features.private_network.spec import NAME, Peer, TunnelSpec, peers_of
from metalswarm.features.private_network.wireguard import compare, render_interface, render_peers
from metalswarm.host.installation import install_missing, install_program, remove_program
from metalswarm.host.program import ProgramState
from metalswarm.host.service import ensure_active
from metalswarm.parallel import in_parallel
from metalswarm.settings.secrets.seeds import rotation_number, seed_of
from metalswarm.settings.spec import Fleet
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Pending, wait_until


class Host(OnHost[TunnelSpec, ProgramState]):
    _installed = Installed()

    def observe(self) -> ProgramState:
        spec = self.spec
        if spec or self.change.expected:
            self._installed = SCRIPT.ask(self.ssh, Installed, "observe")
        found = self._installed
        if not (spec and found.installed):
            return ProgramState(found.installed)
        faults = [*found.fault, *compare(seed(self.ctx, spec.seed_number), spec, found)]
        if found.files != files.program_of(spec).digest:
            faults.append("its rules or units differ from the configuration")
        if not found.confirmed:
            faults.append("it has not reached its peers yet")
        return ProgramState(True, tuple(faults))

    def prepare(self) -> None:
        ctx, spec, old = self.ctx, self.spec, self.change.old
        if spec is None:
            return
        others = "".join(f"{peer.outer}\n" for peer in peers_of(ctx.fleet, spec.cluster) if peer != spec.own)
        survey = SCRIPT.ask(self.ssh, Survey, "survey", str(spec.port), consul.CONFIG, stdin=others)
        # A working host must get its peers in any case.
        if not self._installed.confirmed or (old and old.mtu < spec.mtu):
            cluster = ctx.fleet.clusters[spec.cluster].name
            if found := dict(objections(cluster, spec, survey, first=self.change.first)):
                raise self.not_ready("it cannot use the private network", "; ".join(found), "; ".join(found.values()))
        if not (survey.in_kernel or self._installed.confirmed):
            self.warnings = ["its kernel has no WireGuard, so the private network uses wireguard-go, which is slower"]
        install_missing(ctx, self.ssh, survey.missing)

    def apply(self) -> str:
        ctx, ssh, spec = self.ctx, self.ssh, self.spec
        if spec is None:
            remove_program(ctx, ssh, files.PROGRAM)
            return ""
        install_program(ctx, ssh, files.program_of(spec))
        ctx.shared(Peers).install(ctx, ssh, spec)
        for unit in (RULES_UNIT, TUNNEL_UNIT):
            ensure_active(ssh, unit, deadline=ctx.run.deadline(ctx.fleet.deadlines.ready))
        return ""

    def verify(self) -> None:
        """Keep a new host out of the cluster until its tunnels work."""
        if self.spec is None or self._installed.confirmed:
            return
        ctx, next_step = self.ctx, ""

        def reaches_peers() -> bool | Pending:
            nonlocal next_step
            if unreached := find_unreached(ctx, self.ssh):
                next_step = unreached.next_step
                return Pending(unreached.seen)
            return True

        wait_until(
            "its peers answer through the private network",
            reaches_peers,
            deadline=ctx.run.deadline(ctx.fleet.deadlines.network),
            fail=lambda what, seen: self.not_ready(what, seen, next_step),
            host=self.host,
        )
        SCRIPT.run(self.ssh, "confirm")

    @classmethod
    def after_guards(cls, ctx: Context, old: Fleet) -> None:
        if old.seed_number != ctx.fleet.seed_number:
            for cluster in (one for one in old.clusters.values() if one.private_network):
                switch_keys(ctx, old, cluster.id)

    @classmethod
    def before_join(cls, ctx: Context, change: MemberChange) -> None:
        ctx.shared(Peers).begin(ctx.fleet, change.former).admit(ctx, change.cluster, change.host, change.warn)

    @classmethod
    def after_departure(cls, ctx: Context, change: MemberChange) -> None:
        ctx.shared(Peers).begin(ctx.fleet, change.former).dismiss(ctx, change.cluster, change.host, change.warn)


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
