"""The defaults of services: who gets them, and that an engine's version restarts no service."""

import copy
from pathlib import Path
from typing import Any

import pytest

from metalswarm.compose.deployment import deployment_of
from metalswarm.compose.prepare import Prepared
from metalswarm.compose.previews.changes import ALL_DEFAULTS, StacksUpdate
from metalswarm.deployment.documents import Documents
from metalswarm.model.node import Node
from metalswarm.model.service import Service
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
ALL, WITHOUT_INTERVAL = ("30s", "1s", "10s", "2s"), ("30s", None, "10s", "2s")


@pytest.fixture(scope="module")
def prepared(tmp_path_factory: pytest.TempPathFactory) -> Prepared:
    return prepare(tmp_path_factory.mktemp("project"), FILE)


def deployed(prepared: Prepared, running=(), engines=("28.2.2",), restarts=()) -> dict[str, tuple[Any, ...]]:
    """Return grace period, start interval, monitor and delay of each service."""
    nodes = [Node.of({"Description": {"Engine": {"EngineVersion": version}}}) for version in engines]
    stack = deployment_of(prepared.sources[-1], prepared.written["shop"], SEED)
    stack = Documents(prepared.sources, [stack], running, nodes, restarts, SEED).complete("shop", {})
    return {name: durations(own) for name, own in stack.document["services"].items()}


def durations(service: dict[str, Any]) -> tuple[Any, ...]:
    update, check = service.get("deploy", {}).get("update_config", {}), service.get("healthcheck", {})
    return service.get("stop_grace_period"), check.get("start_interval"), update.get("monitor"), update.get("delay")


def site(**check: int) -> Service:
    return Service("1", {"Name": "shop_site", "TaskTemplate": {"ContainerSpec": {"Healthcheck": check}}})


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
    assert deployed(prepare(tmp_path, FILE, cluster={"safe_updates": False}))["site"] == ("30s", "1s", None, None)


def test_one_old_engine_keeps_the_start_interval_away(prepared: Prepared) -> None:
    found = deployed(prepared, engines=("28.2.2", "20.10.24+dfsg1"))
    assert (found["site"], found["own"][1]) == (WITHOUT_INTERVAL, None)


def test_after_an_upgrade_of_the_engines_a_service_gets_the_start_interval_with_its_next_tasks(prepared) -> None:
    assert deployed(prepared, [site()])["site"] == WITHOUT_INTERVAL
    assert deployed(prepared, [site()], restarts=["shop_site"])["site"] == ALL


def test_an_unchanged_service_keeps_it_even_if_an_old_engine_has_joined(prepared: Prepared) -> None:
    assert deployed(prepared, [site(StartInterval=10**9)], engines=("24.0.9",))["site"] == ALL


def test_the_preview_names_the_restart_of_a_service_that_was_deployed_without_the_defaults(prepared) -> None:
    now = prepared.plan(SEED)
    last = copy.deepcopy(now)
    last["shop"]["digest"] = "of an earlier release"
    del last["shop"]["services"]["shop_site"]["stop_grace_period"]
    assert (
        "tasks of service shop_site are replaced, 1 at a time (stop_grace_period)"
        in StacksUpdate(last, now).additions()
    )


def test_the_preview_promises_no_restart_for_defaults_that_release_06_has_not_recorded(prepared) -> None:
    now = prepared.plan(SEED)
    last = copy.deepcopy(now)
    last["shop"]["digest"] = "of release 0.6"
    del last["shop"][ALL_DEFAULTS]
    for name in ("shop_site", "shop_unchecked"):
        del last["shop"]["services"][name]["stop_grace_period"]
    last["shop"]["services"]["shop_unchecked"]["image"] = "app:1"
    unsure, sure = (line for line in StacksUpdate(last, now).additions() if "are replaced" in line)
    assert unsure.endswith("(stop_grace_period); its tasks stay if they already have these defaults")
    assert (bool(unsure.will), bool(unsure.may)) == (False, True)
    assert sure.will
    assert "defaults" not in sure


@pytest.mark.parametrize(("written", "period"), [("", "30m0s"), (", start_period: 5m", "5m0s")])
def test_the_volume_of_an_image_gives_the_defaults_of_a_volume_in_the_file(tmp_path: Path, written, period) -> None:
    text = f"""
services:
  bare: {{image: db, healthcheck: &check {{test: ok{written}}}}}
  mounting: {{image: db, healthcheck: *check, volumes: ["data:/data"]}}
volumes: {{data: }}
"""
    prepared = prepare(tmp_path, text)
    stack = deployment_of(prepared.sources[-1], prepared.written["shop"], SEED)
    nodes = [Node.of({"Description": {"Engine": {"EngineVersion": "29.8.1"}}})]
    documents = Documents(prepared.sources, [stack], (), nodes, (), SEED)
    bare, mounting = (
        documents.complete("shop", {"shop_bare": {"/data": "shop_bare-data"}}).document["services"].values()
    )
    assert bare["healthcheck"] == mounting["healthcheck"] == {"test": ["CMD-SHELL", "ok"], "start_period": period}
    assert bare["deploy"]["update_config"] == mounting["deploy"]["update_config"] == {"delay": "2s", "monitor": "10s"}


def test_a_migration_that_must_not_restart_has_one_attempt(tmp_path: Path) -> None:
    prepared = application(tmp_path)
    assert services(prepared)["migrate"]["deploy"]["restart_policy"] == {"condition": "none"}


def test_a_job_that_starts_together_with_its_database_keeps_its_retries(tmp_path: Path) -> None:
    text = "services: {db: {image: db}, seed: {image: app, restart: 'no', depends_on: [db]}}"
    seed = services(prepare(tmp_path, text, cluster=CLUSTER, compose=True))["seed"]
    assert seed["deploy"]["restart_policy"]["max_attempts"] == 10


def test_log_options_that_the_default_driver_lacks_are_refused(tmp_path: Path) -> None:
    def logging(keys: str) -> str:
        return f"services: {{web: {{image: app, logging: {{{keys}}}}}}}"

    (refusal,) = prepare(tmp_path, logging("options: {tag: shop, max-size: 1m}")).harms
    assert "has tag, which the default log driver `local` refuses" in refusal
    for keys in ("options: {max-size: 1m, mode: non-blocking}", "driver: json-file, options: {tag: shop}"):
        prepared = prepare(tmp_path, logging(keys))
        assert services(prepared)["web"]["logging"]["options"]
        assert not prepared.harms
