"""Facts for the page, from the status of a stack, its settings and the log of its last update. No I/O."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date, datetime
from enum import StrEnum
from functools import cached_property

from metalswarm.cluster.preview import Vote, rack_losses
from metalswarm.cluster.quorum import majority, membership
from metalswarm.commands.status.findings import LAYERS, HostStatus
from metalswarm.commands.status.report import FleetStatus
from metalswarm.commands.status.stacks import StackStatus
from metalswarm.commands.status.timeline import longest_path, what_took_longest
from metalswarm.logs.update_log import Operation
from metalswarm.masking import masked
from metalswarm.settings.spec import ClusterSpec, Fleet, HostSpec, Purpose
from metalswarm.settings.validate import natural
from metalswarm.volumes.inspecting.status import VolumeStatus

COLUMNS = (*LAYERS, "hardware")
"""Checks in the table of all servers."""

# Rows of the time line. The others were faster.
_MOST_ROWS = 24
_TICKS = (1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200)


class Health(StrEnum):
    GOOD = "good"
    FAULT = "fault"
    HOLD = "hold"
    OFF = "off"


@dataclass(frozen=True)
class Tile:
    """Server in its rack.

    :ivar role: as on the page.
    :ivar faults: a line each.
    :ivar layers: states in the order of :data:`COLUMNS`, with True, False or None for good.
    """

    name: str
    address: str
    pool: str
    cluster: str
    role: str
    health: Health
    faults: tuple[str, ...]
    layers: tuple[tuple[str, bool | None], ...]

    @property
    def words(self) -> str:
        """Text that a search looks in."""
        words = " ".join((self.name, self.address, self.pool, self.cluster, self.role, self.health, *self.faults))
        return masked(words).lower()


@dataclass(frozen=True)
class Quorum:
    """Voters of a cluster.

    :ivar voters: name, True if the voter is in order, and True for the leader.
    :ivar spare: how many more may fail; negative without a majority.
    :ivar rack: rack whose failure would cost the majority; empty if there is none.
    """

    what: str
    voters: tuple[tuple[str, bool, bool], ...]
    spare: int
    rack: str = ""


@dataclass(frozen=True)
class Bar:
    """Operation in the time line; start and length are a percentage of the whole update.

    :ivar decides: it is on the longest path.
    :ivar outcome: `failed`, `runs` or `done`.
    """

    start: float
    length: float
    resource: str
    title: str
    decides: bool
    outcome: str


@dataclass(frozen=True)
class Step:
    """Operation on the longest path."""

    subject: str
    resource: str
    seconds: float
    wait: str
    waited: float


@dataclass(frozen=True)
class TimeLine:
    """Last update.

    :ivar ticks: percentage and text of each mark on its axis.
    :ivar left_out: number of hosts without a row.
    :ivar errors: of its operations, a line each.
    :ivar runs: it has not ended.
    """

    began: datetime
    seconds: float
    rows: tuple[tuple[str, tuple[Bar, ...]], ...]
    ticks: tuple[tuple[float, str], ...]
    path: tuple[Step, ...]
    left_out: int
    errors: tuple[str, ...]
    runs: bool


@dataclass(frozen=True)
class Page:
    """Everything that the page shows.

    :ivar racks: servers by rack; the rack is empty for those without one.
    :ivar findings: what differs from the settings, a line each.
    :ivar versions: hosts by software and version.
    :ivar certificates: number of days until the certificates of engines end, and their hosts; the first ends first.
    """

    stack: str
    now: datetime
    racks: tuple[tuple[str, tuple[Tile, ...]], ...]
    findings: tuple[str, ...]
    next_step: str
    note: str
    clusters: tuple[tuple[str, tuple[Quorum, ...]], ...]
    stacks: tuple[StackStatus, ...]
    versions: Mapping[str, Mapping[str, int]] = field(default_factory=dict)
    certificates: tuple[tuple[int, tuple[str, ...]], ...] = ()
    update: TimeLine | None = None
    volumes: tuple[VolumeStatus, ...] = ()
    is_renewal_due: bool = False

    @cached_property
    def tiles(self) -> list[Tile]:
        return sorted((tile for _, tiles in self.racks for tile in tiles), key=lambda tile: natural(tile.name))

    @cached_property
    def count(self) -> Counter[Health]:
        return Counter(tile.health for tile in self.tiles)

    @property
    def headline(self) -> str:
        """The worst that the page shows."""
        count, number = self.count, len(self.tiles)
        servers = f"{number} server{'' if number == 1 else 's'}"
        if self.update and self.update.runs:
            return f"An update runs on {servers}"
        if faults := count[Health.FAULT]:
            return f"{faults} of {servers} need{'s' if faults == 1 else ''} attention"
        if self.update and self.update.errors:
            return f"{servers} in order, but the last update failed"
        if others := len(self.findings) - count[Health.HOLD]:
            return f"{servers} in order, and {others} other finding{'' if others == 1 else 's'}"
        if held := count[Health.HOLD]:
            return f"{number - held} of {servers} in order, {held} on hold"
        return f"{servers}, all in order"


def page_of(
    fleet: Fleet,
    found: FleetStatus,
    operations: Sequence[Operation],
    needs: Mapping[str, Sequence[str]],
    now: datetime,
) -> Page:
    """Return what the page shows.

    :param operations: of the last update; empty if there is no log of it.
    :param needs: as in :func:`metalswarm.commands.status.timeline.longest_path`.
    """
    racks: dict[str, list[Tile]] = {}
    for name in sorted(found.hosts, key=natural):
        host = fleet.hosts[name]
        racks.setdefault(host.rack or "", []).append(_tile(fleet, host, found.hosts[name]))
    # Hosts without a rack come last.
    order = sorted(racks, key=lambda rack: (not rack, natural(rack)))
    problems = [fault.text for fault in found.fleet_faults]
    certificates = _certificates(found.hosts.values(), now.date())
    faults = [f"{tile.name}: {fault}" for rack in order for tile in racks[rack] for fault in tile.faults]
    return Page(
        stack=fleet.stack,
        now=now,
        racks=tuple((rack, tuple(racks[rack])) for rack in order),
        findings=(*faults, *problems),
        next_step=found.next_step,
        note=found.note,
        clusters=tuple((cluster.name, tuple(_quorums(fleet, cluster, found))) for cluster in fleet.clusters.values()),
        stacks=found.stacks,
        volumes=found.volumes,
        versions=_versions(found.hosts.values()),
        certificates=certificates,
        is_renewal_due=any(
            end.finding for host in found.hosts.values() for end in host.expiries if end.layer == "engine"
        ),
        update=_time_line(fleet, operations, needs, runs=found.updating) if operations else None,
    )


def _tile(fleet: Fleet, host: HostSpec, seen: HostStatus) -> Tile:
    checks = [getattr(seen, column) for column in COLUMNS]
    health = Health.HOLD if host.hold else Health.FAULT if seen.faults else Health.GOOD
    if health is Health.GOOD and seen.power.state == "off":
        health = Health.OFF
    return Tile(
        name=host.name,
        address=seen.address,
        pool=host.pool,
        cluster=fleet.clusters[host.cluster].name if host.cluster else "",
        role=_role(host),
        health=health,
        faults=(f"on hold: {host.hold}",) if host.hold else tuple(map(": ".join, seen.faults.items())),
        layers=tuple((check.state, check.good) for check in checks),
    )


def _role(host: HostSpec) -> str:
    if host.purpose is not Purpose.SWARM:
        return host.purpose.value
    return "manager" if host.is_manager else "worker"


def _quorums(fleet: Fleet, cluster: ClusterSpec, found: FleetStatus) -> Iterator[Quorum]:
    """Yield the managers of a cluster, then its Consul servers."""
    losses = {loss.vote: loss for loss in rack_losses(membership(fleet, cluster.id))}
    for what, layer, names, vote in (
        ("Swarm managers", "swarm", cluster.managers, Vote.SWARM),
        ("Consul servers", "consul", cluster.consul_servers, Vote.CONSUL),
    ):
        loss = losses.get(vote)
        seen = [(name, getattr(found.hosts[name], layer)) for name in names if name in found.hosts]
        voters = tuple((name, check.good is True, check.state == "leader") for name, check in seen)
        up = sum(good for _, good, _ in voters)
        rack = loss.rack if loss and loss.remain < loss.needed else ""
        yield Quorum(what, voters, up - majority(len(names)), rack)


def _versions(hosts: Iterable[HostStatus]) -> dict[str, dict[str, int]]:
    found: dict[str, Counter[str]] = {}
    for host in hosts:
        for name, version in host.versions.items():
            found.setdefault(name, Counter())[version] += 1
    return {name: dict(versions.most_common()) for name, versions in found.items()}


def _certificates(hosts: Iterable[HostStatus], today: date) -> tuple[tuple[int, tuple[str, ...]], ...]:
    found: dict[str, list[str]] = {}
    for host in hosts:
        if host.certificate:
            found.setdefault(host.certificate, []).append(host.host)
    return tuple(
        ((date.fromisoformat(end) - today).days, tuple(sorted(found[end], key=natural))) for end in sorted(found)
    )


def _time_line(
    fleet: Fleet, operations: Sequence[Operation], needs: Mapping[str, Sequence[str]], *, runs: bool
) -> TimeLine:
    began = min(one.began for one in operations)
    last = max(one.ended or max((at for at, _ in one.progress), default=one.began) for one in operations)
    whole = max(last - began, 0.001)
    path = longest_path(fleet, operations, needs)
    rows: dict[str, list[Bar]] = {}
    ends: dict[str, float] = {}
    errors = []
    for one in operations:
        end = one.ended or last
        ends[one.subject] = max(ends.get(one.subject, end), end)
        error = one.error or ("" if one.ended or runs else "was interrupted")
        if error:
            errors.append(f"{one.resource} {one.subject}: {error}")
        rows.setdefault(one.subject, []).append(
            Bar(
                start=(one.began - began) / whole * 100,
                length=(end - one.began) / whole * 100,
                resource=one.resource,
                title=f"{one.resource}, {one.action}: {end - one.began:.1f} s{f'; {one.error}' if one.error else ''}",
                decides=one in path,
                outcome="failed" if error else "done" if one.ended else "runs",
            )
        )
    decisive = {one.subject for one in path}
    shown = sorted(rows, key=lambda name: (name not in decisive, -ends[name], natural(name)))[:_MOST_ROWS]
    every = next((size for size in _TICKS if whole / size <= 8), _TICKS[-1])
    return TimeLine(
        began=datetime.fromtimestamp(began).astimezone(),
        seconds=whole,
        rows=tuple((name, tuple(rows[name])) for name in sorted(shown, key=natural)),
        # A mark at the end would have no room for its text.
        ticks=tuple((at / whole * 100, _clock(at)) for at in range(0, int(whole * 0.95) + 1, every)),
        path=tuple(
            Step(one.subject, one.resource, one.seconds, *what_took_longest(one)) for one in path if one.seconds >= 0.5
        ),
        left_out=len(rows) - len(shown),
        errors=tuple(errors),
        runs=runs,
    )


def _clock(seconds: int) -> str:
    return f"{seconds} s" if seconds < 60 else f"{seconds // 60}:{seconds % 60:02}"
