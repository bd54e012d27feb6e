"""What the result of a command promises, compared with the world."""

from __future__ import annotations

import re
from collections.abc import Iterator

from metalswarm.status.report import FleetStatus
from tests.simulator.engine import Outcome
from tests.simulator.hosts import DATA
from tests.simulator.ledger import spell
from tests.simulator.simulation import Simulation
from tests.simulator.swarm import replicas_of


def _hidden(simulation: Simulation, services: list[str]) -> Iterator[str]:
    """Describe the services with one replica that run without rows which a host that answers has."""
    world = simulation.world
    for service in services:
        for host, container in world.containers(service):
            for volume, directory in container.mounts.items() if container.single and host.reachable else ():
                for other in _answering(simulation):
                    if missing := world.ledger.owed[volume] & ~directory.rows & other.rows(volume):
                        yield f"{service} on {host.name} lacks {spell(missing)} of {volume}, which {other.name} has"


def _answering(simulation: Simulation) -> list:
    """Return the members of the cluster that the product may ask, and that answer."""
    fleet = simulation.fleet
    members = {name for pool in fleet["pools"].values() for name in pool["hosts"]}
    members -= {name for name, own in fleet["hosts"].items() if own.get("hold")}
    return [host for name, host in simulation.world.hosts.items() if name in members and host.reachable]


def _services(simulation: Simulation) -> dict[str, dict]:
    return {
        f"{stack}_{name}": service
        for stack, document in simulation.stacks.items()
        for name, service in document["services"].items()
    }


def check_success(simulation: Simulation, outcome: Outcome) -> None:
    """After exit status 0, the services run as their files say, with all their rows."""
    world, report = simulation.world, simulation.world.ledger.report
    wanted = _services(simulation)
    for name, service in wanted.items():
        entry = world.swarm.service(name)
        if entry is None or entry["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"] != service["image"]:
            report("exit status 0, but a service is not deployed", name)
        elif "update DockerStacks blue" in outcome.operations and (replicas := replicas_of(entry["Spec"])):
            running = [one for host, one in world.containers(name) if not host.cut]
            if len(running) != replicas and not outcome.operations[-1].startswith("delete"):
                report("exit status 0, but a service does not run", f"{name}: {len(running)} of {replicas}")
    for line in _hidden(simulation, [*wanted]):
        report("exit status 0, but a service lacks rows", line)


def check_errors(simulation: Simulation, outcome: Outcome) -> None:
    """An error about several copies of a volume leaves the choice to the user."""
    for error in outcome.errors:
        offers = [{*re.findall(r"n\d+/\w+", one)} for one in re.findall(r"`limits\.abandon: ([^`]*)`", error.next_step)]
        if not offers or "copies" not in error.what:
            continue
        for entry in sorted(set.intersection(*offers) - {*simulation.fleet["limits"].get("abandon", ())}):
            name, _, volume = entry.partition("/")
            hosts = [one for one in _answering(simulation) if DATA in one.volumes.get(volume, ())]
            own = sum(one.volumes[volume][DATA].rows for one in hosts if one.name == name)
            others = [one.volumes[volume][DATA].rows for one in hosts if one.name != name]
            if others and all(own & ~rows & simulation.world.ledger.owed[volume] for rows in others):
                simulation.world.ledger.report("the advice chooses among diverged copies", f"it gives up {entry}")


def check_status(simulation: Simulation, status: FleetStatus) -> None:
    """A green status means that the services run with all their rows."""
    world, report = simulation.world, simulation.world.ledger.report
    if not status.good:
        return
    names = [service.name for stack in status.stacks if stack.in_settings for service in stack.services]
    for name in names:
        replicas = replicas_of(world.swarm.service(name)["Spec"])
        if replicas and not world.containers(name):
            report("status is green, but a service does not run", name)
    for line in _hidden(simulation, names):
        report("status is green, but a service lacks rows", line)
