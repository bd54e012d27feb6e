"""Main path on one lab: power off to running, no change, scaling, reinstall, destroy."""

from __future__ import annotations

import json
import re
import ssl
import subprocess
from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest

from lab.api import Lab
from tests.lab.labs import small_lab
from tests.lab.stack import MANAGER_KEY, ApiRefusedError, LabStack
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.smoke]
COVERS = ("__main__.py", "components", "providers", "metalswarm")

NO_NETWORK = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
HOSTS = ["n1", "n2", "n3", "n4", "n5"]


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with small_lab(hosts=6) as lab:
        yield lab


@pytest.fixture(scope="module")
def new_stack(lab: Lab, pulumi_bin: Path) -> LabStack:
    stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
    stack.add_demo_services()
    stack.project.environment["METALSWARM_LOG"] = "debug"
    return stack


@pytest.fixture
def stack(new_stack: LabStack) -> LabStack:
    """Make sure that the cluster runs, also for a test that runs alone."""
    if not new_stack.said:
        new_stack.up().expect()
    return new_stack


def test_powered_off_metal_becomes_a_running_swarm(new_stack: LabStack, lab: Lab) -> None:
    assert not any(host.power_is_on() for host in lab.hosts), "a kept lab is in use: take it down first"
    outcome = new_stack.up().expect()
    told = new_stack.metalswarm("status", "--stack", "dev")
    assert told.returncode == 0, f"what `up` promises does not hold when it ends:\n{told.stdout}"
    nodes = new_stack.swarm_nodes()
    assert {name: node["state"] for name, node in nodes.items()} == dict.fromkeys(HOSTS, "ready")
    assert {name for name, node in nodes.items() if node["role"] == "manager"} == {"n1", "n2", "n3"}
    assert not lab.host("n6").power_is_on(), "the spare stays off"

    finished = new_stack.links(outcome, "resOutputsEvent")
    for host in HOSTS:
        order = [link for _, link, name in finished if name == host]
        assert order.index("ConsulMember") < order.index("SwarmNode"), f"{host} enters Consul before the swarm"


def test_consul_is_healthy_lists_every_node_and_refuses_an_unknown_token(stack: LabStack) -> None:
    health = stack.consul("/v1/operator/autopilot/health")
    assert health["Healthy"]
    assert sorted(server["Name"] for server in health["Servers"]) == ["n1", "n2", "n3"]
    assert sum(server["Leader"] for server in health["Servers"]) == 1
    assert sorted(node["Node"] for node in stack.consul("/v1/catalog/nodes")) == HOSTS
    wait_for(
        "every swarm node passing in Consul",
        lambda: (
            sorted(entry["Node"]["Node"] for entry in stack.consul("/v1/health/service/docker-swarm?passing")) == HOSTS
        ),
    )
    with pytest.raises(ApiRefusedError, match=r"Permission denied|ACL not found"):
        stack.consul("/v1/kv/metalswarm/blue/swarm", token="00000000-0000-0000-0000-000000000000")


def test_port_2475_needs_the_client_certificate(stack: LabStack) -> None:
    for manager in ("n1", "n2", "n3"):
        assert len(stack.docker("/nodes", host=manager)) == 5
    with (
        pytest.raises((httpx.HTTPError, ssl.SSLError)),
        httpx.Client(verify=stack.tls(certificate=False), timeout=10) as client,
    ):
        client.get(f"https://{stack.address('n1')}:2475/nodes")
    with pytest.raises(httpx.ConnectError), httpx.Client(verify=stack.tls(), timeout=10) as client:
        client.get(f"https://{stack.address('n4')}:2475/info")


def test_the_controller_lists_every_node(stack: LabStack) -> None:
    nodes = stack.stackengine("/api/nodes")
    assert sorted(node["name"] for node in nodes) == HOSTS
    assert sorted(node["name"] for node in nodes if node["role"] == "admin") == ["n1", "n2", "n3"]
    for host in HOSTS:  # and every node knows the ring: registration in both directions
        known = {node["name"] for node in stack.stackengine("/api/nodes", host=host) if node["role"] == "admin"}
        assert known == {"n1", "n2", "n3"}, host


