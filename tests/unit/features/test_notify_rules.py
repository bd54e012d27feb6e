"""Each fault of a service, a job or a node that fails `status` is posted, unless no host can see it."""

from dataclasses import asdict

import pytest

from metalswarm.model.checks import NODE_RULES, SERVICE_RULES, check_service
from metalswarm.model.facts import ServiceFacts
from metalswarm.model.finding import Severity
from metalswarm.model.labels import FAILED_JOB_LABEL, JOB_LABEL
from tests.unit.features.test_notify import set_node
from tests.unit.features.test_notify import watch as watch
from tests.unit.features.test_notify import webhook as webhook
from tests.unit.features.test_notify_conditions import state
from tests.unit.features.test_notify_replicas import deploy as deploy_with_minimum
from tests.unit.features.timer_world import world as world

INVISIBLE = {
    "changed-by-hand": "the digests of the last update are in the state",
    "node-availability": "the wanted availability is in the settings",
    "node-role": "the wanted role is in the settings",
    "missing-image": "a manager knows which hosts need an image, but only they know whether they have it",
    "closed-ports": "it compares the managers' tasks with the packet filter of each host",
}
EXIT = "task: non-zero exit (1) after --password correct-horse"
NO_ROOM = "no suitable node (insufficient resources on 3 nodes)"
JOB = {"ContainerSpec": {"Labels": {JOB_LABEL: "true"}}}


def down(world):
    world.deploy("web", replicas=1)
    world.end_task("failed", EXIT)


def second_replica(world, state="pending", error=NO_ROOM):
    world.deploy("web", replicas=2)
    world.add_task("web", state, "", error)
    world.tasks[-1]["Slot"] = 2


def rolled_back(world):
    world.deploy("web", replicas=1)
    message = "rollback paused due to failure or early termination of task x"
    world.services["web"]["UpdateStatus"] = {"State": "rollback_paused", "Message": message}


def crashes(world):
    world.deploy("web", replicas=1)
    for _ in range(3):
        world.now += 3000
        world.end_task("failed", EXIT)
        world.add_task("web")


def failed_job(world):
    world.deploy("web", replicas=1, **JOB)
    world.end_task("failed", EXIT)


def waiting_job(world):
    world.deploy("web", replicas=1, **JOB)
    world.tasks[-1]["Status"] = {"State": "pending", "Err": NO_ROOM}


def missed_run(world):
    world.deploy("web", "1 0 * * *")
    world.now += 7200


def one_replica_left(world):
    deploy_with_minimum(world, "2")
    del world.tasks[1:]


def unlisted(world):
    state(world, "")
    networks = {"shop": {"NetworkID": "shop", "EndpointID": "end", "IPAddress": "10.0.1.2"}}
    world.containers["c1"]["NetworkSettings"] = {"Networks": networks}
    world.networks["shop"] = {"Driver": "overlay", "Containers": {"c1": {"EndpointID": "end"}}}


def unreachable(world):
    world.nodes["n2"]["ManagerStatus"] = {"Reachability": "unreachable"}


IN_A_SNAPSHOT = {
    "service-down": (down, 30, "service web is down: task: non-zero exit (1) ("),
    "tasks-missing": (second_replica, 600, f"service web: 1 of 2 tasks run: {NO_ROOM} ("),
    "update-failed": (rolled_back, 90, "the update has failed (rollback paused): rollback paused due to failure ("),
    "crash-loop": (crashes, 30, "service web keeps restarting: task: non-zero exit (1) ("),
    "job-failed": (failed_job, 30, "job web has failed: task: non-zero exit (1) ("),
    "job-unfinished": (waiting_job, 3600, "job web has been unfinished for over an hour"),
}
POSTED = IN_A_SNAPSHOT | {
    "scheduled-run": (missed_run, 0, "job web: its run of 2026-01-01 00:01 UTC was missed"),
    "stuck-start": (lambda world: second_replica(world, "starting", ""), 3600, "service web has been starting for"),
    "no-spare": (lambda world: deploy_with_minimum(world, "3"), 600, "service pg has no replica to spare"),
    "below-minimum": (one_replica_left, 30, "service pg has too few replicas"),
    "unlisted-task": (unlisted, 600, "service shop_db: its task on n1 is missing from Swarm's DNS"),
    "condition": (lambda world: state(world, "metalswarm.condition: no WAL"), 120, "service shop_db on n1: no WAL"),
    "decision": (lambda world: state(world, "metalswarm.decision: no WAL"), 30, "on n1 needs a decision: no WAL"),
    "node-not-ready": (lambda world: set_node(world, "down"), 30, "node n2 is down"),
    "manager-unreachable": (unreachable, 90, "node n2: the leader does not reach its node"),
}
"""The fault, the seconds of patience, and the message, by code."""


