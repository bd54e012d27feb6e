"""A Compose file with every translation, on real engines."""

import json
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from lab.api import Lab
from tests.lab.labs import small_lab
from tests.lab.stack import IMAGE, LabStack, busybox_image
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = ("metalswarm/compose",)

PASSWORD, PORT = "tests-only hunter2", "18088"
FILES = {
    ".env": f"PASSWORD='{PASSWORD}'\nPORT={PORT}\n",
    "base.yaml": f"services: {{base: {{image: '{IMAGE}', stop_grace_period: 1s, pull_policy: never}}}}",
    "page.html": "costs $5",
    "scripts/hello.sh": "#!/bin/busybox sh\necho hello",
    "more/compose.yaml": f"""
services:
  probe:
    image: {IMAGE}
    command: /bin/busybox httpd -f -p 8089 -h /www
    stop_grace_period: 1s
    network_mode: host
""",
    "compose.yaml": """
include: [more/compose.yaml]
services:
  db:
    extends: {file: base.yaml, service: base}
    container_name: shop-db
    hostname: store
    entrypoint: []
    command: /bin/busybox httpd -f -p 5432 -h /www
    restart: unless-stopped
    platform: linux/%s
    read_only: true
    tmpfs: ["/scratch:size=2m"]
    shm_size: 128m
    mem_limit: 64m
    mem_reservation: 8m
    cpus: 0.5
    pids_limit: 150
    ulimits: {core: 0}
    ports: ["127.0.0.1:5432:5432"]
    volumes: ["/srv:/data"]
    deploy: {endpoint_mode: dnsrr}  # some kernels have no IPVS
    networks: [back]
  migrate:
    extends: {file: base.yaml, service: base}
    command: /bin/busybox sh -c '/bin/busybox nslookup -type=a shop-db. && echo done >>/log/runs'
    depends_on: [db]
    volumes: ["log:/log"]
    networks: [back]
  web:
    extends: {file: base.yaml, service: base}
    command: /bin/busybox httpd -f -p 8088 -h /www
    depends_on: {migrate: {condition: service_completed_successfully}}
    links: ["db:database"]
    extra_hosts: ["outside:host-gateway"]
    environment: {PASSWORD: "${PASSWORD:-example}", FORMAT: "{{.Name}} $$1"}
    ports: [{target: 8088, published: "${PORT}", mode: host}]
    volumes: ["./page.html:/www/page.html", "./scripts:/scripts:ro", "log:/log"]
    secrets: [password]
    configs: [motto]
    networks: [back]
  worker:
    extends: {file: base.yaml, service: base}
    command: /bin/busybox httpd -f -p 8090 -h /www
    restart: on-failure:3
    scale: 2
    cpu_quota: 25000
    network_mode: bridge
    environment: {SLOT: "{{.Task.Slot}}"}
    deploy: {endpoint_mode: dnsrr}
  seed:
    extends: {file: base.yaml, service: base}
    command: /bin/busybox true
    restart: "no"
    networks: [back]
  console:
    image: metalswarm/missing:1
    profiles: [debug]
networks:
  back: {driver: bridge}
volumes:
  log:
secrets:
  password: {environment: PASSWORD}
configs:
  motto: {content: "port ${PORT}"}
""",
}


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with small_lab(hosts=2) as lab:
        yield lab


@pytest.fixture(scope="module")
def stack(lab: Lab, pulumi_bin: Path, compose_bin: Path, tmp_path_factory: pytest.TempPathFactory) -> LabStack:
    """Bring up a manager and a worker, and give them an image."""
    stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
    cluster = stack.fleet["clusters"]["blue"]
    cluster |= {"managers": ["n1"], "manager": {"driver": "none"}, "backup": {"automatic": False, "volumes": "none"}}
    stack.fleet["pools"] = {"core": {"cluster": "blue", "generation": 1, "on_destroy": "off", "hosts": ["n1", "n2"]}}
    stack.up().expect()
    folder = tmp_path_factory.mktemp("image")
    stack.load_image("n1", busybox_image(folder))
    with (folder / "image.tar").open("wb") as out:
        subprocess.run([*stack._ssh_command("n1"), f"docker save {IMAGE}"], stdout=out, check=True)
    assert stack.metalswarm("image", "push", str(folder / "image.tar"), "--stack", "dev").returncode == 0
    return stack


def tasks(stack: LabStack, service: str, state: str | None = None) -> list[dict[str, Any]]:
    found = stack.docker("/tasks", params={"filters": json.dumps({"service": [f"shop_{service}"]})})
    return [task for task in found if state in (None, task["Status"]["State"])]


def host_of(stack: LabStack, task: dict[str, Any]) -> str:
    return next(name for name, node in stack.swarm_nodes().items() if node["id"] == task["NodeID"])


def running(stack: LabStack, service: str) -> tuple[str, str]:
    """Return the host and the container of a service's only task."""
    (task,) = tasks(stack, service, "running")
    return host_of(stack, task), task["Status"]["ContainerStatus"]["ContainerID"]


