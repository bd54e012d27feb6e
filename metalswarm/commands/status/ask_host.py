"""Questions to one host and its BMC. Nothing is changed."""

from collections.abc import Callable
from concurrent.futures import wait
from dataclasses import dataclass, field, replace

from metalswarm.commands.status.evicted import SignOfLife, find_sign_of_life
from metalswarm.commands.status.hardware import BmcVisit, visit_bmc
from metalswarm.commands.status.next_step import Presence
from metalswarm.consul.renew import certificate_end
from metalswarm.consul.spec import UNIT as CONSUL
from metalswarm.context import Context
from metalswarm.docker.config import observe_engine
from metalswarm.docker.packet_filter import find_lost_rules
from metalswarm.docker.spec import EngineStatus
from metalswarm.errors import BmcError, BmcFault, Cancelled, HostError, MetalError
from metalswarm.features.host import observe_features
from metalswarm.features.plan import configured
from metalswarm.host.connection import connect
from metalswarm.host.plan import Shortfall
from metalswarm.host.ready import observe_ready
from metalswarm.host.service import UnitState, observe_unit
from metalswarm.host.spec import ReadySpec, ReadyStatus
from metalswarm.machine.install import read_progress
from metalswarm.netboot.task import Event
from metalswarm.parallel import in_background
from metalswarm.settings.access import Access, BmcAddress
from metalswarm.settings.spec import EngineRule, HostSpec, PowerState
from metalswarm.swarm.addresses import read_move
from metalswarm.swarm.spec import NodeSpec

SILENT = ("unreachable", "refused", "not asked", "installing", "not installed")
"""Conditions of a host whose system answers no question."""

# After this time without an answer from the BMC, the host is asked too.
_BMC_SECONDS = 2.0


@dataclass(frozen=True)
class Answer[T]:
    """A value, or the reason why there is none."""

    value: T | None = None
    why: str = ""
    error: MetalError | None = None


@dataclass(frozen=True)
class HostAnswers:
    """Answers of one host and its BMC; None for a question that was not asked, because the host is off or silent.

    :ivar consul: unit of its Consul agent.
    :ivar moved: how the addresses of its swarm node differ from the settings.
    :ivar lost_rules: rules of Docker that the packet filter has lost.
    :ivar visit: all answers of the BMC.
    :ivar consul_end: end of the certificate of its Consul agent, ISO 8601.
    :ivar sign_of_life: of an evicted host.
    """

    power: Answer[str] = field(default_factory=Answer)
    ready: ReadyStatus | None = None
    engine: Answer[EngineStatus] | None = None
    consul: UnitState | None = None
    moved: str = ""
    lost_rules: Shortfall | None = None
    visit: BmcVisit | None = None
    consul_end: str | None = None
    sign_of_life: SignOfLife | None = None


def try_ask[T](ask: Callable[[], T]) -> Answer[T]:
    try:
        return Answer(ask())
    except Cancelled:
        raise
    except MetalError as error:
        return Answer(None, error.brief, error)


