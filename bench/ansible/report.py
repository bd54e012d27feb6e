"""Results of the comparison with Ansible, as a table and as a section of docs/benchmarks.md."""

from __future__ import annotations

import statistics
from collections.abc import Sequence
from dataclasses import dataclass, field

from bench.ansible.install import CORE
from bench.ansible.steps import STEPS
from bench.figures import table_of

__all__ = ["SUMMARY", "Measured", "report", "summary", "table", "with_summary"]


@dataclass
class Measured:
    """Results of one tool.

    :ivar seconds: of each step in each round.
    :ivar sent: requests to the service that runs while engines restart.
    :ivar failed: those that nobody has answered.
    """

    seconds: dict[str, list[float]] = field(default_factory=dict)
    sent: int = 0
    failed: int = 0


_TEXT = """## Comparison with Ansible

Measured with `make bench-ansible`, on {cores} cores with {memory} GiB of memory and a load of {load:.1f}. `pulumi up`
and a playbook for {core} take turns building the same swarm on the same six virtual servers.
The three managers are also Consul servers. Medians of {rounds}:

{table}
- The hosts share the cores with the tool, which favours the tool that does less on the hosts.
- *Bare* hosts have Debian, SSH and Python. Both tools install the same versions from a local mirror.
- Both tools are cached in memory before the first step. Ansible's SSH connections stay open between steps.
- The playbook gathers no facts. Each step runs the whole playbook, except the removal, which has its own.
- Metalswarm also queries the BMCs and protects Consul with ACLs. The playbook does neither.
- Docker restarts in batches: one manager and one host per pool with `pulumi up`, one manager and one worker with
  Ansible. Meanwhile, a client polls a service with a replica in each of two pools. Failed requests: {ours} with
  `pulumi up`, {theirs} with Ansible.
"""


def report(ours: Measured, theirs: Measured, *, cores: int, memory: int, load: float) -> str:
    """Write the section of docs/benchmarks.md.

    :param load: load average before the first round.
    """
    rounds = len(ours.seconds["first"])
    return _TEXT.format(
        cores=cores,
        memory=memory,
        load=load,
        rounds=f"{rounds} rounds" if rounds > 1 else "1 round",
        core=CORE,
        table=table(ours, theirs, goals=False),
        ours=f"{ours.failed} of {ours.sent}",
        theirs=f"{theirs.failed} of {theirs.sent}",
    )


def table(ours: Measured, theirs: Measured, *, goals: bool = True) -> str:
    """Make a table with one line for each measured step.

    :param goals: add each step's goal and whether it was met, which the manual leaves out.
    """
    rows = [["step", "`pulumi up`", "range", "Ansible", "range", "Ansible / `pulumi up`", "goal", "met"]]
    for name, step in STEPS.items():
        if name in ours.seconds:
            mine, others = ours.seconds[name], theirs.seconds[step.against or name]
            ratio = statistics.median(others) / statistics.median(mine)
            met = "yes" if ratio >= step.goal else "**no**"
            rows.append([step.title, *_times(mine), *_times(others), f"{ratio:.1f}", f"at least {step.goal:g}", met])
    return table_of(rows if goals else [row[:-2] for row in rows])


def _times(seconds: Sequence[float]) -> tuple[str, str]:
    return f"{statistics.median(seconds):.1f} s", f"{min(seconds):.1f}-{max(seconds):.1f} s"


SUMMARY = "`pulumi up` turns five bare hosts into a swarm "
"""Beginning of the summary in the README."""


def summary(benchmarks: str) -> str:
    """Repeat two rows of docs/benchmarks.md as a paragraph of one line."""
    rows = [line.strip("| ").split(" | ") for line in benchmarks.splitlines()]
    ratios = {row[0]: row[5] for row in rows if len(row) == 6}
    first, none = (ratios[STEPS[name].title] for name in ("first", "none"))
    return (
        f"{SUMMARY}{first} times as fast as an Ansible playbook. "
        f"Without changes, `pulumi up` ends {none} times as fast: [Benchmarks](docs/benchmarks.md)."
    )


def with_summary(readme: str, benchmarks: str) -> str:
    """Return the README with the present summary at the end of its introduction."""
    introduction, heading, rest = readme.partition("\n\n## ")
    kept = [paragraph for paragraph in introduction.split("\n\n") if not paragraph.startswith(SUMMARY)]
    return "\n\n".join([*kept, summary(benchmarks)]) + heading + rest
