"""Rolling changes of a host's system: network, package upgrade and BIOS settings, with one drain and one reboot."""

from __future__ import annotations

from metalswarm.context import Context
from metalswarm.docker.package import renew_runtime
from metalswarm.features.network.trial import change_network, plan_network
from metalswarm.host.facts import observe_facts
from metalswarm.host.spec import ReadySpec
from metalswarm.host.upgrade import is_upgraded, note_upgraded, upgrade_packages
from metalswarm.rollout.bios import await_bios, plan_bios, request_bios
from metalswarm.rollout.reboot import reboot_host
from metalswarm.rollout.state.disrupt import Disrupt
from metalswarm.settings.access import Access
from metalswarm.ssh.session import Ssh

__all__ = ["change_system"]


def change_system(ctx: Context, access: Access, spec: ReadySpec, *, disrupt: Disrupt) -> None:
    """Make the changes that the host does not have yet. Everything that can refuse is checked before the drain.

    :param disrupt: entered before the first change.
    """
    if not (spec.network or spec.upgrade or spec.bios):
        return

    def connect() -> Ssh:
        return ctx.ssh.connect(access, deadline=ctx.run.deadline(ctx.fleet.deadlines.ssh))

    network = plan_network(ctx, connect(), spec.network) if spec.network else None
    upgrade = spec.upgrade and not is_upgraded(connect(), spec.upgrade)
    bios = spec.bios and plan_bios(ctx, connect(), spec.bios)
    due = {f"network: {spec.network}": network, f"upgrade for {spec.upgrade}": upgrade, "BIOS settings": bios}
    if not any(due.values()):
        return
    with disrupt(", ".join(why for why, is_due in due.items() if is_due)):
        if network:
            change_network(ctx, access, network)
        why = ""
        if upgrade:
            upgrade_packages(ctx, connect(), spec.upgrade)
            why = observe_facts(connect()).reboot
        if bios:
            request_bios(ctx, connect(), spec.bios)
            why = "its BIOS settings change"
        if why:
            ctx.run.progress(f"{access.host}: rebooting, because {why}")
            reboot_host(ctx, access)
        if upgrade:
            renew_runtime(connect(), ctx.run.deadline(ctx.fleet.deadlines.engine))
            note_upgraded(connect(), spec.upgrade)
        if bios:
            await_bios(ctx, connect(), spec.bios)
