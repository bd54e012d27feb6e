"""What the result of a command promises, compared with the world."""

import copy
import json
import re
from collections.abc import Collection, Iterator
from dataclasses import dataclass

from metalswarm.actions import Verb
from metalswarm.commands.status.report import FleetStatus
from metalswarm.volumes.backups.backup_paths import REPOSITORY
from metalswarm.volumes.inspecting.listing import Listing
from tests.simulator.engine import Outcome
from tests.simulator.hosts import DATA
from tests.simulator.ledger import Command, spell
from tests.simulator.simulation import Simulation
from tests.simulator.swarm import replicas_of


def _hidden(simulation: Simulation, services: list[str]) -> Iterator[str]:
    """Describe the services with one replica that run without rows which a host that answers has."""
    world = simulation.world
    for service in services:
        if (entry := world.swarm.service(service)) and replicas_of(entry["Spec"]) not in (0, 1):
            continue  # a container that was the only replica learns of the others at its next write
        for host, container in world.containers(service):
            for volume, directory in container.mounts.items() if container.single and host.reachable else ():
                if directory is not host.volumes[volume].get(DATA):
                    yield f"{service} on {host.name} writes to a copy of {volume} that is set aside"
                for other in _answering(simulation):
                    if missing := world.ledger.owed[volume] & ~directory.rows & other.rows(volume):
                        yield f"{service} on {host.name} lacks {spell(missing)} of {volume}, which {other.name} has"


def _answering(simulation: Simulation) -> list:
    """Return the members of the cluster that the product may ask, and that answer."""
    fleet = simulation.fleet
    members = {name for pool in fleet["pools"].values() for name in pool["hosts"]}
    members -= {name for name, own in fleet["hosts"].items() if own.get("hold")}
    return [host for name, host in simulation.world.hosts.items() if name in members and host.reachable]


def services_of(stacks: dict[str, dict]) -> dict[str, dict]:
    return {f"{stack}_{name}": one for stack, document in stacks.items() for name, one in document["services"].items()}


def _is_deployed(simulation: Simulation, name: str, service: dict) -> bool:
    if (entry := simulation.world.swarm.service(name)) is None:
        return False
    spec, deploy = entry["Spec"], service["deploy"]
    return (
        spec["TaskTemplate"]["ContainerSpec"]["Image"] == service["image"]
        and replicas_of(spec) == deploy.get("replicas")
        and {*spec["TaskTemplate"]["Placement"]["Constraints"]} >= {*deploy.get("placement", {}).get("constraints", ())}
    )


def _lacks_tasks(simulation: Simulation, name: str) -> str:
    """Return "1 of 2" for a replicated service with the wrong number of containers, or else an empty string."""
    entry = simulation.world.swarm.service(name)
    replicas = entry and replicas_of(entry["Spec"])
    running = sum(not host.cut for host, _ in simulation.world.containers(name))
    return f"{running} of {replicas}" if replicas and running != replicas else ""


@dataclass(frozen=True)
class Drift:
    """Services that have gone wrong beside the product. An update without a refresh need not look at them.

    :ivar altered: they differ from their files, which nobody has edited.
    :ivar down: they lack tasks, and nobody has edited their Docker stack.
    :ivar astray: they run with the wrong copy.
    """

    altered: Collection[str] = ()
    down: Collection[str] = ()
    astray: Collection[str] = ()


def deployed_stacks(simulation: Simulation) -> dict[str, dict]:
    """Return a copy of the stacks whose services have the settings of their files."""
    return {
        stack: copy.deepcopy(document)
        for stack, document in simulation.stacks.items()
        if all(_is_deployed(simulation, *service) for service in services_of({stack: document}).items())
    }


