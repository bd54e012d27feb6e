"""Checks of a reinstallation while the host is still in service."""

from __future__ import annotations

from metalswarm.context import Context
from metalswarm.errors import PlanRefused
from metalswarm.machine.install import prepare_over_ssh
from metalswarm.machine.media import try_medium
from metalswarm.machine.spec import MachineSpec
from metalswarm.netboot.boot_host import ensure_service, read_kernels
from metalswarm.netboot.server.fit import OTHER_BOOT_HOST, unstartable_mirror
from metalswarm.settings.installation import BootMethod, BootSpec, InstallSpec

__all__ = ["check_install"]


class _Checked(set[str]):
    """Hosts that have passed in this run."""

    def close(self) -> None:
        self.clear()


def check_install(ctx: Context, host: str) -> None:
    """Refuse an installation that would fail after the host is drained. Checks each host once in a run.

    :raises PlanRefused: it would.
    :raises HostError: the boot host cannot be asked.
    """
    wanted, checked = ctx.fleet.hosts[host], ctx.shared(_Checked)
    boot = ctx.fleet.boot_service(wanted.access)
    if host in checked or wanted.install is None or boot is None:
        return
    _check_mirror(ctx, host, boot, wanted.install)
    spec = MachineSpec.of(ctx.fleet, host)
    if boot.method is BootMethod.SSH:
        prepare_over_ssh(ctx, spec).check()
    elif boot.method is BootMethod.MEDIA:
        ensure_service(ctx, boot, ctx.fleet.images(boot))
        try_medium(ctx, boot, spec)
    checked.add(host)


def _check_mirror(ctx: Context, host: str, boot: BootSpec, install: InstallSpec) -> None:
    if not (install.storage and install.storage.has_mirror):
        return
    ensure_service(ctx, boot, ctx.fleet.images(boot))
    if why := unstartable_mirror(*read_kernels(ctx, boot, ctx.fleet.systems[install.system])):
        raise PlanRefused("it is not reinstalled, and stays in service", host=host, seen=why, next_step=OTHER_BOOT_HOST)
