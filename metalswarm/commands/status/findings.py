"""Results of `metalswarm status` for each host and for the fleet."""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Any

from metalswarm.cluster.preview import names_in_short
from metalswarm.cluster.verdict import Check
from metalswarm.commands.status.stacks import StackStatus
from metalswarm.docker.spec import EngineStatus, describe_fixes
from metalswarm.features.status import FeatureStatus
from metalswarm.model.finding import REFRESH, Cure, Finding, Run, Severity
from metalswarm.pki.expiry import Expiry, expiry_findings
from metalswarm.settings.validate import natural
from metalswarm.swarm.health.checkup import Checkup, with_conditions
from metalswarm.volumes.inspecting.status import VolumeStatus

LAYERS = ("power", "ready", "engine", "consul", "swarm", "manager")
NOT_ASKED = Check("-", None)
_INSTALL = Cure(t"run {REFRESH}, which installs them and restarts Docker Engine on each affected host in turn")

LABELS = {"manager": "container manager"}
"""Names of layers for a person, to whom "manager" alone means a Swarm manager."""


class Code(StrEnum):
    """Results of checks on which a decision relies. Each is a :attr:`Check.code`."""

    ON = "on"
    OFF = "off"
    NO_BMC = "no BMC"
    # The BMC was not asked, because its jump host has failed.
    NO_JUMP = "no jump host"
    NO_ANSWER = "no answer"
    NOT_ASKED = "not asked"
    NOT_EXAMINED = "not examined"
    UNREACHABLE = "unreachable"
    NOT_INSTALLED = "none"
    STOPPED = "stopped"
    SILENT = "silent"
    ACCEPTS_HOSTS = "accepts hosts"
    ABSENT = "absent"
    LOCKED = "locked"
    RUNS_NO_TASKS = "runs no tasks"
    # A Consul agent runs, while its host's swarm node does not.
    NODE_FAILS = "node not passing"
    # A swarm node is ready, while its containers reach no others.
    NO_OVERLAY = "no overlay"


# An engine with one of these runs no swarm node.
_NO_ENGINE = (Code.STOPPED, Code.NOT_INSTALLED, Code.SILENT, Code.NO_ANSWER)


def faulty(state: str, cause: str, detail: str, next_step: str = "") -> Check:
    """Return a failed check that shows its cause after a role or a version."""
    return Check(f"{state}, {cause}", False, detail, next_step, cause)


@dataclass(frozen=True)
class HostStatus:
    """One host. Its results have the order of :data:`LAYERS`.

    :ivar hold: reason why the host is excluded from every run; empty without one.
    :ivar versions: of its software, by name.
    :ivar certificate: day on which the certificate of its engine ends, as in 2027-03-01; empty if unknown.
    :ivar hardware: health that its BMC reports. It is no setting, so it does not count for :attr:`good`.
    :ivar expiries: of the certificates of its engine and its Consul agent.
    :ivar upkeep: faults that have done no harm yet. They count for the fleet, but the host still serves.
    """

    host: str
    address: str
    purpose: str
    cluster: str | None
    power: Check
    ready: Check
    engine: Check
    consul: Check
    swarm: Check
    manager: Check
    hold: str = ""
    versions: Mapping[str, str] = field(default_factory=dict)
    certificate: str = ""
    hardware: Check = NOT_ASKED
    expiries: tuple[Expiry, ...] = ()
    upkeep: tuple[Finding, ...] = ()

    @property
    def good(self) -> bool:
        return not any(getattr(self, layer).good is False for layer in LAYERS)

    @property
    def faults(self) -> dict[str, str]:
        """Faults by layer, without the consequences of a fault that another layer names."""
        checks: dict[str, Check] = {layer: getattr(self, layer) for layer in LAYERS}
        bad = {layer: check.detail or check.state for layer, check in checks.items() if check.good is False}
        follows: tuple[str, ...] = ()
        if "power" in bad and self.power.code == Code.OFF:
            follows = LAYERS[1:]
        elif "ready" in bad and self.engine == NOT_ASKED:  # its system answers nothing
            follows = LAYERS[2:]
        elif "engine" in bad and self.engine.code in _NO_ENGINE:
            follows = ("swarm", "manager")
        if self.consul.code == Code.NODE_FAILS and bad.keys() & {"engine", "swarm"}:
            follows += ("consul",)
        faults = {layer: what for layer, what in bad.items() if layer not in follows}
        return faults | ({"hardware": self.hardware.detail} if self.hardware.good is False else {})

    def findings(self) -> Iterator[Finding]:
        """Yield :attr:`faults` with their codes. Failing hardware is a warning, because it is no setting."""
        for layer, what in self.faults.items():
            check: Check = getattr(self, layer)
            code, text = "-".join([layer, *check.code.lower().split()]), f"{LABELS.get(layer, layer)}: {what}"
            severity = Severity.WARNING if layer == "hardware" else Severity.FAULT
            cure = Cure.from_text(check.next_step) or None
            yield Finding(code, f"host {self.host}", severity, f"{self.host}: {text}", cure)

    def to_dict(self) -> dict[str, Any]:
        layers = {layer: getattr(self, layer).to_dict() for layer in LAYERS}
        return {
            "address": self.address,
            "purpose": self.purpose,
            "cluster": self.cluster,
            "good": self.good,
            **layers,
            "hardware": self.hardware.to_dict(),
            "certificates": {one.layer: one.end.isoformat() for one in self.expiries},
        }


