"""Progress of services, from the managers' answers."""

from collections.abc import Iterable
from contextlib import contextmanager, nullcontext
from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest

from metalswarm.cluster.statement import Statement
from metalswarm.model.node import Node
from metalswarm.model.replicas import Health
from metalswarm.model.service import Service
from metalswarm.model.service_state import Phase, ServiceState, examine_service, state_of
from metalswarm.model.task import Task
from metalswarm.settings.sections.limits import Deadlines
from metalswarm.swarm.health.checkup import Checkup
from metalswarm.swarm.supervision import activity, services
from metalswarm.swarm.supervision.durations import (
    own_update_seconds,
    seconds_until_rollback,
)
from metalswarm.swarm.supervision.services import _Watches, await_services
from metalswarm.wait import Run
from tests.docker_entries import ManagerOf, plain_service

NO_IMAGE = "No such image: shop:9"
NO_PORT = "no suitable node (host-mode port already in use on 1 node)"
EXIT = "task: non-zero exit (1)"
NODES = [Node(f"n{number}", f"n{number}", "worker") for number in (1, 2)]


def task(state: str, wanted: str = "running", message: str = "", created: str = "1", slot: int = 1) -> Task:
    return Task(f"{state}{created}-{slot}", "web", slot, "n1", state, wanted, created, message)


def may_end(replicas: int | None, update_state: str = "") -> Service:
    service = plain_service("web", "web", replicas, update_state=update_state)
    return replace(service, spec={**service.spec, "TaskTemplate": {"RestartPolicy": {"Condition": "on-failure"}}})


CASES: dict[str, tuple[int | None, str, list[Task], str]] = {
    "all run": (2, "", [task("running"), task("running", slot=2)], ""),
    "none are wanted": (0, "", [], ""),
    "one is missing": (2, "", [task("running")], "1 of 2 tasks run"),
    "one too many": (1, "", [task("running"), task("running", slot=2)], "2 of 1 tasks run"),
    "a stopped one does not count": (1, "", [task("running"), task("shutdown", "shutdown")], ""),
    "the last error is shown": (
        1,
        "",
        [task("preparing", created="3"), task("rejected", "shutdown", NO_IMAGE, "2")],
        f"0 of 1 tasks run: {NO_IMAGE}",
    ),
    "a missing image is no port conflict": (
        1,
        "",
        [task("pending", message=NO_PORT, created="3"), task("rejected", "shutdown", NO_IMAGE, "2")],
        f"0 of 1 tasks run: {NO_IMAGE}",
    ),
    "a port conflict is one": (1, "", [task("pending", message=NO_PORT)], f"0 of 1 tasks run: {NO_PORT}"),
    "an update is under way": (1, "updating", [task("running")], "1 of 1 tasks run"),
    "the new task starts first": (
        1,
        "updating",
        [task("running"), task("running", created="2")],
        "2 tasks run during the update, 1 will stay",
    ),
    "an update has ended": (1, "completed", [task("running")], ""),
    "a migration has done its work": (1, "", [task("complete", "shutdown")], ""),
    "a removed replica has left its last run": (1, "", [task("running"), task("complete", "shutdown", slot=2)], ""),
    "all replicas are removed after their work": (0, "", [task("complete", "shutdown")], ""),
    "one on each node": (None, "", [task("running", slot=0)], "1 of 2 tasks run"),
}


@pytest.mark.parametrize("case", CASES)
def test_progress(case: str) -> None:
    replicas, state, tasks, missing = CASES[case]
    assert str(state_of(may_end(replicas, state), tasks, NODES)) == missing


