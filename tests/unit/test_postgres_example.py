"""The rules by which a replica of `examples/postgres` judges itself."""

import os
import re
import subprocess
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from examples.postgres import rules
from examples.postgres.rules import GIVE_UP, GRACE, STUCK, Action, Cluster, Judge, Member, Seen, Verdict

PRIMARY, REPLICA = Member("a", "primary", "running"), Member("a", "replica", "running", 7)
EMPTY = Member("a", "uninitialized", "stopped")
WHOLE = Cluster({"n1": PRIMARY, "n2": REPLICA, "n3": REPLICA}, "n1", frozenset({"n2", "n3"}), "n1", "4711")
ON_PRIMARY = Seen("n1", WHOLE, "running", is_primary=True, was_healthy=True)
ON_REPLICA = Seen("n2", WHOLE, "running", was_healthy=True)
HOURS = 7200


def verdicts(rounds: int, seen: Seen, **changes: Any) -> list[Verdict]:
    judge, seen = Judge(), replace(seen, **changes)
    return [judge.verdict(seen) for _ in range(rounds)]


def actions(seen: Seen, **changes: Any) -> set[Action]:
    return {verdict.action for verdict in verdicts(HOURS, seen, **changes) if verdict.action}


def without_primary(**members: Member) -> Cluster:
    return replace(WHOLE, members=members, primary="")


def test_a_working_database_states_nothing() -> None:
    assert {*verdicts(HOURS, ON_PRIMARY), *verdicts(HOURS, ON_REPLICA, streams=True)} == {Verdict(is_healthy=True)}


@pytest.mark.parametrize("silence", ["postgres_silence", "patroni_silence", "peers_silence", "wal_silence"])
def test_a_primary_that_serves_nobody_says_so_and_then_gives_way(silence: str) -> None:
    (early,), (late,) = (verdicts(1, ON_PRIMARY, **{silence: rounds}) for rounds in (GRACE, GIVE_UP))
    assert (bool(early.condition), early.action, late.action) == (True, None, Action.RESTART)


@pytest.mark.parametrize(
    "changes",
    [
        {"cluster": replace(WHOLE, members={"n1": PRIMARY, "n2": REPLICA})},
        {"cluster": replace(WHOLE, successors=frozenset())},
        {"consul_silence": GRACE},
    ],
    ids=["one replica", "no successor", "no Consul"],
)
@pytest.mark.parametrize("silence", ["peers_silence", "wal_silence"])
def test_a_primary_stays_if_the_others_could_not_do_better(silence: str, changes: dict[str, Any]) -> None:
    assert not actions(ON_PRIMARY, **{silence: HOURS}, **changes)


def test_a_full_primary_reports_the_error_and_stays_a_healthy_copy() -> None:
    assert not actions(ON_PRIMARY, login_error="too many clients")
    last = verdicts(GRACE, ON_PRIMARY, login_error="too many clients")[-1]
    assert str(last) == "metalswarm.condition: the application cannot connect: too many clients\nhealthy\n"


@pytest.mark.parametrize(
    "changes",
    [
        {"primary_silence": GRACE, "streams": True},
        {"consul_silence": HOURS},
        {"cluster": without_primary(n2=REPLICA, n3=REPLICA)},
        {"cluster": replace(WHOLE, members={**WHOLE.members, "n1": replace(PRIMARY, state="starting")})},
        {"cluster": replace(WHOLE, primary="n2", members={"n2": PRIMARY})},
    ],
    ids=["unreachable", "no Consul", "no primary", "primary starts", "is promoted"],
)
def test_without_a_working_primary_a_replica_is_neither_healthy_nor_restarted_nor_erased(changes: dict) -> None:
    found = verdicts(HOURS, ON_REPLICA, is_wal_gone=True, **changes)
    assert not [one for one in found if one.is_healthy or one.action or "reinit" in one.next]
    assert found[GRACE].condition


def test_a_replica_whose_wal_is_gone_gets_a_new_copy() -> None:
    assert verdicts(GRACE, ON_REPLICA, is_wal_gone=True)[-1].action is Action.COPY_AGAIN


