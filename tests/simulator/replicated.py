"""The stack `data`, a replicated database with a minimum: its steps, and what the minimum promises."""

from typing import TYPE_CHECKING, Any

from metalswarm.model.labels import MIN_REPLICAS

if TYPE_CHECKING:
    from tests.simulator.hosts import Host
    from tests.simulator.simulation import Simulation
    from tests.simulator.world import World

SERVICE, VOLUME = "data_pg", "data_rows"
STALLED = "replica"
"""Fault of a host: its replica starts, but never becomes healthy. An installation cures it."""
CATCH_UP_SECONDS, CLONE_SECONDS = 40.0, 700.0
"""Time until a replica is healthy, with its old data and without. The latter exceeds the deadlines of a rollout."""


def replicated(*constraints: str) -> dict[str, Any]:
    deploy = {"mode": "global", "labels": {MIN_REPLICAS: "2"}, "placement": {"constraints": [*constraints]}}
    mounts = [{"type": "volume", "source": "rows", "target": "/data"}]
    service = {"image": "pg:1", "volumes": mounts, "healthcheck": {"test": ["CMD", "caught-up"]}, "deploy": deploy}
    return {"services": {"pg": service}, "volumes": {"rows": {}}}


class ReplicatedSteps:
    """Steps of :class:`tests.simulator.steps.Operator`."""

    simulation: Simulation
    world: World
    _pg_version = 1

    @property
    def pg(self) -> dict[str, Any]:
        return self.simulation.stacks["data"]["services"]["pg"]

    def replicated(self, *constraint: str) -> None:
        """Add the database, on all hosts or with a constraint."""
        self.simulation.stacks["data"] = replicated(*([" ".join(constraint)] if constraint else []))

    def pg_version(self, flaw: str = "") -> None:
        self._pg_version += 1
        self.pg["image"] = f"pg:{self._pg_version}-{flaw}".removesuffix("-")

    def minimum(self, count: str) -> None:
        self.pg["deploy"]["labels"] = {MIN_REPLICAS: count} if int(count) else {}

    def stall(self, name: str) -> None:
        """Crash the replica on a host. Its successors never become healthy."""
        host = self._host(name)
        host.faults.add(STALLED)
        for container in [*host.containers.values()]:
            if container.service == SERVICE:
                self.world.stop(host, container)
        self._disturb()

    def catch_up(self) -> None:
        self.world.clock.settle(CLONE_SECONDS + 60)

    def elect(self) -> None:
        """Let the managers elect a leader again."""
        self.world.swarm.leader = ""


def declared_minimum(stacks: dict[str, Any]) -> int:
    service = stacks.get("data", {}).get("services", {}).get("pg")
    return int(service["deploy"]["labels"].get(MIN_REPLICAS, 0)) if service else 0


def minimum_of(world: World) -> int:
    """Return the minimum in the swarm or in the files of the running update, whichever is higher."""
    entry = world.swarm.service(SERVICE) if world.swarms else None
    deployed = int(entry["Spec"]["Labels"].get(MIN_REPLICAS, 0)) if entry else 0
    return max(deployed, world.ledger.command.minimum if world.ledger.command else 0)


def healthy_hosts(world: World) -> set[str]:
    found = world.containers(SERVICE)
    return {
        host.name for host, one in found if host.reachable and one.is_listed and one.is_healthy(host, world.clock.now)
    }


def check_minimum(world: World) -> None:
    """A command stops a healthy replica only if the minimum of healthy ones stays."""
    command, healthy = world.ledger.command, healthy_hosts(world)
    stopped, command.healthy = command.healthy - healthy - {*command.forced}, healthy
    if stopped and len(healthy) < minimum_of(world):
        world.ledger.report("too few healthy replicas are left", f"{sorted(healthy)} without {sorted(stopped)}")


def check_erased(world: World, host: Host) -> None:
    """A copy is erased only if the minimum of healthy replicas stays, or with consent."""
    command, others = world.ledger.command, healthy_hosts(world) - {host.name}
    is_given_up = command is None or command.disturbed or f"{host.name}/{VOLUME}" in command.abandon
    if host.rows(VOLUME) and len(others) < minimum_of(world) and not is_given_up:
        world.ledger.report("one of the last copies is erased", f"on {host.name}, with only {sorted(others)}")
