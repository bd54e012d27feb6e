"""What keeps a drained node from leaving, from tasks as the managers list them."""

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from metalswarm.model.node import Node
from metalswarm.model.task import Task, cause_of
from metalswarm.settings.spec import OnStuck
from metalswarm.swarm.membership.drain import WorkLeft, await_empty, await_whole
from metalswarm.swarm.tasks.placement import Stuck, left_on, not_elsewhere, stuck_policy
from metalswarm.wait import Run
from tests.docker_entries import plain_service
from tests.unit.small_fleet import document, small_fleet

WEB = plain_service("s", "web", 2, "node.labels.tier==web")
HERE = Node("a", "n4", availability="drain", labels={"tier": "web"})
THERE = Node("b", "n5", "worker", labels={"tier": "web"})
ELSEWHERE = replace(THERE, labels={})
OLD = Task("t1", "s", 1, "a", "shutdown", "shutdown", "2026-01-01T00:00:01.0")
NO_PLACE = "no suitable node (scheduling constraints not satisfied on 2 nodes)"
PENDING = Task("t2", "s", 1, "", "pending", "running", "2026-01-01T00:00:02.0", NO_PLACE)


def test_what_still_holds_something_is_named_with_its_service() -> None:
    tasks = [
        replace(OLD, state="running"),
        OLD,
        replace(OLD, service="gone", id="t9", state="preparing", wanted="running"),
    ]
    assert left_on(tasks, "a", {"s": "web"}) == (
        Stuck("t9 (preparing)", service="t9", here=True),
        Stuck("web (running)", service="web", here=True),
    )
    assert left_on(tasks, "b", {"s": "web"}) == ()
    assert left_on([replace(OLD, state="ready", wanted="ready")], "a", {}) == (), (
        "it waits for a start that never comes"
    )


@pytest.mark.parametrize(
    ("tasks", "stuck"),
    [
        ([OLD], False),  # nobody wants that replica any more
        ([OLD, PENDING], True),
        ([OLD, replace(PENDING, node="b", state="running")], False),
        ([OLD, replace(PENDING, node="b", state="preparing")], True),
        ([OLD, replace(PENDING, node="b", state="rejected", wanted="shutdown"), replace(PENDING, created="3")], True),
        # It has been at work elsewhere since: what is wrong with it now has nothing to do with this node.
        ([OLD, replace(PENDING, node="b", state="failed", wanted="shutdown"), replace(PENDING, created="3")], False),
        ([replace(OLD, node="b"), PENDING], False),
        ([replace(OLD, slot=0), replace(PENDING, slot=0)], False),  # a global service follows the nodes
    ],
)
def test_a_replica_that_left_and_is_not_at_work_elsewhere(tasks: list[Task], stuck: bool) -> None:
    assert bool(not_elsewhere(tasks, [WEB], [HERE, THERE], "a")) is stuck


def test_the_words_carry_the_schedulers_reason_and_whether_any_place_is_left() -> None:
    second = [replace(task, slot=2, id=f"{task.id}b") for task in (OLD, PENDING)]
    words = f"web: 2 of 2 replicas not running on another node (pending: {NO_PLACE})"
    waits = Stuck(words, service="web", error=NO_PLACE)
    assert not_elsewhere([OLD, PENDING, *second], [WEB], [HERE, ELSEWHERE], "a") == (replace(waits, homeless=True),)
    assert not_elsewhere([OLD, PENDING, *second], [WEB], [HERE, THERE], "a") == (waits,)
    full = replace(PENDING, message="no suitable node (host-mode port already in use on 1 node)")
    assert [stuck.homeless for stuck in not_elsewhere([OLD, full], [WEB], [HERE, THERE], "a")] == [True]
    jobs = WEB.with_spec(Mode={"ReplicatedJob": {}})
    assert not_elsewhere([OLD, PENDING], [jobs], [HERE], "a") == ()


