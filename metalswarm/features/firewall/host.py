"""The firewall on a host. New rules roll back by themselves unless a new SSH connection confirms them."""

from collections.abc import Mapping

from metalswarm.context import Context
from metalswarm.errors import SILENT, HostError, MetalError
from metalswarm.features.contract import Member, MemberChange, OnHost
from metalswarm.features.firewall.files import PROGRAM, SCRIPT, Confirmation, Installed, Survey, render_rules
from metalswarm.features.firewall.plan import FEATURE, closed_listeners, objections
from metalswarm.features.firewall.spec import NAME, FirewallSpec, cluster_addresses, within
from metalswarm.features.members import MemberLists
from metalswarm.host.firewall import check_ports, needed_ports, observe_filter
from metalswarm.host.installation import install_missing, install_program, remove_program
from metalswarm.settings.sections.layout import addresses_of
from metalswarm.ssh.session import Ssh


class Host(OnHost[FirewallSpec, Installed]):
    _seen = Installed()

    def observe(self) -> Installed:
        if self.spec or self.change.expected:
            self._seen = SCRIPT.ask(self.ssh, Installed, "observe")
        return self._seen

    @property
    def _needs_rules(self) -> bool:
        return FEATURE.plan(self.spec, self._seen).trial

    def prepare(self) -> None:
        if not (self.spec and self._needs_rules):
            return
        ctx, ssh = self.ctx, self.ssh
        survey = SCRIPT.ask(ssh, Survey, "survey")
        if found := dict(objections(self.host, self.spec, survey)):
            raise self.not_ready("its firewall is not changed", "; ".join(found), "; ".join(found.values()))
        check_interface(ctx, ssh)
        ours = needed_ports(ctx.fleet, ctx.fleet.hosts[self.host])
        if not self._seen.rules and (ports := ", ".join(closed_listeners(self.spec, survey, ours))):
            closes = f"the firewall closes {ports} to all but members, although programs listen there"
            ctx.run.progress(f"{self.host}: {closes}")
            self.warnings = [f"{closes}\n  next: if others need a port, add it to `firewall.ports` in the stack file"]
        if not survey.has_nft:
            install_missing(ctx, ssh, ["nftables"])

    def apply(self) -> str:
        ctx, ssh = self.ctx, self.ssh
        if self.spec is None:
            remove_program(ctx, ssh, PROGRAM)
            return ""
        if self._needs_rules:
            install_program(ctx, ssh, PROGRAM)
        ctx.shared(Members).send(ctx, ssh)
        if self._needs_rules:
            self._try(render_rules(self.spec))
        return ""

    @classmethod
    def before_join(cls, ctx: Context, change: MemberChange) -> None:
        ctx.shared(Members).begin(ctx.fleet, change.former).admit(ctx, change.cluster, change.host, change.warn)

    @classmethod
    def after_departure(cls, ctx: Context, change: MemberChange) -> None:
        ctx.shared(Members).begin(ctx.fleet, change.former).dismiss(ctx, change.cluster, change.host, change.warn)

    def _try(self, rules: str) -> None:
        ctx, limits = self.ctx, self.ctx.fleet.deadlines
        was_blocked = check_ports(ctx, self.ssh)
        seconds = f"{limits.network:.0f}"
        ctx.run.progress(f"{self.host}: trying new firewall rules; they roll back after {seconds} s unless confirmed")
        try:
            SCRIPT.run(self.ssh, "try", seconds, stdin=rules, timeout=limits.network)
        except HostError as error:
            if error.fault not in SILENT:  # a lock-out also cuts this connection
                raise
        ctx.ssh.forget(self.host)
        ssh = ctx.ssh.connect(self.access, deadline=ctx.run.deadline(limits.network + limits.ssh))
        what = "the new firewall rules did not work, and the host has rolled them back"
        if not was_blocked and (blocked := check_ports(ctx, ssh)):
            SCRIPT.run(ssh, "undo")
            step = "add the address from which that host connects to `firewall.members` in the stack file"
            raise self.not_ready(what, blocked[0].seen, step)
        if not SCRIPT.ask(ssh, Confirmation, "keep").kept:
            step = "add all addresses from which this workstation connects to `firewall.admins` in the stack file"
            raise self.not_ready(
                what, f"no new SSH connection confirmed them within {seconds} s (deadlines.network)", step
            )


class Members(MemberLists):
    feature = NAME
    missed = "its firewall may block new members and admit former ones"

    def _write(self, ctx: Context, ssh: Ssh, cluster: str, leaving: Mapping[str, Member]) -> None:
        host, fleet = ssh.access.host, ctx.fleet
        # A host that changes its cluster is in both for a while.
        clusters = {one.cluster for one in (fleet.hosts.get(host), leaving.get(host)) if one}
        found = {each for one in leaving.values() if one.cluster in clusters for each in one.addresses}
        found.update(*(cluster_addresses(fleet, name) for name in fleet.clusters if name in clusters))
        SCRIPT.run(ssh, "members", stdin="".join(f"{address}\n" for address in sorted(found)))

    def _check(self, ctx: Context, ssh: Ssh) -> None:
        check_interface(ctx, ssh)


def check_interface(ctx: Context, ssh: Ssh) -> None:
    """Refuse a host whose address on `swarm.interface` a firewall of its cluster would block."""
    fleet, host = ctx.fleet, ctx.fleet.hosts[ssh.access.host]
    if not (host.cluster and (interface := fleet.clusters[host.cluster].swarm.interface)):
        return
    address = observe_filter(ssh, interface).address
    # `network` or a hook may create the interface later.
    if not address or address in addresses_of(host.access.address, host.network):
        return
    lists = {tuple(one.features[NAME]["members"]) for one in fleet.members(host.cluster) if NAME in one.features}
    if not all(within(address, members) for members in lists):
        raise MetalError(
            "the firewall would block its swarm address, which is not in the configuration",
            host=host.name,
            seen=f"{interface} (swarm.interface) has {address}",
            next_step=f"add the addresses of all hosts on {interface}, or their network, to `firewall.members` in the "
            "stack file",
        )
