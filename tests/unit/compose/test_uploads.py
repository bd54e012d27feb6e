"""An application with uploads and a database: its update settings, and what the preview says about its domain."""

from pathlib import Path
from typing import Any

import pytest

from metalswarm.compose.deployment import deployment_of
from metalswarm.compose.prepare import Prepared
from metalswarm.compose.previews.changes import StacksUpdate
from metalswarm.deployment.changed import with_bindings
from metalswarm.volumes.decisions.plan import find_related
from tests.unit.compose.projects import SEED, prepare, services

pytestmark = pytest.mark.usefixtures("compose_bin")

CLUSTER = {"https": {"email": "ops@shop.test"}}
SHARED = '{labels: {metalswarm.shared: "true"}}'
ADVICE = (
    "If two versions may use volume shop_media at once, as with uploads but not with a database, give it the label "
    '`metalswarm.shared: "true"`'
)
TRIAL = "a trial task of service shop_web {} first, with its volumes and secrets"
APPLICATION = """
services:
  web:
    image: cms:{version}
    environment: {{POSTGRES_PASSWORD: {password}}}
    volumes: [{mounts}]
    depends_on: {{migrate: {{condition: service_completed_successfully}}}}
    healthcheck: {{test: "true"}}
    deploy: {{replicas: {replicas}, labels: {{metalswarm.domain: "cms.example.net:8000"}}}}
  migrate:
    image: cms:{version}
    restart: "no"
    depends_on: [db]
  db:
    image: {database}
    environment: {{{variable}: {password}}}
    volumes: [data:/data]
volumes: {{data: , cache: , media: {media}}}
"""
_USUAL = {"version": 1, "replicas": 1, "media": "", "mounts": "media:/media"}
_DATABASE = {"database": "postgres:17", "variable": "POSTGRES_PASSWORD", "password": "old"}


def application(root: Path, **values: Any) -> Prepared:
    return prepare(root, APPLICATION.format_map(_USUAL | _DATABASE | values), cluster=CLUSTER, compose=True)


@pytest.fixture(scope="module")
def plan(tmp_path_factory: pytest.TempPathFactory, compose_bin: Path) -> dict[str, Any]:
    return application(tmp_path_factory.mktemp("shop"), media=SHARED).plan(SEED)["shop"]


def preview(before: Prepared, after: Prepared) -> list[str]:
    update = StacksUpdate(before.plan(SEED), after.plan(SEED))
    return [line for line in (*update.losses(), *update.additions()) if "shop_migrate" not in line]


@pytest.mark.parametrize(
    ("values", "order", "action", "start_period"),
    [
        ({"media": SHARED}, "start-first", "rollback", "5m0s"),
        ({"media": SHARED, "replicas": 2}, "start-first", "rollback", "5m0s"),
        ({}, None, None, "30m0s"),
        ({"media": SHARED, "mounts": "media:/media, cache:/cache"}, None, None, "30m0s"),
        ({"media": SHARED, "mounts": "media:/media, /srv/files:/files"}, None, None, "30m0s"),
    ],
)
def test_a_bound_service_keeps_safe_updates_if_all_its_data_is_shared(tmp_path, values, order, action, start_period):
    prepared = application(tmp_path, **values)
    stack = deployment_of(prepared.sources[-1], prepared.normal["shop"], SEED)
    web = with_bindings(stack, {"shop_web": ["shop_media"]}).document["services"]["web"]
    update = web["deploy"]["update_config"]
    assert "node.labels.metalswarm.volume.shop_media == here" in web["deploy"]["placement"]["constraints"]
    assert (update.get("order"), update.get("failure_action")) == (order, action)
    assert web["healthcheck"]["start_period"] == start_period
    assert any("stopped only after 30 minutes" in note for note in prepared.notes) == (order is None)