@pytest.mark.parametrize(
    ("policy", "problem"),
    [
        ({}, "0 of 1 tasks run"),
        ({"Condition": "any", "MaxAttempts": 0}, "0 of 1 tasks run"),
        ({"Condition": "any", "MaxAttempts": 3}, ""),
        ({"Condition": "any", "Delay": 3600 * 10**9}, ""),
        ({"Condition": "on-failure"}, ""),
        ({"Condition": "none"}, ""),
    ],
)
def test_a_completed_task_is_no_replica_of_a_service_that_always_restarts(policy: dict[str, Any], problem: str) -> None:
    spec = {"Name": "web", "Mode": {"Replicated": {"Replicas": 1}}, "TaskTemplate": {"RestartPolicy": policy}}
    entry = {"ID": "web", "CreatedAt": "2026-01-01T00:00:00Z", "Spec": spec}
    assert examine_service(Service.of(entry), [task("complete", "shutdown")], NODES).problem == problem


def test_a_task_that_has_completed_on_a_former_node_hides_no_missing_one() -> None:
    tasks = [task("running", slot=0), replace(task("complete", "shutdown", slot=0), node="n9")]
    assert str(state_of(may_end(None), tasks, NODES)) == "1 of 2 tasks run"


def test_a_global_service_without_a_fitting_node_waits_for_none() -> None:
    service = plain_service("web", "web", None, "node.labels.gpu==true")
    assert state_of(service, [], NODES).phase is Phase.RUNS


@pytest.mark.parametrize("state", ["paused", "rollback_started", "rollback_paused", "rollback_completed"])
def test_a_failed_update_is_an_error_with_its_cause(state: str) -> None:
    service = plain_service("web", "web", 1, update_state=state, update_message="update paused due to failure")
    words = f"the update has failed ({state.replace('_', ' ')})"
    rejected = state_of(service, [task("rejected", "shutdown", NO_IMAGE)], NODES)
    assert rejected == ServiceState(Phase.FAILS, words, NO_IMAGE, running=0, wanted=1)
    runs = state_of(service, [task("running")], NODES)
    assert runs == ServiceState(Phase.FAILS, words, service.update_message, running=1, wanted=1)


@pytest.mark.parametrize(("action", "seconds"), [("rollback", 2 * (300 + 3 * (10 + 30) + 5)), ("pause", 2 * 5)])
def test_the_wait_for_an_update_outlasts_the_health_checks_that_decide_its_rollback(action: str, seconds: int) -> None:
    template = {"ContainerSpec": {"Healthcheck": {"StartPeriod": 300 * 10**9, "Interval": 10 * 10**9}}}
    spec = {"Name": "web", "Mode": {"Replicated": {"Replicas": 2}}, "TaskTemplate": template}
    web = Service("web", {**spec, "UpdateConfig": {"FailureAction": action}}, previous_spec=spec)
    assert own_update_seconds(web, 3, start=seconds_until_rollback(web)) == seconds


class Clock:
    def __init__(self) -> None:
        self.now = 0.0
        self.lines: list[str] = []


class Swarm:
    """Answers of a manager, changed by the test between two looks."""

    def __init__(self, *services: str) -> None:
        self.tasks: dict[str, list[dict[str, Any]]] = {name: [] for name in services}
        self.forced: list[str] = []
        self.update = ""

    def services(self) -> list[dict[str, Any]]:
        return [
            {
                "ID": name,
                "Version": {"Index": 1},
                "UpdateStatus": {"State": self.update},
                "CreatedAt": "2026-01-01T00:00:00Z",
                "Spec": {"Name": name, "Mode": {"Replicated": {"Replicas": 1}}, "TaskTemplate": {}},
            }
            for name in self.tasks
        ]

    def service_tasks(self, services: Iterable[str]) -> list[dict[str, Any]]:
        return [task for name in services for task in self.tasks[name]]

    def nodes(self) -> list[dict[str, Any]]:
        status = {"State": "ready"}
        spec = {"Role": "worker", "Availability": "active"}
        return [{"ID": "n1", "Spec": spec, "Status": status, "Description": {"Hostname": "n1"}}]

    def service_update(self, service: str, version: int, spec: dict[str, Any]) -> None:
        assert spec["TaskTemplate"]["ForceUpdate"] == 1
        self.forced.append(service)

    def add(self, service: str, state: str, message: str = "") -> None:
        number = len(self.tasks[service]) + 1
        status = {"State": state, "Err": message}
        for before in self.tasks[service]:
            before["DesiredState"] = "shutdown"
        entry = {"ID": f"{service}{number}", "ServiceID": service, "Slot": 1, "NodeID": "n1", "DesiredState": "running"}
        self.tasks[service].append({**entry, "Status": status, "CreatedAt": f"2026-01-01T00:00:{number:02}Z"})


