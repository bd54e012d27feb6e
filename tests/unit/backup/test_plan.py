"""What brings a lost quorum back, and what must not be touched."""

from dataclasses import replace

import pytest

from metalswarm.cluster.verdict import Refuse
from metalswarm.commands.cluster_backup.plan import Recovery, RecoveryState, Voter, decide_recovery, edits_after

ALIVE = Voter("n1", manager=True, server=True, answers=True, power="on", raft=100, consul=True)
DEAD = replace(ALIVE, answers=False, power="off", raft=None, consul=False)


def named(voter: Voter, *names: str) -> tuple[Voter, ...]:
    return tuple(replace(voter, host=name) for name in names)


def state(*voters: Voter, swarm: tuple[str, ...] = (), consul: bool = False) -> RecoveryState:
    return RecoveryState(voters, swarm, consul, "blue")


def test_two_of_three_are_dead() -> None:
    found = decide_recovery(state(ALIVE, *named(DEAD, "n2", "n3")))
    assert found == Recovery((), ("n2", "n3"), ("n1",), "n1", (), "n1")
    assert found.lines() == (
        "remove for good, with all data that exists only there: n2, n3",
        "continue Consul with only these servers: n1",
        "continue the swarm with only this manager: n1",
    )


def test_of_five_the_youngest_raft_log_goes_on_and_the_other_joins_it() -> None:
    older, younger = ALIVE, replace(ALIVE, host="n2", raft=200)
    lost = named(DEAD, "n3", "n4", "n5")
    found = decide_recovery(state(older, younger, *lost))
    assert found == Recovery((), ("n3", "n4", "n5"), ("n1", "n2"), "n2", ("n1",), "n2")
    chosen = decide_recovery(state(older, younger, *lost), founder="n1")
    assert isinstance(chosen, Recovery)
    assert (chosen.founder, chosen.rejoin) == ("n1", ("n2",))
    refused = decide_recovery(state(older, younger, *lost), founder="n3")
    assert isinstance(refused, Refuse)
    assert refused.reason == "n3 is not a remaining manager"


def test_one_that_is_on_and_silent_is_switched_off_first() -> None:
    found = decide_recovery(state(ALIVE, *named(replace(DEAD, power="on"), "n2"), *named(DEAD, "n3")))
    assert isinstance(found, Recovery)
    assert found.fence == ("n2",)


def test_one_that_nothing_shows_to_be_off_must_be_named() -> None:
    seen = state(ALIVE, *named(replace(DEAD, power=""), "n2", "n3"))
    refused = decide_recovery(seen, given_up=["n3"])
    assert isinstance(refused, Refuse)
    assert refused.reason.startswith("nothing shows that n2 is off")
    assert refused.next_step.endswith("and run `metalswarm recover blue --dead n2 --dead n3`")
    assert isinstance(decide_recovery(seen, given_up=["n2", "n3"]), Recovery)


def test_only_the_half_that_lost_its_quorum_is_touched() -> None:
    found = decide_recovery(state(ALIVE, *named(DEAD, "n2", "n3"), consul=True))
    assert isinstance(found, Recovery)
    assert (found.servers, found.founder) == ((), "n1")
    found = decide_recovery(state(ALIVE, *named(DEAD, "n2", "n3"), swarm=("n1",)))
    assert isinstance(found, Recovery)
    assert (found.servers, found.founder) == (("n1",), None)


def test_a_manager_that_a_cut_short_recovery_left_behind_joins_again() -> None:
    found = decide_recovery(state(ALIVE, *named(ALIVE, "n2"), *named(DEAD, "n3"), swarm=("n1",), consul=True))
    assert found == Recovery((), (), (), None, ("n2",), "n1")


@pytest.mark.parametrize(
    ("seen", "given_up", "reason"),
    [
        (state(ALIVE, swarm=("n1",), consul=True), [], "Swarm and Consul both have their quorum"),
        (state(ALIVE, *named(ALIVE, "n2"), *named(DEAD, "n3")), [], "answers (n1, n2), so the quorum is not lost"),
        (state(*named(DEAD, "n1", "n2", "n3")), [], "none of the Swarm managers is left"),
        (state(ALIVE, *named(DEAD, "n2", "n3")), ["n1"], "n1 answers over SSH"),
    ],
)
def test_what_is_refused(seen: RecoveryState, given_up: list[str], reason: str) -> None:
    found = decide_recovery(seen, given_up=given_up)
    assert isinstance(found, Refuse)
    assert reason in found.reason


def test_the_edits_after_a_recovery_say_which_disks_are_erased() -> None:
    advice = edits_after("blue", {"n3": 1, "n2": 4})
    assert advice.partition(". ")[0] == (
        "set `hosts.n2.generation: 5` in the stack file, set `hosts.n3.generation: 2` in the stack file, "
        "set `clusters.blue.override: [tolerance]` in the stack file, run `pulumi up`, which erases the disks of "
        "n2 and n3 and installs them again, and remove `clusters.blue.override` from the stack file"
    )
