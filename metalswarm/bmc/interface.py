"""Protocol-independent interface of a BMC."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Protocol, runtime_checkable

from metalswarm.bmc.errors import failure, other_policy
from metalswarm.errors import BmcFault
from metalswarm.settings.access import BmcAddress
from metalswarm.settings.secrets.credentials import BmcLogin
from metalswarm.settings.spec import PowerRestore
from metalswarm.wait import Deadline


class Power(StrEnum):
    ON = "on"
    OFF = "off"


class BootTarget(StrEnum):
    """Boot source of the firmware. DEFAULT means no override: the boot order set in firmware."""

    DEFAULT = "default"
    PXE = "pxe"
    DISK = "disk"
    SAFE = "safe"
    DIAGNOSTICS = "diagnostics"
    OPTICAL = "optical"
    SETUP = "setup"
    USB = "usb"
    REMOTE = "remote"  # media redirected through the BMC; can be read, not set


@dataclass(frozen=True)
class BootDevice:
    """A boot override.

    :ivar once: for the next boot only; always False with DEFAULT.
    :ivar efi: UEFI or legacy. None in a request accepts either; None in an answer means that the BMC shows no mode.
        Always False with DEFAULT.
    :ivar http: network boot by HTTP instead of PXE; can be read, not set.
    """

    target: BootTarget
    once: bool = False
    efi: bool | None = False
    http: bool = False

    @property
    def installs(self) -> bool:
        """True if the next boot is from the network, and only that one."""
        return self.once and self.target is BootTarget.PXE

    @property
    def always_network(self) -> bool:
        """True if every boot is from the network."""
        return not self.once and self.target is BootTarget.PXE

    def has_mode(self, efi: bool | None) -> bool:
        """Return True if the boot mode is as requested. Firmware whose BMC shows no mode has only UEFI."""
        return efi is None or efi is (self.efi is not False)

    def __str__(self) -> str:
        if self.target is BootTarget.DEFAULT:
            return "default"
        http = " by http" if self.http else ""
        return f"{self.target}{http} ({'once' if self.once else 'lasting'}{', efi' if self.efi else ''})"


@dataclass(frozen=True)
class BmcIdentity:
    """Manufacturer, product and firmware of a BMC: names where known, else numbers as text."""

    manufacturer: str
    product: str
    firmware: str


class Health(StrEnum):
    """Health of a server or one of its parts, from best to worst."""

    OK = "ok"
    WARNING = "warning"
    CRITICAL = "critical"


def worst(healths: Iterable[Health | None]) -> Health | None:
    """Return the worst health; None if none is known."""
    return max(filter(None, healths), key=list(Health).index, default=None)


@dataclass(frozen=True)
class Part:
    """Part of a server, or its sensor, in the BMC's words.

    :ivar detail: state, location and serial number, as far as known.
    """

    name: str
    health: Health
    detail: str = ""


@dataclass(frozen=True)
class Event:
    """Entry of the system event log.

    :ivar time: empty if unknown.
    """

    time: str
    text: str


@dataclass(frozen=True)
class Versions:
    """Firmware versions of a server as free text, and its manufacturer and model. Each is empty if unknown."""

    model: str
    bios: str
    bmc: str


def printable(text: str) -> str:
    """Return a text of a BMC as one line without control characters."""
    return " ".join("".join(letter if letter.isprintable() else " " for letter in text).split())


class Bmc(Protocol):
    """One BMC with one caller. All calls share the deadline given when it was opened, and may be repeated.

    :ivar reads_sensors: :meth:`health` needs requests for each sensor. Otherwise it needs none.
    """

    reads_sensors: bool

    def power(self) -> Power:
        """Read the chassis power."""

    def power_on(self) -> None:
        """Switch on if off. Return when the BMC reports on."""

    def power_off(self, *, soft: float) -> None:
        """Ask the system to shut down, wait at most `soft` seconds, then cut power. With 0, cut power at once."""

    def power_cycle(self) -> None:
        """Switch off, confirm it, switch on, and confirm it."""

    def identify(self, *, on: bool) -> None:
        """Light the identify LED of the chassis, or turn it off."""

    def boot_device(self) -> BootDevice:
        """Read the current boot override."""

    def set_boot_device(self, target: BootTarget, *, once: bool, efi: bool | None) -> None:
        """Set the boot override and read it back. DEFAULT removes it.

        :param efi: True for UEFI, False for legacy BIOS, None to leave the mode as it is. IPMI then repeats the mode of
            the last boot flags; without any, it is legacy.
        """

    def identity(self) -> BmcIdentity:
        """Read manufacturer, product and firmware."""

    def guid(self) -> str:
        """Read the machine's unique id, which does not depend on its address. Empty if the BMC has none."""

    def health(self) -> Health | None:
        """Read the health of the server's hardware. None if the BMC reports none."""

    def failing_parts(self) -> Iterator[Part]:
        """Yield the parts that are not healthy, as they are found."""

    def events(self, most: int) -> tuple[Event, ...]:
        """Read the latest entries of the system event log, oldest first."""

    def versions(self) -> Versions:
        """Read the server's model and firmware versions."""

    def close(self) -> None:
        """End the session on the BMC. Never raises."""


