"""Spec of a host's chassis: BMC, power and boot device."""

from dataclasses import dataclass, field

from metalswarm.settings.access import Access, BmcAddress
from metalswarm.settings.codec import LOCAL
from metalswarm.settings.sections.installation import InstallSpec
from metalswarm.settings.spec import FirmwareMode, Fleet, LastingBoot, OnLeave, PowerRestore, PowerState, Purpose


def generation_of(incarnation: str) -> int:
    """Read the generation in the text of an incarnation (`g2`, `g2-off`)."""
    return int(incarnation.removeprefix("g").partition("-")[0])


@dataclass(frozen=True)
class MachineSpec:
    """Inputs of `BootDevice` and `Power`.

    :ivar bmc: None for a host without a BMC; its power and boot device are never changed.
    :ivar generation: minimum number of installs; 0 never installs.
    :ivar power: power state after the installation.
    :ivar on_leave: action when the host leaves its pool.
    :ivar on_destroy: action when the stack is destroyed.
    :ivar boot_device: lasting boot device.
    :ivar power_restore: behaviour when mains power returns; None does not change it.
    :ivar boot_mode: firmware mode for boot overrides; None does not change it.
    :ivar serial, uuid, macs: identity in the inventory.
    :ivar assignment: cluster or purpose of the host.
    :ivar override: `identity` if its cluster waives that rule.
    :ivar install: system that the boot service installs; None if another server does.
    :ivar blank, lost: current values in the inventory. They are no inputs, because a change needs no update.
    """

    host: str
    owner: str
    access: Access
    bmc: BmcAddress | None
    generation: int = 0
    power: PowerState = PowerState.ON
    on_leave: OnLeave = OnLeave.KEEP
    on_destroy: OnLeave = OnLeave.KEEP
    boot_device: LastingBoot = LastingBoot.DEFAULT
    power_restore: PowerRestore | None = None
    boot_mode: FirmwareMode | None = None
    serial: str | None = None
    uuid: str | None = None
    macs: tuple[str, ...] = ()
    assignment: str = ""
    override: tuple[str, ...] = ()
    install: InstallSpec | None = None
    blank: bool = field(default=False, metadata=LOCAL)
    lost: bool = field(default=False, metadata=LOCAL)

    @property
    def is_free(self) -> bool:
        """True for a host that runs nothing."""
        return self.assignment == Purpose.FREE

    @property
    def incarnation(self) -> str:
        """The installation as text: `g<n>`, `g<n>-free` or `g<n>-off`."""
        suffix = "-off" if self.power is PowerState.OFF else "-free" if self.is_free else ""
        return f"g{self.generation}{suffix}"

    @property
    def efi(self) -> bool | None:
        """Boot mode for the BMC: True for UEFI, False for legacy, None for either."""
        return self.boot_mode.efi if self.boot_mode else None

    @classmethod
    def of(cls, fleet: Fleet, host: str) -> MachineSpec:
        """Return the spec of a host in a pool."""
        wanted = fleet.hosts[host]
        return cls(
            host=host,
            owner=fleet.owner,
            generation=wanted.generation,
            power=wanted.power,
            access=wanted.access,
            bmc=wanted.bmc,
            on_leave=wanted.on_leave,
            on_destroy=wanted.on_destroy,
            boot_device=wanted.boot_device,
            power_restore=wanted.power_restore,
            boot_mode=wanted.boot_mode,
            serial=wanted.serial,
            uuid=wanted.uuid,
            macs=wanted.macs,
            assignment=wanted.assignment,
            # Other rules concern no single host, so a change of them must not update it.
            install=wanted.install,
            override=tuple(rule for rule in fleet.overrides_of(host) if rule == "identity"),
            blank=wanted.blank,
            lost=wanted.lost,
        )
