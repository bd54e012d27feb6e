"""Requirements for a ready host, and the data reported about it."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from metalswarm.settings.codec import LOCAL
from metalswarm.settings.sections.layout import NetworkSpec
from metalswarm.settings.sections.requirements import Expectations
from metalswarm.settings.spec import Fleet, OnLeave, ReadyFloors


@dataclass(frozen=True)
class ReadySpec:
    """Inputs of `HostReady`.

    :ivar os: allowed releases ("debian-12"); empty allows any.
    :ivar clock_skew: seconds.
    :ivar memory: bytes.
    :ivar serial, uuid, macs: identity from the inventory; missing values are not checked.
    :ivar expect: further requirements from `ready`.
    :ivar settings: values to set on the host, by name.
    :ivar reboot: label; each new label reboots the host once.
    :ivar upgrade: label; each new label upgrades the host's packages once.
    :ivar network: None leaves the host's network as it is.
    :ivar bios: settings by the vendor's names.
    :ivar features: see :class:`HostSpec`.
    :ivar assignment: cluster or purpose of the host.
    :ivar on_leave: action when the host leaves its pool.
    :ivar generation, incarnation: from the id of the host's `BootDevice`, which decides on installs.
    :ivar known: serial, uuid and macs recorded for this incarnation; empty for a new one.
    :ivar login_setting: see :attr:`Access.login_setting`.
    """

    host: str
    owner: str
    os: tuple[str, ...] = ReadyFloors.os
    clock_skew: float = ReadyFloors.clock_skew
    cpus: int = ReadyFloors.cpus
    memory: int = ReadyFloors.memory
    serial: str | None = None
    uuid: str | None = None
    macs: tuple[str, ...] = ()
    expect: Expectations = field(default=Expectations())
    settings: Mapping[str, str] = field(default_factory=dict)
    reboot: str = ""
    assignment: str = ""
    on_leave: OnLeave = OnLeave.KEEP
    generation: int = field(default=0, metadata=LOCAL)
    incarnation: str = field(default="", metadata=LOCAL)
    known: Mapping[str, Any] = field(default_factory=dict, metadata=LOCAL)
    upgrade: str = ""
    network: NetworkSpec | None = None
    bios: Mapping[str, Any] = field(default_factory=dict)
    features: Mapping[str, Any] = field(default_factory=dict)
    login_setting: str = field(default="address", metadata=LOCAL)

    @classmethod
    def of(cls, fleet: Fleet, host: str) -> ReadySpec:
        """Return the spec of a host in a pool."""
        wanted = fleet.hosts[host]
        return cls(
            host=host,
            owner=fleet.owner,
            os=wanted.ready.os,
            clock_skew=wanted.ready.clock_skew,
            cpus=wanted.ready.cpus,
            memory=wanted.ready.memory,
            serial=wanted.serial,
            uuid=wanted.uuid,
            macs=wanted.macs,
            expect=wanted.ready.expect,
            settings=wanted.settings,
            reboot=wanted.reboot,
            upgrade=wanted.upgrade,
            network=wanted.network,
            bios=wanted.bios,
            features=wanted.features,
            assignment=wanted.assignment,
            on_leave=wanted.on_leave,
        )


@dataclass(frozen=True)
class ReadyResult:
    """Stable facts about a ready host, without clock, boot id or load.

    :ivar host_key: verified SSH host key as `type base64`.
    :ivar os: `id-version`, as in the settings.
    :ivar memory: MiB.
    :ivar generation, incarnation: from its ownership marker.
    :ivar macs: MACs of its network cards, sorted.
    :ivar hardware: result of :func:`metalswarm.host.plan.hardware`.
    :ivar met: requirements that the host meets, as text; empty if none were checked.
    :ivar identified_by: how the machine was known when the boot service installed it; empty if another server did.
    :ivar warnings: problems that do not make the host less ready, with their next steps.
    :ivar reboot: why the host needs a reboot; empty if it needs none.
    :ivar retest_ports: the update has yet to bring the host's firewall or tunnel up to date.
    """

    host_key: str
    machine_id: str
    os: str
    family: str
    kernel: str
    arch: str
    cpus: int
    memory: int
    serial: str | None
    uuid: str | None
    generation: int
    incarnation: str
    macs: tuple[str, ...] = ()
    hardware: Mapping[str, Any] = field(default_factory=dict)
    met: tuple[str, ...] = ()
    identified_by: str = ""
    warnings: tuple[str, ...] = ()
    reboot: str = ""
    retest_ports: bool = False

    @property
    def fingerprint(self) -> dict[str, Any]:
        """Identity of the machine, in the form used by :func:`metalswarm.host.identity.differences`."""
        return {"serial": self.serial or "", "uuid": self.uuid or "", "macs": list(self.macs)}


@dataclass(frozen=True)
class ReadyStatus:
    """Result of one check of a host.

    :ivar report: None if the host did not answer or has another owner.
    :ivar condition: "ready", "low disk space", "degraded", "unreachable", "refused" (key or login),
        "unclaimed", "claimed by <owner>", "other settings", or another difference from the settings.
    :ivar cause: text for a warning in one line, without the host's name; empty if ready.
    :ivar next_step: advice for the operator; empty if the next update corrects the condition.
    :ivar asked: False if the connection failed before it reached the host, for example without ssh-agent.
    """

    report: ReadyResult | None
    condition: str
    cause: str = ""
    next_step: str = ""
    asked: bool = True

    @property
    def ready(self) -> bool:
        return self.condition == "ready"