@contextmanager
def watching(swarm: Swarm, clock: Clock) -> Any:
    class Run:
        def clock(self) -> float:
            return clock.now

        def progress(self, line: str) -> None:
            clock.lines.append(line)

    context = SimpleNamespace(
        run=Run(), fleet=SimpleNamespace(facts=lambda _: None, deadlines=Deadlines()), shared=lambda kind: kind()
    )
    yield _Watches(context, "blue", ManagerOf(swarm).services())


def look(watches: Any, swarm: Swarm, clock: Clock, seconds: float = 1) -> list[str]:
    clock.now += seconds
    return [watch.name for watch in watches.look(ManagerOf(swarm))]


def test_an_image_that_is_missing_ends_the_wait_after_three_tasks() -> None:
    swarm, clock = Swarm("web"), Clock()
    with watching(swarm, clock) as watches:
        for left in (["web"], ["web"], []):
            swarm.add("web", "rejected", NO_IMAGE)
            assert look(watches, swarm, clock, 5) == left
        assert {name: one.cause for name, one in watches.failures().items()} == {"web": NO_IMAGE}
    assert clock.lines == [f"blue: service web: 0 of 1 tasks run: {NO_IMAGE}"], "each error is shown once"


def test_replicas_that_fail_together_get_another_attempt() -> None:
    failed = [task("rejected", "shutdown", "network not found", slot=slot) for slot in (1, 2, 3)]
    new = [task("preparing", created="2", slot=slot) for slot in (1, 2, 3)]
    assert state_of(plain_service("web", "web", 3), [*failed, *new], NODES).phase is Phase.STARTS


def test_a_container_that_ends_may_wait_for_a_service_that_still_starts() -> None:
    swarm, clock = Swarm("db", "web"), Clock()
    with watching(swarm, clock) as watches:
        swarm.add("db", "preparing")
        for _ in range(8):
            swarm.add("web", "failed", EXIT)
            assert look(watches, swarm, clock, 5) == ["db", "web"]
        swarm.add("db", "running")
        seen = []
        for _ in range(5):
            swarm.add("web", "failed", EXIT)
            seen.append(look(watches, swarm, clock, 5))
        assert seen[-1] == []
        assert ["web"] in seen, "it gets another chance with the database"
        assert watches.failures()["web"].cause == EXIT


def test_a_task_without_a_node_is_placed_again_then_given_up() -> None:
    swarm, clock = Swarm("web"), Clock()
    with watching(swarm, clock) as watches:
        swarm.add("web", "pending", NO_PORT)
        assert look(watches, swarm, clock) == ["web"]
        assert look(watches, swarm, clock, 10) == ["web"]
        assert swarm.forced == ["web"]
        assert look(watches, swarm, clock, 20) == []
        assert swarm.forced == ["web"]
        assert watches.failures()["web"].cause == NO_PORT


def test_a_task_that_never_becomes_healthy_gives_its_last_check(monkeypatch: pytest.MonkeyPatch) -> None:
    checkup = Checkup("web1", "web", "n1", Health.STARTING, last_line="curl: (7) Failed to connect")
    monkeypatch.setattr(activity, "read_checkups", lambda *given: [checkup])
    swarm, clock = Swarm("web"), Clock()
    with watching(swarm, clock) as watches:
        swarm.add("web", "starting")
        look(watches, swarm, clock)
        clock.now += 10
        assert (
            services._awaited(watches.look(ManagerOf(swarm))) == "web (health check on n1: curl: (7) Failed to connect)"
        )
        assert "curl: (7) Failed to connect" in watches.failures()["web"].cause


