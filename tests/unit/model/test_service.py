"""A service gives the same answers whether it comes from a Compose file, from the last record or from a manager."""

import pytest

from metalswarm.compose.previews.plan import plan_stack
from metalswarm.compose.previews.recorded import recorded_services
from metalswarm.compose.syntax.service import declared_service, declared_services
from metalswarm.deployment.drift import digest_service
from metalswarm.deployment.jobs import with_jobs_as_services
from metalswarm.model.service import Service
from tests.simulator.docker import deploy_stack
from tests.unit.compose.projects import SEED, prepare
from tests.unit.compose.test_prepare import with_docker

SHOP = """
services:
  web:
    image: shop:1
    deploy: {replicas: 2, update_config: {order: start-first}, placement: {constraints: [node.role == worker]}}
  db:
    image: db:1
    healthcheck: {test: [CMD, "true"]}
    deploy: {mode: global, labels: {metalswarm.min-replicas: "1"}}
  migrate: {image: shop:1, deploy: {mode: replicated-job, replicas: 2}}
  prune: {image: shop:1, deploy: {mode: global-job}}
  report: {image: shop:1, deploy: {labels: {metalswarm.schedule: "@daily"}}}
"""
QUESTIONS = (
    *("stack", "image", "mode", "is_job", "is_global", "is_per_node", "replicas", "completions", "minimum"),
    *("schedule", "starts_first", "constraints", "is_meant_to_end"),
)


class Swarm(list):
    """The services that `docker stack deploy` creates."""

    networks = ("shop_default",)

    def service(self, name):
        return None

    def put_service(self, spec):
        self.append(Service("id", spec))


def answers(services):
    return {service.name: {question: getattr(service, question) for question in QUESTIONS} for service in services}


@with_docker
def test_a_file_its_record_and_the_swarm_agree(tmp_path):
    prepared, swarm = prepare(tmp_path, SHOP), Swarm()
    normal = prepared.normal["shop"]
    deploy_stack(swarm, "shop", with_jobs_as_services(normal))
    live = answers(swarm)
    assert answers(declared_services("shop", normal)) == live
    assert answers(recorded_services({"shop": plan_stack(prepared.sources[0], normal, SEED)})) == live
    assert [name for name, answer in live.items() if answer["is_job"]] == ["shop_migrate", "shop_prune"]
    assert live["shop_web"]["starts_first"]
    assert (live["shop_db"]["minimum"], live["shop_report"]["schedule"]) == (1, "@daily")


@pytest.mark.parametrize(
    ("condition", "delay", "seconds", "is_periodic", "is_meant_to_end"),
    [
        ("any", "500ms", 0.5, False, False),
        ("any", "59.999s", 59.999, False, False),
        ("any", "1m0s", 60, True, True),
        ("", "24h0m0s", 86400, True, True),
        ("on-failure", "5s", 5, False, False),
        ("on-failure", "1m30s", 90, False, True),
        ("none", "0s", 0, False, True),
    ],
)
def test_a_restart_delay_of_a_minute_is_a_schedule(condition, delay, seconds, is_periodic, is_meant_to_end):
    declared = declared_service("web", {"deploy": {"restart_policy": {"condition": condition, "delay": delay}}})
    live = Service("id", {"TaskTemplate": {"RestartPolicy": {"Condition": condition, "Delay": int(seconds * 1e9)}}})
    for service in (declared, live):
        assert (service.is_periodic, service.is_meant_to_end) == (is_periodic, is_meant_to_end)


JOB = {"ContainerSpec": {"Image": "shop:1", "Labels": {"metalswarm.job": "true"}}, "ForceUpdate": 2}
RETIRED = {"metalswarm.retired": "2", "metalswarm.retired.failed": "true"}
BOUND = {"Placement": {"Constraints": ["node.role == worker", "node.labels.metalswarm.volume.data == here"]}}
SPECS = {
    "bound": ({"metalswarm.version": "1"}, {"Replicated": {"Replicas": 1}}, BOUND),
    "retired": (RETIRED, {"Replicated": {"Replicas": 0}}, JOB),
    "retired global": (RETIRED, {"Global": {}}, {**JOB, "Placement": {"Constraints": ["node.id == none"]}}),
    "retired in Swarm's job mode": (RETIRED, {"ReplicatedJob": {"MaxConcurrent": 1, "TotalCompletions": 0}}, {}),
    "scheduled run": (
        {"metalswarm.schedule": "@daily"},
        {"Replicated": {"Replicas": 1}},
        {"RestartPolicy": {"Condition": "none"}},
    ),
}
STORED_DIGESTS = {
    "bound": "9e2b6b30a1491055",
    "retired": "a0a9dcf23c8fba2e",
    "retired global": "3ebd1a72abb4da2d",
    "retired in Swarm's job mode": "3570b593a3acd2c1",
    "scheduled run": "0057879cbbbc3348",
}


@pytest.mark.parametrize("kind", SPECS)
def test_a_service_keeps_the_digest_that_states_have_stored(kind):
    """With another digest, the next update would take the service for changed by hand, and run a job again."""
    labels, mode, template = SPECS[kind]
    service = Service("id", {"Name": "shop_web", "Labels": labels, "Mode": mode, "TaskTemplate": template})
    assert digest_service(service, b"seed").startswith(STORED_DIGESTS[kind])


@pytest.mark.parametrize(("condition", "is_server"), [("on-failure", True), ("any", False), ("none", False)])
def test_a_long_delay_after_crashes_leaves_a_service_under_supervision(condition, is_server):
    template = {"RestartPolicy": {"Condition": condition, "Delay": 60 * 10**9}}
    assert Service("web", {"Name": "web", "TaskTemplate": template}).is_server is is_server