def test_services_get_what_compose_would_give_them(stack: LabStack) -> None:
    machine = stack.ssh("n1", "dpkg --print-architecture")
    for name, text in FILES.items():
        path = stack.project.folder / "shop" / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(text.replace("%s", machine))
        path.chmod(0o755 if name.endswith(".sh") else 0o644)
    stack.fleet["clusters"]["blue"]["stacks"] = {"shop": "shop/compose.yaml"}
    stack.up().expect()
    services = {one["Spec"]["Name"]: one["Spec"] for one in stack.docker("/services")}
    assert services.keys() == {"shop_db", "shop_migrate", "shop_probe", "shop_seed", "shop_web", "shop_worker"}
    (host, web), (db_host, db) = running(stack, "web"), running(stack, "db")

    def in_web(command: str) -> str:
        return stack.ssh(host, f"docker exec {web} /bin/busybox {command}")

    assert {f"PASSWORD={PASSWORD}", "FORMAT={{.Name}} $1"} <= {*in_web("env").splitlines()}
    assert in_web("cat /run/secrets/password") == PASSWORD
    assert in_web("cat /motto") == f"port {PORT}"
    assert in_web("env /scripts/hello.sh") == "hello"
    assert in_web("grep outside /etc/hosts")[0].isdigit()
    for name in ("db", "shop-db", "store", "database"):
        # The static busybox looks up names only with this command.
        address = in_web(f"nslookup -type=a {name}.").split()[-1]
        assert in_web(f"wget -qO- {address}:5432") == "metalswarm"
    assert stack.ssh("n1", f"curl --silent --fail {stack.address(host)}:{PORT}/page.html") == "costs $5"
    assert stack.ssh(running(stack, "probe")[0], "curl --silent --fail 127.0.0.1:8089") == "metalswarm"
    assert {one["Name"]: one["Driver"] for one in stack.docker("/networks")}["shop_back"] == "overlay"

    assert not services["shop_db"]["EndpointSpec"].get("Ports")
    mounts = stack.ssh(db_host, f"docker exec {db} /bin/busybox df -k /scratch /dev/shm").splitlines()[1:]
    assert [line.split()[:2] for line in mounts] == [["tmpfs", "2048"], ["tmpfs", "131072"]]
    stack.ssh(db_host, f"docker exec {db} /bin/busybox touch /scratch/file")
    limits = json.loads(stack.ssh(db_host, f"docker inspect {db}"))[0]["HostConfig"]
    assert (limits["Memory"], limits["PidsLimit"], limits["NanoCpus"]) == (64 * 2**20, 150, 500_000_000)
    assert "shop_db.pinned" in " ".join(services["shop_db"]["TaskTemplate"]["Placement"]["Constraints"])
    assert "node.platform.arch" in " ".join(services["shop_db"]["TaskTemplate"]["Placement"]["Constraints"])
    assert services["shop_db"]["TaskTemplate"]["Resources"]["Reservations"]["MemoryBytes"] == 8 * 2**20
    ulimits = {one["Name"]: (one["Soft"], one["Hard"]) for one in limits["Ulimits"]}
    assert (ulimits.keys(), ulimits["core"]) == ({"core", "nofile"}, (0, 0)), "the engine adds its limit of open files"

    workers = tasks(stack, "worker", "running")
    assert len(workers) == 2
    for task in workers:
        container = task["Status"]["ContainerStatus"]["ContainerID"]
        (found,) = json.loads(stack.ssh(host_of(stack, task), f"docker inspect {container}"))
        assert f"SLOT={task['Slot']}" in found["Config"]["Env"]
        assert found["HostConfig"]["NanoCpus"] == 250_000_000
        assert "shop_default" in found["NetworkSettings"]["Networks"]
    policy = services["shop_worker"]["TaskTemplate"]["RestartPolicy"]
    assert (policy["Condition"], policy["MaxAttempts"]) == ("on-failure", 3)

    assert set(stack.up().expect().changes) == {"same"}
    assert len(tasks(stack, "migrate", "complete")) == 1
    assert len(tasks(stack, "seed", "complete")) == 1
    assert in_web("cat /log/runs") == "done"
    kept = stack.project.state_text() + "".join(stack.said)
    assert "hunter2" not in kept
    assert f"{PORT}:8088" not in kept


def test_the_last_run_of_a_removed_replica_does_not_count(stack: LabStack) -> None:
    def deploy(replicas: int) -> None:
        idle = {
            "image": IMAGE,
            "command": ["/bin/busybox", "sh", "-c", "trap 'exit 0' TERM; /bin/busybox sleep 3600 & wait"],
            "deploy": {"replicas": replicas, "endpoint_mode": "dnsrr", "restart_policy": {"delay": "55s"}},
        }
        (stack.project.folder / "spare.yaml").write_text(json.dumps({"services": {"idle": idle}}))
        stack.up().expect()

    def states() -> list[str]:
        return sorted(task["Status"]["State"] for task in tasks(stack, "spare_idle"))

    stack.fleet["clusters"]["blue"].setdefault("stacks", {})["shop_spare"] = {"files": "spare.yaml"}
    deploy(replicas=2)
    stopped, _ = tasks(stack, "spare_idle", "running")
    stack.ssh(host_of(stack, stopped), f"docker stop {stopped['Status']['ContainerStatus']['ContainerID']}")
    deploy(replicas=1)
    wait_for("Swarm has deleted the stopped task's successor", lambda: states() == ["complete", "running"])
    shown = stack.metalswarm("status", "--stack", "dev").stdout
    assert re.search(r"shop_spare +blue +1 +1 of 1 ", shown), shown
