"""Hardware health as the BMCs report it. Nothing is changed."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, replace

from metalswarm.bmc.interface import Bmc, Health
from metalswarm.cluster.verdict import Check
from metalswarm.commands.status.parallel import ask_all
from metalswarm.commands.status.report import UNKNOWN
from metalswarm.context import Context
from metalswarm.errors import BmcError, Cancelled, MetalError, SettingsError
from metalswarm.settings.access import BmcAddress
from metalswarm.settings.spec import HostSpec

QUICK_SECONDS = 10.0
"""Limit for the sensors of all servers, while a person waits for `status`."""
PATIENT_SECONDS = 30.0
"""The same limit for a result that is stored or that decides about servers."""

# Requests for the sensors of a small server.
_FEWEST_REQUESTS = 30


@dataclass(frozen=True)
class BmcVisit:
    """Result of a short session at a BMC.

    :ivar power: `on` or `off`.
    :ivar seconds: time of one answer.
    :ivar hardware: None if the sensors must be read, which takes much longer.
    """

    power: str
    seconds: float = 0.0
    hardware: Check | None = None

    @property
    def sensor_seconds(self) -> float:
        """The least time in which this BMC can report its sensors."""
        return self.seconds * _FEWEST_REQUESTS


def visit_bmc(ctx: Context, address: BmcAddress) -> BmcVisit:
    """Read the power state, and the health if that takes no further request."""
    with ctx.bmcs.open(address, deadline=ctx.run.deadline(ctx.fleet.deadlines.bmc)) as bmc:
        visit = _ask_power(ctx, bmc)
        if not bmc.reads_sensors:
            return replace(visit, hardware=_check(bmc.health()))
        if visit.sensor_seconds > QUICK_SECONDS:
            # One late answer may be a lost datagram. Without a second answer, the BMC is reported as slow.
            with suppress(BmcError):
                return _ask_power(ctx, bmc)
        return visit


def _ask_power(ctx: Context, bmc: Bmc) -> BmcVisit:
    began = ctx.run.clock()
    power = bmc.power().value
    return BmcVisit(power, ctx.run.clock() - began)


def complete_health(ctx: Context, visits: Mapping[str, BmcVisit | None], seconds: float) -> dict[str, Check]:
    """Return the health of hosts with a BMC. Sensors are read only where they can be read within `seconds`.

    :param visits: by host; None for a BMC that did not answer.
    """
    found: dict[str, Check] = {}
    unread: dict[str, HostSpec] = {}
    for name, visit in visits.items():
        if visit is None:
            found[name] = Check(UNKNOWN)
        elif visit.hardware:
            found[name] = visit.hardware
        elif visit.sensor_seconds > seconds:
            found[name] = _too_slow(seconds)
        else:
            unread[name] = ctx.fleet.hosts[name]
    return found | read_health(ctx, unread, seconds)


def read_health(ctx: Context, hosts: Mapping[str, HostSpec], seconds: float) -> dict[str, Check]:
    """Ask the BMCs of hosts at the same time, for at most `seconds`. Hosts without a BMC are left out.

    :raises Cancelled: the run was cancelled.
    """

    def ask(ctx: Context, address: BmcAddress) -> Check:
        try:
            # `ask_all` cancels the session before this deadline.
            with ctx.bmcs.open(address, deadline=ctx.run.deadline(2 * seconds)) as bmc:
                return _check(bmc.health())
        except Cancelled:
            raise
        except MetalError as error:
            return Check(UNKNOWN, None, "; ".join(error.problems) if isinstance(error, SettingsError) else error.brief)

    bmcs = {name: host.bmc for name, host in hosts.items() if host.bmc}
    answers = ask_all(ctx, "all BMCs report the hardware health", bmcs, ask, seconds)
    return {name: answers.get(name, _too_slow(seconds)) for name in bmcs}


def _check(health: Health | None) -> Check:
    if health is None:
        return Check("-", None, "the BMC reports no health")
    if health is Health.OK:
        return Check(health.value, True)
    return Check(health.value, False, f"the BMC reports the health as {health}")


def _too_slow(seconds: float) -> Check:
    return Check(UNKNOWN, None, f"the BMC is too slow to report it within {seconds:g} s")
