"""The story of one cluster: powered off, a swarm with a built site, a release, a backup, a dead host, its repair.

n1 to n3 are managers, the worker n4 has Miniflux's database, and n5 is a spare. The tests continue one another.
"""

import json
import re
import ssl
import subprocess
from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest
import yaml

from lab.api import Lab
from metalswarm.errors import MetalError
from tests.acme import Page, Pebble, always_answering, visit
from tests.lab.applications.sites import Sites
from tests.lab.backups import says
from tests.lab.labs import host_identity, small_lab
from tests.lab.stack import ApiRefusedError, LabStack
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.smoke, pytest.mark.story, pytest.mark.lengthy]
COVERS = ("__main__.py", "components", "providers", "metalswarm")

NO_NETWORK = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
MANAGERS = ["n1", "n2", "n3"]
HOSTS = [*MANAGERS, "n4"]
ADMIN = ("admin", "tests-only-admin-password")
PLACEMENT = {
    "db": {"deploy": {"placement": {"constraints": ["node.role == worker"]}}},
    "web": {"deploy": {"replicas": 2, "placement": {"constraints": ["node.role == manager"]}}},
}


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with small_lab(hosts=5) as lab:
        yield lab


@pytest.fixture(scope="module")
def sites(lab: Lab, pulumi_bin: Path, compose_bin: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Sites]:
    """Describe the cluster, without an update."""
    stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
    stack.add_demo_services()
    stack.project.environment["METALSWARM_LOG"] = "debug"
    stack.fleet["pools"]["web"]["hosts"], stack.fleet["pools"]["spare"]["hosts"] = ["n4"], ["n5"]
    del stack.fleet["clusters"]["blue"]["backup"]
    stack.fleet["clusters"]["blue"] |= {"manager": {"driver": "none"}}
    with Pebble(tmp_path_factory.mktemp("acme") / "pebble", str(lab.spec.mirror_address)) as pebble:
        sites = Sites(stack, pebble.start())
        sites.prepare_builds()
        sites.add_https()
        sites.add("news")
        (stack.project.folder / "placement.yaml").write_text(json.dumps({"services": PLACEMENT}))
        sites.stacks["news"]["files"].append("placement.yaml")
        yield sites


@pytest.fixture(scope="module")
def stack(sites: Sites) -> LabStack:
    """Make sure that the cluster runs, also for a test that runs alone."""
    if not sites.stack.said:
        sites.up().expect()
    return sites.stack


def node_states(stack: LabStack) -> dict[str, str]:
    return {name: node["state"] for name, node in stack.swarm_nodes().items()}


def test_powered_off_metal_becomes_a_running_swarm(sites: Sites, lab: Lab) -> None:
    assert not any(host.power_is_on() for host in lab.hosts), "a kept lab is in use: take it down first"
    stack, outcome = sites.stack, sites.up().expect()
    says(stack, "status")
    assert node_states(stack) == dict.fromkeys(HOSTS, "ready")
    assert sorted(name for name, node in stack.swarm_nodes().items() if node["role"] == "manager") == MANAGERS
    assert not lab.host("n5").power_is_on(), "the spare stays off"

    finished = stack.links(outcome, "resOutputsEvent")
    for host in HOSTS:
        order = [link for _, link, name in finished if name == host]
        assert order.index("ConsulMember") < order.index("SwarmNode"), f"{host} enters Consul before the swarm"


def test_each_manager_serves_the_built_site_with_one_certificate(stack: LabStack, sites: Sites) -> None:
    def served() -> list[Page]:
        return [visit(stack.address(host), "news.test", sites.pebble.root) for host in MANAGERS]

    wait_for("all proxies serve the site", lambda: all("Miniflux" in page.text for page in served()), interval=1)
    assert len({page.serial for page in served()}) == 1
    assert "buildkit" in sites.history("news_web")


def test_consul_is_healthy_lists_every_node_and_refuses_an_unknown_token(stack: LabStack) -> None:
    health = stack.consul("/v1/operator/autopilot/health")
    assert health["Healthy"]
    assert sorted(server["Name"] for server in health["Servers"]) == MANAGERS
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
    for manager in MANAGERS:
        assert len(stack.docker("/nodes", host=manager)) == len(HOSTS)
    with (
        pytest.raises((httpx.HTTPError, ssl.SSLError)),
        httpx.Client(verify=stack.tls(certificate=False), timeout=10) as client,
    ):
        client.get(f"https://{stack.address('n1')}:2475/nodes")
    with pytest.raises(httpx.ConnectError), httpx.Client(verify=stack.tls(), timeout=10) as client:
        client.get(f"https://{stack.address('n4')}:2475/info")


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
    assert "~ 1 to update" in away.stdout, away.stdout
    assert here.changes["update"] == 1
    stack.fleet["pools"]["web"]["labels"] = before


