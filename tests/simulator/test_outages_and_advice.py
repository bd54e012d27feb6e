"""Histories in which a preview missed an outage, or the advice led nowhere."""

import pytest

from tests.simulator.histories import play

ONLY_N2_FITS = "start small 1; availability n3 pause; availability n4 pause; up"

# The steps, and words of the trace which show that the situation has come about.
HISTORIES = {
    "a drain comes before the refusal of a label": (
        f"{ONLY_N2_FITS}; label n2; patch web; up",
        "shop_db may be down while n2 is drained",
    ),
    "a drain after a refused label": (
        f"{ONLY_N2_FITS}; label n2; up; patch web; up",
        "shop_db may be down while the host with the data is drained (n2)",
    ),
    "a drain while a refused label is taken back": (
        f"{ONLY_N2_FITS}; label n2; up; revert; patch web; up",
        "shop_db may be down while the host with the data is drained (n2)",
    ),
    "a volume moves back after a killed move": (
        "start small 4432; label n2; up kill=31; avoid a; up",
        "shop_db may move from n3",
    ),
    "a deployment takes a volume from a drained host that the state does not have": (
        "start small 1; lose-state; reinstall @a; up; availability @a drain; image a; up",
        "may move from n2 before that",
    ),
    "a task starts after Swarm has paused its update": (
        "start small 2586; backups n1 n3; up; timers; registry-fails; by-hand a; cut @a; heal @a; up; up; recover",
        "it finishes the paused update of shop_db",
    ),
    "a killed rollout needs a host that a restored swarm lacks": (
        "start small 1; add; up; patch web; up kill=22; restore; recover",
        "the last update was killed",
    ),
    "an unchecked host and an unavailable one wait for each other": (
        "start small 7400; version; up; avoid a; reinstall n3; up; version; image a; daemon; "
        "up kill=13; restore; recover",
        "the last update was killed",
    ),
    "the host of an unfinished move is on hold": (
        "start small 4432; label n2; up kill=31; hold n3; up; recover",
        "status: bring n3 back into service",
    ),
    "a host with an abandoned copy is erased after a lost state": (
        "start small 7187; replicas a 2; up; replicas a 1; lose-state; reinstall n3; up; abandon n3 a; up; recover",
        "n3: its disks are erased",
    ),
    "a host goes silent while its abandoned copy is set aside": (
        "start small 7187; replicas a 2; up; replicas a 1; abandon n3 a; up off=1:n3; recover",
        "n3: cannot set its copy of shop_data aside",
    ),
    "the volume of a host that is cut off is given up without a registry": (
        "start small 1; cut @a; registry-fails; avoid a; up; follow 1; follow; recover",
        "No such image",
    ),
    "a host on hold may get a task whose registry fails": (
        "start small 1; stateless n3; hold n4; registry-fails; patch web; up; recover",
        "not drained: n4 is on hold, and may lack the image api:1",
    ),
    "a second replica together with a reinstall": (
        "start small 1; reinstall @a; replicas a 2; up",
        "shop_db may be down while the host with the data is drained (n2)",
    ),
    "a lost state while a manager is replaced": (
        "start large 1; die n3; heal n3; lose-state; up; recover",
        "create SwarmNode n3",
    ),
    "a service fails with settings that are not those of its file": (
        "start large 5961; place a manager; replicas a 2; up; restore; avoid b; recover",
        "it restores the service shop_db",
    ),
    "a bound service gets replicas on hosts that cannot get its image": (
        "start small 1; registry-fails; fail saves @a; fail saves n1; avoid a; replicas a 2; up",
        "nothing was deployed",
    ),
    "a second replica after a killed removal": (
        "start small 1; remove @a; up kill=9; replicas a 2; up",
        "shop_db may be down while the host with the data is drained (n2)",
    ),
    "status refuses the configuration": (
        "start small 1; cut @a; hold @a evict; up; follow 1; repair; unhold; follow; status; ls; recover",
        "status: configuration refused",
    ),
}


@pytest.mark.parametrize(("steps", "words"), HISTORIES.values(), ids=HISTORIES)
def test_history(steps: str, words: str) -> None:
    result = play(steps.split("; "))
    trace = "\n".join(result.trace)
    assert result.violation is None, trace
    assert words in trace, trace
