"""Good and bad releases of a site behind HAProxy, while a client polls it without retries."""

import json
from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest

from tests.lab.floating import no_failed_request
from tests.lab.labs import small_lab
from tests.lab.random_edits.image import program_root
from tests.lab.running_up import RunningUp, unlock
from tests.lab.stack import IMAGE, LabStack
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = (
    "metalswarm/deployment",
    "metalswarm/compose/services/stages.py",
    "metalswarm/compose/services/safe_updates.py",
)

HOSTS, PORT = ("n1", "n2"), 8088
VERSIONS = ("1", "2", "3", "bad-migration", "crashing", "unhealthy")
FILES = {
    "site.yml": f"""
x-app: &app
  image: app:${{V}}
  stop_grace_period: 1s
  volumes: ["./app.sh:/app.sh:ro"]
services:
  proxy:
    image: {IMAGE}
    command: haproxy -W -db -f /haproxy.cfg
    volumes: ["./haproxy.cfg:/haproxy.cfg:ro"]
    ports: [{{published: {PORT}, target: {PORT}, mode: host}}]
    deploy: {{endpoint_mode: dnsrr, placement: {{constraints: [node.role == manager]}}}}
  migrate:
    <<: *app
    command: sh /app.sh migrate
  app:
    <<: *app
    command: sh /app.sh serve
    depends_on: {{migrate: {{condition: service_completed_successfully}}}}
    healthcheck: {{test: "wget -qO- 127.0.0.1:8080", interval: 2s, timeout: 20s, start_period: 2s}}
    deploy: {{replicas: 2, endpoint_mode: dnsrr}}
""",
    "app.sh": r"""
case $1:$V in
migrate:bad-migration) echo 'column "email" contains null values'; echo 'migration rolled back'; exit 1 ;;
migrate:*) ;;
serve:crashing) printf '\033[31mKeyError:\033[0m PAYMENT_URL\n  at main (app.js:3)\nNode.js v22\n'; exit 1 ;;
serve:unhealthy) echo 'waiting for the cache'; exec sleep 1d ;;
serve:*) mkdir -p /www; echo "$V" >/www/index.html; exec httpd -f -p 8080 -h /www ;;
esac
""",
    "haproxy.cfg": f"""
global
    maxconn 400
resolvers docker
    nameserver dns 127.0.0.11:53
defaults
    mode http
    timeout connect 1s
    timeout client 30s
    timeout server 30s
    option redispatch 1
listen site
    bind :{PORT}
    server-template app 10 app:8080 check resolvers docker init-addr none
""",
    "other.yml": "services: {idle: {image: 'busybox:1.37', command: sleep 1d, stop_grace_period: 1s}}",
}