def drift(simulation: Simulation, deployed: dict[str, dict]) -> Drift:
    """Return the drift before an update.

    :param deployed: each stack as an update has last deployed it.
    """
    wanted, last = services_of(simulation.stacks), services_of(deployed)
    unedited = {name: service for name, service in wanted.items() if service == last.get(name)}
    resting = services_of({name: stack for name, stack in simulation.stacks.items() if stack == deployed.get(name)})
    return Drift(
        altered={name for name, service in unedited.items() if not _is_deployed(simulation, name, service)},
        down={name for name in resting if _lacks_tasks(simulation, name)},
        astray={name for name in wanted if any(_hidden(simulation, [name]))},
    )


def check_success(simulation: Simulation, outcome: Outcome, before: Drift, *, disturbed: bool) -> None:
    """After exit status 0, the services run as their files say, with all their rows.

    :param disturbed: a host has failed during the update, perhaps after the last look at its tasks.
    """
    report = simulation.world.ledger.report
    wanted = services_of(simulation.stacks)
    has_deployed = "update DockerStacks blue" in outcome.operations
    members = simulation.world.swarm.nodes
    evicted_later = any(
        host.node in outcome.deployed_on and host.node not in members for host in simulation.world.hosts.values()
    )
    has_seen_tasks = has_deployed and not (disturbed or evicted_later or outcome.operations[-1].startswith("delete"))
    for name, service in wanted.items():
        if not _is_deployed(simulation, name, service):
            if name not in before.altered:
                report("exit status 0, but a service is not deployed", name)
        elif has_seen_tasks and name not in before.down and (count := _lacks_tasks(simulation, name)):
            report("exit status 0, but a service does not run", f"{name}: {count}")
    astray = {*before.astray, *(simulation.world.ledger.roamed if disturbed else ())}
    for line in _hidden(simulation, [name for name in wanted if has_deployed or name not in astray]):
        report("exit status 0, but a service has the wrong copy", line)


def check_departed(simulation: Simulation, outcome: Outcome) -> None:
    """No host has left with the only copy of a row, unless the user has read that or given it up."""
    world, ledger = simulation.world, simulation.world.ledger
    members = {name for pool in simulation.fleet["pools"].values() for name in pool["hosts"]}
    if not outcome.ok:  # only some hosts may have left
        members |= {name for name in world.hosts if f"delete ConsulMember {name}" not in outcome.operations}
    command = Command(simulation.consented("abandon"), outcome.report.lines if outcome.report else ())
    for name, host in world.hosts.items():
        for volume in host.volumes if name not in members else ():
            rows = host.rows(volume) & ledger.owed[volume]
            for member in members:
                rows &= ~world.hosts[member].rows(volume)
            # With the current copy, the user gives up its rows in older copies too.
            ledger.give_up(volume, host.rows(volume) if rows else 0)
            has_left = f"delete SwarmNode {name}" in outcome.operations and host.node not in world.swarm.nodes
            rows &= ~ledger.may_leave.get((name, volume), 0)
            if rows and has_left and not command.leaves(name, volume):
                ledger.report("a host leaves with the only copy of rows", f"{spell(rows)} of {volume} on {name}")


def backed_up(simulation: Simulation, hosts: Collection[str]) -> dict[str, set[str]]:
    """Return, by volume, those of the hosts whose repository has a backup of it."""
    holders: dict[str, set[str]] = {}
    for name in hosts:
        for snapshot in json.loads(simulation.world.hosts[name].files.get(REPOSITORY, b"[]")):
            holders.setdefault(snapshot["hostname"].rpartition(".")[0], set()).add(name)
    return holders


def check_backups(simulation: Simulation, outcome: Outcome, before: dict[str, set[str]]) -> None:
    """A volume that had a backup still has one: on some disk, and after exit status 0 on a keeper.

    :param before: result of :func:`backed_up` for the old and new keepers before the update.
    """
    fleet, inventory = simulation.fleet, simulation.inventory["hosts"]
    if not (keepers := simulation.keepers()):
        return
    given_up = {*simulation.consented("drop_backups")}
    given_up |= {name for name, facts in inventory.items() if facts.get("lost")}
    given_up |= {name for name, own in fleet["hosts"].items() if own.get("hold")}
    kept = backed_up(simulation, keepers if outcome.ok else inventory)
    for volume, holders in sorted(before.items()):
        if volume not in kept and (owing := holders - given_up):
            simulation.world.ledger.report("a volume loses its last backup", f"{volume} on {', '.join(sorted(owing))}")


