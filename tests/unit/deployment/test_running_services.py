"""Decisions of a release that depend on the services that run already."""

import pytest

from metalswarm.compose.deployment import deployment_of
from metalswarm.deployment.plan import Contents, plan_stacks
from metalswarm.deployment.record import Scope
from metalswarm.deployment.release import plan_releases
from metalswarm.model.labels import NAMESPACE
from metalswarm.model.service import Service
from tests.unit.compose.projects import SEED, prepare
from tests.unit.compose.test_prepare import with_docker

pytestmark = with_docker


def service(name, labels=(), **container):
    spec = {"Name": f"shop_{name}", "Labels": {NAMESPACE: "shop", **dict(labels)}, "Mode": {"Replicated": {}}}
    return Service(name, {**spec, "TaskTemplate": {"ContainerSpec": container}})


@pytest.mark.parametrize(("needs", "late"), [("web", {"web": {(80, "tcp")}}), ("", {})])
def test_a_service_keeps_its_port_until_the_stage_of_the_one_that_gets_it(tmp_path, needs, late):
    text = f"""
services:
  migrate: {{image: app, deploy: {{mode: replicated-job}}}}
  web: {{image: app, depends_on: [migrate]}}
  proxy: {{image: proxy, ports: ["80:80"], depends_on: [{needs}]}}
"""
    web, prepared = service("web"), prepare(tmp_path, text)
    web = web.with_spec(EndpointSpec={"Ports": [{"PublishedPort": 80}]})
    wanted = [deployment_of(prepared.sources[0], prepared.normal["shop"], SEED)]
    plan = plan_stacks(wanted, Contents([web]), "metalswarm/dev", manager="n1")
    (release,) = plan_releases(prepared, plan, Scope(frozenset(["shop"])), [web], lambda stack: False)
    assert (plan.ports, release.ports) == ({"web": {(80, "tcp")}}, late)
