"""What Pulumi's engine does with the real providers, with `continue-on-error` and without checkpoints."""

import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass, field, replace
from functools import partial
from types import SimpleNamespace
from typing import Any

from pulumi.output import Unknown

from metalswarm import locks
from metalswarm.actions import Action
from metalswarm.commands.review.report import Report
from metalswarm.components.internal.inputs import (
    StackSecrets,
    cluster_inputs,
    fleet_plan_inputs,
    host_inputs,
    stacks_inputs,
)
from metalswarm.consul.spec import MemberSpec
from metalswarm.docker.spec import EngineSpec
from metalswarm.errors import MetalError, PlanRefused
from metalswarm.host.spec import ReadySpec
from metalswarm.machine.spec import MachineSpec
from metalswarm.providers.applied_settings import AppliedSettingsProvider
from metalswarm.providers.docker_stacks import DockerStacksProvider
from metalswarm.providers.used_consents import UsedConsentsProvider
from metalswarm.runtime.provider.destroying import copy_consents
from metalswarm.runtime.provider.process import process
from metalswarm.runtime.provider.session import Session
from metalswarm.runtime.provider.stack_state import read_built
from metalswarm.runtime.server.unfinished import Unfinished
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.spec import Fleet
from metalswarm.swarm.spec import NodeSpec
from tests.simulator.world import World
from tests.unit.previewing import PROVIDERS

OWNER = "shop/dev"
_PROVIDERS = {
    **PROVIDERS,
    "DockerStacks": DockerStacksProvider(),
    "AppliedSettings": AppliedSettingsProvider(),
    "UsedConsents": UsedConsentsProvider(),
}


@dataclass(frozen=True)
class Wanted:
    """A resource of the program. Resources are named `Type name`.

    :ivar edges: the resource that provides an input: its `host_key`, or else its id.
    :ivar after: further resources that it waits for.
    """

    inputs: dict[str, Any]
    edges: dict[str, str] = field(default_factory=dict)
    after: tuple[str, ...] = ()

    @property
    def needs(self) -> set[str]:
        return {*self.edges.values(), *self.after}


@dataclass(frozen=True)
class Stored:
    """A resource of the state."""

    id: str
    inputs: dict[str, Any]
    outputs: dict[str, Any]
    wanted: Wanted


def program(fleet: Fleet, credentials: Credentials) -> dict[str, Wanted]:
    """Return the resources that the components register, which takes them too long."""
    secrets = {
        name: StackSecrets.read(fleet, one, credentials) for name, one in fleet.clusters.items() if one.has_stacks
    }
    plan = "FleetPlan dev"
    found = {plan: Wanted(fleet_plan_inputs(fleet, secrets))}

    def add(name: str, inputs: dict[str, Any], *after: str, **edges: str) -> None:
        found[name] = Wanted(inputs, edges, (plan, *after))

    for name, host in fleet.hosts.items():
        ready, machine = f"HostReady {name}", host_inputs(MachineSpec, fleet, name)
        add(f"BootDevice {name}", machine)
        add(f"Power {name}", machine, parent_id=f"BootDevice {name}")
        if host.power == "on":
            add(ready, host_inputs(ReadySpec, fleet, name), parent_id=f"Power {name}")
            if host.purpose.has_docker:
                add(f"DockerEngine {name}", host_inputs(EngineSpec, fleet, name), parent_id=ready, host_key=ready)
    for id_, cluster in fleet.clusters.items():
        inputs = cluster_inputs(cluster, fleet)
        identity, consul, swarm = (f"{kind} {id_}" for kind in ("ClusterIdentity", "ConsulFormed", "SwarmFormed"))
        add(identity, {**inputs, "identity": {}})
        add(consul, inputs, parent_id=identity)
        add(swarm, inputs, consul, parent_id=identity)
        for name in cluster.hosts:
            host, ready, engine = fleet.hosts[name], f"HostReady {name}", f"DockerEngine {name}"
            member, first = f"ConsulMember {name}", [] if host.is_consul_server else [consul]
            add(member, host_inputs(MemberSpec, fleet, name), *first, parent_id=ready, host_key=ready, engine=engine)
            node, first = host_inputs(NodeSpec, fleet, name), [] if host.is_manager else [swarm]
            add(f"SwarmNode {name}", node, *first, parent_id=engine, host_key=ready, consul=member)
        if cluster.has_stacks:
            add(f"DockerStacks {id_}", stacks_inputs(cluster, fleet, secrets[id_]), parent_id=swarm)
    add("AppliedSettings settings", {"owner": fleet.owner})
    add("UsedConsents consents", {"owner": fleet.owner}, *found)
    return {name: replace(one, inputs=_sent(one.inputs)) for name, one in found.items()}