def pages(stack: LabStack, *hosts: str) -> set[str]:
    """Fetch the page of the demo's service from each host."""
    return {httpx.get(f"http://{stack.address(host)}:8080/", timeout=10).text for host in hosts}


def test_a_new_page_of_a_docker_stack_answers_from_both_workers(stack: LabStack) -> None:
    file = stack.project.folder / "stacks" / "hello.html"
    assert pages(stack, "n4", "n5") == {file.read_text()}
    file.write_text("<h1>Changed</h1>\n")
    assert stack.touched(stack.up().expect()) == {"blue", "dev"}
    assert pages(stack, "n4", "n5") == {"<h1>Changed</h1>\n"}


def test_status_names_services_that_somebody_changed_and_an_update_restores_them(stack: LabStack) -> None:
    stack.ssh("n1", "docker service update --detach --env-add BY=hand hello_web")
    done = stack.metalswarm("status", "--stack", "dev")
    assert done.returncode == 1, done.stdout
    assert "service hello_web in blue: changed by hand" in done.stdout
    stack.refresh().expect()
    stack.up().expect()
    done = stack.metalswarm("status", "--stack", "dev")
    assert done.returncode == 0, done.stdout
    assert "BY=hand" not in stack.ssh("n1", "docker service inspect --format '{{json .Spec}}' hello_web")


