"""Bindings of services that are deployed, and of those that are not."""

import pytest

from metalswarm.compose.deployment import Deployment
from metalswarm.deployment.changed import rebound, with_bindings
from metalswarm.deployment.drift import digest_service, is_as_recorded
from metalswarm.deployment.images import is_image
from metalswarm.model.service import Service

SEED, BINDING = b"s" * 32, "node.labels.metalswarm.volume.data == here"
BOUND = {"shop_db": ["data"]}


def service(*constraints, order="stop-first", mode="Replicated", replicas=1):
    container = {"Mounts": [{"Type": "volume", "Source": "data"}]}
    template = {"Placement": {"Constraints": [*constraints]}, "ContainerSpec": container}
    spec = {"Name": "shop_db", "Mode": {mode: {"Replicas": replicas}}, "UpdateConfig": {"Order": order}}
    return Service("1", {**spec, "TaskTemplate": template})


def test_a_stack_is_deployed_with_its_binding():
    stack = with_bindings(Deployment("shop", {"services": {"db": {}}}, {}), BOUND)
    assert stack.document["services"]["db"]["deploy"]["placement"]["constraints"] == [BINDING]


def test_a_running_service_is_bound_and_released_but_a_job_is_left_alone():
    assert rebound(service(order="start-first"), BOUND) == service(BINDING)
    assert rebound(service(BINDING), {}) == service()
    assert rebound(service(BINDING), BOUND) is None
    assert rebound(service(mode="ReplicatedJob"), BOUND) is None


def test_a_binding_is_no_change_by_hand():
    recorded = digest_service(service(order="start-first"), SEED)
    assert is_as_recorded(service(BINDING), recorded, SEED)
    assert not is_as_recorded(service(), recorded, SEED)
    assert not is_as_recorded(service(BINDING, replicas=2), recorded, SEED)


@pytest.mark.parametrize(
    ("running", "written", "same"),
    [
        ("nginx:latest@sha256:1", "nginx", True),
        ("nginx:1@sha256:1", "docker.io/nginx:1", True),
        ("nginx:1", "index.docker.io/library/nginx:1", True),
        ("r.test:5000/app:latest", "r.test:5000/app", True),
        ("nginx@sha256:1", "docker.io/library/nginx@sha256:1", True),
        ("nginx:1@sha256:2", "nginx:1@sha256:1", False),
        ("nginx:2@sha256:1", "nginx:1", False),
        ("r.test/nginx:1", "nginx:1", False),
    ],
)
def test_an_image_is_recognised_as_docker_has_completed_its_name(running, written, same):
    assert is_image(running, written) is same
