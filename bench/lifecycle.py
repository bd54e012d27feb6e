"""Benchmark of changes to a cluster, on a lab of its own (`make bench-lifecycle`)."""

import copy
import os
import sys
import tempfile
from collections.abc import Iterable
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path
from typing import Any

from bench.figures import Figure, markdown, memory_gib, put_section, say
from lab.api import Lab
from lab.spec import LabSpec
from tests.engine.project import CHECKOUT
from tests.lab.stack import LabStack, fleet_document
from tools.pulumi import pulumi

TURNS = 3
SMALL, LARGE = 5, 40

SPEC = LabSpec(
    name="bencyc",
    hosts=8,
    subnet=IPv4Network("10.41.0.0/24"),
    bmc_base=IPv4Address("127.0.41.0"),
    directory=CHECKOUT / ".metalswarm" / "bench-lifecycle",
)

TEXT = """## Changes to a cluster

`make bench-lifecycle` ({cores} cores, {memory} GiB, {turns} rounds):

{table}
A *bare* worker is installed first; a *spare* is installed and off. All earlier nodes but one are on hold, so their work
in Swarm and Consul is missing. A *moved* host joins another cluster of the stack.
"""


class _Growing:
    """Stack with one cluster: a real manager, workers that exist in the settings only, and one real host that joins."""

    def __init__(self, lab: Lab, engine: Path, folder: Path, *, name: str, size: int, hosts: tuple[str, str]) -> None:
        self.manager, self.guest = hosts
        self.name, self.generation = name, 1
        self.stack = LabStack(folder / name, engine, lab, _without_clusters(lab))
        self.light = [f"light-{number:02d}" for number in range(1, size)]
        network = lab.spec.subnet.network_address
        for number, host in enumerate(self.light, start=100):
            facts = {"address": str(network + number), "bmc": str(lab.spec.bmc_base + number)}
            self.stack.inventory["hosts"][host] = facts
        self.stack.fleet["clusters"] = {name: _cluster(lab, self.manager)}
        self._want(joined=False)
        self.stack.up().expect()

    def add(self, *, bare: bool) -> float:
        """Let the host join, and return the seconds of that update."""
        self.generation += bare
        self._want(joined=True)
        outcome = self.stack.up().expect()
        # The stack's own resource has the settings of the last update.
        assert self.stack.touched(outcome) == {self.stack.project.stack, self.guest}, self.stack.touched(outcome)
        nodes = self.stack.swarm_nodes(self.manager, cluster=self.name)
        assert nodes[self.guest]["state"] == "ready"
        self._want(joined=False)
        self.stack.up().expect()
        return outcome.seconds

    def _want(self, *, joined: bool) -> None:
        workers = [*self.light, self.guest] if joined else self.light
        self.stack.fleet["pools"] = {
            "core": _pool(self.name, [self.manager]),
            "web": _pool(self.name, workers),
            "spare": {"purpose": "free", "hosts": [] if joined else [self.guest], "generation": 1, "power": "off"},
        }
        held = {host: {"hold": "light: nobody dials it"} for host in self.light}
        self.stack.fleet["hosts"] = {**held, self.guest: {"generation": self.generation}}


def main() -> int:
    lab = Lab.from_spec(SPEC)
    lab.down()
    engine = pulumi()
    with tempfile.TemporaryDirectory(prefix="metalswarm-bench-") as folder:
        try:
            lab.up()
            figures = [*growing(lab, engine, Path(folder)), *moving(lab, engine, Path(folder))]
        finally:
            lab.down()
    text = TEXT.format(
        cores=os.cpu_count(),
        memory=memory_gib(),
        turns=TURNS,
        table=markdown(figures, goals=False),
    )
    put_section(CHECKOUT / "docs" / "benchmarks.md", "make bench-lifecycle", text)
    sys.stdout.write(markdown(figures))
    return 0 if all(figure.met for figure in figures) else 1


