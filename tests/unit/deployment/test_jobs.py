"""Docker gets the jobs of a Compose file as services, which the rest of the program still reads as jobs."""

from dataclasses import replace

import pytest

from metalswarm.deployment.jobs import with_jobs_as_services
from metalswarm.model.labels import JOB_LABEL
from metalswarm.model.service import Service
from metalswarm.model.service_state import Phase, examine_service
from metalswarm.model.task import Task
from metalswarm.swarm.tasks.jobs import as_deployed, retire_if_retried, successor_of


def deployed(deploy: dict) -> dict:
    document = {"services": {"migrate": {"labels": {"own": "1"}, "deploy": deploy}}}
    return with_jobs_as_services(document)["services"]["migrate"]


def template(run: str, forced: int = 0) -> dict:
    container = {"Image": "shop@sha256:1", "Labels": {JOB_LABEL: run} if run else {}}
    return {"ContainerSpec": container, "ForceUpdate": forced, "RestartPolicy": {"Condition": "none"}}


def listed(mode: dict, run: str, forced: int = 0) -> Service:
    spec = {"Name": "shop_migrate", "Labels": {}, "Mode": mode, "TaskTemplate": template(run, forced)}
    return Service.of({"ID": "job", "Spec": spec, "Version": {"Index": 57}, "CreatedAt": "2026-01-01T00:00:00Z"})


@pytest.mark.parametrize(
    ("given", "policy"),
    [
        ({}, {"condition": "on-failure"}),
        ({"condition": "any", "max_attempts": 2}, {"condition": "on-failure", "max_attempts": 2}),
        ({"condition": "none"}, {"condition": "none"}),
    ],
)
@pytest.mark.parametrize("mode", ["replicated", "global"])
def test_a_completed_task_never_restarts(mode: str, given: dict, policy: dict) -> None:
    deploy = deployed({"mode": f"{mode}-job", "restart_policy": given})["deploy"]
    assert (deploy["mode"], deploy["restart_policy"]) == (mode, policy)
    assert deploy.get("replicas") == (1 if mode == "replicated" else None)
    assert deploy["update_config"]["failure_action"] == "continue"


def test_a_job_keeps_its_own_labels() -> None:
    assert deployed({"mode": "replicated-job"})["labels"] == {"own": "1", JOB_LABEL: "true"}


def test_other_services_stay_as_they_are() -> None:
    assert deployed({"mode": "replicated"}) == {"labels": {"own": "1"}, "deploy": {"mode": "replicated"}}


@pytest.mark.parametrize(
    ("mode", "run", "meant", "completions"),
    [
        ({"Replicated": {"Replicas": 2}}, "", "replicated", 0),
        ({"Replicated": {"Replicas": 2}}, "true", "replicated-job", 2),
        ({"Global": {}}, "true", "global-job", 0),
        ({"ReplicatedJob": {"MaxConcurrent": 1, "TotalCompletions": 3}}, "", "replicated-job", 3),
    ],
)
def test_a_listed_service_has_the_mode_of_its_file(mode: dict, run: str, meant: str, completions: int) -> None:
    service = listed(mode, run)
    assert (service.mode, service.completions) == (meant, completions)
    assert (service.replicas is None) is service.is_job is meant.endswith("-job")


@pytest.mark.parametrize(
    ("ran", "wanted", "phase"),
    [
        (template("true", 1), "shutdown", Phase.RUNS),
        (template("true", 0), "shutdown", Phase.STARTS),
        (template("true", 1), "remove", Phase.STARTS),
    ],
    ids=["this run", "before a forced update", "before it was scaled to 0"],
)
def test_only_a_task_of_the_latest_run_completes_a_job(ran: dict, wanted: str, phase: Phase) -> None:
    task = Task.of({"ID": "t", "Slot": 1, "Spec": ran, "Status": {"State": "complete"}, "CreatedAt": "2026-02"})
    job = listed({"Replicated": {"Replicas": 1}}, "true", 1)
    assert examine_service(job, [replace(task, wanted=wanted)], ()).phase is phase


def attempt(state: str, slot: int = 1, node: str = "n1") -> Task:
    return Task(f"{state} {slot}", "job", slot, node, state, "shutdown", "2026-02", run="0")


@pytest.mark.parametrize("state", ["running", "shutdown"], ids=["down", "drained"])
def test_a_job_without_restarts_fails_with_its_host(state: str) -> None:
    found = examine_service(listed({"Replicated": {"Replicas": 1}}, "true"), [attempt(state)], ())
    assert (found.phase, found.cause) == (Phase.FAILS, "its host went down or was drained")


def has_no_tasks(job: Service) -> bool:
    is_nowhere = job.constraints == ("node.id == none",)
    return job.spec["Mode"] == ({"Global": {}} if is_nowhere else {"Replicated": {"Replicas": 0}})


@pytest.mark.parametrize(
    ("mode", "run"),
    [
        ({"ReplicatedJob": {}}, ""),
        ({"GlobalJob": {}}, ""),
        ({"Replicated": {"Replicas": 2}}, "true"),
        ({"Global": {}}, "true"),
    ],
)
def test_the_successor_of_a_job_keeps_its_image_and_has_not_run(mode: dict, run: str) -> None:
    job = listed(mode, run)
    successor = successor_of(job)
    assert (successor.mode, successor.image) == (job.mode, "shop@sha256:1")
    assert has_no_tasks(successor)
    assert examine_service(successor, [], ()).phase is Phase.FAILS
    assert successor_of(successor) == successor


class Manager(list):
    service_update = list.append


@pytest.mark.parametrize(("mode", "slot"), [({"Replicated": {"Replicas": 1}}, 1), ({"Global": {}}, 0)])
def test_a_completed_job_is_retired_only_after_a_restart(mode: dict, slot: int) -> None:
    job, updates = listed(mode, "true").with_constraints([]), Manager()
    retire_if_retried(updates, job, [attempt("complete", slot), attempt("complete", 2 * slot, "n2")])
    assert not updates

    tasks = [attempt("failed", slot), attempt("complete", slot)]
    retire_if_retried(updates, job, tasks)
    (retired,) = updates
    assert has_no_tasks(retired)
    assert as_deployed(retired) == job
    assert examine_service(retired, tasks, ()).phase is Phase.RUNS
    retire_if_retried(updates, retired, tasks)
    assert len(updates) == 1