def demo_page(stack: LabStack, host: str) -> str:
    return httpx.get(f"http://{stack.address(host)}:8080/", timeout=10).text


def test_a_release_replaces_the_site_without_a_failed_request(stack: LabStack, sites: Sites) -> None:
    file = stack.project.folder / "stacks" / "hello.html"
    assert demo_page(stack, "n4") == file.read_text()
    file.write_text("<h1>Changed</h1>\n")
    sites.edit("news/Dockerfile", "USER nobody", "ENV WEBAUTHN=1\nUSER nobody")
    database, migrations = sites.tasks("news_db").keys(), migrations_done(stack)
    with always_answering(lambda: sites.visit("news"), pause=0.3) as pages:
        assert stack.touched(sites.up().expect()) == {"blue", "dev"}
    assert ["passkey" in page.text for page in (pages[0], pages[-1])] == [False, True]
    assert migrations_done(stack) - migrations
    assert sites.tasks("news_db").keys() == database
    assert demo_page(stack, "n4") == "<h1>Changed</h1>\n"


def migrations_done(stack: LabStack) -> set[str]:
    tasks = stack.docker("/tasks", params={"filters": json.dumps({"service": ["news_migrate"]})})
    return {task["ID"] for task in tasks if task["Status"]["State"] == "complete"}


def test_status_names_services_that_somebody_changed_and_an_update_restores_them(stack: LabStack) -> None:
    stack.ssh("n1", "docker service update --detach --env-add BY=hand hello_web")
    assert "service hello_web in blue: changed by hand" in says(stack, "status", 1)
    stack.refresh().expect()
    stack.up().expect()
    says(stack, "status")
    assert "BY=hand" not in stack.ssh("n1", "docker service inspect --format '{{json .Spec}}' hello_web")


def all_secrets(stack: LabStack) -> list[str]:
    """Return the database's password, which its clients have in their environment, and then the others."""
    lab, password = stack.lab, stack.project.environment["METALSWARM_SECRET_DB"]
    return [password, lab.bmc_login.password, lab.ssh_key.read_text().splitlines()[1], *stack.derived_secrets()]


def test_nothing_secret_is_plain_in_state_or_process_lists(stack: LabStack) -> None:
    secrets = all_secrets(stack)
    exported = stack.project.state_text()
    assert not [secret for secret in secrets if secret in exported]
    for host in HOSTS:
        processes = stack.ssh(host, "cat /proc/[0-9]*/cmdline /proc/[0-9]*/environ 2>/dev/null | tr '\\0' ' '")
        assert not [secret for secret in secrets[1:] if secret in processes]
        assert stack.readable_by_all(host, [*secrets[1:], "PRIVATE KEY-----"]) == []


def test_status_asks_the_living_system_and_not_the_state(stack: LabStack) -> None:
    seen = json.loads(says(stack, "status --json"))
    assert {name: seen["hosts"][name]["good"] for name in HOSTS} == dict.fromkeys(HOSTS, True)
    assert [seen["hosts"]["n4"][layer]["state"] for layer in ("power", "ready", "swarm")] == ["on", "ready", "worker"]
    assert seen["hosts"]["n5"]["power"]["state"] == "off"
    (hello,) = (entry for entry in seen["stacks"] if entry["name"] == "hello")
    assert (hello["tasks"]["state"], hello["settings"]["state"]) == ("1 of 1", "applied")


def test_a_docker_context_is_all_that_a_client_needs(stack: LabStack, tmp_path) -> None:
    folder = tmp_path / "certs"
    done = stack.metalswarm("context", "blue", "--certs", str(folder), "--stack", "dev")
    assert done.returncode == 0, done.stdout + done.stderr
    assert (folder / "key.pem").stat().st_mode & 0o777 == 0o600
    context = ssl.create_default_context(cafile=str(folder / "ca.pem"))
    context.load_cert_chain(folder / "cert.pem", folder / "key.pem")
    with httpx.Client(verify=context, timeout=10) as client:
        assert len(client.get(f"https://{stack.address('n2')}:2475/nodes").json()) == len(HOSTS)