@pytest.fixture(scope="module")
def stack(pulumi_bin: Path, compose_bin: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[LabStack]:
    with small_lab(hosts=len(HOSTS), modern=["n1"]) as lab:
        stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
        cluster = stack.fleet["clusters"]["blue"]
        cluster |= {"managers": ["n1"], "manager": {"driver": "none"}}
        stack.fleet["pools"] = {"core": {"cluster": "blue", "generation": 1, "on_destroy": "off", "hosts": [*HOSTS]}}
        stack.up().expect()
        proxy = program_root(tmp_path_factory.mktemp("image"), "haproxy", "usr/sbin/haproxy", "bin/haproxy")
        stack.load_image("n1", proxy)
        for host in HOSTS:
            base = stack.ssh(host, "docker create busybox:1.37 true")
            stack.ssh(host, " && ".join(f"docker commit -c 'ENV V={tag}' {base} app:{tag}" for tag in VERSIONS))
        for name, text in FILES.items():
            (stack.project.folder / name).write_text(text)
        choose(stack, "1")
        stack.up().expect()
        yield stack


@pytest.fixture(autouse=True)
def polled(stack: LabStack) -> Iterator[None]:
    with no_failed_request(stack.address("n1"), PORT):
        yield


def choose(stack: LabStack, version: str) -> None:
    stacks = stack.fleet["clusters"]["blue"].setdefault("stacks", {})
    stacks["site"] = {"files": "site.yml", "compose": True, "environment": {"V": version}}


def served(stack: LabStack) -> set[str]:
    """Return the versions that answer. The proxy takes the replicas in turn."""
    with httpx.Client(trust_env=False, timeout=20) as client:
        return {client.get(f"http://{stack.address('n1')}:{PORT}").text.strip() for _ in range(6)}


def tasks(stack: LabStack, service: str, version: str) -> list[dict]:
    listed = stack.docker("/tasks", params={"filters": json.dumps({"service": [f"site_{service}"]})})
    return [task for task in listed if task["Spec"]["ContainerSpec"]["Image"] == f"app:{version}"]


def await_update(stack: LabStack, state: str) -> None:
    def has_state() -> bool:
        return stack.docker("/services/site_app").get("UpdateStatus", {}).get("State") == state

    wait_for(f"the state of the update is {state}", has_state, seconds=180)


def test_a_good_release_follows_its_migration(stack: LabStack) -> None:
    choose(stack, "2")
    stack.up().expect()
    assert served(stack) == {"2"}
    (migration,) = tasks(stack, "migrate", "2")
    assert migration["Status"]["Timestamp"] < min(task["CreatedAt"] for task in tasks(stack, "app", "2"))


def test_a_failed_migration_keeps_the_new_version_back(stack: LabStack) -> None:
    choose(stack, "bad-migration")
    output = stack.up().expect(ok=False).output
    assert '| column "email" contains null values' in output, output
    assert "site_app now serves app:2 (2 tasks); it was not updated" in output
    assert not tasks(stack, "app", "bad-migration")


@pytest.mark.parametrize(
    ("version", "cause", "line"),
    [("crashing", "non-zero exit (1)", "KeyError: PAYMENT_URL"), ("unhealthy", "unhealthy container", "waiting for")],
)
def test_a_version_that_does_not_work_is_rolled_back(stack: LabStack, version: str, cause: str, line: str) -> None:
    choose(stack, version)
    output = stack.up().expect(ok=False).output
    for words in (cause, f"| {line}", "site_app now serves app:2 (2 tasks); it was rolled back", "To go back, revert"):
        assert words in output, output
    assert served(stack) == {"2"}


def test_the_way_back_names_both_images(stack: LabStack) -> None:
    assert stack.metalswarm("status", "--stack", "dev").returncode == 1
    choose(stack, "2")
    stack.up().expect()
    assert "image app:unhealthy to app:2" in stack.said[-2]
    status = stack.metalswarm("status", "--stack", "dev")
    assert status.returncode == 0, status.stdout


def test_a_killed_update_is_finished_by_the_next_one(stack: LabStack) -> None:
    choose(stack, "3")
    running = RunningUp(stack)
    try:
        await_update(stack, "updating")
        running.kill()
    finally:
        running.end()
    unlock(stack)
    stack.up().expect()
    assert served(stack) == {"3"}


def test_an_image_set_by_hand_stays_until_a_preview_names_it(stack: LabStack) -> None:
    last_migration = stack.docker("/services/site_migrate")["Version"]
    stack.ssh("n1", "docker service update --detach --no-resolve-image --image app:2 site_app")
    stack.fleet["clusters"]["blue"]["stacks"]["other"] = "other.yml"
    assert "left alone: site_app" in stack.up().expect().output
    await_update(stack, "completed")
    assert served(stack) == {"2"}
    assert "changed by hand" in stack.metalswarm("status", "--stack", "dev").stdout

    stack.up("--refresh").expect()
    assert served(stack) == {"3"}
    assert stack.docker("/services/site_migrate")["Version"] == last_migration
    status = stack.metalswarm("status", "--stack", "dev")
    assert status.returncode == 0, status.stdout
