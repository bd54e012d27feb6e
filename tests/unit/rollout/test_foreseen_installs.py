"""The preview foresees an installation exactly if the update decides on one."""

from dataclasses import replace

import pytest

from metalswarm.host.marker import Marker, MarkerState
from metalswarm.machine.plan import BootState, DeleteReason, DiskLoss, Install, decide_boot, disk_loss, wipes
from metalswarm.machine.spec import MachineSpec
from metalswarm.rollout.disks import known_loss
from metalswarm.settings.access import Access
from metalswarm.settings.spec import OnLeave
from metalswarm.stored.host_records import HostRecord

OLD = MachineSpec("n1", "shop/prod", Access("n1", "10.0.0.1"), None, generation=2, assignment="blue")


@pytest.mark.parametrize("generation", [1, 2, 3])
@pytest.mark.parametrize("assignment", ["blue", "green"])
@pytest.mark.parametrize("on_leave", OnLeave)
def test_a_host_of_this_stack_is_erased_only_as_previewed(on_leave: OnLeave, assignment: str, generation: int) -> None:
    old, new = replace(OLD, on_leave=on_leave), replace(OLD, assignment=assignment, generation=generation)
    wipe = wipes(DeleteReason.REPLACED, on_leave=on_leave, assignment=old.assignment, new_assignment=assignment)
    marker = Marker(old.owner, old.host, old.generation, old.incarnation, MarkerState.RELEASED, wipe, "machine")
    decision = decide_boot(BootState(new.host, power_on=True, marker=marker, owner=new.owner, generation=generation))
    loss = DiskLoss.REINSTALL if isinstance(decision, Install) else DiskLoss.NONE
    assert disk_loss(old, new, installed=old.generation) is loss
    assert known_loss(HostRecord(old.generation, wipe=wipe), new)[0] is loss
