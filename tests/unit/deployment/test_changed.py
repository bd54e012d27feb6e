"""Docker stacks that an update deploys again."""

from __future__ import annotations

import pytest

from metalswarm.compose.deployment import Deployment
from metalswarm.deployment.changed import LastDeployment, stacks_to_deploy
from metalswarm.deployment.drift import digest_services
from metalswarm.swarm.spec import NAMESPACE

SEED, BINDING = b"s" * 32, "node.labels.metalswarm.volume.data == here"


def service(*constraints, replicas=1):
    spec = {"Name": "shop_db", "Labels": {NAMESPACE: "shop"}, "Mode": {"Replicated": {"Replicas": replicas}}}
    return {"ID": "1", "Spec": {**spec, "TaskTemplate": {"Placement": {"Constraints": [*constraints]}}}}


def deployed(services, inputs):
    before = {"stacks": {"shop": "1"}, "deployed": digest_services([service()], ["shop"], SEED)}
    last = LastDeployment.of(before, {"stacks": {"shop": "1", "other": "2"}, **inputs})
    shop = Deployment("shop", {"services": {"db": {}}}, {})
    return [*stacks_to_deploy([shop], {"shop_db": ["data"]}, last, services, SEED)]


def test_a_stack_that_was_only_bound_is_not_deployed_again():
    assert not deployed([service(BINDING)], {})


@pytest.mark.parametrize(
    ("services", "inputs"),
    [
        pytest.param([service(BINDING)], {"stacks": {"shop": "2"}}, id="files"),
        pytest.param([service(BINDING)], {"logins": "new"}, id="login"),
        pytest.param([service(BINDING, replicas=2)], {}, id="changed by hand"),
        pytest.param([service()], {}, id="not bound"),
        pytest.param([], {}, id="removed or failed"),
    ],
)
def test_a_stack_that_differs_is_deployed_with_its_binding(services, inputs):
    (stack,) = deployed(services, inputs)
    assert stack.document["services"]["db"]["deploy"]["placement"]["constraints"] == [BINDING]