def test_a_stuck_replica_is_restarted_once_and_then_names_the_cure() -> None:
    assert actions(ON_REPLICA) == {Action.RESTART}
    assert not actions(ON_REPLICA, was_healthy=False)
    assert "`database ctl reinit postgres n2 --force`" in verdicts(STUCK, ON_REPLICA, was_healthy=False)[-1].next


def test_a_growing_copy_may_take_any_time() -> None:
    judge = Judge()
    for size in range(HOURS):
        verdict = judge.verdict(replace(ON_REPLICA, progress=f"copied {size} kB"))
        assert str(verdict) == f"metalswarm.progress: copied {size} kB\nnot healthy\n"


def test_a_server_that_keeps_crashing_makes_no_progress() -> None:
    judge = Judge()
    found = [judge.verdict(replace(ON_REPLICA, progress=step)) for step in ["waiting", "replaying"] * STUCK]
    assert ({verdict.progress for verdict in found[1:]}, found[-1].action) == ({"replaying"}, Action.RESTART)


def test_only_the_most_advanced_copy_asks_for_the_decision_and_not_during_an_election() -> None:
    cluster = without_primary(n1=EMPTY, n2=REPLICA, n3=replace(REPLICA, position=6))
    found = verdicts(GIVE_UP, ON_REPLICA, cluster=cluster)
    assert [bool(verdict.decision) for verdict in found[-2:]] == [False, True]
    assert "`database ctl failover --candidate n2 --force`" in found[-1].next
    assert not any(
        one.decision for name in ("n1", "n3") for one in verdicts(HOURS, ON_REPLICA, cluster=cluster, name=name)
    )


def test_nobody_is_asked_while_the_last_primary_recovers() -> None:
    cluster = without_primary(n1=replace(PRIMARY, state="starting"), n2=REPLICA)
    assert not verdicts(5 * STUCK, ON_REPLICA, cluster=cluster)[-1].decision


def test_a_first_start_begins_again_only_if_nobody_works_on_it() -> None:
    idle = Cluster({"n1": EMPTY, "n2": EMPTY}, identifier="", claim=5)
    busy = replace(idle, members={"n1": replace(EMPTY, state="initializing new cluster"), "n2": EMPTY})
    assert (actions(ON_REPLICA, cluster=idle), actions(ON_REPLICA, cluster=busy)) == ({Action.CREATE_AGAIN}, set())


def test_the_next_attempt_gets_its_own_time_although_its_replica_still_looks_idle() -> None:
    judge, idle = Judge(), Cluster({"n1": EMPTY, "n2": EMPTY}, identifier="")
    found = [judge.verdict(replace(ON_REPLICA, cluster=replace(idle, claim=claim))) for claim in [5] * GIVE_UP + [6]]
    assert [verdict.action for verdict in found[-2:]] == [Action.CREATE_AGAIN, None]


def test_a_database_whose_copies_are_away_is_never_created_again() -> None:
    cluster = without_primary(n2=EMPTY)
    assert not actions(ON_REPLICA, cluster=cluster)
    assert "no replica that runs has a copy" in verdicts(GIVE_UP, ON_REPLICA, cluster=cluster)[-1].decision


def test_a_replica_that_is_missing_from_the_dns_restarts_unless_the_quorum_is_lost() -> None:
    assert actions(ON_PRIMARY, has_passed_check=True, is_in_dns=False) == {Action.RESTART}
    assert not actions(ON_PRIMARY, has_passed_check=True, is_in_dns=False, consul_silence=GRACE)


def test_a_replica_stays_healthy_until_a_slow_check_has_put_it_into_the_dns() -> None:
    assert {*verdicts(HOURS, ON_PRIMARY, is_in_dns=False)} == {Verdict(is_healthy=True)}


@pytest.mark.parametrize(("verdict", "passes"), [("healthy", True), ("not healthy", False)])
def test_only_a_check_that_passes_leaves_its_mark(tmp_path: Path, verdict: str, passes: bool) -> None:
    script = tmp_path / "database"
    script.write_text(Path(rules.__file__).with_name("database.sh").read_text().replace("/run/database", str(tmp_path)))
    (tmp_path / "verdict").write_text(f"metalswarm.progress: waiting\n{verdict}\n")
    done = subprocess.run(["bash", script, "check"], check=False, capture_output=True)
    assert (done.returncode == 0, (tmp_path / "passed").exists()) == (passes, passes)