def _sent(props: dict[str, Any]) -> dict[str, Any]:
    return json.loads(json.dumps(props))


def _provider(name: str) -> Any:
    return _PROVIDERS[name.partition(" ")[0]]


@dataclass
class Outcome:
    """The result of `pulumi up`.

    :ivar report: of its preview; None if that was refused.
    :ivar operations: as in `update DockerStacks blue`.
    :ivar deployed_on: IDs of the nodes at the end of that operation.
    """

    report: Report | None = None
    errors: list[Exception] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    operations: list[str] = field(default_factory=list)
    actions: list[Action] = field(default_factory=list)
    deployed_on: set[str] = field(default_factory=set)
    stopped: bool = False

    @property
    def ok(self) -> bool:
        return not (self.errors or self.stopped)

    @property
    def output(self) -> str:
        return "\n".join([*(self.report.lines if self.report else ()), *self.warnings, *map(str, self.errors)])


class Engine:
    """The state of a stack, and the runs that change it."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.state: dict[str, Stored] = {}

    def export(self) -> dict[str, Any]:
        """Return the output of `pulumi stack export`."""
        resources = [
            {"type": f"pulumi-python:dynamic/metalswarm:{name.partition(' ')[0]}", "id": one.id}
            | {"inputs": one.inputs, "outputs": one.outputs}
            for name, one in self.state.items()
        ]
        return {"deployment": {"resources": resources}}

    @contextmanager
    def provider(self, config: dict[str, str], outcome: Outcome) -> Iterator[None]:
        """Run a new provider process."""
        before, session = dict(vars(process)), Session()

        def tell(urn: str | None, line: str) -> bool:
            if "waiting until" not in line and "waiting for " not in line.partition("(")[0]:
                self.world.log(f"| {line}")
            return True

        session.serve_with(tell, lambda urn, line: outcome.warnings.append(line) is None)
        process.__init__(session)
        process.stalls = SimpleNamespace(operation=nullcontext, stuck=lambda *given, **named: None)
        process.update_log = SimpleNamespace(
            progress=lambda *_: None, record=lambda _, one: outcome.actions.append(one)
        )
        process.configure(config)
        locks._locks.clear()
        try:
            yield
        finally:
            session.note_orphaned() if self.world.killed else session.note_stopped()
            for clean_up in session.take_cleanups():
                clean_up()
            for file in filter(None, (process.unsaved._file, process.presence._held)):
                file.close()
            vars(process).update(before)

    def refreshed(self) -> dict[str, Stored]:
        """Return the state with what the providers read."""
        return {
            name: replace(one, outputs=_sent(_provider(name).read(one.id, one.outputs).outs))
            for name, one in self.state.items()
        }

    def preview(self, wanted: dict[str, Wanted], state: dict[str, Stored], outcome: Outcome, *, keep: bool) -> bool:
        """Note the report or the refusal. Return True if an update has anything to do.

        :param keep: otherwise, store the state as that update would.
        """
        run = _Run(self.world, wanted, dict(state), outcome, dry=True)
        run.run()
        if not outcome.errors:
            outcome.report = process.preview.report(read_built(OWNER), is_update=True)
            if keep and not run.changes:
                self.state = run.state
        return run.changes

    def update(self, wanted: dict[str, Wanted], state: dict[str, Stored], outcome: Outcome) -> None:
        run = _Run(self.world, wanted, dict(state), outcome, dry=False)
        run.run()
        self.state = run.state


class _Run:
    """One walk through the program. Each resource is registered when those that it waits for are done."""

    def __init__(
        self, world: World, wanted: dict[str, Wanted], state: dict[str, Stored], outcome: Outcome, *, dry: bool
    ) -> None:
        self.world, self.wanted, self.state, self.outcome, self.dry = world, wanted, state, outcome, dry
        self.changes = False
        self._waiting = {name: one.needs for name, one in wanted.items()}
        self._done: set[str] = set()
        self._unknown: set[str] = set()
        self._refused = False

    def run(self) -> None:
        self._register()
        self.world.clock.run()
        gone = [name for name in self.state if name not in self.wanted]
        self.changes |= bool(gone)
        if "UsedConsents consents" in self._done and not self.dry:
            self._store_consents()
        # The program fails with any of its resources, and the engine then deletes nothing.
        while gone and not (self.dry or self.outcome.errors or self._is_stopped):
            needed = {need for name in gone for need in self.state[name].wanted.needs}
            for name in gone:
                if name not in needed:
                    self.world.clock.start(partial(self._try, partial(self._delete, name)))
            self.world.clock.run()
            gone = [name for name in gone if name in self.state]

    def _store_consents(self) -> None:
        """End the program as the real one does. The seed of a history does not depend on this step."""
        clock = self.world.clock
        chance = clock.random.getstate()
        clock.start(lambda: copy_consents(process.ctx(OWNER)))
        clock.run()
        clock.random.setstate(chance)

    @property
    def _is_stopped(self) -> bool:
        return self._refused or process.session.cancel_event().is_set()

    def _register(self) -> None:
        while not self._is_stopped and (ready := [name for name, one in self._waiting.items() if one <= self._done]):
            for name in ready:
                del self._waiting[name]
                if not self._try(partial(self._plan, name)):
                    self._refused = True
                    return

    def _try(self, work: Callable[[], None]) -> bool:
        try:
            work()
        except MetalError as error:
            self.outcome.errors.append(error)
            return False
        return True

    def _plan(self, name: str) -> None:
        wanted, old, provider = self.wanted[name], self.state.get(name), _provider(name)
        given = {**wanted.inputs, **{key: self._output(key, source) for key, source in wanted.edges.items()}}
        news = self._check(name, old.inputs if old else {}, given)
        steps = [partial(self._create, name, news)]
        if old:
            found = provider.diff(old.id, old.outputs, news)
            if found.replaces:
                news = self._check(name, {}, given)
                doomed = self._replaced_with(name)
                steps = [*(partial(self._delete, one) for one in reversed(doomed)), partial(self._create, name, news)]
            elif found.changes or old.outputs.get("begun"):
                steps = [partial(self._update, name, news)]
            else:
                self.state[name] = Stored(old.id, news, old.outputs, wanted)
                self._done.add(name)
                return
        self.changes = True
        if self.dry:
            self._carry_out(name, steps)
        else:
            self.world.clock.start(lambda: self._carry_out(name, steps) and self._register())

    def _output(self, key: str, source: str) -> Any:
        if source in self._unknown:
            return Unknown()
        return self.state[source].outputs.get(key) if key == "host_key" else self.state[source].id

    def _check(self, name: str, olds: dict[str, Any], news: dict[str, Any]) -> dict[str, Any]:
        checked = _provider(name).check(olds, news)
        if checked.failures:
            raise PlanRefused("\n".join(failure.reason for failure in checked.failures))
        return checked.inputs

    def _replaced_with(self, name: str) -> list[str]:
        """Return a resource, and those that are replaced if it is. The engine asks with their old inputs."""
        doomed, left = [name], {other: one for other, one in self.state.items() if other != name}
        while left:
            for other in [other for other, one in left.items() if left.keys().isdisjoint(one.wanted.needs)]:
                one = left.pop(other)
                unknown = {key: Unknown() for key, source in one.wanted.edges.items() if source in doomed}
                if unknown and _provider(other).diff(one.id, one.outputs, {**one.inputs, **unknown}).replaces:
                    doomed.append(other)
        return doomed

    def _carry_out(self, name: str, steps: list[Callable[[], None]]) -> bool:
        if all(not self._is_stopped and self._try(step) for step in steps):
            self._done.add(name)
        return name in self._done

    def _begin(self, verb: str, name: str) -> bool:
        if not self.dry:
            self.outcome.operations.append(f"{verb} {name}")
            self.world.log(f"{verb} {name}")
        return not self.dry

    def _create(self, name: str, news: dict[str, Any]) -> None:
        if not self._begin("create", name):
            self._unknown.add(name)
            return
        with self._keeping(name, news, news):
            made = _provider(name).create(dict(news))
        self.state[name] = Stored(made.id, news, _sent(made.outs), self.wanted[name])

    def _update(self, name: str, news: dict[str, Any]) -> None:
        old = self.state[name]
        if self._begin("update", name):
            with self._keeping(name, old.inputs, old.outputs):
                made = _provider(name).update(old.id, old.outputs, dict(news))
            self.state[name] = Stored(old.id, news, _sent(made.outs), self.wanted[name])
            if name.startswith("DockerStacks"):
                self.outcome.deployed_on = set(self.world.swarm.nodes)

    def _delete(self, name: str) -> None:
        if self._begin("delete", name):
            _provider(name).delete(self.state[name].id, self.state[name].outputs)
        del self.state[name]

    @contextmanager
    def _keeping(self, name: str, inputs: dict[str, Any], known: dict[str, Any]) -> Iterator[None]:
        """Keep a resource whose operation has not finished, as the provider server asks the engine to."""
        try:
            yield
        except Unfinished as error:
            outputs = {key: value for key, value in known.items() if key != "hold"} | error.outputs | {"begun": True}
            self.state[name] = Stored(error.id_, inputs, _sent(outputs), self.wanted[name])
            raise error.cause from None
