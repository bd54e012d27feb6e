"""Rounds of the benchmark: each starts with bare hosts, and lets one tool run the steps."""

import tempfile
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass, field, replace
from pathlib import Path

from bench.ansible.distance import distance
from bench.ansible.hosts import SPEC, BareHosts, check
from bench.ansible.install import Ansible
from bench.ansible.ours import Ours, measure_start
from bench.ansible.processor import read_used
from bench.ansible.programs import read_samples, sampling
from bench.ansible.report import Measured
from bench.ansible.service import served
from bench.ansible.steps import Cluster, Step
from bench.ansible.theirs import Theirs
from bench.figures import Figure, say
from lab.api import Lab

TRACES = SPEC.directory.with_name("bench-traces")
"""Folder with the round trips and perf's samples of each step, for finding where the time goes."""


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
    TRACES.mkdir(parents=True, exist_ok=True)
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
                    tool = Theirs(lab, folder, player.ansible)
                    _play(lab, tool, steps, {steps[name].against or name for name in only}, player)
                    tool.check_mitogen()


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
    return Figure("one worker off, against none", seconds[True], seconds[False], 1.5)


@contextmanager
def _folder() -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix="metalswarm-bench-") as folder:
        yield Path(folder, "tool")


def _play(lab: Lab, tool: Ours | Theirs, steps: Mapping[str, Step], wanted: Collection[str], player: Player) -> None:
    """Measure the wanted steps on bare hosts, one after the other. Other steps are applied if they add a host."""
    cluster, applied, found = Cluster.of(len(lab.hosts) - 1), None, player.found
    where = "" if player.delay is None else f" at {player.delay} ms"
    tool.load(cluster)
    for name, step in steps.items():
        before, cluster = cluster, step.change(cluster)
        if name not in wanted:
            cluster = before if cluster.hosts == before.hosts else cluster
            continue
        if name != "first" and applied != before:
            tool.apply(before)
        with served(lab, before) if step.served else nullcontext() as requests, _profiled(lab, name, player):
            used = read_used(lab.spec)
            seconds = tool.apply(cluster, step)
            found.used.setdefault(name, []).append(read_used(lab.spec) - used)
        applied = cluster
        check(lab, cluster, tool)
        found.seconds.setdefault(name, []).append(seconds)
        say(f"{tool.name}{where}: {step.title}: {seconds:.1f} s; {found.used[name][-1]}")
        if isinstance(tool, Ours):
            trips = tool.round_trips()
            found.round_trips[name] = [trips[host] for host in cluster.hosts]
            _keep_trace(tool, _trace_name(lab, name, player))
        if requests:
            found.sent += requests.sent
            found.failed += requests.failed
            say(f"{tool.name}: {requests.failed} of {requests.sent} requests failed")


@contextmanager
def _profiled(lab: Lab, step: str, player: Player) -> Iterator[None]:
    """Find the hosts' processor time by program, in the first round."""
    if step in player.found.programs:
        yield
        return
    samples = TRACES / f"{_trace_name(lab, step, player)}.perf"
    with sampling(lab.spec, samples):
        yield
    player.found.programs[step] = read_samples(samples)


def _trace_name(lab: Lab, step: str, player: Player) -> str:
    return f"{step}-{len(lab.hosts) - 1}-hosts-{player.delay or 0}-ms{'-ansible' if player.ansible else ''}"


def _keep_trace(tool: Ours, name: str) -> None:
    (TRACES / f"{name}.tsv").write_text(tool.trace())
