"""Generations over several updates: what the preview says is installed, and nothing else, is installed once."""

from dataclasses import dataclass

import pytest

from metalswarm.errors import HostError
from metalswarm.machine.boot import arm_boot, disarm_boot
from metalswarm.machine.plan import MissingMarker, ends_incarnation
from metalswarm.machine.power import reach_power
from metalswarm.machine.spec import MachineSpec
from metalswarm.stored.host_records import HostRecord
from tests.unit.machine.machine import Machine, marker, spec


@dataclass
class Stack:
    """The state that the engine keeps of one host's `BootDevice`; None without one."""

    ctx: object
    machine: Machine
    records: object
    known: tuple[MachineSpec, int] | None = None

    def up(self, generation: int, *, killed: str = "") -> None:
        """Update to a generation as the engine does, up to the point where it is killed."""
        wanted, saved = spec(generation=generation, blank=True), self.known
        if self.known:
            before, installed = self.known
            if not ends_incarnation(before, wanted, installed=installed):
                return
            disarm_boot(self.ctx, before, self.records, installed=installed, superseded=True)
            self.known = None
        if killed == "after the old resource is deleted":
            return
        result = arm_boot(self.ctx, wanted, self.records)
        if killed == "before the new resource is saved":
            return
        self.known = (wanted, result.installed)
        reach_power(self.ctx, wanted, self.records)
        if killed == "during the install, without checkpoints":
            self.known = saved
            return
        if self.machine.disk is MissingMarker.ABSENT:  # HostReady claims the new system
            self.machine.disk = marker(generation=generation, incarnation=wanted.incarnation)
            self.records.write("n1", HostRecord(generation, machine_id=f"m{generation}"))


CASES = {
    "raise": ([1, 2, 2], 2),
    "raise, lower, raise again": ([1, 2, 1, 2], 2),
    "lower, then raise above": ([1, 3, 1, 2, 3, 4], 3),
    "lost state": ([1, 2, "lost state", 1, 2], 2),
    "lost state and records": ([1, 2, "lost state and records", 1, 2, 3], 3),
    "killed after the deletion": ([1, "after the old resource is deleted", 2], 2),
    "killed after the deletion, then reverted": ([1, "after the old resource is deleted", 1, 2], 2),
    "killed during the install": ([1, "during the install, without checkpoints", 2], 2),
    "killed when armed": ([1, "before the new resource is saved", 2], 2),
    "killed when armed, then reverted": ([1, "before the new resource is saved", 1], 1),
}


@pytest.mark.parametrize(("steps", "installs"), CASES.values(), ids=CASES)
def test_each_generation_is_installed_once_and_a_lower_one_never(ctx, machine, records, steps, installs) -> None:
    stack = Stack(ctx, machine, records)
    for step in steps:
        if isinstance(step, int):
            stack.up(step)
        elif step.startswith("lost"):
            stack.known = None
            if "records" in step:
                records.forget("n1")
        else:
            stack.up(2, killed=step)
    assert machine.acts.count("installs") == installs


def test_another_stack_keeps_what_it_has_installed(ctx, machine, records) -> None:
    stack = Stack(ctx, machine, records)
    stack.up(1)
    machine.disk = marker(owner="other/stack", generation=5)
    with pytest.raises(HostError, match="belongs to other/stack"):
        stack.up(2)
    assert machine.acts.count("installs") == 1