def ask_host(ctx: Context, host: HostSpec) -> HostAnswers:
    if host.evict and host.cluster:
        return HostAnswers(sign_of_life=try_ask(lambda: find_sign_of_life(ctx, host)).value)
    if host.hold:
        return HostAnswers()
    # At the same time, because a dead BMC says nothing about its host.
    with in_background(lambda bmc: _ask_bmc(ctx, bmc) if bmc else HostAnswers(), [host.bmc]) as calls:
        power = calls[host.bmc]
        wait([power], timeout=_BMC_SECONDS)
        if host.power is PowerState.OFF or (power.done() and power.result().power.value == "off"):
            return power.result()
        try:
            access = ctx.access(host.name)
        except HostError as error:  # its host key is unknown
            return replace(power.result(), ready=ReadyStatus(None, "refused", error.what, error.next_step))
        wanted = ReadySpec.of(ctx.fleet, host.name)
        ready = observe_ready(ctx, access, owner=ctx.fleet.owner, spec=wanted)
        if not ready.asked:
            return replace(power.result(), ready=replace(ready, condition="not asked"))
        if ready.report:
            ready = with_features(ctx, access, ready, bmc_answers=lambda: bool(power.result().power.value))
        if ready.condition in SILENT and host.install:
            ready = _installation(ctx, host.access) or ready
        engine = None if ready.condition in SILENT else try_ask(lambda: observe_engine(ctx, access))
        asks_consul = host.cluster and ready.condition not in SILENT
        consul = try_ask(lambda: observe_unit(connect(ctx, host.name), CONSUL)).value if asks_consul else None
        end = try_ask(lambda: certificate_end(connect(ctx, host.name))).value if consul else None
        in_swarm = host.cluster and engine and engine.value and engine.value.swarm == "active"
        moved = try_ask(lambda: read_move(ctx, NodeSpec.of(ctx.fleet, host.name))).value if in_swarm else None
        runs_docker = engine and engine.value and engine.value.active
        lost = try_ask(lambda: _lost_rules(ctx, host)).value if runs_docker else None
        return replace(
            power.result(),
            ready=ready,
            engine=engine,
            consul=consul,
            moved=moved or "",
            lost_rules=lost,
            consul_end=end,
        )


def _ask_bmc(ctx: Context, bmc: BmcAddress) -> HostAnswers:
    asked = try_ask(lambda: visit_bmc(ctx, bmc))
    return HostAnswers(Answer(asked.value.power if asked.value else None, asked.why, asked.error), visit=asked.value)


def show_installation(seen: HostAnswers, *, updating: bool) -> HostAnswers:
    """Replace the silence of a host by its installation."""
    if seen.ready is None or seen.ready.condition != "unreachable":
        return seen
    if updating:
        return replace(seen, ready=ReadyStatus(None, "installing", "its new system has not answered yet"))
    what = "an interrupted update has begun its installation"
    return replace(seen, ready=ReadyStatus(None, "not installed", what, "run `pulumi up`: it continues"))


def presence_of(seen: HostAnswers | None) -> Presence:
    if seen is None or seen.ready is None:
        # It is on hold, off, or was not examined in time.
        return Presence.POSSIBLE
    if seen.ready.condition != "unreachable":
        return Presence.ANSWERS
    no_jump = isinstance(seen.power.error, BmcError) and seen.power.error.fault is BmcFault.JUMP
    return Presence.POSSIBLE if seen.power.value or no_jump else Presence.GONE


def _lost_rules(ctx: Context, host: HostSpec) -> Shortfall | None:
    return find_lost_rules(connect(ctx, host.name), kept=host.engine is EngineRule.KEEP)


def _installation(ctx: Context, access: Access) -> ReadyStatus | None:
    """Describe an installation that runs or has failed; None without one, or if the boot host does not tell."""
    report = try_ask(lambda: read_progress(ctx, access)).value
    if report is None:
        return None
    if report.event == Event.FAILED:
        return ReadyStatus(
            None, "not installed", report.text, "correct what the installer reports, then run `pulumi up`"
        )
    return ReadyStatus(
        None,
        "installing",
        f"{report.event}: {report.text}",
        "wait for the update that installs it. If it was interrupted, run `pulumi up`",
    )


def with_features(ctx: Context, access: Access, ready: ReadyStatus, *, bmc_answers: Callable[[], bool]) -> ReadyStatus:
    """Add the features that differ from the configuration, or cannot be read.

    :param bmc_answers: a BMC that does not answer has a finding of its own, and is not asked again.
    """
    changes = [
        replace(change, for_status=True) for change in configured(ctx.fleet, access.host) if change.new is not None
    ]
    found = observe_features(ctx, access, [one for one in changes if not one.feature.needs_bmc or bmc_answers()])
    lines = [*found.drifted.values(), *(f"{name} was not checked: {why}" for name, why in found.unread.items())]
    if not lines:
        return ready
    condition = "other settings" if ready.ready else ready.condition
    cause = "; ".join(filter(None, (ready.cause, *lines)))
    return replace(ready, condition=condition, cause=cause, next_step=ready.next_step or found.next_step)
