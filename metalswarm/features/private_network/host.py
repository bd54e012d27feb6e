"""The tunnel on a host. Changes keep the running interface, so nothing restarts."""

from metalswarm.consul import spec as consul
from metalswarm.context import Context
from metalswarm.errors import HostError, HostFault
from metalswarm.features.contract import MemberChange, OnHost
from metalswarm.features.private_network import files
from metalswarm.features.private_network.files import RULES_UNIT, SCRIPT, TUNNEL_UNIT, Installed, Survey
from metalswarm.features.private_network.peers import Peers, seed, switch_keys
from metalswarm.features.private_network.plan import objections
from metalswarm.features.private_network.reach import find_unreached
from metalswarm.features.private_network.spec import TunnelSpec, peers_of
from metalswarm.features.private_network.wireguard import compare
from metalswarm.host.installation import install_missing, install_program, remove_program
from metalswarm.host.program import ProgramState
from metalswarm.host.service import ensure_active
from metalswarm.settings.spec import Fleet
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
                raise self._error("it cannot use the private network", "; ".join(found), "; ".join(found.values()))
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
            fail=lambda what, seen: self._error(what, seen, next_step),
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

    def _error(self, what: str, seen: str, next_step: str) -> HostError:
        return HostError(what, fault=HostFault.NOT_READY, host=self.host, seen=seen, next_step=next_step)
