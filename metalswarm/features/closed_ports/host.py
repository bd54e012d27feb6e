"""The closed ports on a host. They need no trial, because no rule concerns SSH."""

from metalswarm.context import Context
from metalswarm.features.closed_ports import remote
from metalswarm.features.closed_ports.files import Installed
from metalswarm.features.closed_ports.members import Members, check_sources
from metalswarm.features.closed_ports.plan import compare, compare_list
from metalswarm.features.closed_ports.spec import ClosedPorts, bmc_entries
from metalswarm.features.contract import MemberChange, OnHost
from metalswarm.host.program import ProgramState
from metalswarm.settings.spec import Fleet


class Host(OnHost[ClosedPorts, ProgramState]):
    _found = Installed()

    def observe(self) -> ProgramState:
        spec, fleet = self.spec, self.ctx.fleet
        if spec or self.change.expected:
            self._found = remote.observe(self.ssh)
        if not (spec and spec.enabled and self._found.installed):
            return ProgramState(self._found.installed)
        faults = [*compare(spec, self._found)]
        if cluster := self.host in fleet.hosts and fleet.hosts[self.host].cluster:
            faults += compare_list(fleet, cluster, self.ctx.saved_members(), self._found)
        return ProgramState(True, tuple(faults))

    def prepare(self) -> None:
        if self.spec and self.spec.enabled:
            if not self._found.files:
                check_sources(self.ctx, self.ssh)
            remote.install_programs(self.ctx, self.ssh, self._found)

    def apply(self) -> str:
        if self.spec and self.spec.enabled:
            _members(self.ctx).install(self.ctx, self.ssh, self.spec)
        else:
            remote.remove(self.ctx, self.ssh)
            self.ctx.shared(Members).note_removal(self.ctx, self.host)
        return ""

    def before_silent_removal(self, silence: str) -> None:
        self.ctx.shared(Members).note_removal(self.ctx, self.host)

    @classmethod
    def after_guards(cls, ctx: Context, old: Fleet) -> None:
        """Send the lists if the BMCs have changed, or if a host may have missed one during its hold."""
        has_other_bmcs = bmc_entries(old) != bmc_entries(ctx.fleet)
        for cluster in sorted(old.clusters.keys() & ctx.fleet.clusters.keys()):
            held = (ctx.fleet.hosts.get(host.name) for host in old.members(cluster) if host.hold)
            if has_other_bmcs or any(now and not now.hold for now in held):
                _members(ctx).resend(ctx, cluster)

    @classmethod
    def before_join(cls, ctx: Context, change: MemberChange) -> None:
        _members(ctx).admit_changed(ctx, change)

    @classmethod
    def after_departure(cls, ctx: Context, change: MemberChange) -> None:
        _members(ctx).depart(ctx, change.cluster, change.host)


def _members(ctx: Context) -> Members:
    return ctx.shared(Members).begin(ctx.fleet, ctx.saved_members)
