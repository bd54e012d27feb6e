"""Cost of a rolling change and of `status` with many active hosts, in the simulator (`make bench-simulated`)."""

import resource
import sys
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from ipaddress import IPv4Address
from typing import Any
from unittest.mock import patch

from bench.figures import put_section, say
from tests.engine.project import CHECKOUT
from tests.simulator.connections import Bmc, Consul, Ssh
from tests.simulator.simulation import Simulation, database

SIZES = (50, 500)
GOAL = 12
_CALLS = {
    Ssh: ("read", "write", "remove", "run", "script", "request"),
    Consul: ("get", "put", "delete", "autopilot"),
    Bmc: ("guid", "health", "power", "boot_device"),
}

TEXT = """## Many active hosts

`make bench-simulated` runs the real providers on a simulated cluster with three managers. The rolling change upgrades
a tenth of the workers at once, with reboots of 30 s.

| command | hosts | calls | peak memory | virtual time |
|---|---|---|---|---|
{rows}

*Calls* go to SSH, Docker, Consul or a BMC, and take no virtual time. The growing size of answers is not counted, nor
are polls while nothing changes. Memory includes the simulator and earlier commands, but not Pulumi's engine.
"""


@dataclass
class Cost:
    calls: int = 0
    mebibytes: int = 0
    seconds: float = 0.0


def measure(hosts: int) -> dict[str, Cost]:
    simulation = Simulation(3, hosts - 3)
    for number, host in enumerate(simulation.world.hosts.values(), 1):
        host.address, bmc = (str(IPv4Address(base) + number) for base in ("198.18.0.0", "198.19.0.0"))
        simulation.inventory["hosts"][host.name] |= {"address": host.address, "bmc": bmc}
    simulation.stacks["shop"] = database("node.role == worker")
    simulation.stacks["shop"]["services"]["web"] = {"image": "web:1", "deploy": {"replicas": hosts // 10}}
    with simulation.running():
        born = simulation.up()
        assert born.ok, born.output
        status = _cost(simulation, lambda: simulation.status().good)
        simulation.fleet["pools"]["web"] |= {"upgrade": "1", "max_unavailable": hosts // 10}
        return {"`status`": status, "a rolling change": _cost(simulation, lambda: simulation.up().ok)}


def _cost(simulation: Simulation, command: Callable[[], bool]) -> Cost:
    cost, began = Cost(), simulation.world.clock.now

    def counted(method: Callable[..., Any]) -> Callable[..., Any]:
        def call(*given: Any, **named: Any) -> Any:
            cost.calls += 1
            return method(*given, **named)

        return call

    with ExitStack() as patches:
        for kind, names in _CALLS.items():
            for name in names:
                patches.enter_context(patch.object(kind, name, counted(getattr(kind, name))))
        assert command(), "\n".join(simulation.world.trace[-20:])
    cost.mebibytes = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss // 1024
    cost.seconds = simulation.world.clock.now - began
    return cost


def main() -> int:
    with ProcessPoolExecutor(1, max_tasks_per_child=1) as processes:
        few, many = processes.map(measure, SIZES)
    rows = "\n".join(
        f"| {name} | {size} | {cost.calls:,} | {cost.mebibytes} MiB | {cost.seconds:.0f} s |"
        for name in few
        for size, cost in zip(SIZES, (few[name], many[name]), strict=True)
    )
    put_section(CHECKOUT / "docs" / "benchmarks.md", "make bench-simulated", TEXT.format(rows=rows))
    say(rows)
    return 0 if all(many[name].calls <= GOAL * few[name].calls for name in few) else 1


if __name__ == "__main__":
    sys.exit(main())
