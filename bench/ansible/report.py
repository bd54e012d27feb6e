"""Results of the comparison with Ansible, as a table and as a section of docs/benchmarks.md."""

from __future__ import annotations

import statistics
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from bench.ansible.install import CORE
from bench.ansible.processor import Used
from bench.ansible.steps import RACK_STEPS, STEPS, Step
from bench.figures import Figure, goal_table, markdown, range_of, table_of

__all__ = [
    "SUMMARY",
    "Measured",
    "destroy_report",
    "distance_table",
    "floor_table",
    "rack_report",
    "report",
    "summary",
    "table",
    "with_summary",
]


@dataclass
class Measured:
    """Results of one tool.

    :ivar seconds: of each step in each round.
    :ivar round_trips: of each step in its last round: those of each host of the cluster.
    :ivar sent: requests to the service that runs while engines restart.
    :ivar failed: those that nobody has answered.
    :ivar used: processor time of each step in each round.
    :ivar start: seconds of updates of an empty program.
    """

    seconds: dict[str, list[float]] = field(default_factory=dict)
    sent: int = 0
    failed: int = 0
    round_trips: dict[str, list[int]] = field(default_factory=dict)
    used: dict[str, list[Used]] = field(default_factory=dict)
    start: list[float] = field(default_factory=list)


_TEXT = """## Comparison with Ansible

Measured with `make bench-ansible`, on {cores} cores with {memory} GiB of memory. `pulumi up` and a
playbook (`bench/ansible/playbook`) for {core}, with pipelining and 50 forks, take turns building
the same swarm on the same six virtual servers. The three managers are also Consul servers. Medians of {rounds}:

{table}
- The hosts share the cores with the tool, which favours the tool that does less on the hosts.
- *Bare* hosts have Debian, SSH and Python. Both tools install the same versions from a local mirror.
- Both tools are cached in memory before the first step. Ansible's SSH connections stay open between steps.
- The playbook gathers no facts. Each step runs the whole playbook, except the removal, which has its own.
- Metalswarm also queries the BMCs and protects Consul with ACLs. The playbook does neither.
- Docker restarts in batches: one manager and one host per pool with `pulumi up`, one manager and one worker with
  Ansible. Meanwhile, a client polls a service with a replica in each of two pools. Failed requests: {ours} with
  `pulumi up`, {theirs} with Ansible.

The *floor* is the time that `pulumi up` would need if Metalswarm took no time and never waited: the hosts' processor
time divided by the number of cores, plus {start:.1f} s for an update of an empty Pulumi program. So the last column is
the best ratio for the same work on the hosts. That work includes what their services do meanwhile, so the floor of a
short step is too high. Pulumi and Metalswarm use most of the other processor time.

{floor}"""


def report(ours: Measured, theirs: Measured, *, cores: int, memory: int) -> str:
    """Write the section of docs/benchmarks.md."""
    return _TEXT.format(
        cores=cores,
        memory=memory,
        rounds=_rounds(ours.seconds["first"]),
        core=CORE,
        table=table(ours, theirs, goals=False),
        floor=floor_table(ours, theirs, cores=cores),
        start=statistics.median(ours.start),
        ours=f"{ours.failed} of {ours.sent}",
        theirs=f"{theirs.failed} of {theirs.sent}",
    )


def table(ours: Measured, theirs: Measured, steps: Mapping[str, Step] = STEPS, *, goals: bool = True) -> str:
    """Make a table with one line for each measured step.

    :param goals: add each step's goal and whether it was met, which the manual leaves out.
    """
    rows = [["step", "`pulumi up`", "range", "Ansible", "range", "Ansible / `pulumi up`", "goal", "met"]]
    for name, step in steps.items():
        if name in ours.seconds:
            mine, others = ours.seconds[name], theirs.seconds[step.against or name]
            ratio = statistics.median(others) / statistics.median(mine)
            met = "yes" if ratio >= step.goal else "**no**"
            rows.append([step.title, *_times(mine), *_times(others), f"{ratio:.1f}", f"at least {step.goal:g}", met])
    return goal_table(rows, goals=goals)


