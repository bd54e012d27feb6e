"""Cluster of one manager and two workers: a stopped engine, a host on hold, workers that leave."""

import json
from pathlib import Path

import pytest

from metalswarm.docker.spec import FLEET
from tests.lab.database import DB, IDLE, Database, placed
from tests.lab.stack import LabStack, busybox_image, marker, warnings
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = (
    "metalswarm/commands/status",
    "metalswarm/cli/status.py",
    "metalswarm/cluster",
    "components",
    "providers/leaving.py",
)


@pytest.fixture(scope="module")
def stack(small_stack: LabStack) -> LabStack:
    pool = {"cluster": "blue", "generation": 1, "on_destroy": "off"}
    small_stack.fleet["pools"] = {
        "core": {**pool, "hosts": ["n1"]},
        "kept": {**pool, "hosts": ["n2"], "on_leave": "keep"},
        "wiped": {**pool, "hosts": ["n3"], "on_leave": "reinstall"},
        "spare": {"purpose": "free", "hosts": [], "generation": 1, "power": "on", "on_destroy": "off"},
    }
    small_stack.up().expect()
    return small_stack


def test_status_and_refresh_show_an_engine_that_stopped(stack: LabStack) -> None:
    stack.ssh("n3", "systemctl stop docker.socket docker")
    try:
        wait_for("the swarm notices", lambda: stack.swarm_nodes()["n3"]["state"] != "ready")
        done = stack.metalswarm("status", "--stack", "dev")
        assert done.returncode == 1
        assert "stopped" in next(line for line in done.stdout.splitlines() if line.startswith("n3"))
        assert set(stack.refresh().expect().changes) == {"same", "update"}
    finally:
        stack.ssh("n3", "systemctl start docker.socket docker")
    wait_for("n3 is back", lambda: stack.swarm_nodes()["n3"]["state"] == "ready")
    stack.refresh().expect()
    assert {link for _, link, _ in stack.links(stack.up().expect())} <= {"DockerEngine", "SwarmNode"}


def test_firewall_rules_that_a_reload_removed_are_reported_with_the_cure(stack: LabStack) -> None:
    def problems() -> tuple[str, set[str]]:
        status = json.loads(stack.metalswarm("status", "--stack", "dev", "--json").stdout)
        doctor = json.loads(stack.metalswarm("doctor", "n2", "--stack", "dev", "--json").stdout)
        findings = doctor["hosts"]["n2"]["findings"]
        return status["hosts"]["n2"]["engine"].get("next_step", ""), {finding["code"] for finding in findings}

    assert problems() == ("", set())
    stack.ssh("n2", "iptables -F; iptables -t nat -F; iptables -A INPUT -p tcp --dport 7946 -j DROP")
    try:
        cure, codes = problems()
        assert "run `pulumi up --refresh`, which drains n2 and restarts Docker there" in cure
        assert codes == {"docker-rules", "ports-blocked"}
    finally:
        stack.ssh("n2", "iptables -F; systemctl restart docker")
    wait_for("n2 is back", lambda: stack.swarm_nodes()["n2"]["state"] == "ready")
    assert problems() == ("", set())


def test_a_daemon_json_that_was_changed_by_hand_is_reported_and_restored(stack: LabStack) -> None:
    file = "/etc/docker/daemon.json"
    before = stack.ssh("n2", f"cat {file}")
    stack.ssh("n2", f"""sed -i '1a "debug": true,' {file} && systemctl restart docker""")
    told = stack.metalswarm("status", "--stack", "dev")
    assert (told.returncode, "other daemon.json" in told.stdout) == (1, True)
    stack.up("--refresh").expect()
    assert stack.ssh("n2", f"cat {file}") == before
    assert stack.metalswarm("status", "--stack", "dev").returncode == 0


def test_a_firewall_that_blocks_the_cluster_is_named_with_the_command_that_opens_it(stack: LabStack) -> None:
    rule = "INPUT -p tcp --dport 8301 -j REJECT --reject-with icmp-host-prohibited"
    stack.ssh("n2", f"iptables -A {rule}")
    stack.fleet["ready"] = {"clock_skew": 6}
    try:
        told = warnings(stack.up().expect(), "a firewall blocks 8301/tcp")
    finally:
        stack.ssh("n2", f"iptables -D {rule}")
    assert any("to n2" in line and "iptables -I INPUT -p tcp" in line for line in told)
    del stack.fleet["ready"]
    assert not warnings(stack.up().expect(), "firewall")


