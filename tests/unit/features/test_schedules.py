"""The program that starts scheduled jobs."""

import time
from contextlib import nullcontext
from functools import partial
from types import SimpleNamespace

import httpx
import pytest

from metalswarm.deployment.drift import digest_service
from metalswarm.features.schedules.plan import PROGRAM
from metalswarm.features.schedules.tick import tick
from metalswarm.features.timers.engine import Engine
from metalswarm.model.labels import TIMEOUT_LABEL
from metalswarm.model.service_state import Phase, examine_service
from metalswarm.model.task import Task
from metalswarm.swarm.supervision import scheduled
from metalswarm.swarm.supervision.scheduled import _pause
from tests.docker_entries import ManagerOf
from tests.unit.features.timer_world import MIDNIGHT
from tests.unit.features.timer_world import world as world


def at(world, *minutes):
    for minute in minutes:
        world.now = MIDNIGHT + int(minute * 60)
        tick(world.engine, world.now)


@pytest.fixture
def running(world):
    """The run of 00:10 is active on n2."""
    world.deploy("report", "*/10 * * * *")
    at(world, 0, 10)
    assert world.runs == 1


def test_the_installed_program_starts_a_job_only_on_a_leader_whose_engine_runs(world):
    world.now = int(time.time()) - 60
    world.deploy("report", "* * * * *")
    world.leads = False
    assert not world.run_installed(PROGRAM)
    world.leads, stopped = True, world.write("stopped", "")
    assert not world.run_installed(PROGRAM)
    assert not world.runs
    stopped.unlink()
    assert "starts" in world.run_installed(PROGRAM)
    assert world.runs == 1


def test_a_job_runs_once_for_its_due_time_and_keeps_its_output(world, running):
    world.end_task()
    at(world, 10.2, 10.4, 19.9)
    assert (world.runs, world.job.replicas, world.job.fault(world.now)) == (1, 0, "")
    assert world.job.record.output == "out\nerr\n"
    at(world, 20)
    assert world.runs == 2


@pytest.mark.parametrize("state", ["complete", "failed"])
def test_a_rollback_repeats_no_run(world, running, state):
    world.end_task(state)
    at(world, 11)
    version = world.job.service.version
    at(world, 12)
    assert world.job.service.version == version
    world.roll_back("report")
    assert (world.runs, world.job.replicas) == (1, 0)


def test_a_release_can_be_rolled_back_before_the_next_run(world):
    for image in ("shop:1", "shop:2"):
        world.deploy("report", "@daily", ContainerSpec={"Image": image})
    at(world, 1)
    world.roll_back("report")
    assert (world.runs, world.job.service.container) == (0, {"Image": "shop:1"})


def test_a_leader_whose_clock_is_behind_repeats_no_run(world, running):
    world.end_task()
    at(world, 11, 9, 10, 11)
    assert world.runs == 1


@pytest.mark.parametrize("outcome", ["complete", "failed"])
def test_a_clock_that_was_ahead_is_a_fault_until_a_run_by_hand_resumes_the_schedule(world, outcome):
    world.deploy("report", "*/10 * * * *")
    at(world, 0, 1440)
    world.end_task(outcome)
    at(world, 1441, 2, 10, 20)
    assert world.runs == 1
    assert "no run starts before 2026-01-02 00:10 UTC" in world.job.fault(world.now)
    world.deploy("report", "*/10 * * * *", replicas=1)
    world.end_task()
    at(world, 21, 22, 30)
    assert (world.runs, world.job.fault(world.now)) == (3, "")


@pytest.mark.parametrize("request_", ["POST /configs", "POST /services"])
def test_an_election_between_two_writes_neither_loses_nor_repeats_a_run(world, request_):
    world.deploy("report", "*/10 * * * *")
    for minute in (10, 12):  # at the start, and at the end
        world.failing = request_
        at(world, minute)
        world.failing = None
        at(world, minute + 0.5, minute + 1)
        if world.tasks:
            world.end_task()
    assert (world.runs, world.job.replicas, world.job.fault(world.now)) == (1, 0, "")


def test_a_former_leader_that_wakes_up_starts_no_second_run(world):
    class Stalled(Engine):
        def write_record(self, *arguments):
            at(world, 10)
            world.end_task()
            at(world, 11)
            super().write_record(*arguments)

    world.deploy("report", "*/10 * * * *")
    at(world, 0)
    tick(Stalled(f"{world.root}/run/docker.sock"), MIDNIGHT + 600)
    at(world, 12)
    assert (world.runs, world.job.fault(world.now)) == (1, "")


def test_a_long_run_delays_the_next_and_makes_the_job_miss_one(world, running):
    at(world, 20, 29)
    assert (world.runs, world.job.fault(world.now)) == (1, "")
    at(world, 30)
    world.end_task()
    at(world, 31, 32)
    assert world.runs == 2
    assert world.job.fault(world.now).endswith("00:20 UTC was missed: the previous run had not ended on n2")
    world.end_task()
    at(world, 33, 34)
    assert (world.runs, world.job.fault(world.now)) == (2, "")


def test_a_run_is_stopped_at_its_time_limit_and_the_next_starts_in_time(world, running):
    world.services["report"]["Spec"]["Labels"][TIMEOUT_LABEL] = "2m30s"
    at(world, 12.4)
    assert (world.job.replicas, world.job.fault(world.now)) == (1, "")
    at(world, 12.5)
    assert world.job.replicas == 0
    assert world.job.fault(world.now).endswith("was stopped at its time limit of 150 s")
    world.tasks.clear()
    at(world, 13, 20)
    assert world.runs == 2


