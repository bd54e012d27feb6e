"""Choice of the one next step that `metalswarm status` prints. No I/O."""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from enum import Enum

from metalswarm.advice import UP
from metalswarm.cluster.preview import names_in_short
from metalswarm.cluster.quorum import majority
from metalswarm.cluster.verdict import Check
from metalswarm.commands.status.findings import NO_OVERLAY, Findings, HostStatus
from metalswarm.machine.unsaved import continue_installation
from metalswarm.settings.validate import natural
from metalswarm.swarm.health.checkup import look_into

_PARTS = {
    "power": "the power",
    "ready": "the system",
    "engine": "Docker Engine",
    "consul": "Consul",
    "swarm": "the swarm node",
    "manager": "the container manager",
}
_LAYERS_ABOVE = ("engine", "consul", "swarm", "manager")
# What an update does about a fault, by layer and last word of its state.
_EFFECTS = {
    ("engine", "stopped"): "starts Docker Engine on {}",
    ("engine", "none"): "installs Docker Engine on {}",
    ("engine", "accepts hosts"): "restarts Docker Engine on {}",
    ("consul", "stopped"): "starts Consul on {}",
    ("consul", "absent"): "lets {} join the Consul cluster again",
    ("swarm", "absent"): "lets {} join the swarm again",
    ("swarm", "drain"): "lets {} run tasks again",
    ("swarm", "pause"): "lets {} run tasks again",
    ("manager", "absent"): "registers {} with the container manager again",
}


def choose_next_step(found: Findings) -> str:
    """Return what to do about the worst cause; empty if nothing needs a repair."""
    if found.unreadable:
        return found.unreadable  # no update can run before
    if found.good:
        return _failing_hardware(found)
    if found.updating:
        return _decision(found) or _wait_for_update(found)
    step = _applied(next(filter(None, _steps(found))))
    # Pulumi refuses an update as long as it is locked.
    return step.replace("run `pulumi up", "run `pulumi cancel` and `pulumi up", 1) if found.locked else step


def _failing_hardware(found: Findings) -> str:
    failing = [name for name in _sorted(found.hosts) if found.hosts[name].hardware.good is False]
    return f"run `metalswarm doctor {' '.join(failing)}`: it names the failing parts" if failing else ""


def _applied(step: str) -> str:
    """Add the update to a cure that only edits settings. Errors of an update leave it out.

    The cure ends with the first sentence, or before an alternative.
    """
    masked = re.sub(r"`[^`]*`", lambda found: "x" * len(found[0]), step)
    end = min((place for mark in (". ", "; or ") if (place := masked.find(mark)) >= 0), default=len(step))
    cure = step[:end]
    edits = re.search(r"\b(in|from) the (inventory|stack file)\b", cure) and "`pulumi up" not in cure
    return f"{cure}, then run `pulumi up`{step[end:]}" if edits else step


class Presence(Enum):
    """Part that a server can take in its cluster."""

    ANSWERS = "its system answers"
    POSSIBLE = "it is off or boots, or nothing is known"
    GONE = "neither its system nor its BMC answers"


def lost_majority(servers: Mapping[str, Presence]) -> tuple[str, ...]:
    """Return the servers that are gone if the others cannot be a majority. Empty if they can.

    If no server answers at all, the fault may be the network of this workstation.
    """
    gone = tuple(name for name, presence in servers.items() if presence is Presence.GONE)
    is_lost = len(servers) - len(gone) < majority(len(servers))
    return gone if is_lost and Presence.ANSWERS in servers.values() else ()


def _decision(found: Findings) -> str:
    """Return the step for a service that only a person can help. No update does that."""
    for one in found.conditions:
        if one.stated.is_decision:
            cure = one.stated.cure or look_into(one.service, [one.host])
            return f"{cure}. {one.service} on {one.host} waits for this decision, which no update makes"
    return ""


def _wait_for_update(found: Findings) -> str:
    """Say that an update runs, and what it has not finished yet."""
    left: dict[str, list[str]] = {}
    for name in _sorted(found.hosts):
        if layer := next((layer for layer in _PARTS if _layer(found.hosts[name], layer).good is False), ""):
            left.setdefault(_PARTS[layer], []).append(name)
    parts = [f"{part} of {names_in_short(names)}" for part, names in left.items()]
    stacks = [stack.name for stack in found.stacks if any(stack.problems())]
    parts += [f"the Docker stack{'s' if len(stacks) > 1 else ''} {names_in_short(stacks)}"] if stacks else []
    parts += [f"the volume {volume.name}" for volume in found.volumes if any(volume.problems())]
    parts += [feature.subject for feature in found.features if feature.problems()]
    parts += ["Portainer"] if found.portainer else []
    parts += ["members that leave a cluster"] if found.strangers else []
    return f"wait until the running update ends; nothing else is to be done. Not finished yet: {'; '.join(parts)}"


