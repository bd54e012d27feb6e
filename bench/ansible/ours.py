"""`pulumi up` of the checkout's own program, for the cluster of the benchmark."""

import os
from collections import Counter
from pathlib import Path
from typing import Any

from bench.ansible.steps import MANAGERS, Cluster, Step
from bench.scale import empty_stack
from lab.api import Lab
from tests.lab.stack import LabStack, fleet_document
from tools.pulumi import pulumi


def measure_start(folder: Path) -> list[float]:
    """Measure a few updates without changes of a program that only imports Pulumi's SDK."""
    empty = empty_stack(folder, pulumi())
    return [empty.up().expect().seconds for _ in range(3)]


class Ours:
    """Stack of its own for one round."""

    name = "pulumi up"

    def __init__(self, lab: Lab, folder: Path) -> None:
        self._stack = LabStack(folder, pulumi(), lab, _document(lab))
        # The hosts have a system, which stays.
        self._stack.inventory["defaults"]["blank"] = False
        self._trace = folder / "round-trips.tsv"
        path = [str(Path(__file__).with_name("trace")), self._stack.project.variables.get("PYTHONPATH", "")]
        self._stack.project.environment |= {
            "PULUMI_RUN_PROGRAM": "true",  # as in .envrc
            "PYTHONPATH": os.pathsep.join(filter(None, path)),
            "BENCH_TRACE": str(self._trace),
        }

    def load(self, cluster: Cluster) -> None:
        """Load the program into memory with a preview, which contacts no host."""
        self._want(cluster)
        self._stack.preview().expect()

    def apply(self, cluster: Cluster, step: Step | None = None) -> float:
        """Run `pulumi up`, and return its seconds."""
        self._want(cluster)
        self._trace.write_text("")
        return self._stack.up(*(step.options if step else ()), timeout=1800).expect().seconds

    def destroy(self) -> float:
        """Run `pulumi destroy`, and return its seconds."""
        self._trace.write_text("")
        return self._stack.destroy().expect().seconds

    def trace(self) -> str:
        """Return the round trips of the last run, a line each: time, host, number and purpose."""
        return self._trace.read_text()

    def round_trips(self) -> Counter[str]:
        """Count the round trips of the last run by host."""
        found: Counter[str] = Counter()
        for _, host, count, _ in (line.split("\t") for line in self.trace().splitlines()):
            found[host] += int(count)
        return found

    def _want(self, cluster: Cluster) -> None:
        fleet = self._stack.fleet
        fleet["docker"]["daemon"] = {**fleet["docker"]["daemon"], "log-opts": {"max-size": cluster.log_size}}
        member = {"purpose": "swarm", "cluster": "blue"}
        fleet["pools"] = {
            "core": {**member, "hosts": list(MANAGERS)},
            **{
                name: {**member, "hosts": list(hosts), "labels": {"tier": name}}
                for name, hosts in cluster.pools.items()
            },
        }
        fleet["hosts"] = {host: {"labels": dict(labels)} for host, labels in cluster.labels.items()}

    def nodes(self, manager: str) -> list[dict[str, Any]]:
        """Ask a manager for the swarm's nodes, through its TLS port."""
        nodes: list[dict[str, Any]] = self._stack.docker("/nodes", host=manager)
        return nodes

    def consul_members(self) -> list[dict[str, Any]]:
        """List the members that a Consul server knows."""
        members: list[dict[str, Any]] = self._stack.consul("/v1/agent/members", host=MANAGERS[0])
        return members


def _document(lab: Lab) -> dict[str, Any]:
    document = fleet_document(lab)
    document["clusters"]["blue"] |= {"manager": {"driver": "none"}}
    return document
