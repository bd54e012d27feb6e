"""The floating address on a host."""

from metalswarm.context import Context
from metalswarm.errors import HostError, HostFault
from metalswarm.features.contract import OnHost
from metalswarm.features.floating.answers import Candidate, Survey
from metalswarm.features.floating.files import HOME, SCRIPT, UNIT, UNITS, render_settings
from metalswarm.features.floating.handover import hand_over, resume
from metalswarm.features.floating.peers import ask_hosts
from metalswarm.features.floating.plan import objection
from metalswarm.features.floating.spec import FloatingSpec, candidates
from metalswarm.host.package_managers import Apt, packages_of
from metalswarm.host.service import ensure_units, remove_unit
from metalswarm.ssh.session import File, Ssh

_APT = ("keepalived", "nftables", "iputils-arping", "conntrack", "curl")
_DNF = ("keepalived", "nftables", "iputils", "conntrack-tools")


class Host(OnHost[FloatingSpec, Candidate]):
    _seen = Candidate()

    def observe(self) -> Candidate:
        if self.spec or self.change.expected:
            arp_probe = () if self.change.for_status else ("rival",)
            self._seen = SCRIPT.ask(self.ssh, Candidate, "observe", *arp_probe)
        return self._seen

    def prepare(self) -> None:
        if self.spec is None:
            return
        ctx, address = self.ctx, self.spec.address
        install_packages(ctx, self.ssh)
        if self._seen.address == address:
            return
        survey, cluster = SCRIPT.ask(self.ssh, Survey, "survey", address), ctx.fleet.hosts[self.host].cluster or ""
        # The holder may be a former candidate that this update has not reached yet.
        groups = (candidates(ctx.fleet, cluster), ctx.fleet.hosts) if survey.other else ()
        answers = (seen for hosts in groups for seen in ask_hosts(ctx, hosts, "observe").values())
        if found := objection(address, survey, ours=any(seen.address == address for seen in answers)):
            raise HostError(
                f"the floating address {address} {found[0]}",
                fault=HostFault.NOT_READY,
                host=self.host,
                seen=found[1],
                next_step=f"set `clusters.{ctx.fleet.clusters[cluster].name}.floating.address` in the stack file to an "
                "unused address in a network that the hosts already have",
            )

    def apply(self) -> str:
        ctx, ssh, spec = self.ctx, self.ssh, self.spec
        if self._seen.installed and (spec is None or self._seen.address != spec.address):
            hand_over(ctx, ssh, ctx.fleet.deadlines.drain)  # its successor may still be joining
            remove_unit(ssh, UNIT, deadline=ctx.run.deadline(ctx.fleet.deadlines.ready))
            SCRIPT.run(ssh, "remove")
        if spec:
            # The check reads the settings each time, so keepalived keeps running.
            files = [
                File(f"{HOME}/floating.sh", SCRIPT.text, 0o700),
                File(f"{HOME}/settings", render_settings(spec), 0o600),
            ]
            ensure_units(ssh, UNITS, files, enabled=[UNIT])
        return ""

    def verify(self) -> None:
        if self.spec:
            resume(self.ctx, self.ssh)

    def before_drain(self) -> None:
        hand_over(self.ctx, self.ssh)

    def after_return(self) -> None:
        resume(self.ctx, self.ssh)


def install_packages(ctx: Context, ssh: Ssh) -> None:
    packages = packages_of(ssh)
    for name in _APT if isinstance(packages, Apt) else _DNF:
        packages.ensure(name, "*", ctx.run.deadline(ctx.fleet.deadlines.packages), pin=False)
