"""The firewall on a host. New rules roll back by themselves unless a new SSH connection confirms them."""

from metalswarm.context import Context
from metalswarm.errors import SILENT, HostError, HostFault
from metalswarm.features.contract import MemberChange, OnHost
from metalswarm.features.firewall.files import PROGRAM, SCRIPT, Confirmation, Installed, Survey
from metalswarm.features.firewall.members import Members, check_interface
from metalswarm.features.firewall.plan import FEATURE, closed_listeners, objections
from metalswarm.features.firewall.rules import render_rules
from metalswarm.features.firewall.spec import FirewallSpec
from metalswarm.host.firewall import check_ports, needed_ports
from metalswarm.host.installation import install_missing, install_program, remove_program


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
            raise self._error("its firewall is not changed", "; ".join(found), "; ".join(found.values()))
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
            raise self._error(what, blocked[0].seen, step)
        if not SCRIPT.ask(ssh, Confirmation, "keep").kept:
            step = "add all addresses from which this workstation connects to `firewall.admins` in the stack file"
            raise self._error(
                what, f"no new SSH connection confirmed them within {seconds} s (deadlines.network)", step
            )

    def _error(self, what: str, seen: str, next_step: str) -> HostError:
        return HostError(what, fault=HostFault.NOT_READY, host=self.host, seen=seen, next_step=next_step)
