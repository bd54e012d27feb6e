"""Rounds of the benchmark: each starts with bare hosts, and lets one tool run the steps."""

from __future__ import annotations

import tempfile
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, nullcontext
from dataclasses import dataclass, field, replace
from pathlib import Path

from bench.ansible.distance import distance
from bench.ansible.hosts import SPEC, BareHosts, check
from bench.ansible.install import Ansible
from bench.ansible.ours import Ours, measure_start
from bench.ansible.processor import read_used
from bench.ansible.report import Measured
from bench.ansible.service import served
from bench.ansible.steps import Cluster, Step
from bench.ansible.theirs import Theirs
from bench.figures import Figure, say
from lab.api import Lab

__all__ = ["TRACES", "Player", "bare_hosts", "measure_destroy", "take_turns"]

TRACES = SPEC.directory.with_name("bench-traces")
"""Folder with the round trips of each step's last run, for finding where the time goes."""


@dataclass(frozen=True)
class Player:
    """Tool at a distance, and its results.

    :ivar ansible: None for `pulumi up`.
    :ivar delay: milliseconds of a round trip; None for a direct link.
    """

    ansible: Ansible | None = None
    delay: int | None = None
    found: Measured = field(default_factory=Measured)


@contextmanager
def bare_hosts(members: int) -> Iterator[BareHosts]:
    """Start a lab for a cluster of that size, and one more host."""
    lab = Lab.from_spec(replace(SPEC, hosts=members + 1))
    lab.down()
    try:
        lab.up()
        yield BareHosts(lab)
    finally:
        lab.down()


def take_turns(
    hosts: BareHosts, players: Sequence[Player], steps: Mapping[str, Step], *, only: Collection[str], rounds: int
) -> None:
    """Let each player run the steps in `only`. Their order is reversed after each round."""
    lab = hosts.lab
    for turn in range(rounds):
        for player in players[:: -1 if turn % 2 else 1]:
            hosts.reset()
            wire = nullcontext() if player.delay is None else distance(lab.spec, player.delay)
            with wire, _folder() as folder:
                if player.ansible is None:
                    player.found.start += measure_start(folder.with_name("empty"))
                    _play(lab, Ours(lab, folder), steps, only, player)
                else:
                    with closing(Theirs(lab, folder, player.ansible)) as tool:
                        _play(lab, tool, steps, {steps[name].against or name for name in only}, player)


def measure_destroy(hosts: BareHosts, rounds: int) -> Figure:
    """Measure `pulumi destroy` with a worker that is off, and without."""
    cluster = Cluster()
    seconds: dict[bool, list[float]] = {True: [], False: []}
    for is_off in (True, False) * rounds:
        hosts.reset()
        with _folder() as folder:
            tool = Ours(hosts.lab, folder)
            tool.apply(cluster)
            if is_off:
                hosts.lab.host(cluster.workers[-1]).kill()
            seconds[is_off].append(tool.destroy())
            _keep_trace(tool, "destroy-off" if is_off else "destroy")
        say(f"pulumi destroy, with {'one host' if is_off else 'no host'} off: {seconds[is_off][-1]:.1f} s")
    return Figure("`pulumi destroy` with that worker, against all hosts running", seconds[True], seconds[False], 1.5)


@contextmanager
def _folder() -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix="metalswarm-bench-") as folder:
        yield Path(folder, "tool")


def _play(lab: Lab, tool: Ours | Theirs, steps: Mapping[str, Step], wanted: Collection[str], player: Player) -> None:
    """Measure the wanted steps on bare hosts, one after the other. Changes of other steps are applied before."""
    cluster, applied, found = Cluster.of(len(lab.hosts) - 1), None, player.found
    where = "" if player.delay is None else f" at {player.delay} ms"
    tool.load(cluster)
    for name, step in steps.items():
        before, cluster = cluster, step.change(cluster)
        if name not in wanted:
            continue
        if name != "first" and applied != before:
            tool.apply(before)
        with served(lab, before) if step.served else nullcontext() as requests:
            used = read_used(lab.spec)
            seconds = tool.apply(cluster, step)
            found.used.setdefault(name, []).append(read_used(lab.spec) - used)
        applied = cluster
        check(lab, cluster, tool)
        found.seconds.setdefault(name, []).append(seconds)
        say(f"{tool.name}{where}: {step.title}: {seconds:.1f} s")
        if isinstance(tool, Ours):
            trips = tool.round_trips()
            found.round_trips[name] = [trips[host] for host in cluster.hosts]
            _keep_trace(tool, f"{name}-{len(lab.hosts) - 1}-hosts-{player.delay or 0}-ms")
        if requests:
            found.sent += requests.sent
            found.failed += requests.failed
            say(f"{tool.name}: {requests.failed} of {requests.sent} requests failed")


def _keep_trace(tool: Ours, name: str) -> None:
    TRACES.mkdir(exist_ok=True)
    (TRACES / f"{name}.tsv").write_text(tool.trace())
