"""Data of an examination: observed states, findings, and the report."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from metalswarm.bmc.interface import BmcIdentity, BootDevice, Event, Health, Part, Power, Versions
from metalswarm.bmc.ipmi.channel import AuthCapabilities
from metalswarm.cluster.verdict import Check
from metalswarm.errors import BmcError, HostError, MetalError, SettingsError
from metalswarm.host.facts import Skew
from metalswarm.pki.expiry import Expiry


@dataclass(frozen=True)
class Trouble:
    """Error as plain values.

    :ivar fault: name of the fault; "busy" if a BMC reported so.
    """

    what: str
    next_step: str = ""
    fault: str = ""

    @classmethod
    def of(cls, error: MetalError) -> Trouble:
        if isinstance(error, SettingsError):
            return cls("; ".join(error.problems), error.next_step, "settings")
        fault = error.word if isinstance(error, BmcError) else str(error.fault) if isinstance(error, HostError) else ""
        seen = f": {error.seen}" if error.seen and error.seen not in error.what else ""
        return cls(" ".join(f"{error.what}{seen}".split()), " ".join((error.next_step).split()), fault)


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
    trouble: Trouble | None = None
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
    trouble: Trouble | None = None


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
    identity_trouble: Trouble | None = None
    power: Power | None = None
    power_trouble: Trouble | None = None
    boot: BootDevice | None = None
    boot_trouble: Trouble | None = None
    mailbox: bool | None = None
    trouble: Trouble | None = None
    auto: bool = False
    stands_in: bool = False
    hardware: HardwareStatus | None = None
    unlicensed: str = ""
    boots_media: bool = False
    media_trouble: Trouble | None = None

    @property
    def opened(self) -> tuple[Login, ...]:
        return tuple(login for login in self.logins if login.trouble is None)


@dataclass(frozen=True)
class SshStatus:
    """State of one host, read over SSH.

    :ivar seconds: duration of the login.
    :ivar release: `id-version` of its system.
    :ivar mismatch: difference from the machine in the inventory.
    :ivar read_only: folders that should be writable but are not; None if not checked.
    :ivar low_disks: file systems with too little free space or too few inodes.
    :ivar lock: holder of the package manager's lock; empty if free; None if not checked.
    :ivar forwarding: refusal of sshd to forward a connection that an update needs.
    :ivar lost_rules: rules of Docker that the packet filter has lost.
    :ivar blocked: ports that a firewall closes to the host's cluster.
    :ivar key_file: why the host cannot authorize the key with which another host copies from it.
    :ivar root_advice: what lets commands run as root.
    :ivar data_path: faults that keep packets from containers, by the code of their finding.
    :ivar expiries: of the certificates of its engine and its Consul agent.
    :ivar system: its programs, image store and SELinux mode.
    :ivar warnings: risks that break nothing, by the code of their finding.
    """

    seconds: float = 0.0
    release: str = ""
    root: bool = True
    skew: Skew | None = None
    lock: str | None = None
    read_only: tuple[str, ...] | None = None
    low_disks: tuple[Trouble, ...] = ()
    mismatch: Trouble | None = None
    trouble: Trouble | None = None
    forwarding: Trouble | None = None
    lost_rules: Trouble | None = None
    blocked: Trouble | None = None
    key_file: Trouble | None = None
    root_advice: str = ""
    data_path: Mapping[str, Trouble] = field(default_factory=dict)
    expiries: tuple[Expiry, ...] = ()
    warnings: Mapping[str, Trouble] = field(default_factory=dict)
    system: tuple[str, ...] = ()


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


CHECKS = (
    *("bmc", "session", "suites", "privilege", "firmware", "power", "boot"),
    *("ssh", "disk", "clock", "lock", "hardware"),
)


@dataclass(frozen=True)
class Finding:
    """Problem found by a check.

    :ivar code: short and stable name, for `--ignore`.
    :ivar ignored: listed in `--ignore`.
    :ivar events: latest entries of the BMC's event log, a line each.
    :ivar warning: nothing is broken yet, so it does not change the exit code.
    """

    check: str
    code: str
    what: str
    next_step: str
    ignored: bool = False
    events: tuple[str, ...] = ()
    warning: bool = False

    def to_dict(self) -> dict[str, Any]:
        return {
            "check": self.check,
            "code": self.code,
            "what": self.what,
            "next_step": self.next_step,
            "ignored": self.ignored,
            **({"warning": True} if self.warning else {}),
        } | ({"events": list(self.events)} if self.events else {})


@dataclass(frozen=True)
class Examination:
    """Result for one host.

    :ivar bmc: address of its BMC; empty for none.
    :ivar checks: status of each check in :data:`CHECKS`.
    """

    host: str
    address: str
    bmc: str
    checks: Mapping[str, Check]
    findings: tuple[Finding, ...] = ()

    @property
    def good(self) -> bool:
        return all(finding.ignored or finding.warning for finding in self.findings)

    def ignoring(self, codes: Collection[str]) -> Examination:
        """Return a copy in which findings with these codes are ignored."""
        return replace(
            self, findings=tuple(replace(each, ignored=each.code in codes or each.ignored) for each in self.findings)
        )

    def to_dict(self) -> dict[str, Any]:
        return {
            "good": self.good,
            "address": self.address,
            "bmc": self.bmc,
            "checks": {check: self.checks[check].to_dict() for check in CHECKS},
            "findings": [finding.to_dict() for finding in self.findings],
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
