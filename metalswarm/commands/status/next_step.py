"""Choice of the one next step that `metalswarm status` prints. No I/O."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from enum import Enum

from metalswarm.cluster.preview import names_in_short
from metalswarm.cluster.quorum import majority
from metalswarm.cluster.verdict import Check
from metalswarm.commands.status.findings import Code, Findings, HostStatus
from metalswarm.machine.unsaved import continue_installation
from metalswarm.model.finding import REFRESH, Cure, Look, Run, Severity
from metalswarm.pki.expiry import expiry_findings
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
# What an update does about a fault, by layer and code.
_EFFECTS: dict[tuple[str, str], str] = {
    ("engine", Code.STOPPED): "starts Docker Engine on {}",
    ("engine", Code.NOT_INSTALLED): "installs Docker Engine on {}",
    ("engine", Code.ACCEPTS_HOSTS): "restarts Docker Engine on {}",
    ("consul", Code.STOPPED): "starts Consul on {}",
    ("consul", Code.ABSENT): "lets {} join the Consul cluster again",
    ("swarm", Code.ABSENT): "lets {} join the swarm again",
    ("swarm", Code.RUNS_NO_TASKS): "lets {} run tasks again",
    ("manager", Code.ABSENT): "registers {} with the container manager again",
}
_UP = Cure("run ", REFRESH)


def choose_next_step(found: Findings) -> Cure | None:
    """Return what to do about the worst cause; None if nothing needs a repair."""
    if found.unreadable:
        return Cure.from_text(found.unreadable)  # no update can run before
    if found.good:
        return _failing_hardware(found)
    if found.updating:
        return _decision(found) or _wait_for_update(found)
    cure = next(filter(None, _steps(found))).with_update()
    # Pulumi refuses an update as long as it is locked.
    return cure.before_update(Run("pulumi cancel")) if found.locked else cure


def _failing_hardware(found: Findings) -> Cure | None:
    failing = " ".join(name for name in _sorted(found.hosts) if found.hosts[name].hardware.good is False)
    return Cure("run ", Run("metalswarm doctor", failing), ": it names the failing parts") if failing else None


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


def _decision(found: Findings) -> Cure | None:
    """Return the step for a service that only a person can help. No update does that."""
    for one in found.conditions:
        if one.stated.is_decision:
            cure = Cure.from_text(one.stated.cure or look_into(one.service, [one.host]))
            return Cure(cure, remark=f". {one.service} on {one.host} waits for this decision, which no update makes")
    return None


def _wait_for_update(found: Findings) -> Cure:
    """Say that an update runs, and what it has not finished yet."""
    left: dict[str, list[str]] = {}
    for name in _sorted(found.hosts):
        if layer := next((layer for layer in _PARTS if _layer(found.hosts[name], layer).good is False), ""):
            left.setdefault(_PARTS[layer], []).append(name)
    parts = [f"{part} of {names_in_short(names)}" for part, names in left.items()]
    stacks = [stack.name for stack in found.stacks if any(stack.faults())]
    parts += [f"the Docker stack{'s' if len(stacks) > 1 else ''} {names_in_short(stacks)}"] if stacks else []
    parts += [f"the volume {volume.name}" for volume in found.volumes if any(volume.problems())]
    parts += [feature.subject for feature in found.features if feature.problems()]
    parts += ["Portainer"] if found.portainer else []
    parts += ["members that leave a cluster"] if found.strangers else []
    wait = Look("wait until the running update ends")
    return Cure(wait, remark=f"; nothing else is to be done. Not finished yet: {'; '.join(parts)}")


def _steps(found: Findings) -> Iterator[Cure | None]:
    """Yield cures, the one for the worst cause first. Some are empty."""
    hosts = [found.hosts[name] for name in _sorted(found.hosts)]
    # Without its secrets or its host, no other command works either.
    yield from _cures(host.power for host in hosts if host.power.code == Code.NOT_ASKED)
    yield from _lost_quorum(found)
    # An evicted host that runs may take writes that will be lost.
    yield from _cures(host.power for host in hosts if host.hold)
    yield from (Cure.from_text(continue_installation(*erased)) for erased in found.erased.items())
    if found.killed:
        names = names_in_short(found.killed)
        why = "the last update was killed while it changed these hosts"
        # This step hides those below, and the rollout may wait for a host that only a refresh repairs.
        yield Cure(_UP, f", which brings {names} to the present configuration: {why}")
    yield from _around_decision(found, hosts)
    yield _switched(hosts)
    yield from _silent(hosts)
    # Without its BMC, nothing tells why a host is unreachable.
    yield from _cures(host.power for host in hosts if host.power.code == Code.NO_JUMP and not host.ready.good)
    yield from (cure or _UP for cure in _cures(host.ready for host in hosts if host.ready.good is False))
    yield from _cures(host.swarm for host in hosts if host.swarm.code == Code.LOCKED)
    # Consul servers with expired certificates look like a lost quorum to all other hosts.
    yield from (fault.cure for host in hosts for fault in expiry_findings(host.expiries, Severity.FAULT).values())
    for layer in _LAYERS_ABOVE:
        bad = [host for host in hosts if layer in host.faults]
        yield from _cures(_layer(host, layer) for host in bad)
        yield _repaired(layer, bad) if bad else None
    yield from (fault.cure for fault in (*found.problems, *found.strangers))
    yield from _cures(host.power for host in hosts if host.power.good is False)
    yield from (fault.cure for fault in found.upkeep)
    yield _UP


def _cures(checks: Iterable[Check]) -> Iterator[Cure]:
    return (Cure.from_text(check.next_step) for check in checks)


def _lost_quorum(found: Findings) -> Iterator[Cure]:
    for cluster, gone in found.lost.items():
        yield Cure(
            t"run {Run('metalswarm recover', cluster)}",
            remark=f". It continues with the servers that are left. Before that, repair {names_in_short(gone)} if you "
            "can: what only these hosts have stored is lost",
        )


def _around_decision(found: Findings, hosts: Sequence[HostStatus]) -> Iterator[Cure | None]:
    """Yield first what loses nothing and may make a decision needless: the return of a node or of its network."""
    if _switched([host for host in hosts if host.swarm.code != Code.ABSENT]):
        yield _switched(hosts)
    cut_off = [host for host in hosts if host.swarm.code == Code.NO_OVERLAY]
    # A fault of its engine may be the cause.
    yield from _cures(host.engine for host in cut_off if host.engine.good is False)
    yield from _cures(host.swarm for host in cut_off)
    yield _decision(found)


def _switched(hosts: Sequence[HostStatus]) -> Cure | None:
    """Return the cure for hosts with the wrong power state."""
    changes = [
        f"switches {names_in_short(names)} {wanted}"
        for seen, wanted in ((Code.OFF, Code.ON), (Code.ON, Code.OFF))
        if (names := [host.host for host in hosts if host.power.good is False and host.power.code == seen])
    ]
    return Cure(_UP, f": it {' and '.join(changes)}") if changes else None


def _repaired(layer: str, hosts: Sequence[HostStatus]) -> Cure:
    """Return the cure for hosts with a fault in one layer, and say what the update does there."""
    changes: dict[str, list[str]] = {}
    for host in hosts:
        if effect := _EFFECTS.get((layer, _layer(host, layer).code)):
            changes.setdefault(effect, []).append(host.host)
    said = [effect.format(names_in_short(names)) for effect, names in changes.items()]
    return Cure(_UP, f": it {' and '.join(said)}") if said else _UP


def _silent(hosts: Sequence[HostStatus]) -> Iterator[Cure]:
    """Yield the cures for hosts that do not answer, by what their BMCs say."""
    silent = [host for host in hosts if host.ready.code == Code.UNREACHABLE]
    dark, manual, running = (
        [host.host for host in silent if host.power.code == code] for code in (Code.NO_ANSWER, Code.NO_BMC, Code.ON)
    )
    if len(dark) == len(hosts) > 1:
        look = Look("look at the network between this workstation and the hosts")
        yield Cure(look, ": no host and no BMC answers", remark=t". Afterwards {_UP}")
    if dark:
        names, holds = names_in_short(dark), " and ".join(f"`hosts.{name}.hold: repair`" for name in dark)
        yield Cure(
            Look(f"look at the power cables and the network of {names}"),
            ": neither SSH nor the BMC answers",
            remark=t". Afterwards {_UP}. To continue without {names}, run {_heal(*dark)}, "
            t"or set {holds} in the stack file",
        )
    if manual:
        yield Cure(
            Look(f"check the network and the power of {names_in_short(manual)}"),
            ": SSH does not answer, and there is no BMC to ask",
            remark=t". Afterwards {_UP}. To replace a dead host, run {_heal(manual[0])}",
        )
    if running:
        console, cycle = Run("metalswarm console", running[0]), Run("metalswarm power", f"{running[0]} cycle")
        yield Cure(
            Look(f"look at the console of {names_in_short(running)}"),
            ": the power is on, but SSH does not answer",
            remark=t". {console} opens it. A boot takes a few minutes. If the host is hung, run {cycle}, then {_UP}. "
            t"To replace it, run {_heal(running[0])}",
        )


def _heal(*hosts: str) -> Run:
    return Run("metalswarm heal", " ".join(hosts))


def _layer(host: HostStatus, layer: str) -> Check:
    check: Check = getattr(host, layer)
    return check


def _sorted(names: Iterable[str]) -> list[str]:
    return sorted(names, key=natural)
