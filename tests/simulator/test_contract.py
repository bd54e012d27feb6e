"""The contract of the simulator, on the simulator. tests/lab/test_contract.py runs it on real engines."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest

from metalswarm.context import Context
from metalswarm.wait import Run
from tests.simulator import docker
from tests.simulator.simulation import Simulation

pytest.register_assert_rewrite("tests.simulator.contract")
from tests.simulator.contract import CHECKS, Cluster  # noqa: E402


class SimulatedCluster(Cluster):
    """A row is a bit."""

    def __init__(self, simulation: Simulation) -> None:
        super().__init__(Context.open(*simulation.open_stack(), Run()), "check")
        self.world, self._row = simulation.world, 1

    def stack_deploy(self, document: dict[str, Any]) -> None:
        docker.deploy_stack(self.world.swarm, self.name, document)
        self.world.changed()

    def write(self, host: str, directory: str = "_data") -> None:
        self.world.clock.spend(1)
        found = self.world.hosts[host].volumes[self.volume][directory]
        self._row <<= 1
        found.rows, found.written = found.rows | self._row, self.world.clock.now

    def rows(self, host: str, directory: str = "_data") -> set[Any]:
        rows = self.world.hosts[host].volumes[self.volume][directory].rows
        return {bit for bit in range(rows.bit_length()) if rows >> bit & 1}

    @contextmanager
    def stopped_engine(self, host: str) -> Iterator[None]:
        self.world.hosts[host].stop_engine()
        self.world.changed()
        yield
        self.world.hosts[host].running = True
        self.world.changed()


@pytest.fixture(scope="module")
def started() -> Simulation:
    with Simulation(managers=1, workers=2).running() as simulation:
        assert simulation.up().ok
    return simulation


@pytest.mark.parametrize("check", CHECKS)
def test_contract(started: Simulation, check) -> None:
    with started.copy().running() as simulation:
        check(SimulatedCluster(simulation))