def starting_for_a_day(swarm: Swarm, monkeypatch: pytest.MonkeyPatch, **stated: Statement) -> None:
    """Start each service, of which `db` has a minimum. Swarm gives all but `web` a day."""
    entries = swarm.services()
    for entry in entries:
        seconds = 60 if entry["ID"] == "web" else 86400
        entry["Spec"]["TaskTemplate"] = {"ContainerSpec": {"Healthcheck": {"StartPeriod": seconds * 10**9}}}
        entry["Spec"]["Labels"] = {"metalswarm.min-replicas": "1"} if entry["ID"] == "db" else {}
        swarm.add(entry["ID"], "starting")

    def read(_: Any, hosts: dict[str, str]) -> list[Checkup]:
        return [Checkup(id_, id_[:-1], "n1", Health.STARTING, stated.get(id_[:-1], Statement())) for id_ in hosts]

    monkeypatch.setattr(swarm, "services", lambda: entries)
    monkeypatch.setattr(activity, "read_checkups", read)


def test_a_standstill_ends_the_wait_for_all_services_that_swarm_would_not_end(monkeypatch: pytest.MonkeyPatch) -> None:
    swarm, clock = Swarm("db", "proxy", "web"), Clock()
    starting_for_a_day(swarm, monkeypatch)
    with watching(swarm, clock) as watches:
        assert [look(watches, swarm, clock, seconds) for seconds in (1, 290)] == [["db", "proxy", "web"]] * 2
        assert look(watches, swarm, clock, 20) == ["web"]
        assert "made no progress" in watches.failures()["proxy"].problem
        assert swarm.forced == []


def test_a_decision_is_shown_at_once_and_ends_the_wait_for_dependent_services(monkeypatch: pytest.MonkeyPatch) -> None:
    swarm, clock = Swarm("app", "db"), Clock()
    starting_for_a_day(swarm, monkeypatch, db=Statement("no primary", True, "run `promote`"))
    with watching(swarm, clock) as watches:
        look(watches, swarm, clock)
        clock.now += 10
        assert services._awaited(watches.look(ManagerOf(swarm))).startswith(
            "db (on n1, a person must decide: no primary; run `pro"
        )
        assert look(watches, swarm, clock, 60) == []
        assert watches.failures()["db"].next_step == "run `promote`"


def test_a_new_task_that_has_passed_its_health_check_is_not_monitored(monkeypatch: pytest.MonkeyPatch) -> None:
    swarm, clock = Swarm("web"), Clock()
    (entry,) = swarm.services()
    entry["Spec"]["TaskTemplate"] = {"ContainerSpec": {"Healthcheck": {"Test": ["CMD", "true"]}}}
    monkeypatch.setattr(swarm, "services", lambda: [entry])
    with watching(swarm, clock) as watches:
        swarm.add("web", "running")
        assert look(watches, swarm, clock) == []


def test_tasks_must_go_on_running() -> None:
    swarm, clock = Swarm("web"), Clock()
    with watching(swarm, clock) as watches:
        swarm.add("web", "running")
        assert look(watches, swarm, clock) == ["web"]
        assert look(watches, swarm, clock, 3) == ["web"]
        assert look(watches, swarm, clock, 3) == []
        assert watches.failures() == {}


@pytest.mark.parametrize(
    ("update", "seconds", "restarts", "left", "failed"),
    [
        pytest.param("completed", 5, False, [], [], id="monitored by Swarm"),
        pytest.param("completed", 1, False, ["web"], [], id="ended early by a new leader"),
        pytest.param("completed", 5, True, ["web"], [], id="crashed with failure_action continue"),
        pytest.param("updating", 9, False, ["web"], ["web"], id="may still be rolled back"),
        pytest.param("rollback_completed", 9, False, [], ["web"], id="rolled back"),
    ],
)
def test_a_new_task_is_monitored_once(
    update: str, seconds: int, restarts: bool, left: list[str], failed: list[str]
) -> None:
    swarm, clock = Swarm("web"), Clock()
    with watching(swarm, clock) as watches:
        swarm.update = "updating"
        for _ in ("old task", "new task"):
            swarm.add("web", "running")
            assert look(watches, swarm, clock, 30) == ["web"]
        if restarts:
            swarm.add("web", "running")
        swarm.update = update
        assert look(watches, swarm, clock, seconds) == left
        assert [*watches.failures()] == failed