def test_a_preview_where_nothing_can_be_reached_shows_the_same_plan(stack: LabStack) -> None:
    before = stack.fleet["pools"]["web"].get("labels", {})
    stack.fleet["pools"]["web"]["labels"] = {**before, "floor": "2"}
    here = stack.preview().expect()
    away = subprocess.run(
        [*NO_NETWORK, *stack.project.command("preview", "--stack", "dev")],
        cwd=stack.project.folder,
        env=stack.project.variables,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    assert away.returncode == 0, away.stdout + away.stderr
    assert "~ 2 to update" in away.stdout, away.stdout
    assert here.changes["update"] == 2
    stack.fleet["pools"]["web"]["labels"] = before


def all_secrets(stack: LabStack) -> list[str]:
    lab = stack.lab
    return [MANAGER_KEY, lab.bmc_login.password, lab.ssh_key.read_text().splitlines()[1], *stack.derived_secrets()]


def test_nothing_secret_is_plain_in_state_or_process_lists(stack: LabStack) -> None:
    secrets = all_secrets(stack)
    exported = stack.project.state_text()
    assert not [secret for secret in secrets if secret in exported]
    for host in HOSTS:
        processes = stack.ssh(host, "cat /proc/[0-9]*/cmdline /proc/[0-9]*/environ 2>/dev/null | tr '\\0' ' '")
        assert not [secret for secret in secrets[1:] if secret in processes]
        assert stack.readable_by_all(host, [*secrets, "PRIVATE KEY-----"]) == []


def test_status_asks_the_living_system_and_not_the_state(stack: LabStack) -> None:
    done = stack.metalswarm("status", "--json", "--stack", "dev")
    assert done.returncode == 0, done.stdout + done.stderr
    seen = json.loads(done.stdout)
    layers = ("power", "ready", "engine", "consul", "swarm", "manager")
    assert {name: seen["hosts"][name]["good"] for name in HOSTS} == dict.fromkeys(HOSTS, True)
    assert [seen["hosts"]["n4"][layer]["state"] for layer in layers][:2] == ["on", "ready"]
    assert seen["hosts"]["n4"]["swarm"]["state"] == "worker"
    assert seen["hosts"]["n4"]["manager"]["state"] == "member"
    assert seen["hosts"]["n6"]["power"]["state"] == "off"
    (hello,) = seen["stacks"]
    assert (hello["name"], hello["tasks"]["state"], hello["settings"]["state"]) == ("hello", "2 of 2", "applied")


def test_a_docker_context_is_all_that_a_client_needs(stack: LabStack, tmp_path) -> None:
    folder = tmp_path / "certs"
    done = stack.metalswarm("context", "blue", "--certs", str(folder), "--stack", "dev")
    assert done.returncode == 0, done.stdout + done.stderr
    assert (folder / "key.pem").stat().st_mode & 0o777 == 0o600
    context = ssl.create_default_context(cafile=str(folder / "ca.pem"))
    context.load_cert_chain(folder / "cert.pem", folder / "key.pem")
    with httpx.Client(verify=context, timeout=10) as client:
        assert len(client.get(f"https://{stack.address('n2')}:2475/nodes").json()) == 5


def test_a_spare_becomes_a_worker_while_another_worker_is_reinstalled(stack: LabStack) -> None:
    before = {host: stack.ssh(host, "cat /etc/machine-id") for host in HOSTS}
    key = stack.ssh("n5", "cat /etc/ssh/ssh_host_ed25519_key.pub")
    node = stack.swarm_nodes()["n5"]["id"]
    stack.move("n6", "web")
    stack.fleet["hosts"] = {"n5": {"generation": 2}}
    outcome = stack.up().expect()
    told = stack.metalswarm("status", "--stack", "dev")
    assert told.returncode == 0, f"what `up` promises does not hold when it ends:\n{told.stdout}"
    assert stack.touched(outcome) == {"n5", "n6", "dev"}, stack.links(outcome)
    after = {host: stack.ssh(host, "cat /etc/machine-id") for host in HOSTS}
    assert {host for host in HOSTS if before[host] != after[host]} == {"n5"}
    assert stack.ssh("n5", "cat /etc/ssh/ssh_host_ed25519_key.pub") != key
    nodes = stack.swarm_nodes()
    assert {name: node["state"] for name, node in nodes.items()} == dict.fromkeys([*HOSTS, "n6"], "ready")
    assert nodes["n5"]["id"] != node
    deletes = [link for operation, link, name in stack.links(outcome) if name == "n5" and "delete" in operation]
    assert deletes.index("SwarmNode") < deletes.index("HostReady") < deletes.index("BootDevice")


def test_a_worker_becomes_a_spare_again(stack: LabStack, lab: Lab) -> None:
    stack.move("n6", "spare")
    outcome = stack.up().expect()
    assert stack.touched(outcome) == {"n6", "dev"}, stack.links(outcome)
    assert "n6" not in stack.swarm_nodes()
    assert "n6" not in [node["name"] for node in stack.stackengine("/api/nodes")]
    wait_for("n6 gone from Consul", lambda: "n6" not in [n["Node"] for n in stack.consul("/v1/catalog/nodes")])
    assert not lab.host("n6").power_is_on()


def test_a_second_up_and_a_refresh_change_nothing(stack: LabStack) -> None:
    assert set(stack.up().expect().changes) == {"same"}
    assert set(stack.refresh("--expect-no-changes").expect().changes) == {"same"}


def test_the_debug_log_has_all_kinds_of_calls_and_no_secret(stack: LabStack) -> None:
    log = (stack.project.folder / ".metalswarm" / "debug.log").read_text()
    for call in (r"ssh \S+ s, exit 0: ", r"http \S+ s, status 200: POST \S*/swarm/init", r"ipmi \S+ s, code 0x00"):
        assert re.search(rf" n\d {call}", log), call
    assert not [secret for secret in (*all_secrets(stack), "SWMTKN-", "PRIVATE KEY") if secret in log]


def test_destroy_leaves_every_host_off_and_no_run_said_a_secret(stack: LabStack, lab: Lab) -> None:
    secrets = all_secrets(stack)
    stack.destroy().expect()
    assert not any(host.power_is_on() for host in lab.hosts)
    for host in lab.hosts:
        assert host.status().boot in ("default", "none", None), host.status()
    assert set(stack.project.resources()) <= {"metalswarm-dev", "default"}
    assert not [secret for secret in secrets if any(secret in text for text in stack.said)]