def test_a_host_on_hold_with_its_bmc_unplugged_is_left_alone(stack: LabStack) -> None:
    stack.lab.host("n2").unplug()
    stack.fleet["hosts"] = {"n2": {"hold": "RMA 4711", "generation": 3}}
    try:
        assert {link for _, link, _ in stack.links(stack.up().expect())} <= {"FleetPlan"}, "counted, never dialled"
        assert set(stack.refresh("--expect-no-changes").expect().changes) == {"same"}
    finally:
        stack.lab.host("n2").plug()
        stack.fleet.pop("hosts")
    assert {link for _, link, _ in stack.links(stack.up().expect())} <= {"FleetPlan"}


def test_a_generation_is_installed_once(stack: LabStack) -> None:
    """Raised, taken back and raised again, it names and does nothing the second time."""
    before = stack.ssh("n3", "cat /etc/machine-id")
    stack.fleet["hosts"] = {"n3": {"generation": 2}}
    assert "n3: WILL BE REINSTALLED, all data is lost" in stack.preview().expect().output
    stack.up().expect()
    stack.ssh("n3", "echo precious > /root/file")
    installed = stack.ssh("n3", "cat /etc/machine-id")
    assert installed != before
    for hosts, setting in (({}, 1), ({"n3": {"generation": 2}}, 2)):
        stack.fleet["hosts"] = hosts
        kept = f"n3: not reinstalled by generation: {setting}, because generation 2 is installed; use 3 to reinstall"
        assert kept in stack.preview().expect().output
        assert {link for _, link, _ in stack.links(stack.up().expect())} == {"FleetPlan"}
    assert stack.ssh("n3", "cat /root/file /etc/machine-id").split() == ["precious", installed]


@pytest.mark.job("leaving")
def test_a_renamed_cluster_restarts_nothing_and_the_only_manager_hands_over(stack: LabStack) -> None:
    def engines() -> list[str]:
        return [stack.ssh(host, "systemctl show --value --property MainPID docker consul") for host in ("n1", "n2")]

    before, clusters, pools = engines(), stack.fleet["clusters"], stack.fleet["pools"]
    clusters["green"] = clusters.pop("blue")
    for pool in pools.values():
        pool.update({"cluster": "green"} if "cluster" in pool else {})
    refused = stack.up().expect(ok=False)
    assert "the configuration no longer has cluster blue, and it would be deleted" in refused.output
    assert stack.links(refused) == []
    clusters["green"]["id"] = "blue"
    assert {link for _, link, _ in stack.links(stack.up().expect())} == {"FleetPlan"}
    assert engines() == before

    for manager in ("n2", "n1"):
        clusters["green"]["managers"] = clusters["green"]["manager"]["nodes"] = [manager]
        stack.up().expect()
        roles = {name: node["role"] for name, node in stack.swarm_nodes(manager).items()}
        assert roles == {name: "manager" if name == manager else "worker" for name in ("n1", "n2", "n3")}


@pytest.mark.job("leaving")
def test_workers_that_leave_keep_their_system_or_are_reinstalled(stack: LabStack) -> None:
    leavers = ["n2", "n3"]
    before = {host: stack.ssh(host, "cat /etc/machine-id") for host in leavers}
    for host in leavers:
        stack.move(host, "spare")
    outcome = stack.up().expect()
    assert stack.touched(outcome) == {*leavers, "dev"}, stack.links(outcome)
    assert set(stack.swarm_nodes()) == {"n1"}
    assert [node["name"] for node in stack.stackengine("/api/nodes")] == ["n1"]
    wait_for("only n1 in Consul", lambda: [n["Node"] for n in stack.consul("/v1/catalog/nodes")] == ["n1"])
    after = {host: stack.ssh(host, "cat /etc/machine-id") for host in leavers}
    assert {host for host in leavers if before[host] != after[host]} == {"n3"}
    for host in leavers:
        assert stack.ssh(host, "systemctl is-active docker || true") in ("inactive", "unknown", "")
    assert set(stack.up().expect().changes) == {"same"}