def test_errors_from_before_a_change_do_not_count() -> None:
    """A correction begins while Swarm still tries the old image."""
    entry: dict[str, Any] = {"Spec": {}, "CreatedAt": "2026-01-01T00:00:00Z", "UpdatedAt": "2026-01-01T00:00:09.5Z"}
    assert Service.of(entry).changed_at == "2026-01-01T00:00:00.000000000"
    updated = entry | {"PreviousSpec": {}}
    assert Service.of(updated).changed_at == "2026-01-01T00:00:09.500000000"
    assert (
        Service.of(updated | {"UpdateStatus": {"StartedAt": "2026-01-01T00:00:05Z"}}).changed_at
        < Service.of(updated).changed_at
    )
    old = [task("rejected", "shutdown", NO_IMAGE, created) for created in "123"]
    service = plain_service("web", "web", 1)
    assert state_of(service, [*old, task("preparing", created="5")], NODES, since="4").phase is Phase.STARTS
    assert state_of(service, [*old, task("preparing", created="5")], NODES, since="1").phase is Phase.FAILS


@pytest.mark.parametrize(
    ("joining", "last_line"),
    [([], "the result of the deployment is known"), (["n2"], "the services need no further node")],
)
def test_the_end_of_a_wait_claims_no_success_and_no_join(
    monkeypatch: pytest.MonkeyPatch, joining: list[str], last_line: str
) -> None:
    swarm: Any = Swarm("web")
    lines: list[str] = []

    def reject_after(line: str) -> None:
        lines.append(line)
        swarm.add("web", "rejected", NO_IMAGE)

    monkeypatch.setattr(services, "joining_hosts", lambda *_: joining)
    monkeypatch.setattr(services, "timeout", lambda *_: 10)
    fleet = SimpleNamespace(facts=lambda _: None, deadlines=Deadlines(swarm=10, job=10))
    ctx: Any = SimpleNamespace(run=Run(progress=reject_after), fleet=fleet, shared=lambda kind: kind())
    assert await_services(ctx, "blue", lambda: nullcontext(ManagerOf(swarm)), ["web"])["web"].cause == NO_IMAGE
    assert lines[-1].startswith(last_line)


@pytest.mark.parametrize(
    ("policy", "removed", "present", "running"),
    [
        ({"Condition": "on-failure"}, ("complete", "1"), ["pending"], 0),
        ({"Condition": "on-failure"}, ("complete", "9"), ["failed", "pending"], 0),
        ({"Condition": "on-failure", "MaxAttempts": 1}, ("complete", "1"), ["failed", "failed"], 0),
        ({"Condition": "none"}, ("complete", "1"), ["failed"], 0),
        ({"Condition": "none"}, ("complete", "1"), ["shutdown"], 0),
        ({"Condition": "none"}, ("failed", "1"), ["complete"], 1),
        ({"Condition": "on-failure"}, ("failed", "9"), ["complete"], 1),
    ],
)
def test_the_last_run_of_a_removed_replica_does_not_stand_for_another_replica(policy, removed, present, running):
    spec = {"Name": "web", "Mode": {"Replicated": {"Replicas": 1}}, "TaskTemplate": {"RestartPolicy": policy}}
    tasks = [task(removed[0], "shutdown", created=removed[1], slot=2)]
    for created, state in enumerate(present, start=2):
        tasks.append(task(state, "running" if state == "pending" else "shutdown", created=str(created)))
    assert examine_service(Service("web", spec, created="0"), tasks, NODES).running == running
