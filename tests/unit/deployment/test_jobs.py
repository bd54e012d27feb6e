"""Docker gets the jobs of a Compose file as services, which the rest of the program still reads as jobs."""

from dataclasses import replace

import pytest

from metalswarm.cluster.job import JOB_LABEL, completions_of, mode_of
from metalswarm.compose.deployment import Deployment
from metalswarm.deployment.jobs import idle_successor, with_new_runs
from metalswarm.swarm.tasks.listing import service_of, task_of
from metalswarm.swarm.tasks.service_state import Phase, examine_service


def deployed(deploy: dict, *existing: dict) -> dict:
    stack = Deployment("shop", {"services": {"migrate": {"labels": {"own": "1"}, "deploy": deploy}}}, {})
    return with_new_runs(stack, existing).document["services"]["migrate"]


def template(run: str, forced: int = 0) -> dict:
    container = {"Image": "shop@sha256:1", "Labels": {JOB_LABEL: run} if run else {}}
    return {"ContainerSpec": container, "ForceUpdate": forced, "RestartPolicy": {"Condition": "none"}}


def listed(mode: dict, run: str, forced: int = 0) -> dict:
    spec = {"Name": "shop_migrate", "Mode": mode, "TaskTemplate": template(run, forced)}
    return {"ID": "job", "Spec": spec, "Version": {"Index": 57}, "CreatedAt": "2026-01-01T00:00:00Z"}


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


def test_each_deployment_is_another_run() -> None:
    job = {"mode": "replicated-job"}
    assert deployed(job)["labels"] == {"own": "1", JOB_LABEL: "1"}
    assert deployed(job, listed({"Replicated": {"Replicas": 1}}, "1"))["labels"][JOB_LABEL] == "57"


def test_other_services_stay_as_they_are() -> None:
    assert deployed({"mode": "replicated"}) == {"labels": {"own": "1"}, "deploy": {"mode": "replicated"}}


@pytest.mark.parametrize(
    ("mode", "run", "meant", "completions"),
    [
        ({"Replicated": {"Replicas": 2}}, "", "Replicated", 0),
        ({"Replicated": {"Replicas": 2}}, "5", "ReplicatedJob", 2),
        ({"Global": {}}, "5", "GlobalJob", 0),
        ({"ReplicatedJob": {"MaxConcurrent": 1, "TotalCompletions": 3}}, "", "ReplicatedJob", 3),
    ],
)
def test_a_listed_service_has_the_mode_of_its_file(mode: dict, run: str, meant: str, completions: int) -> None:
    entry = listed(mode, run)
    assert (mode_of(entry["Spec"]), completions_of(entry["Spec"])) == (meant, completions)
    assert (service_of(entry).replicas is None) is meant.endswith("Job")


@pytest.mark.parametrize(
    ("ran", "wanted", "phase"),
    [
        (template("5", 1), "shutdown", Phase.RUNS),
        (template("4", 1), "shutdown", Phase.STARTS),
        (template("5", 0), "shutdown", Phase.STARTS),
        (template("5", 1), "remove", Phase.STARTS),
    ],
    ids=["this run", "the last release", "before a forced update", "before it was scaled to 0"],
)
def test_only_a_task_of_the_latest_run_completes_a_job(ran: dict, wanted: str, phase: Phase) -> None:
    task = task_of({"ID": "t", "Slot": 1, "Spec": ran, "Status": {"State": "complete"}, "CreatedAt": "2026-02"})
    job = listed({"Replicated": {"Replicas": 1}}, "5", 1)
    assert examine_service(job, [replace(task, wanted=wanted)], ()).phase is phase


@pytest.mark.parametrize("mode", [{"ReplicatedJob": {"TotalCompletions": 1}}, {"GlobalJob": {}}])
def test_the_successor_of_a_job_in_swarms_mode_keeps_its_image_and_has_no_task(mode: dict) -> None:
    spec = idle_successor(listed(mode, "")["Spec"])
    assert mode_of(spec) in mode
    assert spec["TaskTemplate"]["ContainerSpec"]["Image"] == "shop@sha256:1"
    is_nowhere = service_of({"ID": "job", "Spec": spec}).constraints == ("node.id == none",)
    assert spec["Mode"] == ({"Global": {}} if is_nowhere else {"Replicated": {"Replicas": 0}})
