"""The program that posts faults, with a real receiver."""

import json
import subprocess
import time
from dataclasses import asdict
from datetime import UTC, datetime
from pathlib import Path

import pytest

from metalswarm.cluster.rollout_state.disrupt import DRAINED_NOTE
from metalswarm.commands.status.stacks import compare_stacks
from metalswarm.consul.spec import CERTIFICATE
from metalswarm.docker.config import TLS_DIRECTORY
from metalswarm.features.notify import certificates, tick
from metalswarm.features.notify.certificates import FILES
from metalswarm.features.notify.plan import PROGRAM
from metalswarm.features.notify.tick import MEMORY, SETTINGS, Settings, Tick
from metalswarm.features.notify.webhook import post
from metalswarm.model.constraints import with_volumes
from metalswarm.model.labels import NAMESPACE, VOLUME_LABEL
from metalswarm.model.volume import Binding
from metalswarm.pki.renewal import ALERT_DAYS
from metalswarm.settings.codec import encode
from metalswarm.swarm.supervision.advice import SwarmServices
from metalswarm.volumes.backups.backup_paths import STATE
from tests.unit.features.timer_world import world as world
from tests.webhook import Webhook


@pytest.fixture
def webhook():
    with Webhook() as webhook:
        yield webhook


@pytest.fixture
def watch(world, webhook, monkeypatch):
    """Return a function that lets time pass, and returns the new messages."""
    settings = Settings("blue", "n1", True, webhook.url, webhook.url)
    world.write(SETTINGS, json.dumps(asdict(settings)))
    for name in ("MEMORY", "SPARE_MEMORY", "DRAINED_NOTE", "CERTIFICATE_FAULTS", "BACKUP_STATE"):
        monkeypatch.setattr(tick, name, f"{world.root}{getattr(tick, name)}")
    monkeypatch.setattr(certificates, "FILES", {name: f"{world.root}{path}" for name, path in FILES.items()})

    def watch(seconds=120):
        before = len(webhook.lines)
        for _ in range(seconds // 20):
            Tick(settings, world.engine, world.now).run()
            world.now += 20
        return webhook.lines[before:]

    return watch


def set_node(world, state, availability="active"):
    world.nodes["n2"] |= {"Status": {"State": state}, "Spec": {"Availability": availability}}


def strand_task(world):
    world.end_task("shutdown")
    world.add_task("db", "pending", "", "no suitable node")


def test_the_installed_program_reports_a_missed_job_and_never_prints_the_url(world, webhook, watch):
    world.deploy("report", "0 3 * * *")
    webhook.status = 500
    output = world.run_installed(PROGRAM)
    assert "HTTP status 500" in output
    webhook.status = 200
    output += world.run_installed(PROGRAM)
    (line,) = webhook.lines
    assert line.startswith("blue: job report: its run of 2026-01-01 03:00 UTC was missed")
    assert Webhook.TOKEN not in output + json.dumps(world.configs)


def test_an_outage_gives_one_message_and_its_end_another_also_with_a_new_leader(world, watch):
    set_node(world, "down")
    assert watch() == ["blue: node n2 is down (since 2026-01-01 00:00 UTC)"]
    world.write(MEMORY, "")
    set_node(world, "unknown")
    assert not watch()
    set_node(world, "ready")
    assert watch() == ["blue: resolved at 2026-01-01 00:04 UTC: node n2 is down"]


def test_only_the_leader_posts_and_beats(world, webhook, watch):
    assert not watch()
    assert webhook.heartbeats == 2
    world.leads = False
    set_node(world, "down")
    assert not watch()
    assert webhook.heartbeats == 2


def test_short_interruptions_and_short_recoveries_are_silent(world, watch):
    for lasting, brief in (("ready", "down"), ("down", "ready")):
        set_node(world, lasting)
        watch()
        set_node(world, brief)
        assert not watch(20)
        set_node(world, lasting)
        assert not watch()


@pytest.mark.parametrize(("availability", "subjects"), [("drain", []), ("active", ["node n2", "service db"])])
def test_a_reboot_is_silent_only_after_a_drain(world, watch, availability, subjects):
    world.deploy("db", replicas=1)
    set_node(world, "down", availability)
    strand_task(world)
    assert [line.partition(" is down")[0].removeprefix("blue: ") for line in watch()] == subjects
    set_node(world, "down", "drain")
    assert not watch(), "a drain does not end an outage"


@pytest.mark.parametrize(
    ("binding", "messages"),
    [(Binding("n2", "n2", stopped=("db",)), 0), (Binding("n2", "reinstalled"), 0), (Binding("n2", "n2"), 1)],
)
def test_a_service_may_wait_for_a_move_or_a_reinstall(world, watch, binding, messages):
    world.deploy("db", replicas=1, Placement={"Constraints": [*with_volumes((), ["data"])]})
    world.labels[f"{VOLUME_LABEL}data"] = json.dumps(encode(binding))
    strand_task(world)
    assert len(watch()) == messages


def after_an_hour(world, watch):
    """Return the messages of the first hour's end, and check that none came earlier."""
    assert not watch()
    world.now += 3300
    assert not watch()
    return watch()


def test_a_database_that_a_killed_move_has_left_stopped_is_reported_once_and_so_is_its_start(world, watch):
    world.deploy("db", replicas=1, Placement={"Constraints": [*with_volumes((), ["data"])]})
    world.labels[f"{VOLUME_LABEL}data"] = json.dumps(encode(Binding("n2", "n2", stopped=("db",))))
    strand_task(world)
    assert after_an_hour(world, watch) == [
        "blue: service db has been stopped, waiting for its volume, for over an hour (since 2026-01-01 00:00 UTC). "
        "`metalswarm status` shows what to do"
    ]
    world.now += 86400
    assert not watch()
    world.add_task("db")
    (line,) = watch(160)
    assert "resolved" in line


def test_a_node_that_stays_drained_and_down_is_reported_with_its_service(world, watch):
    world.deploy("db", replicas=1)
    set_node(world, "down", "drain")
    strand_task(world)
    node, service = after_an_hour(world, watch)
    assert "node n2 has been out of service for over an hour" in node
    assert "service db has been stopped, waiting for a drained node," in service


def test_a_migration_that_never_ends_is_reported(world, watch):
    world.deploy("migrate", replicas=1, ContainerSpec={"Labels": {"metalswarm.job": "1"}})
    (line,) = after_an_hour(world, watch)
    assert "job migrate has been unfinished for over an hour" in line


def test_a_server_that_has_used_up_its_restarts_with_exit_code_0_is_down(world, watch):
    world.deploy("web", replicas=1, RestartPolicy={"Condition": "any", "MaxAttempts": 3})
    world.end_task()
    (line,) = watch()
    assert "service web: has ended with exit code 0, and has no restarts left" in line


def test_a_replica_that_is_always_rejected_is_reported_while_another_serves(world, watch):
    world.deploy("web", replicas=2)
    for _ in range(4):
        world.now += 5
        world.add_task("web", "rejected", error="invalid mount config", wanted="shutdown")
        world.tasks[-1]["Slot"] = 2
    (line,) = watch()
    assert "service web keeps restarting: invalid mount config" in line


def test_a_service_without_replicas_is_no_outage(world, watch):
    world.deploy("db")
    world.services["db"]["Spec"]["Labels"]["metalswarm.min-replicas"] = "1"
    world.services["db"]["UpdateStatus"] = {"State": "rollback_completed"}
    assert not watch(700)


def test_a_global_service_that_has_done_its_work_does_not_miss_its_node(world, watch):
    world.deploy("setup", replicas=1, RestartPolicy={"Condition": "none"}, Placement={"Constraints": ["node.id==n2"]})
    world.services["setup"]["Spec"]["Mode"] = {"Global": {}}
    world.end_task()
    set_node(world, "down")
    (line,) = watch()
    assert "node n2 is down" in line


def test_the_trial_of_a_release_is_no_outage(world, watch):
    world.deploy("web-trial", replicas=1)
    world.services["web-trial"]["Spec"]["Labels"]["metalswarm.trial"] = "web"
    world.end_task("failed", "task: non-zero exit (1)")
    assert not watch()


NOT_RENEWED = {"domain": "shop.example.net", "state": "was not renewed", "error": "", "words": ""}
NOT_FOUND = 'starting container failed: exec: "redis-server --requirepass correct-horse": executable file not found'
NO_NODE = "no suitable node (scheduling constraints not satisfied on 2 nodes; insufficient resources on 1 node)"


@pytest.mark.parametrize(
    ("error", "posted"),
    [
        (NOT_FOUND, "executable file not found"),
        ("No such image: correct-horse.test/shop:1", "No such image"),
        ("a new error about correct-horse", "an error that is not posted, because it may have a secret"),
        (NO_NODE, NO_NODE),
    ],
)
def test_the_webhook_gets_only_the_kind_of_a_task_error(world, watch, error, posted):
    world.deploy("cache", replicas=1)
    world.end_task("failed", error)
    assert watch() == [f"blue: service cache is down: {posted} (since 2026-01-01 00:00 UTC)"]


def test_a_failed_scheduled_job_names_the_command_for_its_output_and_no_secret(world, watch):
    world.deploy("report", "0 3 * * *", replicas=1)
    world.end_task("failed", NOT_FOUND)
    for _ in range(2):
        job = world.job
        world.engine.write_record(job.record_name, job.config, asdict(job.decide(world.now).record))
    (line,) = watch()
    assert "failed on n2: executable file not found (since " in line
    assert line.endswith("UTC). `metalswarm logs report` shows its output")


def test_a_slow_start_is_silent_for_ten_minutes(world, watch):
    world.deploy("db", replicas=1)
    world.tasks[0]["Status"]["State"] = "preparing"
    assert not watch(600)
    assert "service db is down" in watch()[0]


def test_a_service_that_keeps_crashing_gives_one_message(world, webhook, watch):
    world.deploy("web", replicas=1)
    for _ in range(6):
        watch(60)
        world.end_task("failed", "task: non-zero exit (1)")
        world.add_task("web")
    (line,) = webhook.lines
    assert "service web keeps restarting: task: non-zero exit (1)" in line
    (line,) = watch(300)
    assert "resolved" in line


@pytest.mark.parametrize("seconds", [20, 240, 3600])
def test_the_crashes_that_fail_status_are_posted_however_slow_they_are(world, webhook, watch, seconds):
    world.deploy("web", replicas=1)
    world.services["web"]["Spec"]["Labels"][NAMESPACE] = "shop"

    def status_fails():
        swarm = world.engine.snapshot()
        seen, now = SwarmServices(swarm.services, swarm.tasks, swarm.nodes), datetime.fromtimestamp(world.now, UTC)
        (stack,) = compare_stacks("blue", ["shop"], seen, {}, now)
        return any(fault.code == "crash-loop" for fault in stack.faults())

    for crashes in range(1, 7):
        world.now += seconds - 20
        world.end_task("failed", "task: non-zero exit (1) after --password correct-horse")
        world.add_task("web")
        watch(20)
        assert status_fails() == (crashes >= 3)
        assert crashes >= 3 or not webhook.lines
    (line,) = webhook.lines
    assert line.startswith("blue: service web keeps restarting: task: non-zero exit (1) (since ")
    world.now += 2 * seconds
    assert not status_fails()
    (line,) = watch()
    assert "resolved" in line


def test_tasks_that_are_rejected_again_and_again_are_no_slow_start(world, watch):
    world.deploy("web", replicas=1)
    for _ in range(3):
        world.end_task("rejected", "No such image: shop:2")
        world.now += 5
        world.add_task("web", "preparing")
    (line,) = watch()
    assert line.startswith("blue: service web is down: No such image (since ")


def test_a_node_that_was_joined_by_hand_is_named_with_its_domain(world, watch):
    set_node(world, "down")
    world.nodes["n2"]["Description"] = {"Hostname": "db.example.net"}
    assert watch() == ["blue: node db.example.net is down (since 2026-01-01 00:00 UTC)"]


@pytest.mark.parametrize(("policy", "messages"), [({"Condition": "on-failure"}, 0), ({"Delay": 10**12}, 0), ({}, 1)])
def test_a_service_that_is_meant_to_end_is_not_down(world, watch, policy, messages):
    world.deploy("once", replicas=1, RestartPolicy=policy)
    world.end_task()
    assert len(watch()) == messages


@pytest.mark.parametrize("is_ours", [True, False], ids=["ours", "in Swarm's job mode"])
def test_a_failed_migration_is_over_when_a_later_one_completes(world, watch, is_ours):
    world.deploy("migrate", replicas=1)
    world.tasks.clear()
    service = world.services["migrate"]
    for index, state, words in ((1, "failed", "blue: job migrate has failed"), (2, "complete", "resolved")):
        if is_ours:
            service["Spec"]["TaskTemplate"] = {
                "ContainerSpec": {"Labels": {"metalswarm.job": "true"}},
                "ForceUpdate": index,
            }
        else:
            service["Spec"]["Mode"], service["JobStatus"] = {"ReplicatedJob": {}}, {"LastExecution": world.stamp}
        world.add_task("migrate", state)
        (line,) = watch()
        assert words in line
        assert ("`metalswarm logs migrate` shows its output" in line) == (state == "failed")


@pytest.mark.parametrize(
    ("path", "text", "leads", "message"),
    [
        ("docker/volumes/data/.backup/error", "No space left on device\n", False, "volume data on n1 failed: No space"),
        (f"{STATE}/check.error", "failed: wrong password", False, "backup repository on n1 failed: wrong password"),
        (tick.CERTIFICATE_FAULTS, json.dumps(NOT_RENEWED), True, ": was not renewed"),
    ],
)
def test_failed_backups_and_renewals(world, watch, path, text, leads, message):
    world.leads = leads
    for content in (text, "\n"):
        world.write(path, content)
        (line,) = watch()
        assert message in line
        assert ("resolved" in line) == (content != text)


@pytest.mark.parametrize("status", [302, 429, 500])
def test_a_webhook_that_is_down_gets_the_messages_later_and_stops_the_heartbeat(world, webhook, watch, status):
    webhook.status = status
    for state in ("down", "ready"):
        set_node(world, state)
        watch()
    assert webhook.heartbeats == 1
    webhook.status = 200
    assert ["resolved" in line for line in watch()] == [False, True]
    assert webhook.heartbeats > 1


def test_a_manager_reports_a_lost_quorum_unless_it_is_drained(world, webhook, watch):
    watch(20)
    world.failing, note = "GET /nodes", world.write(DRAINED_NOTE, "{}")
    assert not watch()
    note.unlink()
    (line,) = watch()
    assert "manager n1 reaches no leader" in line
    assert webhook.heartbeats == 1


@pytest.mark.parametrize(("managers", "messages"), [(1, 1), (3, 0)])
def test_a_stopped_engine_is_reported_by_its_own_host_only_without_other_managers(world, watch, managers, messages):
    world.nodes = dict([*world.nodes.items()][:managers])
    watch(20)
    world.write("stopped", "")
    assert len(watch()) == messages


def test_a_host_with_a_full_disk_reports_its_fault_once(world, watch):
    watch(20)
    draft = Path(f"{tick.MEMORY}.new")
    draft.symlink_to("/dev/full")
    error = world.write("docker/volumes/data/.backup/error", "No space left on device")
    (line,) = watch()
    assert "No space left" in line
    draft.unlink()
    assert not watch()
    error.unlink()
    (line,) = watch()
    assert "resolved" in line


def test_one_request_suits_slack_and_ntfy(world, webhook):
    """Slack takes JSON with `text`, in which `&`, `<` and `>` are escaped. `test_ntfy.py` has a real ntfy."""
    post(webhook.url.replace("//", "//ops:p%40ss@"), ["<!channel> & {{more}}"])
    (request,) = webhook.posts
    assert request.body == {"text": "&lt;!channel&gt; &amp; {{more}}", "message": "<!channel> & {{more}}"}
    assert request.headers["Content-Type"] == "application/json"
    assert (request.headers["X-Template"], request.headers["X-Message"]) == ("yes", "{{.message}}")
    assert request.headers["Authorization"] == "Basic b3BzOnBAc3M="


@pytest.mark.parametrize(("service", "path"), [("Docker Engine", f"{TLS_DIRECTORY}/cert.pem"), ("Consul", CERTIFICATE)])
def test_a_certificate_is_reported_as_soon_as_an_update_renews_it(world, watch, service, path):
    def issue(days):
        request = "openssl req -x509 -newkey ed25519 -nodes -keyout /dev/null -subj /CN=n1 -days"
        world.write(path, subprocess.check_output([*request.split(), str(days)], text=True, stderr=subprocess.DEVNULL))

    issue(ALERT_DAYS + 1)
    world.now, world.leads = int(time.time()), False
    assert not watch()
    world.now += 86400
    (line,) = watch()
    assert f"the certificate of {service} on n1 expires on" in line
    assert "`pulumi up` renews it" in line
    world.now += ALERT_DAYS * 86400
    (line,) = watch()
    assert "has expired" in line
    issue(365)
    assert ["resolved" in line for line in watch()] == [True, True]
