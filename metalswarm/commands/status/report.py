"""Comparison of each host's layers with the settings."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from metalswarm.advice import UP, on_host, refresh_docker
from metalswarm.cluster.preview import names_in_short
from metalswarm.cluster.verdict import Check
from metalswarm.commands.status.findings import NOT_ASKED, Code, Findings, faulty
from metalswarm.commands.status.next_step import choose_next_step
from metalswarm.consul.state import CatalogMember
from metalswarm.docker.packet_filter import no_forwarding
from metalswarm.docker.spec import ACCEPTS_HOSTS, EngineStatus
from metalswarm.errors import BmcError, BmcFault, MetalError, SettingsError
from metalswarm.host.service import UnitState
from metalswarm.host.spec import ReadyStatus
from metalswarm.masking import masked_output
from metalswarm.model.checks import check_node
from metalswarm.model.facts import NodeFacts
from metalswarm.model.finding import Cure, Edit, Finding, Severity
from metalswarm.model.node import Node, Role
from metalswarm.settings.spec import EngineRule, HostSpec, PowerState, Purpose

UNKNOWN = "unknown"
"""State of hardware whose health could not be read."""


@dataclass(frozen=True)
class FleetStatus(Findings):
    """The findings, with the next step that follows from them."""

    @property
    def next_step(self) -> str:
        """The cure of the worst cause; empty if nothing needs a repair."""
        return self.advice(choose_next_step(self))

    def advice(self, cure: Cure | None) -> str:
        """Return a cure with all that a person must type: the stack, and the renewal of a used consent."""
        return self.complete_advice(cure.text(self.stack)) if cure else ""

    @property
    def findings(self) -> list[Finding]:
        return [*(finding for host in self.hosts.values() for finding in host.findings()), *self.fleet_faults]

    def to_dict(self) -> dict[str, Any]:
        features: dict[str, list[dict[str, Any]]] = {}
        for feature in self.features:
            features.setdefault(feature.key, []).append(feature.to_dict())
        return {
            "good": self.good,
            "hosts": {name: host.to_dict() for name, host in self.hosts.items()},
            "strangers": [stranger.text for stranger in self.strangers],
            "stacks": [stack.to_dict() for stack in self.stacks],
            "volumes": [volume.to_dict() for volume in self.volumes],
            **features,
            "services": [problem.text for problem in self.problems],
            "upkeep": [problem.text for problem in self.upkeep],
            "findings": [
                finding.to_dict() | {"next_step": self.advice(finding.cure and finding.cure.with_update())}
                for finding in self.findings
            ],
            "note": "; ".join(filter(None, (self.note, self.reminder))),
            "updating": self.updating,
            "next_step": self.next_step,
        }


def unknown_health(hardware: Mapping[str, Check]) -> list[str]:
    """Return a line for each reason why the hardware health of hosts could not be read."""
    reasons: dict[str, list[str]] = {}
    for name, check in hardware.items():
        if check.state == UNKNOWN and check.detail:
            reasons.setdefault(check.detail, []).append(name)
    return [f"{names_in_short(names)}: hardware health is unknown: {why}" for why, names in reasons.items()]


_NO_LOGIN = (BmcFault.AUTH, BmcFault.PRIVILEGE, BmcFault.NO_SLOT, BmcFault.SUITE)


def bmc_state(error: MetalError) -> str:
    """Describe the error of a BMC in one or two words."""
    if isinstance(error, SettingsError):
        return Code.NOT_ASKED
    if not isinstance(error, BmcError):
        return "error"
    if error.word == "busy":
        return "busy"
    if error.fault is BmcFault.JUMP:
        return Code.NO_JUMP
    if error.fault in (BmcFault.TIMEOUT, BmcFault.UNREACHABLE):
        return Code.NO_ANSWER
    if error.fault is BmcFault.CERTIFICATE:
        return "other certificate"
    return "no login" if error.fault in _NO_LOGIN else "error"


def power_check(host: HostSpec, state: str | None, error: MetalError | None = None) -> Check:
    """Compare the power state.

    :param state: `on`, `off`, or None if the BMC did not answer because of `error`.
    """
    if host.bmc is None:
        return Check(Code.NO_BMC, None)
    if state is None:
        if error is None:
            return Check(Code.NO_ANSWER, False)
        what = "; ".join(error.problems) if isinstance(error, SettingsError) else error.brief
        return Check(bmc_state(error), False, what, " ".join(error.next_step.split()) or UP)
    wanted = host.power.value
    return Check(state, True) if state == wanted else Check(state, False, f"{state}, wanted {wanted}")


def ready_check(host: HostSpec, seen: ReadyStatus | None) -> Check:
    """Describe the ready state of a host that is wanted on."""
    if host.power is PowerState.OFF or seen is None:
        return NOT_ASKED
    if seen.ready and seen.report and seen.report.reboot:
        return Check("needs a reboot", True, seen.report.reboot)
    return Check(seen.condition, seen.ready, seen.cause or (seen.report.os if seen.report else ""), seen.next_step)


def engine_check(host: HostSpec, seen: EngineStatus | None, why: str = "") -> Check:
    """Compare Docker Engine.

    :param why: reason why the host was not asked.
    """
    wanted = host.purpose.has_docker
    if seen is None:
        return Check(Code.NO_ANSWER, False, why) if wanted else NOT_ASKED
    if not seen.active:
        stopped = Check(Code.STOPPED, False) if seen.installed else Check(Code.NOT_INSTALLED, False, "not installed")
        return stopped if wanted else NOT_ASKED
    version = seen.version or Code.SILENT
    if not wanted:
        return Check(version, False, "runs, wanted none", cause="unwanted")
    if seen.edited and host.engine is not EngineRule.KEEP:
        return faulty(version, "other daemon.json", "it was changed by hand", refresh_docker(host.name))
    if seen.no_forwarding:
        found = no_forwarding(host.name)
        return faulty(version, "no IP forwarding", found.seen, found.next_step)
    if seen.version and seen.runtime_exposed and host.engine is not EngineRule.KEEP:
        return Check(
            f"{seen.version}, runtime unprotected",
            True,
            "unattended-upgrades may replace containerd and runc while services run",
            "run `pulumi up --refresh`, which excludes them without a restart",
        )
    return Check(seen.version, True) if seen.version else Check(Code.SILENT, False, "does not answer")


def accepting_check(host: HostSpec, version: str) -> Check:
    """Describe an engine that accepts the certificates of hosts. An update restarts it, unless it is kept."""
    edit = str(Edit(f"pools.{host.pool}.engine", None)) if host.engine is EngineRule.KEEP else ""
    return faulty(version, Code.ACCEPTS_HOSTS, ACCEPTS_HOSTS, edit)


def consul_check(host: HostSpec, member: CatalogMember | None, why: str = "", unit: UnitState | None = None) -> Check:
    """Compare the Consul agent.

    :param member: None if the catalogue does not list the host, or if no server answered (`why`).
    :param unit: of the agent on the host; None if the host did not answer.
    """
    if host.purpose is not Purpose.SWARM:
        return NOT_ASKED
    # The cluster notices later that an agent has stopped, and then lists it as failed or not at all.
    if unit and unit.load != "not-found" and unit.active in ("inactive", "failed"):
        return Check(Code.STOPPED, False)
    if member is None:
        return Check(Code.NO_ANSWER if why else Code.ABSENT, False, why or "no agent in the cluster")
    role = "leader" if member.leader else "server" if member.voter else "client"
    if not member.alive:
        return faulty(role, "failed", "its agent does not answer the others")
    if member.voter != host.is_consul_server:
        wanted = "server" if host.is_consul_server else "client"
        return faulty(role, f"wanted as {wanted}", f"its agent is {role}, wanted {wanted}")
    if not member.healthy:
        lacks = "its server is unhealthy, or does not store new entries: its disk may be full or read-only"
        restart, journal = (
            on_host(host.name, "systemctl restart consul"),
            on_host(host.name, "journalctl -u consul -n 50"),
        )
        cure = f"run {restart}. If the server stays unhealthy, {journal} shows the cause"
        return faulty(role, "unhealthy", lacks, cure)
    if not member.swarm_passing:
        return faulty(role, Code.NODE_FAILS, "the check of its swarm node fails")
    return Check(role, True)


def locked_check(host: str, *, has_leader: bool) -> Check:
    """Describe a manager of a swarm with autolock that has restarted."""
    typed = f"run `metalswarm ssh --tty {host} docker swarm unlock`, and type the swarm's unlock key"
    step = f"{UP}: it unlocks {host} with the key from another manager" if has_leader else typed
    return Check(Code.LOCKED, False, "the manager has restarted and is locked (autolock)", step)


def with_swarm_error(check: Check, engine: EngineStatus | None) -> Check:
    """Add the cause that only the host's own engine knows to the fault of a swarm node, such as a broken Raft log."""
    if check.good is not False or engine is None or not engine.swarm_error:
        return check
    cause = " ".join(masked_output(engine.swarm_error).split())
    return replace(check, detail=f"{check.detail}; Docker Engine reports: {cause}")


