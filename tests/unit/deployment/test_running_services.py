"""Decisions of a release that depend on the services that run already."""

from __future__ import annotations

import pytest

from metalswarm.compose.deployment import deployment_of
from metalswarm.compose.services.volumes import STAYS_WITH
from metalswarm.deployment.plan import Contents, plan_stacks
from metalswarm.deployment.record import Scope
from metalswarm.deployment.release import plan_releases
from metalswarm.deployment.unadapted import unasked_adaptations
from metalswarm.swarm.spec import NAMESPACE
from tests.unit.compose.projects import SEED, prepare

pytestmark = pytest.mark.usefixtures("compose_bin")

PROJECT = {
    "key.pem": "-----BEGIN PRIVATE KEY-----",
    "compose.yaml": """
services:
  db: {image: db, volumes: [/data, "/srv/x:/x"], healthcheck: {test: ready}}
  web: {image: web, volumes: ["/srv/x:/x:ro", "./key.pem:/key.pem:ro"]}
""",
}


def service(name, labels=(), **container):
    spec = {"Name": f"shop_{name}", "Labels": {NAMESPACE: "shop", **dict(labels)}, "Mode": {"Replicated": {}}}
    return {"ID": name, "Spec": {**spec, "TaskTemplate": {"ContainerSpec": container}}}


def test_a_project_of_release_0_4_is_not_adapted_unasked_after_a_lost_state(tmp_path):
    mount, check = {"Type": "volume", "Target": "/data"}, {"Test": ["CMD-SHELL", "ready"]}
    old = [service("db", Mounts=[mount], Healthcheck=check), service("web", Configs=[{"File": {"Name": "/key.pem"}}])]
    prepared = prepare(tmp_path, PROJECT, compose=True)
    (refusal,) = unasked_adaptations(prepared, old, ())
    for effect in ("db would lose the data in /data", "`start_period`", "web would move", "/key.pem as a secret"):
        assert effect in refusal.what
    for adapt in (False, True):
        assert not [*unasked_adaptations(prepare(tmp_path, {}, compose=True, adapt=adapt), old, ())]

    adapted = [
        service("db", Mounts=[{**mount, "Source": "shop_db-data"}], Healthcheck={**check, "StartPeriod": 1}),
        service("web", {STAYS_WITH: "shop_db-data"}),
    ]
    assert not [*unasked_adaptations(prepared, adapted, ())]
    assert not [*unasked_adaptations(prepared, old, ["shop_db", "shop_web"])]


@pytest.mark.parametrize(("needs", "late"), [("web", {"web": {(80, "tcp")}}), ("", {})])
def test_a_service_keeps_its_port_until_the_stage_of_the_one_that_gets_it(tmp_path, needs, late):
    text = f"""
services:
  migrate: {{image: app, deploy: {{mode: replicated-job}}}}
  web: {{image: app, depends_on: [migrate]}}
  proxy: {{image: proxy, ports: ["80:80"], depends_on: [{needs}]}}
"""
    web, prepared = service("web"), prepare(tmp_path, text)
    web["Spec"]["EndpointSpec"] = {"Ports": [{"PublishedPort": 80}]}
    wanted = [deployment_of(prepared.sources[0], prepared.normal["shop"], SEED)]
    plan = plan_stacks(wanted, Contents([web]), "metalswarm/dev", manager="n1")
    (release,) = plan_releases(prepared, plan, Scope(frozenset(["shop"])), [web], lambda stack: False)
    assert (plan.ports, release.ports) == ({"web": {(80, "tcp")}}, late)