@dataclass(frozen=True)
class Findings:
    """All hosts in the settings, unknown members of their clusters, and Docker stacks.

    :ivar strangers: one for each node in Swarm, Consul or the controller that the settings do not want there, and
        for each setting that a swarm does not have since its creation.
    :ivar note: how the settings files differ from the last update; empty if they do not.
    :ivar lost: managers and Consul servers that are gone, by the name of a cluster that has lost its majority.
    :ivar updating: an update of the stack runs, so differences are no faults.
    :ivar killed: hosts that a killed update has changed, so that the state does not show their changes.
    :ivar erased: hosts whose reinstallation was killed and is taken back too late, with the generation that has begun.
    :ivar locked: a killed run holds the lock of the stack.
    :ivar unreadable: what to do about a state that cannot be read; empty if it can.
    :ivar stack: its name, if commands must name it; empty for the selected one.
    :ivar reminder: of consents to lose data that are still in the settings; empty without any.
    :ivar used_consents: see :mod:`metalswarm.cluster.consents`.
    :ivar complete_advice: as in :class:`metalswarm.context.Context`.
    """

    hosts: dict[str, HostStatus]
    strangers: tuple[Finding, ...] = field(default=())
    stacks: tuple[StackStatus, ...] = field(default=())
    note: str = ""
    lost: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    updating: bool = False
    killed: tuple[str, ...] = ()
    erased: Mapping[str, int] = field(default_factory=dict)
    locked: bool = False
    unreadable: str = ""
    stack: str = ""
    volumes: tuple[VolumeStatus, ...] = ()
    reminder: str = ""
    features: tuple[FeatureStatus, ...] = ()
    portainer: tuple[Finding, ...] = ()
    used_consents: Mapping[str, int] = field(default_factory=dict)
    complete_advice: Callable[[str], str] = field(default=str, repr=False, compare=False)

    @property
    def good(self) -> bool:
        return not self.fleet_faults and all(host.good for host in self.hosts.values())

    @property
    def upkeep(self) -> tuple[Finding, ...]:
        """Certificates that expire soon, and pending fixes. A running update may be about to cure them."""
        return () if self.updating else tuple(_merged({name: host.upkeep for name, host in self.hosts.items()}))

    @property
    def conditions(self) -> list[Checkup]:
        """The tasks of services in the settings whose health checks state a condition, the worst first."""
        services = (service for stack in self.stacks if stack.in_settings for service in stack.services)
        return with_conditions(one for service in services for one in service.conditions)

    @property
    def problems(self) -> tuple[Finding, ...]:
        """Problems of volumes, of host features, of services in the settings, and of Portainer."""
        of_volumes = (problem for volume in self.volumes for problem in volume.problems())
        of_features = (problem for feature in self.features for problem in feature.problems())
        of_stacks = (problem for stack in self.stacks for problem in stack.faults())
        return (*of_volumes, *of_features, *of_stacks, *self.portainer)

    @property
    def fleet_faults(self) -> tuple[Finding, ...]:
        """All faults that are not those of one host's layers."""
        return (*self.problems, *self.strangers, *self.upkeep)


def upkeep_of(host: str, expiries: tuple[Expiry, ...], engine: EngineStatus | None) -> Iterator[Finding]:
    """Yield a host's certificates that expire soon, and its pending fixes of Docker. The texts do not name the host."""
    yield from expiry_findings(expiries, Severity.WARNING).values()
    if engine and engine.fixes:
        text = f"fixes of Docker's packages are pending: {describe_fixes(engine.fixes)}"
        yield Finding.warning("fixes-pending", f"host {host}", text, _INSTALL)
    if engine and engine.fixes_unknown:
        text = f"pending fixes of Docker's packages are unknown: {engine.fixes_unknown}"
        refresh = Run.on_host(host, "if command -v apt-get; then apt-get update; else dnf makecache; fi")
        yield Finding.warning("fixes-unknown", f"host {host}", text, Cure("run ", refresh))


def _merged(by_host: Mapping[str, tuple[Finding, ...]]) -> Iterator[Finding]:
    """Yield one fault of the fleet for all hosts that have the same warning."""
    hosts: dict[Finding, list[str]] = {}
    for name in sorted(by_host, key=natural):
        for warning in by_host[name]:
            hosts.setdefault(replace(warning, subject=""), []).append(name)
    for warning, names in hosts.items():
        subject = f"host{'s' * (len(names) > 1)} {', '.join(names)}"
        yield Finding.fault(warning.code, subject, f"{names_in_short(names)}: {warning.text}", warning.cure)
