"""The floating address on a host."""

from metalswarm.features.contract import OnHost
from metalswarm.features.floating.answers import Candidate, Survey
from metalswarm.features.floating.files import PROGRAM, SCRIPT, program_of
from metalswarm.features.floating.handover import hand_over, resume
from metalswarm.features.floating.peers import ask_hosts
from metalswarm.features.floating.plan import objection
from metalswarm.features.floating.spec import FloatingSpec, candidates
from metalswarm.host.installation import install_packages, install_program, remove_program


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
        install_packages(ctx, self.ssh, PROGRAM)
        if self._seen.address == address:
            return
        survey, cluster = SCRIPT.ask(self.ssh, Survey, "survey", address), ctx.fleet.hosts[self.host].cluster or ""
        # The holder may be a former candidate that this update has not reached yet.
        groups = (candidates(ctx.fleet, cluster), ctx.fleet.hosts) if survey.other else ()
        answers = (seen for hosts in groups for seen in ask_hosts(ctx, hosts, "observe").values())
        if found := objection(address, survey, ours=any(seen.address == address for seen in answers)):
            raise self.not_ready(
                f"the floating address {address} {found[0]}",
                seen=found[1],
                next_step=f"set `clusters.{ctx.fleet.clusters[cluster].name}.floating.address` in the stack file to an "
                "unused address in a network that the hosts already have",
            )

    def apply(self) -> str:
        ctx, ssh, spec = self.ctx, self.ssh, self.spec
        if self._seen.installed and (spec is None or self._seen.address != spec.address):
            hand_over(ctx, ssh, ctx.fleet.deadlines.drain)  # its successor may still be joining
            remove_program(ctx, ssh, PROGRAM)
        if spec:
            # The check reads the settings each time, so keepalived keeps running.
            install_program(ctx, ssh, program_of(spec))
        return ""

    def verify(self) -> None:
        if self.spec:
            resume(self.ctx, self.ssh)

    def before_drain(self) -> None:
        hand_over(self.ctx, self.ssh)

    def after_return(self) -> None:
        resume(self.ctx, self.ssh)
