"""Schedules and `notify` on the workstation: validation, previews, inputs and metrics."""

import pytest
import yaml

from metalswarm.commands.status.prometheus import format_metrics
from metalswarm.commands.status.report import FleetStatus
from metalswarm.compose.translating.translation import translate
from metalswarm.errors import SettingsError
from metalswarm.features.notify.status import NotifyStatus
from metalswarm.features.schedules.status import ClusterJobs, JobStatus
from metalswarm.features.timer_inputs import has_schedules, with_timers
from metalswarm.model.labels import SCHEDULE_LABEL
from metalswarm.settings.secrets.credentials import Credentials, secret_names
from tests.lab.scenario import patched
from tests.unit.compose.test_changes import lines, prepared
from tests.unit.compose.test_prepare import with_docker
from tests.unit.small_fleet import document, small_fleet

URL = "https://chat.example.net/hunter2"
LABELS = {SCHEDULE_LABEL: "0 3 * * *"}
JOB = {"image": "shop:1", "deploy": {"labels": LABELS}}


def shop(**edit):
    return {"shop": {"services": {"report": patched(JOB, edit)}}}


def cluster_with(root, **keys):
    return small_fleet(root, patched(document(), {"clusters": {"blue": keys}}))


def credentials(url=URL):
    return Credentials.from_config({"metalswarm:seed": "QUJD" * 10 + "QUI=", "metalswarm:secret-ops": url}, {})


def hosts_with(fleet, feature):
    return [name for name, host in fleet.hosts.items() if feature in host.features]


@with_docker
def test_the_preview_names_the_schedule_and_no_run(tmp_path):
    first = prepared(tmp_path, shop())
    assert lines(None, first) == ["job shop_report is scheduled for `0 3 * * *` (UTC)"]
    assert lines(first, prepared(tmp_path, shop(image="shop:2"))) == [
        "job shop_report is updated for its next run (image shop:1 to shop:2)"
    ]
    (line,) = lines(first, prepared(tmp_path, shop(deploy={"labels": {SCHEDULE_LABEL: "@hourly"}})))
    assert line.startswith("job shop_report is scheduled for `@hourly`")
    (line,) = lines(prepared(tmp_path, shop(deploy=None)), first)
    assert line.startswith("service shop_report stops, and job shop_report is scheduled")


@with_docker
@pytest.mark.parametrize("deploy", [{"mode": "replicated-job"}, {"update_config": {"order": "start-first"}}])
def test_a_release_deploys_no_task(tmp_path, deploy):
    service = prepared(tmp_path, shop(deploy=deploy, restart="always")).normal["shop"]["services"]["report"]
    idle = {"mode": "replicated", "replicas": 0, "restart_policy": {"condition": "none"}, "labels": LABELS}
    assert (service["deploy"], service["healthcheck"]) == (idle, {"disable": True})


@with_docker
@pytest.mark.parametrize(
    ("edit", "problem"),
    [
        (
            "deploy: {labels: {metalswarm.schedule: 0 25 * * *}}",
            r"shop.yml.* line \d.*0 25 .*hour outside 0 to 23; allowed: a cron",
        ),
        ("deploy: {labels: {metalswarm.timeout: '600'}}", "metalswarm.timeout.* is no duration"),
        ("deploy: {labels: {metalswarm.timeout: 10m, metalswarm.schedule: null}}", "limits only jobs"),
        ("deploy: {replicas: 0}", "replicas = 0: does not switch a schedule off"),
        ("deploy: {replicas: 2}", "replicas = 2: does not fit a scheduled job"),
        ("deploy: {mode: global}", "mode = global: does not fit a scheduled job"),
        ("{deploy: null, labels: [metalswarm.schedule=@daily]}", "the same label under `deploy.labels`"),
    ],
)
def test_bad_jobs_are_refused(tmp_path, edit, problem):
    with pytest.raises(SettingsError, match=problem):
        prepared(tmp_path, shop(**yaml.safe_load(edit)))


def test_a_compose_project_takes_a_scheduled_job_for_no_step_of_its_release():
    services = {"report": {**JOB, "command": ["report"], "restart": "no"}}
    result = translate("shop", {"services": services}, {}, {})
    assert (result.document["services"]["report"]["deploy"], result.notes) == ({"labels": LABELS}, [])
    services["web"] = {"image": "shop:1", "depends_on": {"report": {"condition": "service_completed_successfully"}}}
    assert "waits for its completion" in str(translate("shop", {"services": services}, {}, {}).faults)


@pytest.mark.parametrize(("labels", "expected"), [(LABELS, True), ([f"{SCHEDULE_LABEL}=@daily"], True), (None, False)])
def test_a_schedule_is_found_without_docker(tmp_path, labels, expected):
    stacks = shop(deploy={"labels": labels}, command=SCHEDULE_LABEL)
    assert has_schedules(*prepared(tmp_path, stacks, docker=False).sources) is expected


def test_only_the_managers_of_a_cluster_with_schedules_get_a_timer(tmp_path):
    fleet = cluster_with(tmp_path)
    assert with_timers(fleet, [], credentials()) == fleet
    assert hosts_with(with_timers(fleet, ["blue"], credentials()), "schedules") == ["n1"]


def test_only_members_and_keepers_get_the_url(tmp_path):
    assert hosts_with(cluster_with(tmp_path, notify="ops"), "notify") == ["n1", "n2"]
    fleet = cluster_with(tmp_path, notify={"webhook": "ops", "heartbeat": "pulse"}, backup={"volumes": {"to": ["n3"]}})
    assert hosts_with(fleet, "notify") == ["n1", "n2", "n3"]
    assert {"secret-ops", "secret-pulse"} <= {*secret_names(fleet)}


def test_a_new_url_changes_the_inputs_which_do_not_hold_it(tmp_path):
    fleet = cluster_with(tmp_path, notify="ops")
    first, second = (with_timers(fleet, [], credentials(url)).hosts["n1"].features for url in (URL, f"{URL}/new"))
    assert first != second
    assert "hunter2" not in str(first)


@pytest.mark.parametrize(
    ("notify", "url"),
    [(URL, URL), ({"webhook": URL}, URL), ("ops", "hunter2"), ("ops", "file:///hunter2"), ("ops", "http://a:hunter2")],
)
def test_a_misplaced_or_bad_url_is_refused_and_not_shown(tmp_path, notify, url):
    with pytest.raises(SettingsError, match="URL") as refusal:
        with_timers(cluster_with(tmp_path, notify=notify), [], credentials(url))
    assert "hunter2" not in str(refusal.value)


def test_a_failed_job_fails_the_status_and_its_metric():
    jobs = ClusterJobs("blue", "n1", (JobStatus("shop_report", "@daily", False, 1234, "its run failed", ""),))
    status = FleetStatus({}, features=(jobs, NotifyStatus("blue", "ops")))
    assert not status.good
    assert {
        'metalswarm_job_good{stack="dev",cluster="blue",service="shop_report"} 0',
        'metalswarm_job_last_success_timestamp_seconds{stack="dev",cluster="blue",service="shop_report"} 1234',
        'metalswarm_notify_good{stack="dev",cluster="blue"} 1',
    } <= {*format_metrics(status, "dev").splitlines()}
