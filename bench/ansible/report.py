"""Results of the comparison with Ansible, as a table and as a section of docs/benchmarks.md."""

import statistics
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from bench.ansible.install import CORE, MITOGEN
from bench.ansible.processor import Used
from bench.ansible.programs import by_family
from bench.ansible.steps import MAIN_STEPS, RACK_STEPS, STEPS, Step
from bench.figures import Figure, Headline, goal_table, markdown, median_and_range, table_of


@dataclass
class Measured:
    """Results of one tool.

    :ivar seconds: of each step in each round.
    :ivar round_trips: of each step in its last round: those of each host of the cluster.
    :ivar sent: requests to the service that runs while engines restart.
    :ivar failed: those that nobody has answered.
    :ivar used: processor time of each step in each round.
    :ivar start: seconds of updates of an empty program.
    :ivar programs: of each step in its first round: the hosts' processor seconds by program.
    """

    seconds: dict[str, list[float]] = field(default_factory=dict)
    sent: int = 0
    failed: int = 0
    round_trips: dict[str, list[int]] = field(default_factory=dict)
    used: dict[str, list[Used]] = field(default_factory=dict)
    start: list[float] = field(default_factory=list)
    programs: dict[str, dict[str, float]] = field(default_factory=dict)


_PEER = "Ansible with Mitogen"
_TEXT = """## Comparison with Ansible

`make bench-ansible` ({cores} cores, {memory} GiB, {rounds}). `pulumi up` and `bench/ansible/playbook`
({versions}, 50 forks) take turns on the same virtual servers. The three managers are also Consul servers.

{table}
- The hosts share the cores with the tool, which favours the tool that does less on them.
- *Bare* hosts have Debian, SSH and Python. Both tools start cached in memory, log in anew for each step, and install
  the same versions from a local mirror.
- Each step runs the whole playbook, without gathering facts.{removal}
- Only Metalswarm queries BMCs, protects Consul with ACLs, tries a change on one host first, starts test containers,
  and [waits for an election](servers/updates.md#rolling-changes).
- The *rolling change* edits daemon.json on six hosts. Metalswarm restarts one host per pool at once, Ansible one
  manager and one worker. A client polls a service with replicas in two pools. Failed requests: {ours} with
  `pulumi up`, {theirs} with Ansible.

The hosts' processor seconds, `pulumi up`/Ansible, as `perf` sampled them in the first round:

{programs}
The *floor* of `pulumi up` is its processor time on hosts divided by the cores, plus {start:.1f} s for an empty Pulumi
program. It includes the hosts' background work, so it is too high for short steps.

{floor}"""


def report(ours: Measured, theirs: Measured, *, cores: int, memory: int) -> str:
    """Write the section of docs/benchmarks.md."""
    return _TEXT.format(
        cores=cores,
        memory=memory,
        rounds=_rounds(ours.seconds["first"]),
        versions=f"{CORE}, {MITOGEN}",
        table=table(ours, theirs, goals=False),
        floor=floor_table(ours, theirs, cores=cores),
        programs=program_table(ours, theirs),
        removal=" A removal has its own playbook." if "remove" in ours.seconds else "",
        start=statistics.median(ours.start),
        ours=f"{ours.failed} of {ours.sent}",
        theirs=f"{theirs.failed} of {theirs.sent}",
    )


def table(ours: Measured, theirs: Measured, steps: Mapping[str, Step] = STEPS, *, goals: bool = True) -> str:
    """Make a table with one line for each measured step.

    :param goals: add each step's goal and whether it was met, which the manual leaves out.
    """
    rows = [["step", "`pulumi up`", _PEER, "speed-up", "goal", "met"]]
    for name, step in steps.items():
        if name in ours.seconds:
            mine, others = ours.seconds[name], theirs.seconds[step.against or name]
            ratio = statistics.median(others) / statistics.median(mine)
            goal = (f"at least {step.goal:g}", "yes" if ratio >= step.goal else "**no**") if step.goal else ("-", "-")
            rows.append([step.title, median_and_range(mine), median_and_range(others), f"{ratio:.1f}", *goal])
    return goal_table(rows, goals=goals)