@runtime_checkable
class RestoresPower(Protocol):
    """Optional part of :class:`Bmc`: the power restore policy."""

    def power_restore(self) -> PowerRestore | None:
        """Read the policy. None if the BMC reports it as unknown."""

    def set_power_restore(self, policy: PowerRestore) -> None:
        """Set the policy and read it back."""


@runtime_checkable
class HasBootFlags(Protocol):
    """Optional part of :class:`Bmc`: the boot flags of IPMI. They request a boot mode in any case."""

    def drops_boot_flags(self) -> bool:
        """Return True if the boot device ends after 60 s without a power command."""


@runtime_checkable
class HasMailbox(Protocol):
    """Optional part of :class:`Bmc`: 16 bytes that the machine can read from inside."""

    def mailbox(self) -> bytes | None:
        """Read the content. None if this BMC has no mailbox."""

    def set_mailbox(self, content: bytes) -> bool:
        """Write the content and read it back. Return False if this BMC has no mailbox."""


@dataclass(frozen=True)
class Identifiers:
    """Values that identify a server, named as in the inventory. Each is empty if unknown."""

    serial: str
    uuid: str
    macs: tuple[str, ...]


@runtime_checkable
class HasIdentifiers(Protocol):
    """Optional part of :class:`Bmc`: the identity of its server, with the MACs that IPMI does not know.

    :ivar address: with the protocol and the credential profile in use.
    """

    address: BmcAddress

    def identifiers(self) -> Identifiers:
        """Read serial number, UUID and MACs."""

    def has_other_systems(self) -> bool:
        """Return True if the BMC controls more than this server."""


BiosValue = str | int | bool


class Bios(Protocol):
    """BIOS settings of a server, in its vendor's names. Valid within one session."""

    @property
    def writable(self) -> bool:
        """True if the BMC takes pending values."""

    def current(self) -> dict[str, BiosValue | None]:
        """Read the current values. None for one that the BMC hides, like a password."""

    def stage(self, wanted: Mapping[str, BiosValue]) -> None:
        """Write the values that the next boot would not have as pending, and read them back."""


@runtime_checkable
class HasBios(Protocol):
    """Optional part of :class:`Bmc`: BIOS settings."""

    def bios(self) -> Bios | None:
        """Return the settings. None if this BMC has none."""


class VirtualMedia(Protocol):
    """Virtual CD drives of a server. Valid within one session."""

    def check(self) -> None:
        """Raise a BmcError if the BMC shows no such drive."""

    def insert(self, url: str) -> None:
        """Make this the only medium, and read it back. No message shows its file name."""

    def eject(self, name: str) -> None:
        """Eject the media whose names contain this text, and read that back."""


class CdBoot(Protocol):
    """UEFI boot from the virtual CD. Valid within one session."""

    def check(self) -> None:
        """Raise a BmcError if the BMC does not offer it."""

    def is_legacy(self) -> bool:
        """Return True if the BMC shows legacy BIOS as the boot mode."""

    def request(self) -> None:
        """Set it for the next boot, or for all boots if the BMC cannot do that."""

    def withdraw(self) -> None:
        """Remove it, if it is set."""


@runtime_checkable
class HasVirtualMedia(Protocol):
    """Optional part of :class:`Bmc`: a CD that the BMC reads from a web server."""

    def virtual_media(self) -> VirtualMedia: ...

    def cd_boot(self) -> CdBoot: ...


def restoring(bmc: object, address: BmcAddress) -> RestoresPower:
    """Return the BMC as one with a power restore policy.

    :raises BmcError: COMMAND: the protocol does not support the policy.
    """
    if isinstance(bmc, RestoresPower):
        return bmc
    raise failure(
        address,
        BmcFault.COMMAND,
        f"cannot set the power restore policy over {address.protocol}",
        tried=["power_restore"],
        seen="not supported",
        next_step=other_policy(address),
    )


@dataclass(frozen=True)
class PasswordResult:
    """Answer of a BMC to a new password.

    :ivar accepted: None if the BMC did not answer; the password may have been set.
    :ivar seen: the answer as text, without the password.
    """

    accepted: bool | None
    seen: str


class Account(Protocol):
    """User account of an open session. Its methods never log in again, because the password may have changed."""

    def find(self) -> None:
        """Find the BMC user of this session.

        :raises BmcError: no user or several users match. No password was changed.
        """

    def put(self, password: str) -> PasswordResult:
        """Set the user's password. Safe to repeat."""

    def keeps(self, password: str) -> bool | None:
        """Ask the BMC if this is the user's password. None if the BMC cannot tell."""

    def close(self) -> None:
        """End the session. Never raises."""


class PasswordLogin(Protocol):
    """Logins to one locked BMC with different passwords. Made by the pool; used by one thread."""

    address: BmcAddress
    deadline: Deadline

    def login(self, profile: str, login: BmcLogin, *, timeout: float | None = None) -> Account:
        """Log in once. The caller closes the returned account.

        :param profile: name of the login's credential profile, for errors.
        :param timeout: seconds without an answer or a free session until the login fails.
        :raises BmcError: by fault; AUTH: the password is wrong.
        """