@pytest.mark.parametrize(
    ("values", "line"),
    [
        ({}, f"service shop_web stops, then starts again ({{}}), which interrupts cms.example.net. {ADVICE}"),
        (
            {"replicas": 2},
            "tasks of service shop_web are replaced, 1 at a time ({}); each task stops before its successor starts. "
            + ADVICE,
        ),
        ({"media": SHARED}, "tasks of service shop_web are replaced, 1 at a time ({})"),
        (
            {"mounts": "/srv/files:/files"},
            "service shop_web stops, then starts again ({}), which interrupts cms.example.net",
        ),
    ],
)
def test_the_preview_names_the_interrupted_domain_and_the_label_if_it_helps(tmp_path, values, line):
    shown = preview(application(tmp_path, **values), application(tmp_path, **values, version=2))
    trials = [TRIAL.format("runs")] if values.get("media") == SHARED else []
    assert shown == [*trials, line.format("image cms:1 to cms:2")]


@pytest.mark.parametrize(
    ("before", "after", "update", "trials"),
    [
        ({}, {}, {}, []),
        ({}, {"deploy.replicas": "3"}, {}, []),
        ({}, {"deploy.labels": "new"}, {}, []),
        ({"deploy.replicas": "0"}, {"image": "cms:2"}, {}, []),
        ({"networks": ["shop_default"]}, {"image": "cms:2"}, {}, []),
        ({}, {"environment.BIND": "new"}, {}, [TRIAL.format("runs")]),
        (
            {},
            {"image": "cms:2", "deploy.labels": "new"},
            {},
            [TRIAL.format("runs") + ", and gets all requests if the port in the labels changes"],
        ),
        ({}, {"deploy.resources": "new"}, {}, [TRIAL.format("may run")]),
        ({}, {}, {"drifted": ("shop_web",)}, [TRIAL.format("may run")]),
        ({"deploy.replicas": "0"}, {}, {"drifted": ("shop_web",)}, [TRIAL.format("may run")]),
        ({"networks": ["shop_default"]}, {}, {"unfinished": {"shop": {}}}, [TRIAL.format("may run")]),
        ({}, {"deploy.update_config.order": "stop-first"}, {"unfinished": {"shop": {}}}, []),
        ({}, {}, {"unfinished": {"shop": {}, "gone": {}}}, [TRIAL.format("may run")]),
    ],
)
def test_the_preview_names_a_trial_if_the_container_of_a_routed_service_can_change(plan, before, after, update, trials):
    def edited(settings: dict[str, Any]) -> dict[str, Any]:
        return {"shop": plan | {"services": {"shop_web": plan["services"]["shop_web"] | settings}}}

    lines = StacksUpdate(edited(before), edited(after), **update).additions()
    assert [line for line in lines if "trial" in line] == trials


def test_a_service_that_only_a_failed_release_has_created_may_get_a_trial(plan):
    last, now = {"shop": plan | {"services": {}}}, {"shop": plan}
    assert not [line for line in StacksUpdate(last, now).additions() if "trial" in line]
    lines = StacksUpdate(last, now, unfinished={"shop": {}}).additions()
    assert any(line.startswith(TRIAL.format("may run")) for line in lines)


def test_the_label_itself_replaces_the_tasks_without_an_interruption(tmp_path):
    trial, line = preview(application(tmp_path), application(tmp_path, media=SHARED))
    assert trial == TRIAL.format("runs")
    assert line.startswith("tasks of service shop_web are replaced, 1 at a time")
    assert (
        "shop_web" in StacksUpdate(*(application(tmp_path, media=media).plan(SEED) for media in ("", SHARED))).restarted
    )


def test_a_restart_of_the_database_names_the_domains_that_need_it(tmp_path):
    assert preview(application(tmp_path), application(tmp_path, database="postgres:18")) == [
        "service shop_db stops, then starts again (image postgres:17 to postgres:18), which may interrupt "
        "cms.example.net"
    ]


def test_uploads_and_database_prefer_one_host_but_the_members_of_a_cluster_do_not(tmp_path):
    normal = application(tmp_path).normal["shop"]
    assert find_related({"shop": normal})["shop_media"] == {"shop_data", "shop_media"}
    database = services(application(tmp_path))["db"]
    standby = {**database, "volumes": [{**database["volumes"][0], "source": "cache"}]}
    replicated = {**normal, "services": {**normal["services"], "standby": standby}}
    assert find_related({"shop": replicated}) == {"shop_media": {"shop_media"}}