def check_consents(simulation: Simulation, outcome: Outcome) -> None:
    """No update gives up a volume, or restores one, with a consent that is used up."""
    for action in outcome.actions:
        key = {Verb.GIVE_UP_VOLUME: "abandon", Verb.RESTORE_VOLUME: "restore"}.get(action.verb)
        if key and not any(f"/{action.name}@" in f"{entry}@" for entry in simulation.consented(key)):
            simulation.world.ledger.report("a used consent covers another loss", str(action))


def incoming(simulation: Simulation) -> set[tuple[str, str]]:
    """Return host and volume of each unfinished copy that takes space."""
    copies = ((host.name, *copy) for host in simulation.world.hosts.values() for copy in host.copies())
    return {(host, volume) for host, volume, name, directory in copies if name == "incoming" and directory.rows}


def check_remains(simulation: Simulation, before: set[tuple[str, str]]) -> None:
    """A move that fails removes its copy."""
    for host, volume in sorted(incoming(simulation) - before):
        simulation.world.ledger.report("a failed move leaves its copy", f"{volume} on {host}")


def check_listing(simulation: Simulation, listing: Listing) -> None:
    """Each copy with a row is listed, or the listing says that its host has not answered."""
    listed = {(one.copy.host, one.copy.volume, one.copy.directory) for one in listing.copies}
    for name in (name for pool in simulation.fleet["pools"].values() for name in pool["hosts"]):
        for volume, directory, found in simulation.world.hosts[name].copies():
            is_gap = any(gap.startswith(f"{name}:") for gap in listing.gaps)
            if found.rows and (name, volume, directory) not in listed and not is_gap:
                simulation.world.ledger.report("a copy is not listed", f"{volume}/{directory} on {name}")


def check_errors(simulation: Simulation, outcome: Outcome) -> None:
    """An error about several copies of a volume leaves the choice to the user."""
    for error in outcome.errors:
        offers = [{*re.findall(r"n\d+/\w+", one)} for one in re.findall(r"`limits\.abandon: ([^`]*)`", error.next_step)]
        if not offers or "copies" not in error.what.replace("one of its last copies", ""):
            continue
        for entry in sorted(set.intersection(*offers) - {*simulation.consented("abandon")}):
            name, _, volume = entry.partition("/")
            hosts = [one for one in _answering(simulation) if DATA in one.volumes.get(volume, ())]
            own = sum(one.volumes[volume][DATA].rows for one in hosts if one.name == name)
            others = [one.volumes[volume][DATA].rows for one in hosts if one.name != name]
            if others and all(own & ~rows & simulation.world.ledger.owed[volume] for rows in others):
                simulation.world.ledger.report("the advice chooses among diverged copies", f"it gives up {entry}")


def check_status(simulation: Simulation, status: FleetStatus, tried: dict[str, dict]) -> None:
    """A green status means that the services run with all their rows.

    :param tried: the stacks of the last deployment that the state knows.
    """
    world, report = simulation.world, simulation.world.ledger.report
    if not status.good or not any(host.swarm.good for host in status.hosts.values()):
        return
    for name, service in services_of(tried).items():
        if not _is_deployed(simulation, name, service):
            report("status is green, but a service is not deployed", name)
    names = [service.name for stack in status.stacks if stack.in_settings for service in stack.services]
    for name in names:
        replicas = replicas_of(world.swarm.service(name)["Spec"])
        if replicas and not world.containers(name):
            report("status is green, but a service does not run", name)
    for line in _hidden(simulation, names):
        report("status is green, but a service has the wrong copy", line)
    for host in _answering(simulation):
        mounted = {volume for container in host.containers.values() for volume in container.mounts}
        for volume in sorted(filter(world.ledger.series, mounted & world.ledger.deleted)):
            report("status is green, but a volume was deleted", f"{volume} on {host.name}")