def test_a_failed_run_is_not_retried_and_a_run_by_hand_ends_the_fault(world, running):
    world.end_task("failed", "task: non-zero exit (3)")
    at(world, 11, 12)
    assert world.runs == 1
    assert world.job.fault(world.now) == "its run of 2026-01-01 00:10 UTC failed on n2: task: non-zero exit (3)"
    world.deploy("report", "*/10 * * * *", replicas=1)
    world.end_task()
    at(world, 13, 14)
    assert (world.job.replicas, world.job.fault(world.now)) == (0, "")


def test_no_run_starts_while_the_last_may_be_active_on_a_silent_node(world, running):
    world.nodes["n2"]["Status"]["State"] = "down"
    world.end_task("running")
    at(world, 11, 20, 30)
    assert world.runs == 1
    assert "may still be active on n2" in world.job.fault(world.now)
    del world.nodes["n2"]
    at(world, 31)
    assert world.runs == 2


def test_a_run_that_a_dead_node_never_accepted_blocks_no_other(world, running):
    world.nodes["n2"]["Status"]["State"] = "down"
    world.end_task("assigned")
    at(world, 11, 20)
    assert world.runs == 2


@pytest.mark.parametrize(("minute", "runs"), [(239, 1), (241, 0), (10**6, 0)])
def test_a_run_starts_up_to_an_hour_late_and_is_missed_then(world, minute, runs):
    world.deploy("report", "0 3 * * *")
    without_timer = world.job.fault(MIDNIGHT + minute * 60)
    at(world, minute, minute + 0.5)
    assert world.runs == runs
    assert world.job.fault(world.now) == without_timer
    assert ("2026-01-01 03:00 UTC was missed" in without_timer) == (not runs)


def test_a_run_waits_an_hour_for_its_node(world):
    world.deploy("report", "0 3 * * *")
    at(world, 180)
    world.tasks[0] |= {"NodeID": "", "Status": {"State": "pending", "Err": "no suitable node"}}
    at(world, 239)
    assert not world.job.fault(world.now)
    at(world, 241)
    assert world.job.fault(world.now).endswith("was missed: no suitable node")
    assert not world.tasks


def test_a_run_that_is_cut_off_is_a_fault(world, running):
    world.deploy("report", "*/10 * * * *")
    at(world, 11)
    assert "was stopped" in world.job.fault(world.now)
    assert world.runs == 1


def test_a_new_schedule_counts_from_its_release(world):
    world.deploy("report", "0 3 * * *")
    at(world, 0, 70)
    world.deploy("report", "0 1 * * *")
    at(world, 71)
    assert (world.runs, world.job.fault(world.now)) == (0, "")


def test_a_schedule_that_was_broken_by_hand_holds_up_no_other_job(world):
    world.deploy("broken", "daily")
    world.deploy("report", "* * * * *")
    at(world, 1)
    assert world.runs == 1
    assert "its schedule has" in world.job.fault(world.now)


def test_an_update_sees_no_drift_no_replica_and_no_crash_in_a_run(world):
    world.deploy("report", "* * * * *")
    deployed = digest_service(world.job.service, b"seed")
    at(world, 1)
    world.end_task("failed", "task: non-zero exit (1)")
    service = world.job.service
    assert digest_service(service, b"seed") == deployed
    assert service.replicas == 0
    assert examine_service(service, [*map(Task.of, world.tasks)], ()).phase is Phase.RUNS


def test_the_pause_of_an_update_excludes_a_start_and_ends_by_itself(world):
    world.deploy("report", "*/10 * * * *")
    with httpx.Client(transport=httpx.HTTPTransport(uds=f"{world.root}/run/docker.sock"), base_url="http://d") as api:
        assert not _pause(api, world.job, MIDNIGHT + 595)
        at(world, 10)
        idle = world.job
        assert world.runs == 0
        at(world, 10.5)
        assert world.runs == 1
        assert "out of sequence" in _pause(api, idle, world.now)


@pytest.fixture
def deploying(world, monkeypatch):
    """Return the block in which a release deploys the job `report`."""
    world.deploy("report", "*/10 * * * *")
    with httpx.Client(transport=httpx.HTTPTransport(uds=f"{world.root}/run/docker.sock"), base_url="http://d") as api:
        paths = {"configs": "/configs", "services": "/services", "all_tasks": "/tasks", "nodes": "/nodes"}
        lists = {name: partial(world.engine.get, path) for name, path in paths.items()}
        manager = SimpleNamespace(**lists, request=api.request, info=lambda: {"SystemTime": world.stamp})
        monkeypatch.setattr(scheduled, "any_manager", lambda *_: lambda: nullcontext(ManagerOf(manager)))
        yield partial(scheduled.holding_runs, None, "blue", [world.job.service])


def test_no_run_starts_during_a_slow_deployment_and_the_missed_run_follows_it(world, deploying):
    at(world, 0, 9.9)
    with deploying() as is_idle:
        at(world, 10, 12, 15)
        assert (is_idle, world.runs) == (True, 0)
    at(world, 15.1)
    assert world.runs == 1


def test_a_deployment_learns_of_a_run_that_has_just_begun(world, deploying):
    at(world, 0, 10)
    with deploying() as is_idle:
        assert not is_idle
