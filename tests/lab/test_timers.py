"""Scheduled jobs and notifications on three managers. Each test continues from the one before."""

import json
import re

import pytest

from tests.lab.labs import small_lab
from tests.lab.running_up import RunningUp
from tests.lab.stack import LabStack
from tests.waiting import wait_for
from tests.webhook import Webhook

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = (
    "metalswarm/features/schedules",
    "metalswarm/features/notify",
    "metalswarm/features/timers",
    "metalswarm/host/installation.py",
    "metalswarm/host/python_program.py",
    "metalswarm/model",
)

HOSTS, DATA = ("n1", "n2", "n3"), "/var/lib/docker/volumes/shop_data/_data"
# Files in the volume keep a run of `report` from ending, and let one of `yearly` pass.
SHOP = """
services:
  db:
    image: busybox:1.37
    command: sleep 1d
    stop_grace_period: 1s
    volumes: [db:/data]
    deploy: {placement: {constraints: [node.labels.tier == data]}}
  report:
    image: busybox:1.37
    command: sh -c 'echo start $$(date +%H%M) >>/data/runs; while [ -e /data/hold ]; do sleep 1; done;
      echo end >>/data/runs'
    volumes: [data:/data]
    deploy:
      labels: {metalswarm.schedule: "* * * * *"}
      placement: {constraints: [node.labels.tier == data]}
  yearly:
    image: busybox:1.37
    command: sh -c 'echo version ${V} | tee -a /data/yearly; [ -e /data/pass ] || exit 3'
    volumes: [data:/data]
    deploy: {labels: {metalswarm.schedule: "CRON_TZ=Europe/Berlin 17 3 29 2 *"}}
volumes: {data: {}, db: {}}
"""


@pytest.fixture(scope="module")
def lab():
    with small_lab() as lab:
        yield lab


@pytest.fixture(scope="module")
def webhook(lab):
    with Webhook(str(lab.spec.mirror_address)) as webhook:
        yield webhook


@pytest.fixture(scope="module")
def stack(pulumi_bin, lab, webhook):
    stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
    (stack.project.folder / "shop.yml").write_text(SHOP)
    stack.project.environment |= {"METALSWARM_SECRET_OPS": webhook.url, "METALSWARM_SECRET_PULSE": webhook.url}
    pool = {"cluster": "blue", "generation": 1, "on_destroy": "off"}
    stack.fleet["pools"] = {
        "core": {**pool, "hosts": ["n1", "n2"]},
        "data": {**pool, "hosts": ["n3"], "labels": {"tier": "data"}},
    }
    stack.fleet["clusters"]["blue"] |= {
        "managers": [*HOSTS],
        "manager": {"driver": "none"},
        "notify": {"webhook": "ops", "heartbeat": "pulse"},
        "stacks": {"shop": {"files": "shop.yml", "environment": {"V": "1"}}},
    }
    stack.up().expect()
    return stack


def written(stack, file="runs"):
    return stack.ssh("n3", f"cat {DATA}/{file} 2>/dev/null || true").splitlines()


def await_start(stack):
    def starts():
        return sum(line != "end" for line in written(stack))

    before = starts()
    wait_for("another run starts", lambda: starts() > before, seconds=180, interval=2)


def finish(running):
    assert running.interrupt(seconds=300, times=0) == 0, "".join(running.output)


def status(stack, *flags):
    return stack.metalswarm("status", "--stack", "dev", *flags)


def await_leader(stack, among):
    """Return the answer that ended the wait, because the next request may fail during an election."""
    leaders = set()

    def is_elected():
        nodes = stack.ssh("n1", "timeout 10 docker node ls --format '{{.Hostname}} {{.ManagerStatus}}'", check=False)
        leaders.update(host for host in among if f"{host} Leader" in nodes)
        return bool(leaders)

    wait_for(f"one of {among} leads", is_elected, seconds=120, interval=1)
    return leaders.pop()


def leader_without_data(stack):
    if (leader := await_leader(stack, HOSTS)) != "n3":
        return leader
    stack.ssh("n3", "systemctl kill --kill-whom=main -s STOP docker")
    try:
        return await_leader(stack, ("n1", "n2"))
    finally:
        stack.ssh("n3", "systemctl kill --kill-whom=main -s CONT docker")