@pytest.mark.job("leaving")
def test_an_engine_without_a_cluster_comes_and_goes(stack: LabStack) -> None:
    stack.fleet["pools"]["plain"] = {"purpose": "docker", "hosts": [], "generation": 1, "on_destroy": "off"}
    stack.move("n3", "plain")
    stack.up().expect()
    info = stack.docker("/info", host="n3", port=2376, cluster=FLEET)
    assert info["Swarm"]["LocalNodeState"] == "inactive"
    assert stack.ssh("n3", "systemctl is-active consul", check=False) != "active"
    before = marker(stack, "n3")

    stack.fleet["pools"]["plain"]["purpose"] = "ready"
    outcome = stack.up().expect()
    assert [link for step, link, _ in stack.links(outcome) if step == "delete"] == ["DockerEngine"]
    assert stack.ssh("n3", "systemctl is-active docker", check=False) == "inactive"
    assert marker(stack, "n3")["generation"] == before["generation"]
    assert set(stack.up().expect().changes) == {"same"}


@pytest.mark.job("leaving")
def test_a_cluster_is_deleted_on_purpose_after_a_backup(stack: LabStack) -> None:
    stack.fleet["clusters"] = {}
    stack.fleet["pools"]["core"] = {"purpose": "ready", "hosts": ["n1"], "generation": 1, "on_destroy": "off"}
    for pool in ("kept", "wiped"):
        del stack.fleet["pools"][pool]
    assert "set `limits.dissolve: [green]` in the stack file" in stack.preview().expect(ok=False).output
    stack.fleet["limits"]["dissolve"] = ["green"]
    assert "green: WILL BE DELETED with its services, secrets and configs" in stack.preview().expect().output
    outcome = stack.up().expect()
    (line,) = [line for line in outcome.output.splitlines() if "green: backup before its deletion: " in line][:1]
    files = [Path(name) for name in line.partition("deletion: ")[2].split(", ")]
    assert len(files) == 2
    assert all(file.stat().st_size > 1000 for file in files)
    assert stack.ssh("n1", "systemctl is-active docker consul", check=False).split() == ["inactive", "inactive"]


@pytest.mark.job("unpinning")
def test_a_service_is_unpinned_and_its_host_leaves_with_stackengine(stack: LabStack, tmp_path: Path) -> None:
    db, image = Database(stack), busybox_image(tmp_path)
    for host in ("n1", "n2", "n3"):
        stack.load_image(host, image)
    stack.fleet["clusters"]["blue"]["stacks"] = {}
    pinned = placed("node.hostname == n2")
    db.write({**pinned, "idle": {**IDLE, "deploy": pinned["db"]["deploy"]}})
    stack.up().expect()
    asked = stack.metalswarm("power", "--stack", "dev", "n2", "off")  # ends at its question
    assert "n2: shop_db GOES DOWN until n2 is back" in asked.stderr

    db.write({"db": DB, "idle": IDLE})
    stack.move("n2", "spare")
    with db.keeping_rows():
        stack.up().expect()
    assert db.host() == "n3"
    assert db.host("shop_idle") in ("n1", "n3")
    assert sorted(node["name"] for node in stack.stackengine("/api/nodes")) == ["n1", "n3"]


@pytest.mark.job("successor")
def test_a_manager_is_replaced_and_reinstalled_while_docker_restarts(stack: LabStack) -> None:
    cluster, before = stack.fleet["clusters"]["blue"], stack.ssh("n1", "cat /etc/machine-id")
    cluster["managers"] = cluster["manager"]["nodes"] = ["n2"]
    stack.move("n2", "core")  # both need the one rollout slot of this pool
    stack.fleet["hosts"] = {"n1": {"generation": 2}}
    stack.fleet["docker"].setdefault("daemon", {})["max-download-attempts"] = 7
    stack.up().expect()
    roles = {name: node["role"] for name, node in stack.swarm_nodes("n2").items()}
    assert roles == {"n1": "worker", "n2": "manager", "n3": "worker"}
    assert stack.ssh("n1", "cat /etc/machine-id") != before
