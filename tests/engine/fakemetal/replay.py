"""Kill one change at every boundary, for every victim, with the simulator's engine in place of Pulumi's.

This is a program, because the fake metal replaces parts of the product for the whole process. It prints the boundaries
and resources, which `test_killed_anywhere.py` compares with those of a real run.
"""

import json
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from importlib import import_module
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from metalswarm.errors import Cancelled
from metalswarm.machine import console_log
from metalswarm.runtime.command import saved_state
from metalswarm.runtime.provider.process import process
from metalswarm.settings.load import load_fleet
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.wait import Run
from tests.engine.fakemetal import chassis, cluster, links
from tests.engine.fakemetal.changes import BLUE, CHANGES, TAKEN_BACK, Cluster, check, check_members, victims
from tests.engine.fakemetal.stack import lasting_inputs
from tests.engine.fakemetal.world import refresh
from tests.simulator import engine, wiring
from tests.simulator.clock import Killed
from tests.simulator.simulation import SECRETS, project_of_process, read_data, write_data
from tests.simulator.world import World
from tests.unit.previewing import registered
from tests.unit.small_fleet import write_inventory

_WORLD = Path("world.json")


@cache
def program(document: str) -> dict[str, engine.Wanted]:
    """Return the resources that the real components register."""
    found = registered(load_fleet(json.loads(document), root=Path.cwd(), owner=engine.OWNER))
    ours = {name: one for name, one in found.items() if name.split()[0] in engine._PROVIDERS}
    wanted = {
        name: engine.Wanted(one.inputs, {key: edge for key, (edge,) in one.edges.items()}, tuple(one.after))
        for name, one in ours.items()
    } | {"AppliedSettings settings": engine.Wanted({"owner": engine.OWNER}, after=("FleetPlan dev",))}
    return wanted | {"UsedConsents consents": engine.Wanted({"owner": engine.OWNER}, after=tuple(wanted))}


class Stack:
    """State, data directory and fake metal. Of the simulator's world, only the clock is used."""

    def __init__(self) -> None:
        self.world = wiring.now.world = World(0)
        self.engine = engine.Engine(self.world)
        self.steps: set[str] = set()
        self._kills: dict[str, str] = {}

    def save(self) -> SimpleNamespace:
        return SimpleNamespace(state=self.engine.state, data=read_data(), metal=refresh())

    def restore(self, saved: SimpleNamespace) -> None:
        self.engine.state = saved.state
        write_data(saved.data)
        _WORLD.write_text(json.dumps(saved.metal))

    def chains(self) -> dict[str, Any]:
        state = self.engine.state
        present = {f"{name.split()[0]} {one.id}" for name, one in state.items()}
        return {name: (one.id, lasting_inputs(one.inputs, present), one.outputs) for name, one in state.items()}

    def step(self, host: str, name: str) -> None:
        self.world.check_alive()
        self.world.clock.stir()
        self.world.clock.spend(self.world.clock.random.choice((0.0, 0.02)))
        self.steps.add(f"{host} {name}")
        victim = self._kills.pop(f"{host} {name}", "")
        if victim in ("program", "interrupted engine"):
            process.session.cancel_event().set()
            if victim != "program":
                raise Cancelled("cancelled", host=host)
        elif victim:
            self._at_kill = self.save()
            self.world.kill()

    def up(self, wanted: Cluster, boundary: str = "", victim: str = "") -> engine.Outcome:
        document, outcome = json.dumps(wanted.document()), engine.Outcome()
        self.steps, self._kills = set(), {boundary: victim} if victim else {}
        run = engine._Run(self.world, program(document), dict(self.engine.state), outcome, dry=False)
        with self.engine.provider({**SECRETS, "metalswarm:fleet": document}, outcome):
            try:
                run.run()
            except Killed:
                self.world.clock.kill()
        if self.world.killed:  # unlike a killed process, the threads have unwound
            self.restore(self._at_kill)
        if victim not in ("engine", "runner"):
            self.engine.state = run.state
        if victim == "runner":
            write_data({})
        self.world.killed, self.world.trace = False, []
        assert not self._kills, f"the boundary was not reached: {outcome.output}"
        return outcome

    def succeeds(self, wanted: Cluster) -> engine.Outcome:
        outcome = self.up(wanted)
        assert outcome.ok, outcome.output
        return outcome


def take_back(stack: Stack, change: str) -> None:
    wanted, outcome = BLUE, stack.up(BLUE)
    if "next: set `hosts.n4.generation: 2`" in outcome.output:
        assert (change, refresh()["hosts"]["n4"]["installs"]) == ("reinstall", 2), "the old system is lost already"
        stack.succeeds(wanted := CHANGES[change])
    else:
        assert outcome.ok, outcome.output
        assert "next: " not in outcome.output, outcome.output
    check_members(refresh())
    again = stack.succeeds(wanted)
    assert (again.operations, "killed" in again.output) == ([], False)


def replay(stack: Stack, change: str) -> dict[str, list[str]]:
    wanted = CHANGES[change]
    if change != "birth":
        stack.succeeds(BLUE)
    before = stack.save()
    stack.succeeds(wanted)
    boundaries, chains = sorted(one for one in stack.steps if " birth is " not in one), stack.chains()

    @contextmanager
    def killed(boundary: str, victim: str) -> Iterator[None]:
        try:
            stack.restore(before)
            stack.up(wanted, boundary, victim)
            yield
        except Exception as error:
            error.add_note(f"{change}: {victim} killed at: {boundary}")
            raise

    for boundary in boundaries:
        for victim in victims(change):
            with killed(boundary, victim):
                stack.succeeds(wanted)
                check(refresh(), change)
                found = stack.chains()
                differing = {name: (found.get(name), one) for name, one in chains.items() if found.get(name) != one}
                assert found == chains, differing
        if change in TAKEN_BACK:
            with killed(boundary, "engine"):
                take_back(stack, change)
    return {"boundaries": boundaries, "resources": sorted(chains)}


def main(change: str) -> None:
    import_module("tests.engine.fakemetal.wiring")
    os.chdir(project_of_process(os.getpid()))
    os.environ["FAKE_METAL"] = "."
    write_inventory(Path.cwd(), **{f"n{number}": {"blank": True} for number in range(1, 6)})
    stack = Stack()
    chassis.step = cluster.step = links.step = stack.step
    engine._PROVIDERS |= {kind.__name__: kind() for kind in links._Walked.__subclasses__()}
    saved_state._export = lambda owner: stack.engine.export()
    Run.pause, Run.clock = wiring._pause, property(lambda run: wiring._time, lambda run, value: None)
    Credentials.check = console_log._listen = lambda *given: None
    print(json.dumps(replay(stack, change)))


if __name__ == "__main__":
    main(sys.argv[1])
