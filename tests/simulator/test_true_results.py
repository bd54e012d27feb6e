"""Histories in which an update has hidden rows, cost the quorum, or reported a success that was untrue."""

import pytest

from tests.simulator.histories import play

# The steps, and words of the trace which show that the situation has come about.
HISTORIES = {
    "the last host of a service is not drained": (
        "start small 0; place a n2; replicas a 2; up; availability n2 drain; up",
        "can run on no other active node: shop_db",
    ),
    "a host is drained if its services get another placement": (
        "start small 0; place a n2; replicas a 2; up; availability n2 drain; place a web; up",
        "/update drain",
    ),
    "a writer is bound before its copy is set aside": (
        "start mixed 3709; backups n2 n4; up; timers; lose n2; up; heal n2; up kill=2; by-hand a; avoid a; "
        "up fill=7:others; by-hand b; patch web; up; follow 3",
        "the copy that was given up is set aside",
    ),
    "a manager is erased only when the others have a majority": (
        "start large 0; off n3; lose-state; reinstall n2; up",
        "n2: its disks are erased",
    ),
    "a lost state does not let one update erase a majority of the managers": (
        "start large 1; lose-state; reinstall n1; reinstall n2; reinstall n3; up",
        "is not reinstalled, because it is still a manager of blue",
    ),
    "a restored swarm mounts a former volume on another host": (
        "start small 7504; release 0.2; abandon @a a; rename-volume a; avoid a; up refresh; forget; restore; "
        "stateless @a",
        "gives the services the volumes of their Compose files",
    ),
    "a renamed volume is announced again after a failed first deployment": (
        "start small 3322; backups n1 n2; up; timers; die n2; heal n2; up off=9:@a; lose-state; timers; "
        "abandon n3 a; rename-volume a; repair; replicas b 1; up refresh interrupt=1; up",
        "its last release did not finish",
    ),
    "a refresh sets a copy aside although the host of the chosen one is declared lost": (
        "start small 1; backups n2 n3; up; timers; lose @a; heal @a; up; restore",
        "the copy that was given up is set aside on n3",
    ),
    "a host leaves with a copy that a backup has replaced": (
        "start small 3328; backups n1 n2; up; timers; die n2; heal n2; up; replicas a 0; up; delete-volume a; "
        "remove-stack a; up refresh; lose n2; up",
        "delete SwarmNode n2",
    ),
    "status shows an unbound service that Swarm has moved during an update": (
        "start small 7747; backups n1 n4; up; timers; volume-restore b 1; avoid a; up; die @a; heal @a; up; "
        "by-hand b; patch web; up flap=4:@b",
        "status: compare the copies",
    ),
    "a former keeper that the state lacks hands over its backups": (
        "start mixed 4557; release 0.2; backups n2 n4; up; timers; rename-stack b; die n4; heal n4; up kill=1; "
        "lose-state; reinstall n1; up off=27:n3",
        "n4: copying",
    ),
    "an update ends by evicting a host with a task": (
        "start large 8004; label n5; up fill=2:others; stateless n4; registry-fails; patch web; up refresh off=5:n3; "
        "cut n2; hold n2 evict; up; follow 1",
        "n2: has left the swarm",
    ),
    "a leaving keeper fails before it has handed over": (
        "start small 0; backups n2 n4; up; timers; stateless n4; registry-fails; fail saves n4; remove n4; up; "
        "off n4; up",
        "may have the last backup of shop_data",
    ),
    "a keeper leaves its pool while the state is lost": (
        "start mixed 8595; backups n2 n3; up; timers; remove n2; lose-state; up",
        "n2: copying 2 backups",
    ),
    "status shows a stack whose removal has failed": (
        "start small 0; die n1; remove-stack a; up",
        "removing service shop_db",
    ),
    "a host does not apply the placements of a refused deployment": (
        "start large 6345; image a; up; reinstall @b; up off=63:@b; place a manager; avoid b; up refresh; revert; up",
        "cannot move from n4: the host is unreachable",
    ),
    "an update fails if its refresh has reached no manager": (
        "start small 117; cut @b; by-hand a; repair; die n1; up refresh",
        "because the refresh could not read them",
    ),
    "a label waits for the placement of a refused deployment": (
        "start large 63; replicas b 0; up flap=3:n2; delete-volume b; replicas b 1; place b n4; up die=1:n3; follow 0; "
        "place a any; up fill=35:others; label @a; up",
        "its node is not changed",
    ),
    "a revert undoes the placements of a deployment that was refused halfway": (
        "start mixed 0; die @a; place b n4; place a n1; up; repair; revert; up",
        "its last release did not finish",
    ),
    "a host leaves with consent in an update that is killed": (
        "start small 9791; release 0.3; backups n1 n3; up; timers; remove @b; up kill=9; cut n4; replicas b 2; "
        "up kill=13; replicas b 1; up; reinstall n3; up",
        "may have data on n2, which does not move",
    ),
}


@pytest.mark.parametrize(("steps", "words"), HISTORIES.values(), ids=HISTORIES)
def test_no_invariant_breaks(steps, words):
    result = play(f"{steps}; recover".split("; "))
    trace = "\n".join(result.trace)
    assert result.violation is None, trace
    assert words in trace, trace
