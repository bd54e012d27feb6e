"""Hosts that leave the stack, by an update or a destroy: what the deletion of their resources does to them.

A deletion acts on the inputs that the state has stored for the host. These differ from the settings of the last update
if that update did not finish, or if the host was on hold.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace

from metalswarm.actions import Action, Step, Verb, on_hosts
from metalswarm.cluster.preview import leaving, names_in_short, sentence
from metalswarm.machine.plan import DeleteReason, is_left_alone, leave_action, possible_action
from metalswarm.machine.spec import MachineSpec, generation_of
from metalswarm.rollout.unfinished import Built, Resource
from metalswarm.settings.codec import decode
from metalswarm.settings.spec import EngineRule, Fleet, OnLeave, PowerState


@dataclass(frozen=True)
class Leavers:
    """The hosts that leave the stack.

    :ivar machines: stored inputs of their `Power`. A host may have none, after a failed update or destroy.
    :ivar switched_off, erased: sorted names.
    :ivar untouched: on hold or lost.
    :ivar begun: a killed run has changed their `Power`, so it may have done the same already.
    """

    machines: Mapping[str, MachineSpec]
    switched_off: list[str]
    erased: list[str]
    untouched: set[str]
    begun: set[str]


def find_leavers(why: DeleteReason, last: Fleet, now: Fleet, built: Built) -> Leavers:
    """Decide as the deletion of each host's `Power` will.

    :param last, now: settings of the last update, and the present ones.
    """
    staying = now.hosts.keys() if why is DeleteReason.REMOVED else frozenset[str]()
    machines = _machines(last, now, built, staying)
    actions = {
        name: possible_action(now, spec, leave_action(why, on_leave=spec.on_leave, on_destroy=spec.on_destroy))
        for name, spec in sorted(machines.items())
    }
    return Leavers(
        machines,
        switched_off=[name for name, action in actions.items() if action is OnLeave.OFF],
        erased=[name for name, action in actions.items() if action is OnLeave.REINSTALL],
        untouched={name for name in {*last.hosts, *machines} - staying if is_left_alone(now, name)},
        begun={resource.host for resource in built.killed if resource.kind == "Power"} & machines.keys(),
    )


def _machines(last: Fleet, now: Fleet, built: Built, staying: Collection[str]) -> dict[str, MachineSpec]:
    """Return the specs that the deletions get. If the state cannot be read, those of the last update stand in."""
    machines = {}
    for power in built.killed:
        if power.kind == "Power" and power.host not in staying and not (power.is_deleted or power.props.get("pending")):
            if "access" in power.props:
                machines[power.host] = _spec(power)
            elif power.host in now.hosts:  # only the provider decrypts the journal of a stack with secret settings
                machines[power.host] = MachineSpec.of(now, power.host)
    if built.stored is None:
        return machines | {name: MachineSpec.of(last, name) for name in last.hosts if name not in staying}
    return machines | {power.host: _spec(power) for power in built.of("Power") if power.host not in staying}


def _spec(power: Resource) -> MachineSpec:
    incarnation = str(power.props["parent_id"]).split("/")[1]
    return replace(decode(MachineSpec, {"bmc": None, **power.props}), generation=generation_of(incarnation))


def describe_leavers(leavers: Leavers, hosts: Collection[str]) -> Iterator[Step]:
    """Describe those of these hosts that are not erased."""
    if untouched := sorted(leavers.untouched.intersection(hosts)):
        yield Step(f"{sentence(untouched, 'is removed from this stack')}, without a change (on hold or lost)")
    kept = {*hosts}.difference(untouched, leavers.switched_off, leavers.erased)
    if on := sorted(name for name, spec in leavers.machines.items() if name in kept and spec.power is PowerState.ON):
        yield Step(f"{sentence(on, 'leaves this stack')} and {'keep' if len(on) > 1 else 'keeps'} running")
    if others := sorted(kept.difference(on)):
        yield Step(sentence(others, "leaves this stack without a change of power"))
    if off := [name for name in leavers.switched_off if name in hosts]:
        text = f"{sentence(off, 'leaves this stack')} and {'are' if len(off) > 1 else 'is'} switched off"
        yield Step(text, on_hosts(off, Verb.POWER_OFF)).doubting(on_hosts(leavers.begun, Verb.POWER_OFF))


def describe_deleted_cluster(cluster: str, name: str, hosts: Collection[str]) -> Step:
    """Describe the end of a cluster.

    :param cluster: its id.
    """
    line = leaving(hosts, f"{name}: WILL BE DELETED with its services, secrets and configs")
    # The last managers and dead hosts take no step to leave.
    ends = [Action(verb, cluster, "*") for verb in (Verb.REMOVE_SERVICE, Verb.OUTAGE)]
    return Step(f"{line}; {sentence(sorted(hosts), 'leaves')}", may=[*line.will, *line.may, *ends])


def managed_engines(fleet: Fleet) -> set[str]:
    """Return the hosts whose Docker Engine this stack installs, restarts and stops."""
    return {
        name for name, host in fleet.hosts.items() if host.purpose.has_docker and host.engine is not EngineRule.KEEP
    }


def describe_stopped_engines(hosts: Collection[str], erased: Collection[str]) -> Iterator[Step]:
    """Describe the end of Docker Engine on these hosts. A host that is off or dead has no engine to stop."""
    for names, ending in (({*hosts} - {*erased}, ", its data stays"), ({*hosts} & {*erased}, " before the reinstall")):
        if names:
            text = f"{names_in_short(sorted(names))}: Docker Engine is stopped{ending}"
            yield Step(text, may=on_hosts(names, Verb.STOP_ENGINE))


def describe_fenced(hosts: Iterable[str]) -> Iterator[Step]:
    """Describe hosts that leave a swarm and should keep running."""
    if names := sorted(hosts):
        text = f"{sentence(names, 'may be switched off')} if unreachable, so that no task runs twice"
        yield Step(text, may=on_hosts(names, Verb.POWER_OFF))