_JOIN_AGAIN = {
    Role.WORKER: f"{UP}; the host is drained and joins again",
    Role.MANAGER: f"{UP}; it joins again if there are other managers",
}


def swarm_check(host: HostSpec, node: Node | None, why: str = "", moved: str = "") -> Check:
    """Compare the swarm node.

    :param node: None if the managers do not list the host, or if no manager answered (`why`).
    :param moved: how the addresses that it joined with differ from the wanted ones.
    """
    if host.purpose is not Purpose.SWARM:
        return NOT_ASKED
    if node is None:
        return Check(Code.NO_ANSWER if why else Code.ABSENT, False, why or "no node in the swarm")
    role = "leader" if node.leader else node.role.value
    wanted = Role.MANAGER if host.is_manager else Role.WORKER
    findings = check_node(NodeFacts(node, host.availability.value, wanted))
    if fault := next((finding for finding in findings if finding.severity is Severity.FAULT), None):
        if fault.code not in ("node-not-ready", "node-availability"):
            states = {"node-role": f"wanted as {wanted.value}", "manager-unreachable": "unreachable"}
            return faulty(role, states.get(fault.code, fault.code), str(fault.symptom))
        is_excluded = node.availability not in ("active", host.availability.value)
        cause = Code.RUNS_NO_TASKS if is_excluded else "other availability" if node.ready else "not ready"
        return Check(f"{role}, {node.state}, {node.availability}", False, str(fault.symptom), cause=cause)
    if moved:
        return faulty(role, "other address", f"its node {moved}", _JOIN_AGAIN[node.role])
    return Check(role, True, f"node {node.id}")
