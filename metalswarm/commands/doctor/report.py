"""Data of an examination: observed states, findings, and the report."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from metalswarm.bmc.interface import BmcIdentity, BootDevice, Event, Health, Part, Power, Versions
from metalswarm.bmc.ipmi.channel import AuthCapabilities
from metalswarm.cluster.verdict import Check
from metalswarm.commands.doctor.codes import CODES
from metalswarm.errors import MetalError
from metalswarm.host.facts import Skew
from metalswarm.host.packages import LockHolder
from metalswarm.model.finding import Finding, Severity


@dataclass(frozen=True)
class Login:
    """Attempt to open a session.

    :ivar suite: requested cipher suite; None for a protocol without them.
    :ivar privilege: privilege of the session; empty if unknown.
    :ivar unanswered: seconds lost on cipher suites that got no answer, by number.
    :ivar trouble: cause of a failed attempt.
    """

    suite: int | None
    seconds: float = 0.0
    privilege: str = ""
    trouble: MetalError | None = None
    unanswered: Mapping[int, float] = field(default_factory=dict)


@dataclass(frozen=True)
class HardwareStatus:
    """State of a server's hardware.

    :ivar health: the worst of the system and its parts; None if the BMC reports none.
    :ivar parts, events: the failing parts, and the latest log entries if the server is not healthy.
    :ivar trouble: first problem that left the examination incomplete.
    """

    versions: Versions | None = None
    health: Health | None = None
    parts: tuple[Part, ...] = ()
    events: tuple[Event, ...] = ()
    trouble: MetalError | None = None


@dataclass(frozen=True)
class BmcStatus:
    """State of one BMC.

    :ivar auto: the protocol was detected, not set in the settings.
    :ivar stands_in: IPMI is used because Redfish does not answer, although the BMC supports it.
    :ivar pong: seconds until the answer to a ping; None without one.
    :ivar offered: cipher suites listed by the BMC; None if it lists none.
    :ivar accepts_cipher_0: True if it accepts cipher suite 0; None if unknown.
    :ivar boot: current boot override.
    :ivar mailbox: False if the machine could not read a secret from it; None if not checked.
    :ivar identity_trouble, power_trouble, boot_trouble: cause of a missing value.
    :ivar trouble: problem that prevented the examination.
    :ivar hardware: None if the BMC was not asked about it.
    :ivar unlicensed: the reason if IPMI is used because Redfish needs a license.
    :ivar boots_media, media_trouble: `boot.method: media` can install its server, or why not.
    """

    protocol: str = "ipmi"
    pong: float | None = None
    capabilities: AuthCapabilities | None = None
    offered: tuple[int, ...] | None = None
    accepts_cipher_0: bool | None = None
    logins: tuple[Login, ...] = ()
    identity: BmcIdentity | None = None
    identity_trouble: MetalError | None = None
    power: Power | None = None
    power_trouble: MetalError | None = None
    boot: BootDevice | None = None
    boot_trouble: MetalError | None = None
    mailbox: bool | None = None
    trouble: MetalError | None = None
    auto: bool = False
    stands_in: bool = False
    hardware: HardwareStatus | None = None
    unlicensed: str = ""
    boots_media: bool = False
    media_trouble: MetalError | None = None

    @property
    def talks(self) -> bool:
        return self.pong is not None or self.capabilities is not None

    @property
    def opened(self) -> tuple[Login, ...]:
        return tuple(login for login in self.logins if login.trouble is None)


@dataclass(frozen=True)
class SshStatus:
    """State of one host, read over SSH.

    :ivar seconds: duration of the login.
    :ivar release: `id-version` of its system.
    :ivar read_only: folders that should be writable but are not; None if the examination has ended before.
    :ivar lock: holder of the package manager's lock.
    :ivar trouble: error that prevented the examination.
    :ivar system: its programs, image store and SELinux mode.
    :ivar findings: of the checks that have no value in the table.
    """

    seconds: float = 0.0
    release: str = ""
    skew: Skew | None = None
    lock: LockHolder | None = None
    read_only: tuple[str, ...] | None = None
    trouble: MetalError | None = None
    system: tuple[str, ...] = ()
    findings: tuple[Finding, ...] = ()


@dataclass(frozen=True)
class HostState:
    """State of one host. A part that was not checked is None; `ssh_skipped` has the reason."""

    bmc: BmcStatus | None = None
    ssh: SshStatus | None = None
    ssh_skipped: str = ""


@dataclass(frozen=True)
class Machine:
    """Data of a host from the settings.

    :ivar bmc: address of its BMC; empty for none.
    :ivar untouched: reason for skipping the host; empty otherwise.
    """

    host: str
    address: str
    bmc: str = ""
    untouched: str = ""
    clock_bound: float = field(default=5.0)

    @property
    def subject(self) -> str:
        return f"host {self.host}"


CHECKS = (
    *("bmc", "session", "suites", "privilege", "firmware", "power", "boot"),
    *("ssh", "disk", "clock", "lock", "hardware"),
)


@dataclass(frozen=True)
class Examination:
    """Result for one host.

    :ivar bmc: address of its BMC; empty for none.
    :ivar checks: status of each check in :data:`CHECKS`.
    :ivar findings: their texts do not name the host.
    :ivar events: latest entries of the BMC's event log, a line each.
    :ivar ignored: codes in `--ignore`.
    """

    host: str
    address: str
    bmc: str
    checks: Mapping[str, Check]
    findings: tuple[Finding, ...] = ()
    events: tuple[str, ...] = ()
    ignored: frozenset[str] = frozenset()

    @property
    def good(self) -> bool:
        return all(finding.code in self.ignored or finding.severity < Severity.FAULT for finding in self.findings)

    def ignoring(self, codes: Collection[str]) -> Examination:
        return replace(self, ignored=self.ignored.union(codes))

    def events_of(self, finding: Finding) -> tuple[str, ...]:
        return self.events if CODES[finding.code].column == "hardware" else ()

    def _describe(self, finding: Finding) -> dict[str, Any]:
        optional = {"warning": finding.severity < Severity.FAULT, "events": list(self.events_of(finding))}
        return {
            "check": CODES[finding.code].column,
            "code": finding.code,
            "what": finding.text,
            "next_step": finding.next_step(),
            "ignored": finding.code in self.ignored,
            **{key: value for key, value in optional.items() if value},
        }

    def to_dict(self) -> dict[str, Any]:
        return {
            "good": self.good,
            "address": self.address,
            "bmc": self.bmc,
            "checks": {check: self.checks[check].to_dict() for check in CHECKS},
            "findings": [self._describe(finding) for finding in self.findings],
        }


@dataclass(frozen=True)
class Report:
    """Results by host, in the order of the settings."""

    hosts: Mapping[str, Examination]

    @property
    def good(self) -> bool:
        return all(host.good for host in self.hosts.values())

    def ignoring(self, codes: Collection[str]) -> Report:
        return Report({name: host.ignoring(codes) for name, host in self.hosts.items()})

    def to_dict(self) -> dict[str, Any]:
        return {"good": self.good, "hosts": {name: host.to_dict() for name, host in self.hosts.items()}}
