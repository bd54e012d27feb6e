"""Requests for a boot device, in the boot mode of the machine's firmware."""

from collections.abc import Callable
from dataclasses import replace

from metalswarm.bmc.errors import MAY_INSTALL, LastingOnly, advice
from metalswarm.bmc.interface import Bmc, BootDevice, BootTarget, HasBootFlags, Power
from metalswarm.context import Context
from metalswarm.errors import BmcError, HostError
from metalswarm.machine.spec import MachineSpec
from metalswarm.wait import Run

# The deadline of the BMC's session goes on meanwhile. A running host answers in well under a second.
_LOOK_SECONDS = 5.0
_UEFI_FOLDER = "/sys/firmware/efi"  # exists only in a system that was booted by UEFI


def request_boot(ctx: Context, bmc: Bmc, spec: MachineSpec, target: BootTarget, *, once: bool) -> None:
    """Set the boot device. Without `boot_mode` in the settings, the mode stays as it is.

    IPMI has no such request. There, the running system tells the mode, else the BMC's last boot flags.
    """
    efi = spec.efi
    if efi is None and target is not BootTarget.DEFAULT and isinstance(bmc, HasBootFlags) and bmc.power() is Power.ON:
        efi = booted_by_uefi(ctx, spec)
    bmc.set_boot_device(target, once=once, efi=efi)


def booted_by_uefi(ctx: Context, spec: MachineSpec) -> bool | None:
    """Return the boot mode of the running system. None if it does not answer."""
    try:
        ssh = ctx.ssh.connect(spec.access, deadline=ctx.run.deadline(_LOOK_SECONDS))
        return ssh.run(["test", "-d", _UEFI_FOLDER], timeout=_LOOK_SECONDS, check=False).rc == 0
    except HostError:
        return None


def request_network_boot(ctx: Context, bmc: Bmc, spec: MachineSpec) -> None:
    """Set a prepared network boot again if the BMC may have dropped it. Call this right before a power command."""
    if isinstance(bmc, HasBootFlags) and bmc.drops_boot_flags():
        request_boot(ctx, bmc, spec, BootTarget.PXE, once=True)


def request_installer(ctx: Context, bmc: Bmc, spec: MachineSpec) -> None:
    """Set the network boot of an installation.

    The boot service installs a server only once, so it can use a BMC that has only lasting overrides.
    """
    try:
        request_boot(ctx, bmc, spec, BootTarget.PXE, once=True)
    except LastingOnly:
        if spec.install is None:
            raise
        ctx.run.progress(f"{spec.host}: its BMC has only a lasting network boot, which ends when the installer starts")
        request_boot(ctx, bmc, spec, BootTarget.PXE, once=False)


def boots_installer(device: BootDevice, spec: MachineSpec) -> bool:
    """Return True for an override that :func:`request_installer` sets."""
    return device.installs or (device.always_network and spec.install is not None)


def remove_network_boot(
    ctx: Context, spec: MachineSpec, *, lasting_only: bool = False, confirm: Callable[[Bmc], bool] = lambda _: True
) -> bool:
    """Replace a network boot by the usual boot device, also after Ctrl-C. Warn and return False if that fails.

    :param confirm: called first if the BMC has one, which stays if this returns False.
    """
    assert spec.bmc is not None
    ctx = replace(ctx, run=Run(progress=ctx.run.progress, clock=ctx.run.clock))
    try:
        with ctx.bmcs.open(spec.bmc, deadline=ctx.run.deadline(ctx.fleet.deadlines.bmc)) as bmc:
            device = bmc.boot_device()
            if (device.always_network or (device.installs and not lasting_only)) and confirm(bmc):
                request_boot(ctx, bmc, spec, BootTarget(spec.boot_device.value), once=False)
    except BmcError as error:
        ctx.run.progress(f"{spec.host}: {error.what}. {advice(MAY_INSTALL, spec.bmc)}")
        return False
    return True