def test_a_run_is_no_drift(stack, webhook):
    stack.ssh("n3", f"touch {DATA}/hold")
    wait_for("a run is active", lambda: written(stack)[-1:] not in ([], ["end"]), seconds=120, interval=2)
    answer = status(stack)
    assert answer.returncode == 0, answer.stdout
    assert re.search("job shop_report .* is running", answer.stdout)
    assert set(stack.preview("--refresh").expect().changes) == {"same"}
    assert webhook.heartbeats
    assert not written(stack, "yearly")


def test_a_failed_run_is_a_fault_until_one_succeeds_and_a_webhook_that_is_down_hears_it_later(stack, webhook):
    webhook.status = 503
    stack.ssh("n1", "docker service scale --detach shop_yearly=1")
    wait_for("the webhook has refused a message twice", lambda: webhook.refused > 1, seconds=90)
    answer = status(stack)
    assert "HTTP status 503" in " ".join(answer.stdout.split()), answer.stdout
    webhook.status = 200
    webhook.await_line("blue: job shop_yearly", "failed on n3", "non-zero exit (3)")
    assert "version 1" in stack.metalswarm("logs", "--stack", "dev", "shop_yearly").stdout
    stack.ssh("n3", f"touch {DATA}/pass; docker service scale --detach shop_yearly=1")
    webhook.await_line("resolved", "job shop_yearly")


def test_a_long_run_is_not_overlapped_and_a_release_waits_for_it(stack, webhook):
    stack.fleet["clusters"]["blue"]["stacks"]["shop"]["environment"] = {"V": "2"}
    running = RunningUp(stack)
    running.until("still running: shop_report", seconds=180)
    webhook.await_line("job shop_report", "was missed: the previous run had not ended on n3")
    stack.ssh("n3", f"rm {DATA}/hold")
    finish(running)
    assert written(stack, "yearly") == ["version 1"] * 2


def test_a_new_leader_starts_the_job_and_reports_the_dead_one(stack, webhook):
    dead = leader_without_data(stack)
    stack.metalswarm("power", dead, "off", "--hard", "--yes", "--stack", "dev").check_returncode()
    await_start(stack)
    webhook.await_line(f"blue: node {dead} is down")
    stack.metalswarm("power", dead, "on", "--yes", "--stack", "dev").check_returncode()
    webhook.await_line("resolved", f"node {dead} is down")
    assert sum(f"node {dead}" in line for line in webhook.lines) == 2


def test_a_drain_waits_for_the_run_and_is_silent(stack, webhook):
    stack.ssh("n3", f"touch {DATA}/hold")
    wait_for("a run is active", lambda: written(stack)[-1:] not in ([], ["end"]), seconds=120, interval=2)
    stack.fleet["pools"]["data"]["hooks"] = {
        "wait": {"after": "join", "drain": True, "run": "until [ -e /run/go ]; do sleep 1; done"}
    }
    running = RunningUp(stack)
    running.until("still running: shop_report", seconds=180)
    stack.ssh("n3", f"rm {DATA}/hold")
    wait_for("the database has stopped", lambda: not stack.ssh("n3", "docker ps -q"), seconds=120, interval=2)
    beats = webhook.heartbeats
    wait_for("the leader has watched for a minute", lambda: webhook.heartbeats >= beats + 2, seconds=180)
    stack.ssh("n3", "touch /run/go")
    finish(running)
    assert not [line for line in webhook.lines if re.search("node n3|service |shop_report.*(failed|stopped)", line)]


def test_no_run_was_repeated_overlapped_or_cut_off(stack):
    runs = written(stack)
    assert set(runs[1::2]) == {"end"}
    assert "end" not in runs[::2]
    journals = "\n".join(stack.ssh(host, "journalctl -o cat -u metalswarm-schedules") for host in HOSTS)
    due_times = re.findall("shop_report: its run of (.*) starts", journals)
    assert len(due_times) == len(set(due_times)) > 1


def test_the_url_stays_secret_and_a_removal_leaves_nothing(stack):
    journals = [stack.ssh(host, "journalctl -o cat") for host in HOSTS]
    texts = (*stack.said, *journals, stack.project.checkpoint.read_text(), json.dumps(stack.docker("/configs")))
    assert not any(Webhook.TOKEN in text for text in texts)
    assert not stack.readable_by_all("n1", [Webhook.TOKEN])
    del stack.fleet["clusters"]["blue"]["notify"]
    (stack.project.folder / "shop.yml").write_text(SHOP.partition("  report:")[0] + "volumes: {db: {}}")
    stack.up().expect()
    assert not stack.docker("/configs")
    for host in HOSTS:
        assert not re.search("metalswarm-(notify|schedules)", stack.ssh(host, "ls /var/lib /etc/systemd/system"))