def test_a_replica_that_slowly_replays_its_own_wal_is_not_erased() -> None:
    found = verdicts(3 * STUCK, ON_REPLICA, state="starting", was_healthy=False, is_wal_gone=True)
    assert [verdict.action for verdict in found] == [None] * (3 * STUCK - 1) + [Action.COPY_AGAIN]


def test_a_new_primary_that_refuses_only_the_application_opens_to_other_roles() -> None:
    found = verdicts(2 * STUCK, ON_PRIMARY, was_healthy=False, login_error="permission denied")
    assert [verdict.is_healthy for verdict in found[-2:]] == [False, True]
    assert "permission denied" in found[-1].condition


@pytest.mark.parametrize(
    ("files", "mode", "is_removed"),
    [
        ("", 0o700, True),
        ("postgresql.conf global/pg_control", 0o700, True),
        ("postgresql.conf global/pg_control was-healthy", 0o700, False),
        ("backup_label was-healthy", 0o700, True),
        ("postgresql.conf global/pg_control was-healthy", 0o000, False),
    ],
    ids=["empty", "first start", "has served", "half a copy", "unreadable"],
)
def test_only_data_that_no_client_has_used_is_removed(tmp_path: Path, files: str, mode: int, is_removed: bool) -> None:
    (tmp_path / "global").mkdir()
    for name in files.split():
        (tmp_path / name).write_text("database.unfinished = on\n")
    tmp_path.chmod(mode)
    (function,) = re.findall(r"(?ms)^is_unfinished.*?^}", Path(rules.__file__).with_name("database.sh").read_text())
    without_privileges = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"] if os.geteuid() == 0 else []
    script = f"DATA={tmp_path} UNFINISHED=database.unfinished; {function}; is_unfinished"
    assert subprocess.run([*without_privileges, "sh", "-c", script], check=False).returncode == int(not is_removed)


def test_only_a_finished_other_database_supersedes_a_new_one() -> None:
    found = [Cluster(identifier=other).is_other_than("4711") for other in (None, "", "4711", "4712")]
    assert (found, WHOLE.is_other_than("")) == ([False, False, False, True], False)


@pytest.mark.parametrize("error", ["no answer", "timeout expired", "could not read block 0: Input/output error"])
def test_a_primary_that_completes_no_login_gives_way_unless_it_commits(error: str) -> None:
    assert [one.action for one in verdicts(2 * STUCK, ON_PRIMARY, login_error=error)[-2:]] == [None, Action.RESTART]
    assert not actions(ON_PRIMARY, login_error=error, cluster=replace(WHOLE, successors=frozenset()))
    judge = Judge()
    for position in range(HOURS):
        busy = replace(WHOLE, members={**WHOLE.members, "n1": replace(PRIMARY, position=position // STUCK)})
        assert not judge.verdict(replace(ON_PRIMARY, login_error=error, cluster=busy)).action


def test_commits_that_no_replica_confirms_are_reported() -> None:
    assert "no replica confirms" in verdicts(1, ON_PRIMARY, commit_silence=GRACE)[0].condition
    assert not actions(ON_PRIMARY, commit_silence=HOURS)


def test_a_replica_that_streams_must_also_replay() -> None:
    lagging, judge = replace(ON_REPLICA, streams=True, has_backlog=True), Judge()
    assert (verdicts(STUCK, lagging)[-1].is_healthy, actions(lagging)) == (False, {Action.RESTART})
    assert all(judge.verdict(replace(lagging, progress=str(step // GRACE))).is_healthy for step in range(HOURS))


def test_nobody_is_asked_to_give_up_commits_while_another_copy_recovers() -> None:
    cluster = without_primary(n2=REPLICA, n3=replace(REPLICA, state="starting", position=0))
    assert [bool(one.decision) for one in verdicts(10 * STUCK, ON_REPLICA, cluster=cluster)[-2:]] == [False, True]