def floor_table(ours: Measured, theirs: Measured, steps: Mapping[str, Step] = STEPS, *, cores: int) -> str:
    """Make a table of each step's processor time, and of the time that no faster program could save."""
    rows = [["step of `pulumi up`", "processor time on hosts", "other processor time", "floor", "Ansible / floor"]]
    for name, used in ours.used.items():
        hosts, rest = statistics.median(one.hosts for one in used), statistics.median(one.rest for one in used)
        floor = hosts / cores + statistics.median(ours.start)
        ratio = statistics.median(theirs.seconds[steps[name].against or name]) / floor
        rows.append([steps[name].title, f"{hosts:.1f} s", f"{rest:.1f} s", f"{floor:.1f} s", f"{ratio:.1f}"])
    return table_of(rows)


_RACK = """## A rack behind a VPN

Measured with `make bench-ansible` as above, but with {hosts} hosts and a round trip of {delay} ms from the
workstation. Results of {rounds}:

{ansible}
The floor, as defined above:

{floor}
The same updates, against a round trip of 0 ms:

{distance}
- The program `wirefilter` delays all connections from the workstation to the hosts. There is no delay to the BMCs,
  between the hosts, or to their mirror.
- All hosts share the {cores} cores, so part of the delay is hidden while other hosts work.
- A *round trip* is each time that Metalswarm waits for an answer over SSH, counted in the last round. A worker's round
  trips follow one another, so each adds {delay} ms to its update. A manager answers for several hosts at once.
"""

_DESTROY = """## Destroy with a host that is off

Measured with `make bench-ansible`, with five hosts and no delay. One worker has lost its power. Medians of {rounds}:

{table}"""


def destroy_report(destroy: Figure) -> str:
    """Write the section of docs/benchmarks.md about `pulumi destroy`."""
    return _DESTROY.format(rounds=_rounds(destroy.measured), table=markdown([destroy], goals=False))


def rack_report(far: Measured, near: Measured, theirs: Measured, *, hosts: int, delay: int, cores: int) -> str:
    """Write the section of docs/benchmarks.md about the rack.

    :param far, near: `pulumi up` with and without the delay.
    """
    return _RACK.format(
        hosts=hosts,
        delay=delay,
        cores=cores,
        rounds=_rounds(far.seconds["first"]),
        ansible=table(far, theirs, RACK_STEPS, goals=False),
        floor=floor_table(far, theirs, RACK_STEPS, cores=cores),
        distance=distance_table(far, near, goals=False),
    )


def distance_table(far: Measured, near: Measured, *, goals: bool = True) -> str:
    """Make a table of each step's time with and without the delay, and its round trips."""
    rows = [["step", "with delay", "without", "ratio", "round trips: median host", "busiest host", "goal", "met"]]
    for name, seconds in far.seconds.items():
        figure, trips = Figure(RACK_STEPS[name].title, seconds, near.seconds[name], 1.25, 2), far.round_trips[name]
        rows.append(
            [
                figure.title,
                *(_times(each)[0] for each in (figure.measured, figure.against)),
                f"{figure.ratio:.2f}",
                str(statistics.median_low(trips)),
                str(max(trips)),
                figure.rule(),
                "yes" if figure.met else "**no**",
            ]
        )
    return goal_table(rows, goals=goals)


def _rounds(seconds: Sequence[float]) -> str:
    return f"{len(seconds)} rounds" if len(seconds) > 1 else "1 round"


def _times(seconds: Sequence[float]) -> tuple[str, str]:
    return f"{statistics.median(seconds):.1f} s", range_of(seconds)


SUMMARY = "On five virtual servers that run Debian, `pulumi up` builds a swarm "
"""Beginning of the summary in the README."""


def summary(benchmarks: str) -> str:
    """Repeat two rows of docs/benchmarks.md as a paragraph of one line."""
    rows = [line.strip("| ").split(" | ") for line in benchmarks.splitlines()]
    # Reversed, because the rack's table follows with the same titles.
    ratios = {row[0]: row[5] for row in reversed(rows) if len(row) == 6}
    # Without `--refresh`, an update contacts hardly a host, while the playbook checks all of them.
    first, refresh = (ratios[STEPS[name].title] for name in ("first", "refresh"))
    return (
        f"{SUMMARY}{first} times as fast as an Ansible playbook. "
        f"`pulumi up --refresh` checks all hosts {refresh} times as fast: [Benchmarks](docs/benchmarks.md)."
    )


def with_summary(readme: str, benchmarks: str) -> str:
    """Return the README with the present summary at the end of its introduction."""
    introduction, heading, rest = readme.partition("\n\n## ")
    kept = [paragraph for paragraph in introduction.split("\n\n") if not paragraph.startswith(SUMMARY)]
    return "\n\n".join([*kept, summary(benchmarks)]) + heading + rest