def test_a_drain_names_the_missing_image_and_not_the_port_that_its_tasks_still_hold() -> None:
    image, port = "No such image: shop:2", "no suitable node (host-mode port already in use on 1 node)"
    rejected = replace(PENDING, node="b", state="rejected", wanted="shutdown", message=image)
    (stuck,) = not_elsewhere([OLD, rejected, replace(PENDING, created="3", message=port)], [WEB], [HERE, THERE], "a")
    assert stuck.what == f"web: 1 of 2 replicas not running on another node (pending: {image})"
    assert stuck.error == image


TRUSTING: Any = SimpleNamespace(supervise=lambda _, tasks: tasks)


def test_replicas_that_start_elsewhere_need_time_and_no_restart() -> None:
    service = plain_service("s", "web", 1)
    manager: Any = SimpleNamespace(service=lambda _: service, running_tasks=lambda _: [], service_tasks=lambda _: [])
    with pytest.raises(WorkLeft) as late:
        await_whole(
            manager, ["s"], health=TRUSTING, homeless=False, deadline=Run().deadline(0), host="n4", what="web runs"
        )
    assert late.value.next_step.startswith("run the same command again")


@pytest.mark.parametrize("returns", [True, False], ids=["restart", "removal"])
def test_only_a_host_that_leaves_can_be_put_back_into_its_pool(returns: bool) -> None:
    manager: Any = SimpleNamespace(tasks=lambda _: [])
    own: Any = SimpleNamespace(containers=lambda: [{"Id": "1", "Names": ["/batch"]}])
    with pytest.raises(WorkLeft) as late:
        await_empty(manager, own, "a", health=TRUSTING, returns=returns, deadline=Run().deadline(0), host="n4")
    assert late.value.next_step.startswith("run `metalswarm ssh n4 'docker stop batch'`; or set ")
    assert ("To keep n4, put it back into its pool" in late.value.next_step) is not returns


def test_an_error_that_a_service_has_overcome_is_no_cause() -> None:
    old = replace(OLD, state="rejected", message="No such image: shop:2", created="1")
    assert cause_of([old]) == "No such image: shop:2"
    runs = replace(OLD, state="running", created="2")
    assert cause_of([old, runs]) == ""
    assert cause_of([old, runs, replace(PENDING, created="3")]) == NO_PLACE
    assert cause_of([old, runs], overcome=True) == "No such image: shop:2", "for example after a rollback"


def test_the_successor_of_a_displaced_task_has_the_cause() -> None:
    displaced = replace(OLD, state="rejected", message="assigned node no longer meets constraints", created="1")
    assert cause_of([displaced, replace(PENDING, created="2")]) == NO_PLACE
    assert cause_of([displaced]) == displaced.message


@pytest.mark.parametrize(
    ("own", "pool", "cluster", "remembered", "policy"),
    [
        (None, "force", "blue", "wait", "force"),  # it stays in the cluster: what its pool says now
        (None, "force", "green", "stop", "stop"),  # it has moved: what its pool said then
        ("wait", "force", "blue", "force", "wait"),
        ("stop", "force", "green", "force", "stop"),
    ],
)
def test_whose_word_counts(
    tmp_path: Path, own: str | None, pool: str, cluster: str, remembered: str, policy: str
) -> None:
    wanted = document()
    wanted["pools"]["core"]["on_stuck"] = pool
    if own:
        wanted["hosts"] = {"n1": {"on_stuck": own}}
    facts = small_fleet(tmp_path, wanted).facts("n1")
    assert stuck_policy(facts, cluster, OnStuck(remembered)) is OnStuck(policy)


def test_a_host_in_no_pool_has_its_own_word_or_its_past(tmp_path: Path) -> None:
    wanted = document()
    fleet = small_fleet(tmp_path, wanted)
    assert stuck_policy(fleet.facts("n5"), "blue", OnStuck.STOP) is OnStuck.STOP
    wanted["hosts"] = {"n5": {"on_stuck": "force"}}
    assert stuck_policy(small_fleet(tmp_path, wanted).facts("n5"), "blue", OnStuck.STOP) is OnStuck.FORCE
    assert stuck_policy(None, "blue", OnStuck.FORCE) is OnStuck.FORCE