def _steps(found: Findings) -> Iterator[str]:
    """Yield next steps, the one for the worst cause first. Some are empty."""
    hosts = [found.hosts[name] for name in _sorted(found.hosts)]
    # Without its secrets or its host, no other command works either.
    yield from (host.power.next_step for host in hosts if host.power.state == "not asked")
    yield from _lost_quorum(found)
    # An evicted host that runs may take writes that will be lost.
    yield from (host.power.next_step for host in hosts if host.hold)
    yield from (continue_installation(host, generation) for host, generation in found.erased.items())
    if found.killed:
        names = names_in_short(found.killed)
        why = "the last update was killed while it changed these hosts"
        # This step hides those below, and the rollout may wait for a host that only a refresh repairs.
        yield f"{UP}, which brings {names} to the present configuration: {why}"
    yield from _around_decision(found, hosts)
    yield _switched(hosts)
    yield from _silent(hosts)
    # Without its BMC, nothing tells why a host is unreachable.
    yield from (host.power.next_step for host in hosts if host.power.state == "no jump host" and not host.ready.good)
    yield from (host.ready.next_step or UP for host in hosts if host.ready.good is False)
    yield from (host.swarm.next_step for host in hosts if host.swarm.state == "locked")
    # Consul servers with expired certificates look like a lost quorum to all other hosts.
    yield from (one.next_step for host in hosts for one in host.expiries if one.expired)
    for layer in _LAYERS_ABOVE:
        bad = [host for host in hosts if layer in host.faults]
        yield from (_layer(host, layer).next_step for host in bad)
        yield _repaired(layer, bad) if bad else ""
    yield from (problem.next_step for problem in (*found.problems, *found.strangers))
    yield from (host.power.next_step for host in hosts if host.power.good is False)
    yield from (problem.next_step for problem in found.upkeep)
    yield UP


def _lost_quorum(found: Findings) -> Iterator[str]:
    for cluster, gone in found.lost.items():
        yield (
            f"run `metalswarm recover {cluster}`. It continues with the servers that are left. Before that, repair "
            f"{names_in_short(gone)} if you can: what only these hosts have stored is lost"
        )


def _around_decision(found: Findings, hosts: Sequence[HostStatus]) -> Iterator[str]:
    """Yield first what loses nothing and may make a decision needless: the return of a node or of its network."""
    if _switched([host for host in hosts if host.swarm.state != "absent"]):
        yield _switched(hosts)
    yield _lost_overlay(hosts)
    yield _decision(found)


def _lost_overlay(hosts: Sequence[HostStatus]) -> str:
    """Return the step for a host without the overlay network. A fault of its engine may be the cause."""
    cut_off = [host for host in hosts if host.swarm.state.endswith(NO_OVERLAY)]
    steps = [host.engine.next_step for host in cut_off if host.engine.good is False]
    return next(filter(None, [*steps, *(host.swarm.next_step for host in cut_off)]), "")


def _switched(hosts: Sequence[HostStatus]) -> str:
    """Return the step for hosts with the wrong power state."""
    wrong = [host for host in hosts if host.power.good is False and host.power.state in ("on", "off")]
    changes = [
        f"switches {names_in_short(names)} {wanted}"
        for seen, wanted in (("off", "on"), ("on", "off"))
        if (names := [host.host for host in wrong if host.power.state == seen])
    ]
    return f"{UP}: it {' and '.join(changes)}" if changes else ""


def _repaired(layer: str, hosts: Sequence[HostStatus]) -> str:
    """Return the step for hosts with a fault in one layer, and say what the update does there."""
    changes: dict[str, list[str]] = {}
    for host in hosts:
        if effect := _EFFECTS.get((layer, _layer(host, layer).state.rpartition(", ")[2])):
            changes.setdefault(effect, []).append(host.host)
    said = [effect.format(names_in_short(names)) for effect, names in changes.items()]
    return f"{UP}: it {' and '.join(said)}" if said else UP


def _silent(hosts: Sequence[HostStatus]) -> Iterator[str]:
    """Yield the steps for hosts that do not answer, by what their BMCs say."""
    silent = [host for host in hosts if host.ready.state == "unreachable"]
    dark = [host.host for host in silent if host.power.state == "no answer"]
    if len(dark) == len(hosts) > 1:
        yield f"look at the network between this workstation and the hosts: no host and no BMC answers. Afterwards {UP}"
    if dark:
        holds = " and ".join(f"`hosts.{name}.hold: repair`" for name in dark)
        yield (
            f"look at the power cables and the network of {names_in_short(dark)}: neither SSH nor the BMC answers. "
            f"Afterwards {UP}. To continue without {names_in_short(dark)}, run `metalswarm heal {' '.join(dark)}`, "
            f"or set {holds} in the stack file"
        )
    if manual := [host.host for host in silent if host.power.state == "no BMC"]:
        yield (
            f"check the network and the power of {names_in_short(manual)}: SSH does not answer, and there is no BMC "
            f"to ask. Afterwards {UP}. To replace a dead host, run `metalswarm heal {manual[0]}`"
        )
    running = [host.host for host in silent if host.power.state == "on"]
    if running:
        first = running[0]
        yield (
            f"look at the console of {names_in_short(running)}: the power is on, but SSH does not answer. "
            f"`metalswarm console {first}` opens it. A boot takes a few minutes. If the host is hung, run "
            f"`metalswarm power {first} cycle`, then {UP}. To replace it, run `metalswarm heal {first}`"
        )


def _layer(host: HostStatus, layer: str) -> Check:
    check: Check = getattr(host, layer)
    return check


def _sorted(names: Iterable[str]) -> list[str]:
    return sorted(names, key=natural)