def add_admin(stack: LabStack) -> None:
    """Miniflux creates the account before it runs any task."""
    variables = ["CREATE_ADMIN=1", f"ADMIN_USERNAME={ADMIN[0]}", f"ADMIN_PASSWORD={ADMIN[1]}"]
    command = ["env", *variables, "miniflux", "-run-cleanup-tasks"]
    done = stack.metalswarm("exec", "--stack", "dev", "news_web", *command)
    assert done.returncode == 0, done.stdout + done.stderr


def categories(sites: Sites, *, add: str = "") -> set[str]:
    """Return the titles of the administrator's categories, through Miniflux's API."""
    if add:
        sites.request("news", "POST", "/v1/categories", json={"title": add}, auth=ADMIN)
    return {category["title"] for category in sites.request("news", "GET", "/v1/categories", auth=ADMIN).json()}


@pytest.fixture(scope="module")
def first_systems(stack: LabStack) -> dict[str, dict[str, str]]:
    """Identify the system of each host, and its node, before one of them dies."""
    return {host: host_identity(stack.lab, host) | node for host, node in stack.swarm_nodes().items()}


@pytest.mark.usefixtures("first_systems")
def test_a_spare_takes_over_from_a_dead_host_with_the_last_backup(stack: LabStack, sites: Sites, lab: Lab) -> None:
    add_admin(stack)
    saved = categories(sites, add="before the backup")
    stack.ssh("n4", "systemctl stop metalswarm-backup.timer")  # a new hour could begin before the host dies
    # On a busy machine, an attempt may reach `max_pause`.
    wait_for("the volume is saved", lambda: not stack.metalswarm("volume", "backup", "--stack", "dev").returncode)
    assert categories(sites, add="after the backup") > saved

    lab.host("n4").unplug_network()  # its database still runs, so the update has to cut its power
    proposal = says(stack, "heal n4")
    assert "n4: WILL BE POWERED OFF" in proposal
    assert "LATER WRITES ARE LOST" in proposal
    stack.fleet = yaml.safe_load((stack.project.folder / "Pulumi.dev.yaml").read_text())["config"]["metalswarm:fleet"]
    sites.up().expect()
    assert [host.name for host in lab.hosts if not host.power_is_on()] == ["n4"]
    assert node_states(stack) == dict.fromkeys([*MANAGERS, "n5"], "ready")
    assert [*map(sites.host_of, sites.tasks("news_db").values())] == ["n5"]
    assert demo_page(stack, "n5") == "<h1>Changed</h1>\n"
    # Miniflux's health check needs the database, so Swarm may still be replacing its tasks.
    try:
        wait_for("status finds no fault", lambda: not sites.status().returncode, seconds=120)
    except MetalError:
        pytest.fail(sites.status().stdout)
    wait_for("Miniflux has its database", lambda: not sites.visit("news").error, interval=1)
    assert categories(sites) == saved


def test_the_repaired_host_is_reinstalled_and_joins_again(stack: LabStack, sites: Sites, first_systems) -> None:
    del stack.fleet["limits"]["restore"]
    stack.fleet["hosts"]["n4"] = {"generation": 2}
    outcome = sites.up().expect()
    says(stack, "status")
    assert node_states(stack) == dict.fromkeys([*HOSTS, "n5"], "ready")
    assert {name for operation, _, name in stack.links(outcome) if operation != "update"} == {"n4"}
    for key in ("machine id", "host key"):
        assert [host for host in HOSTS if host_identity(stack.lab, host)[key] != first_systems[host][key]] == ["n4"]
    assert stack.swarm_nodes()["n4"]["id"] != first_systems["n4"]["id"]
    deletes = [link for operation, link, name in stack.links(outcome) if name == "n4" and "delete" in operation]
    assert deletes.index("SwarmNode") < deletes.index("HostReady") < deletes.index("BootDevice")


def test_a_worker_becomes_a_spare(stack: LabStack, lab: Lab) -> None:
    stack.move("n4", "spare")
    stack.up().expect()
    assert "n4" not in stack.swarm_nodes()
    wait_for("n4 gone from Consul", lambda: "n4" not in [n["Node"] for n in stack.consul("/v1/catalog/nodes")])
    assert not lab.host("n4").power_is_on()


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
