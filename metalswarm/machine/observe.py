"""State of one host: chassis power from its BMC, ownership marker over SSH."""

from metalswarm.advice import by_bmc
from metalswarm.bmc.interface import BootDevice, BootTarget, Power
from metalswarm.context import Context
from metalswarm.errors import SILENT, BmcError, HostError, HostFault
from metalswarm.host.marker import Marker, read_marker
from metalswarm.machine.identity import other_machine
from metalswarm.machine.plan import MissingMarker
from metalswarm.machine.spec import MachineSpec
from metalswarm.settings.access import Access, BmcAddress
from metalswarm.ssh.known_hosts import Contradiction
from metalswarm.wait import Deadline

# A running host answers in well under a second. This limits the wait for one that does not.
_MARKER_SECONDS = 10.0

_REFUSED = (HostFault.AUTH, HostFault.HOST_KEY)


def observe_power(ctx: Context, bmc: BmcAddress) -> Power:
    """Read the chassis power within `deadlines.bmc`."""
    with ctx.bmcs.open(bmc, deadline=ctx.run.deadline(ctx.fleet.deadlines.bmc)) as session:
        return session.power()


def observe_marker(ctx: Context, access: Access, *, deadline: Deadline | None = None) -> Marker | MissingMarker:
    """Read the host's ownership marker.

    A host that refuses our key or has another host key counts as one without a marker: its system may not be ours.

    :param deadline: default: ten seconds.
    """
    try:
        ssh = ctx.ssh.connect(access, deadline=deadline or ctx.run.deadline(_MARKER_SECONDS))
        return read_marker(ssh) or MissingMarker.ABSENT
    except Contradiction:
        raise  # its advice would be lost, and "no marker" may allow an installation
    except HostError as error:
        if error.fault in SILENT:
            return MissingMarker.UNREACHABLE
        if error.fault in _REFUSED:
            return MissingMarker.ABSENT
        raise


def own_power(ctx: Context, bmc: BmcAddress, *, deadline: Deadline | None = None) -> Power | None:
    """Read the chassis power. None if the BMC does not answer, or may belong to another machine.

    :param deadline: default: `deadlines.bmc`.
    """
    try:
        with ctx.bmcs.open(bmc, deadline=deadline or ctx.run.deadline(ctx.fleet.deadlines.bmc)) as session:
            return None if other_machine(ctx, bmc, session) else session.power()
    except BmcError, HostError:
        return None


def is_off(ctx: Context, bmc: BmcAddress) -> bool:
    """Return True if the host's own BMC reports the power as off."""
    return own_power(ctx, bmc) is Power.OFF


LOOK = (
    "watch the host's console while it boots. Check that its network card has a link and gets an address (DHCP). Check "
    "that it loads the boot loader from your boot server (TFTP or HTTP). The boot loader must fit the firmware's mode "
    "(boot_mode: uefi or legacy)"
)


def netboot_tried(spec: MachineSpec) -> str:
    """Describe the boot device of an install, which was read back before the power was switched."""
    device = BootDevice(BootTarget.PXE, once=True, efi=spec.efi)
    return f"network boot: boot device {device}, set and read back before power on"


def tell_netboot(spec: MachineSpec, error: HostError) -> None:
    """Add the network boot to the error of an install, as its most likely cause."""
    error.tried = (netboot_tried(spec), *error.tried)
    again = "run `pulumi up` again, which repeats the network boot"
    error.next_step = f"{again}. If it fails again, {LOOK}. {by_bmc(spec.host)}"