def floor_table(ours: Measured, theirs: Measured, steps: Mapping[str, Step] = STEPS, *, cores: int) -> str:
    """Make a table of the main steps' processor time, and of the time that no faster program could save."""
    rows = [["step", "on hosts", "elsewhere", "floor", "best speed-up"]]
    for name, used in ours.used.items():
        if name not in MAIN_STEPS:
            continue
        hosts, rest = statistics.median(one.hosts for one in used), statistics.median(one.rest for one in used)
        floor = hosts / cores + statistics.median(ours.start)
        ratio = statistics.median(theirs.seconds[steps[name].against or name]) / floor
        rows.append([steps[name].title, f"{hosts:.1f} s", f"{rest:.1f} s", f"{floor:.1f} s", f"{ratio:.1f}"])
    return table_of(rows)


def program_table(ours: Measured, theirs: Measured) -> str:
    """Make a table of the hosts' processor seconds in the main steps, by family of programs."""
    rows = [["step", *by_family({})]]
    for name in (name for name in MAIN_STEPS if name in ours.programs):
        mine, others = by_family(ours.programs[name]), by_family(theirs.programs[STEPS[name].against or name])
        rows.append([STEPS[name].title, *(f"{mine[family]:.1f}/{others[family]:.1f}" for family in mine)])
    return table_of(rows)


def headlines(ours: Measured, theirs: Measured) -> list[Headline]:
    """Return the main steps for the table at the top of the page."""
    rows = []
    for name in MAIN_STEPS:
        mine, others = map(statistics.median, (ours.seconds[name], theirs.seconds[STEPS[name].against or name]))
        rows.append(Headline(STEPS[name].title, f"{mine:.1f} s", f"{_PEER}: {others:.1f} s"))
    return rows


_RACK = """## A rack behind a VPN

`make bench-ansible` ({cores} cores, {rounds}), with {hosts} hosts. `wirefilter` adds {delay} ms to each round trip from
the workstation to a host, but not to BMCs, between hosts, or to their mirror. The shared cores hide part of the delay.

{ansible}
{distance}
A *round trip* is a wait for an answer over SSH, counted in the last round. A worker's follow one another, and a
manager's overlap.
"""

_DESTROY = """## Destroy with a host that is off

`make bench-ansible` ({rounds}), with five hosts:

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
        distance=distance_table(far, near, goals=False),
    )


def distance_table(far: Measured, near: Measured, *, goals: bool = True) -> str:
    """Make a table of each step's time without the delay, the delay's cost, and the round trips."""
    rows = [["step", "without delay", "ratio", "round trips: median host", "busiest host", "goal", "met"]]
    for name, seconds in far.seconds.items():
        figure, trips = Figure(RACK_STEPS[name].title, seconds, near.seconds[name], 1.25, 2), far.round_trips[name]
        rows.append(
            [
                figure.title,
                f"{statistics.median(figure.against):.1f} s",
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


SUMMARY = "On five virtual servers that run Debian, `pulumi up` builds a swarm "
"""Beginning of the summary in the README."""


def summary(benchmarks: str) -> str:
    """Repeat two rows of docs/benchmarks.md as a paragraph of one line."""
    rows = [line.strip("| ").split(" | ") for line in benchmarks.splitlines()]
    # Reversed, because the rack's table follows with the same titles.
    ratios = {row[0]: row[3] for row in reversed(rows) if len(row) == 4}
    peer = next(row[2] for row in rows if row[0] == "step")
    # Without `--refresh`, an update contacts hardly a host, while the playbook checks all of them.
    measured = (ratios[STEPS[name].title] for name in ("first", "refresh"))
    first, refresh = ("about" if ratio == "1.0" else f"{ratio} times" for ratio in measured)
    return (
        f"{SUMMARY}{first} as fast as {peer}. "
        f"`pulumi up --refresh` checks all hosts {refresh} as fast: [Benchmarks](docs/benchmarks.md)."
    )


def with_summary(readme: str, benchmarks: str) -> str:
    """Return the README with the present summary in place of the earlier one, or at the end of its introduction."""
    if earlier := next((line for line in readme.splitlines() if line.startswith(SUMMARY)), None):
        return readme.replace(earlier, summary(benchmarks))
    introduction, heading, rest = readme.partition("\n\n## ")
    return f"{introduction}\n\n{summary(benchmarks)}{heading}{rest}"