def growing(lab: Lab, engine: Path, folder: Path, turns: int = TURNS) -> list[Figure]:
    """Measure one more worker in a small and in a large cluster."""
    small = _Growing(lab, engine, folder, name="small", size=SMALL, hosts=("n1", "n2"))
    large = _Growing(lab, engine, folder, name="large", size=LARGE, hosts=("n3", "n4"))
    seconds: dict[tuple[str, bool], list[float]] = {}
    for turn in range(turns):
        for bare in (True, False):
            for cluster in (small, large) if turn % 2 else (large, small):
                took = cluster.add(bare=bare)
                seconds.setdefault((cluster.name, bare), []).append(took)
                say(f"turn {turn + 1} of {turns}: {'bare' if bare else 'spare'} into {cluster.name}: {took:.1f} s")
    return [
        Figure(
            f"adding a {word} worker to {LARGE} nodes, against {SMALL}",
            seconds["large", bare],
            seconds["small", bare],
            1.2,
        )
        for word, bare in (("bare", True), ("spare", False))
    ]


def moving(lab: Lab, engine: Path, folder: Path, turns: int = TURNS) -> list[Figure]:
    """Measure moves of hosts between two clusters, with and without a reinstall, against a reinstall in place."""
    stack = LabStack(folder / "pair", engine, lab, _without_clusters(lab))
    clusters = {name: _cluster(lab, host) for name, host in (("left", "n5"), ("right", "n6"))}
    clusters["right"]["consul"]["datacenter"] = "dc2"
    stack.fleet["clusters"] = clusters
    at, generation = {"n7": "left", "n8": "left"}, 1

    def up(host: str | None = None, to: str | None = None) -> float:
        if host and to:
            at[host] = to
        pools = {name: _pool(name, [clusters[name]["managers"][0]]) for name in clusters}
        for name in clusters:
            for who, on_leave in (("n7", "reinstall"), ("n8", "keep")):
                members = [who] if at[who] == name else []
                pools[f"{name}-{on_leave}"] = {**_pool(name, members), "on_leave": on_leave}
        stack.fleet["pools"], stack.fleet["hosts"] = pools, {"n7": {"generation": generation}}
        outcome = stack.up().expect()
        _assert_members(stack, clusters, at)
        if host:
            assert stack.touched(outcome) <= {host, stack.project.stack, *clusters}, stack.touched(outcome)
        return outcome.seconds

    up()
    seconds: dict[str, list[float]] = {"reinstalled": [], "moved": [], "kept": []}
    for turn in range(turns):
        to = "right" if turn % 2 == 0 else "left"
        generation += 1
        seconds["reinstalled"].append(up("n7"))
        seconds["moved"].append(up("n7", to))
        seconds["kept"].append(up("n8", to))
        say(f"turn {turn + 1} of {turns}: " + ", ".join(f"{what} {took[-1]:.1f} s" for what, took in seconds.items()))
    return [
        Figure(
            "a host moved and reinstalled, against reinstalled in place", seconds["moved"], seconds["reinstalled"], 1.2
        ),
        Figure("a host moved as it is, against reinstalled in place", seconds["kept"], seconds["reinstalled"], 1.2),
    ]


def _assert_members(stack: LabStack, clusters: dict[str, Any], at: dict[str, str]) -> None:
    for name, cluster in clusters.items():
        manager = cluster["managers"][0]
        nodes = stack.swarm_nodes(manager, cluster=name)
        assert {host for host, node in nodes.items() if node["state"] == "ready"} == {
            manager,
            *(host for host, where in at.items() if where == name),
        }


def _without_clusters(lab: Lab) -> dict[str, Any]:
    return {**fleet_document(lab), "clusters": {}, "pools": {}}


def _cluster(lab: Lab, manager: str) -> dict[str, Any]:
    """Return the dev stack's cluster with this one manager."""
    cluster: dict[str, Any] = copy.deepcopy(fleet_document(lab)["clusters"]["blue"])
    cluster["managers"] = [manager]
    cluster["manager"].pop("nodes", None)
    return cluster


def _pool(cluster: str, hosts: Iterable[str]) -> dict[str, Any]:
    return {"purpose": "swarm", "cluster": cluster, "hosts": list(hosts), "generation": 1}


if __name__ == "__main__":
    sys.exit(main())