def after(world, watch, seconds):
    """Return the messages of two ticks with this time between them."""
    first = watch(20)
    world.now += seconds - 20
    return first + watch(20)


def test_each_fault_has_a_case_or_a_reason_why_no_host_sees_it():
    codes = [rule.code for rule in (*SERVICE_RULES, *NODE_RULES) if rule.severity is Severity.FAULT]
    assert sorted(codes) == sorted([*POSTED, *INVISIBLE])


@pytest.mark.parametrize("code", POSTED)
def test_a_fault_is_posted_once_it_has_lasted(world, watch, code):
    cause_fault, patience, message = POSTED[code]
    cause_fault(world)
    if code in IN_A_SNAPSHOT:
        swarm = world.engine.snapshot()
        assert [finding.code for finding in check_service(ServiceFacts(swarm.services[0], swarm, world.now))] == [code]
    assert not (patience and after(world, watch, patience - 10))
    (line,) = watch(20)
    assert message in line


def test_a_replica_that_waits_for_a_drained_node_is_silent_for_an_hour(world, watch):
    second_replica(world)
    world.nodes["n3"]["Spec"]["Availability"] = "drain"
    assert not after(world, watch, 3590)
    (line,) = watch(20)
    assert "service web has been short of tasks, waiting for a drained node, for over an hour" in line


def test_an_outage_does_not_resolve_a_lack_of_tasks(world, watch):
    second_replica(world)
    assert after(world, watch, 600)
    world.tasks[0] |= {"DesiredState": "shutdown", "Status": {"State": "failed", "Err": EXIT}}
    (line,) = watch(200)
    assert "service web is down" in line


def test_a_global_service_whose_only_node_is_down_is_down_too(world, watch):
    world.deploy("web", replicas=1, Placement={"Constraints": ["node.id == n2"]})
    world.services["web"]["Spec"]["Mode"] = {"Global": {}}
    assert not watch(60)
    set_node(world, "down")
    world.end_task("shutdown")
    _, service = watch(60)
    assert "service web is down: 0 of 1 tasks run, missing on n2" in service


def test_a_failed_job_is_posted_also_after_swarm_has_removed_its_tasks(world, watch):
    world.deploy("web", **JOB)
    world.services["web"]["Spec"]["Labels"][FAILED_JOB_LABEL] = "true"
    (line,) = watch(60)
    assert "job web has failed" in line


def test_the_fault_that_an_earlier_version_has_recorded_is_filtered_whole(world, watch):
    world.deploy("web", "0 3 * * *")
    record = asdict(world.job.record) | {"fault": f"its run of 2025-12-31 03:00 UTC failed on n2: {EXIT}"}
    del record["fault_words"]
    world.engine.write_record(world.job.record_name, None, record)
    assert world.job.fault(world.now) == record["fault"]
    (line,) = watch(20)
    assert "task: non-zero exit (1) (since " in line


def test_a_network_that_cannot_be_inspected_hides_no_decision(world, watch):
    unlisted(world)
    world.containers["c1"]["State"]["Health"]["Log"] = [{"Output": "metalswarm.decision: no primary"}]
    world.failing = "GET /networks"
    (line,) = watch(60)
    assert "needs a decision: no primary" in line
