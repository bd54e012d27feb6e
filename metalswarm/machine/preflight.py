"""Checks of a reinstallation while the host is still in service."""

from collections.abc import Iterable
from dataclasses import replace

from metalswarm.context import Context
from metalswarm.errors import PlanRefused
from metalswarm.machine.install import prepare_over_ssh
from metalswarm.machine.media import medium_service, try_medium
from metalswarm.machine.observe import observe_marker
from metalswarm.machine.over_ssh import is_over_ssh
from metalswarm.machine.plan import MissingMarker, possible_action
from metalswarm.machine.spec import MachineSpec
from metalswarm.netboot.boot_host import ensure_service, read_kernels
from metalswarm.netboot.server.fit import OTHER_BOOT_HOST, unstartable_mirror
from metalswarm.settings.sections.installation import BootMethod, BootSpec, InstallSpec
from metalswarm.settings.spec import Fleet, OnLeave


class _Checked(set[str]):
    """Hosts that have passed in this run."""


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
    _try_method(ctx, boot, MachineSpec.of(ctx.fleet, host))
    checked.add(host)


def check_leavers(ctx: Context, old: Fleet) -> None:
    """Test the virtual CD or kexec of each running host that is reinstalled as it leaves the stack.

    :param old: settings of the last update. A boot service that they do not have may not run yet.
    """
    for host, facts in ctx.fleet.unmanaged.items():
        if host not in old.hosts:
            continue
        spec = replace(MachineSpec.of(old, host), access=facts.access, bmc=facts.bmc)
        is_erased = possible_action(ctx.fleet, spec, spec.on_leave) is OnLeave.REINSTALL
        if is_erased and ctx.fleet.boot_service(spec.access) in old.boot:
            _check_leaver(ctx, spec)


def check_destroyed(ctx: Context, erased: Iterable[MachineSpec]) -> None:
    """Test the virtual CD or kexec of each running host that a destroy reinstalls.

    :param erased: the stored specs of these hosts.
    """
    for spec in erased:
        facts = ctx.fleet.facts(spec.host)
        _check_leaver(ctx, replace(spec, access=facts.access, bmc=facts.bmc) if facts else spec)


def _check_leaver(ctx: Context, spec: MachineSpec) -> None:
    boot = ctx.fleet.boot_service(spec.access)
    if boot is None or not (is_over_ssh(ctx, spec) or medium_service(ctx, spec)):
        return
    # A system without our marker is not in service: an earlier run may have installed it already.
    marker = observe_marker(ctx, spec.access)
    if not isinstance(marker, MissingMarker) and marker.owner == spec.owner:
        _try_method(ctx, boot, spec)


def _try_method(ctx: Context, boot: BootSpec, spec: MachineSpec) -> None:
    """Test the way into the RAM system. A network boot cannot be tested without a restart."""
    if boot.method is BootMethod.SSH:
        prepare_over_ssh(ctx, spec).check()
    elif boot.method is BootMethod.MEDIA:
        ensure_service(ctx, boot, ctx.fleet.images(boot))
        try_medium(ctx, boot, spec)


def _check_mirror(ctx: Context, host: str, boot: BootSpec, install: InstallSpec) -> None:
    if not (install.storage and install.storage.has_mirror):
        return
    ensure_service(ctx, boot, ctx.fleet.images(boot))
    if why := unstartable_mirror(*read_kernels(ctx, boot, ctx.fleet.systems[install.system])):
        raise PlanRefused("it is not reinstalled, and stays in service", host=host, seen=why, next_step=OTHER_BOOT_HOST)
