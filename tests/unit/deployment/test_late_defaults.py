"""The defaults that came after release 0.5: who gets them, and that they restart no service by themselves."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from metalswarm.compose.deployment import deployment_of
from metalswarm.compose.prepare import Prepared
from metalswarm.compose.services.late_defaults import GRACE, MONITOR, SHORT_DELAY, START_INTERVAL, value_at
from metalswarm.deployment.late_defaults import with_late_defaults
from tests.unit.compose.projects import SEED, prepare, services
from tests.unit.compose.test_uploads import CLUSTER, application

pytestmark = pytest.mark.usefixtures("compose_bin")

FILE = """
x-check: &check {test: "true", start_period: 30s}
x-routed: &routed {replicas: 2, labels: {traefik.enable: "true"}}
services:
  site: {image: "app:2", healthcheck: *check, deploy: *routed}
  unchecked: {image: "app:2", deploy: *routed}
  internal: {image: "app:2", healthcheck: *check, deploy: {replicas: 2}}
  db: {image: "db:1", healthcheck: *check, volumes: ["data:/data"]}
  job: {image: "app:2", deploy: {mode: replicated-job}}
  own:
    image: "app:2"
    stop_grace_period: 1s
    healthcheck: {<<: *check, start_interval: 4s}
    deploy: {<<: *routed, update_config: {delay: 10s, monitor: 20s}}
volumes: {data: }
"""
AS_BEFORE, ALL = (None, None, None, "10s"), ("30s", "1s", "10s", "2s")


@pytest.fixture(scope="module")
def prepared(tmp_path_factory: pytest.TempPathFactory) -> Prepared:
    return prepare(tmp_path_factory.mktemp("project"), FILE, cluster={"safe_updates": True})


def deployed(prepared: Prepared, running=(), engines=("28.2.2",), restarts=()) -> dict[str, tuple[Any, ...]]:
    """Return grace period, start interval, monitor and delay of each service."""
    nodes = [{"Description": {"Engine": {"EngineVersion": version}}} for version in engines]
    stack = deployment_of(prepared.sources[-1], prepared.normal["shop"], SEED)
    (stack,) = with_late_defaults([stack], prepared.late_defaults, running, nodes, restarts)
    keys = [default.key for default in (GRACE, START_INTERVAL, MONITOR, SHORT_DELAY)]
    return {name: tuple(value_at(own, key) for key in keys) for name, own in stack.document["services"].items()}


def site(image: str, container: dict[str, Any] | None = None, **spec: Any) -> dict[str, Any]:
    template = {"ContainerSpec": {"Image": f"{image}@sha256:0", **(container or {})}}
    return {"Spec": {"Name": "shop_site", "TaskTemplate": template, **spec}}


def test_a_new_service_gets_the_defaults_that_suit_it(prepared: Prepared) -> None:
    assert deployed(prepared) == {
        "site": ALL,
        "unchecked": ("30s", None, "10s", "10s"),
        "internal": (None, "1s", "10s", "10s"),
        "db": (None, None, "10s", "2s"),
        "job": (None, None, None, None),
        "own": ("1s", "4s", "20s", "10s"),
    }


def test_without_safe_updates_the_pace_stays_that_of_swarm(tmp_path: Path) -> None:
    assert deployed(prepare(tmp_path, FILE))["site"] == ("30s", "1s", None, None)


def test_one_old_engine_keeps_the_start_interval_away(prepared: Prepared) -> None:
    assert deployed(prepared, engines=("28.2.2", "20.10.24+dfsg1"))["site"] == ("30s", None, "10s", "2s")


def test_a_running_service_gets_them_only_with_new_tasks(prepared: Prepared) -> None:
    assert deployed(prepared, [site("app:2")])["site"] == AS_BEFORE
    assert deployed(prepared, [site("app:1")])["site"] == ALL
    assert deployed(prepared, [site("app:2")], restarts=["shop_site"])["site"] == ALL


def test_an_unchanged_service_keeps_them_even_if_an_old_engine_has_joined(prepared: Prepared) -> None:
    container = {"StopGracePeriod": 30 * 10**9, "Healthcheck": {"StartInterval": 10**9}}
    running = site("app:2", container, UpdateConfig={"Monitor": 10 * 10**9, "Delay": 2 * 10**9})
    assert deployed(prepared, [running], engines=("24.0.9",))["site"] == ALL


def test_a_migration_that_must_not_restart_has_one_attempt(tmp_path: Path) -> None:
    prepared = application(tmp_path)
    assert services(prepared)["migrate"]["deploy"]["restart_policy"] == {"condition": "none"}


def test_a_job_that_starts_together_with_its_database_keeps_its_retries(tmp_path: Path) -> None:
    text = "services: {db: {image: db}, seed: {image: app, restart: 'no', depends_on: [db]}}"
    seed = services(prepare(tmp_path, text, cluster=CLUSTER, compose=True))["seed"]
    assert seed["deploy"]["restart_policy"]["max_attempts"] == 10
