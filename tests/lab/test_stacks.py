"""Docker stacks of a cluster on real engines, from the first update to their removal."""

import base64
import copy
import json
import os
import shlex
import shutil
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from lab.api import Lab
from metalswarm.compose.syntax.names import secret_name
from metalswarm.model.labels import OWNER_LABEL
from tests.lab.labs import small_lab
from tests.lab.stack import IMAGE, SEED, LabStack, busybox_image, warnings
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = (
    "metalswarm/compose",
    "metalswarm/deployment/deploy.py",
    "metalswarm/deployment/command.py",
    "metalswarm/swarm/supervision/removal.py",
    "metalswarm/swarm/supervision/services.py",
    "components/internal/workloads.py",
    "providers/docker_stacks.py",
)

PASSWORD = "tests-only-hunter2"
FILE = {"UID": "0", "GID": "0", "Mode": 0o444}
WEB: dict[str, Any] = {
    "image": IMAGE,
    "command": "/bin/busybox httpd -f -p 8088 -h /www",
    "stop_grace_period": "1s",
    "ports": [{"target": 8088, "published": 8088, "mode": "host"}],
    "networks": ["public"],
    "secrets": ["password"],
    "environment": ["COLOUR=${COLOUR:-blue}"],
    "deploy": {"replicas": 2, "placement": {"constraints": ["node.labels.tier == web"]}},
}
SHOP = {
    "services": {"web": WEB},
    "networks": {"public": {"external": True}},
    "secrets": {"password": {"file": "./password.txt"}},
}
AGENT = {"image": IMAGE, "command": "/bin/busybox sleep 1d", "stop_grace_period": "1s", "networks": ["public"]}
BASE = {
    "services": {"agent": {**AGENT, "deploy": {"mode": "global"}}},
    "networks": {"public": {"name": "public", "ipam": {"config": [{"subnet": "172.31.8.0/24"}]}}},
}


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with small_lab() as lab:
        yield lab


@pytest.fixture(scope="module")
def stack(lab: Lab, pulumi_bin: Path, tmp_path_factory: pytest.TempPathFactory) -> LabStack:
    """Bring up a manager and two workers. Then give their engines an image, because the hosts have no registry."""
    stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
    cluster = stack.fleet["clusters"]["blue"]
    cluster |= {"managers": ["n1"], "manager": {"driver": "none"}, "backup": {"automatic": False, "volumes": "none"}}
    cluster["safe_updates"] = False  # a failed update pauses
    pool = {"cluster": "blue", "generation": 1, "on_destroy": "off"}
    stack.fleet["pools"] = {
        "core": {**pool, "hosts": ["n1"]},
        "web": {**pool, "hosts": ["n2", "n3"], "labels": {"tier": "web"}},
    }
    stack.project.environment |= {"PULUMI_RUN_PROGRAM": "true"}
    stack.up().expect()
    folder = tmp_path_factory.mktemp("image")
    stack.load_image("n1", busybox_image(folder))
    with (folder / "image.tar").open("wb") as out:
        subprocess.run([*stack._ssh_command("n1"), f"docker save {IMAGE}"], stdout=out, check=True)
    assert stack.metalswarm("image", "push", str(folder / "image.tar"), "--stack", "dev").returncode == 0
    write(stack, "password.txt", PASSWORD)
    return stack


@pytest.fixture
def shop(stack: LabStack) -> dict[str, Any]:
    """Return the service `web` of the Compose file, to be edited before :func:`deploy`."""
    return write_stacks(stack)


@pytest.fixture(scope="module")
def deployed(stack: LabStack) -> None:
    """Deploy the stacks, for the tests that run without the first ones."""
    write_stacks(stack)
    stack.up().expect()


def write_stacks(stack: LabStack) -> dict[str, Any]:
    document = copy.deepcopy(SHOP)
    stack.fleet["clusters"]["blue"]["stacks"] = {"shop": "stacks/shop.yml", "base": "stacks/base.yml"}
    write(stack, "base.yml", BASE)
    write(stack, "shop.yml", document)
    return document


def write(stack: LabStack, name: str, content: dict[str, Any] | str) -> None:
    path = stack.project.folder / "stacks" / name
    path.parent.mkdir(exist_ok=True)
    path.write_text(content if isinstance(content, str) else yaml.safe_dump(content))


def ident(created: dict[str, Any]) -> str:
    """Return the ID of an object that was created. Networks spell the key in another way."""
    return str(created.get("ID") or created["Id"])


def services(stack: LabStack) -> dict[str, Any]:
    return {service["Spec"]["Name"]: service for service in stack.docker("/services")}


def networks(stack: LabStack) -> dict[str, Any]:
    return {network["Name"]: network for network in stack.docker("/networks")}


def tasks(stack: LabStack, service: str = "shop_web") -> dict[str, str]:
    """Return the running tasks of a service by node."""
    filters = json.dumps({"service": [service], "desired-state": ["running"]})
    nodes = {node["id"]: name for name, node in stack.swarm_nodes().items()}
    found = stack.docker("/tasks", params={"filters": filters})
    return {nodes[task["NodeID"]]: task["ID"] for task in found if task["Status"]["State"] == "running"}


def inside(stack: LabStack, command: str, host: str = "n2") -> str:
    container = stack.ssh(host, "docker ps --quiet --filter label=com.docker.swarm.service.name=shop_web")
    return stack.ssh(host, f"docker exec {container} /bin/busybox {command}")


def test_stacks_run_after_one_update_and_the_next_one_changes_nothing(stack: LabStack, shop: dict[str, Any]) -> None:
    stack.up().expect()
    assert set(tasks(stack)) == {"n2", "n3"}
    assert set(tasks(stack, "base_agent")) == {"n1", "n2", "n3"}
    assert inside(stack, "cat /run/secrets/password") == PASSWORD
    assert stack.ssh("n1", f"curl --silent --fail {stack.address('n3')}:8088") == "metalswarm"
    assert networks(stack)["public"]["IPAM"]["Config"][0]["Subnet"] == "172.31.8.0/24"
    assert set(stack.up().expect().changes) == {"same"}
    assert set(stack.refresh("--expect-no-changes").expect().changes) == {"same"}
    assert PASSWORD not in stack.project.state_text() + "".join(stack.said)
    assert stack.ssh("n1", "ls /dev/shm") == ""


def test_a_new_secret_is_a_rolling_update_and_the_old_one_goes(stack: LabStack, shop: dict[str, Any]) -> None:
    before = tasks(stack)
    write(stack, "password.txt", "another")
    stack.up().expect()
    after = tasks(stack)
    assert after.keys() == before.keys()
    assert set(after.values()).isdisjoint(before.values())
    assert inside(stack, "cat /run/secrets/password") == "another"
    assert len(stack.docker("/secrets")) == 1


def test_a_missing_image_is_named_at_once_and_taken_back_in_one_update(stack: LabStack, shop: dict[str, Any]) -> None:
    shop["services"]["web"]["image"], before = "metalswarm/missing:1", tasks(stack)
    write(stack, "shop.yml", shop)
    assert "cannot get the image metalswarm/missing:1 of service shop_web" in stack.up().expect(ok=False).output
    assert tasks(stack) == before
    # With this label, no image is asked for its volumes, so Swarm finds the fault.
    unasked = {"labels": {"metalswarm.disposable": "true"}}
    shop["services"]["web"] |= unasked
    shop["services"]["new"] = {"image": "metalswarm/missing:2", **unasked}
    shop["services"]["ends"] = {"image": IMAGE, "command": "/bin/busybox false"}
    write(stack, "shop.yml", shop)
    began = time.monotonic()
    failed = stack.up().expect(ok=False)
    assert time.monotonic() - began < 100, "each has a clear error, so nobody waits for a deadline"
    assert "service shop_web: the update has failed (paused): No such image: metalswarm/missing:1" in failed.output
    assert "service shop_new: 0 of 1 tasks run: No such image: metalswarm/missing:2" in failed.output
    assert "service shop_ends: 0 of 1 tasks run: task: non-zero exit (1)" in failed.output
    assert "port already in use" not in failed.output
    assert "Traceback" not in failed.output
    write(stack, "shop.yml", SHOP)
    stack.up().expect()
    assert set(services(stack)) == {"shop_web", "base_agent"}
    assert set(tasks(stack)) == {"n2", "n3"}
    assert set(stack.up().expect().changes) == {"same"}


def test_a_port_moves_between_stacks_and_back(stack: LabStack, shop: dict[str, Any]) -> None:
    """With its mode, a service changes in a way that Docker refuses."""
    ports = shop["services"]["web"].pop("ports")
    shop["services"]["web"]["deploy"] = {"mode": "global", "placement": WEB["deploy"]["placement"]}
    base = copy.deepcopy(BASE)
    base["services"]["page"] = {**copy.deepcopy(WEB), "ports": ports, "secrets": []}
    write(stack, "shop.yml", shop)
    write(stack, "base.yml", base)
    stack.up().expect()
    assert set(tasks(stack, "base_page")) == set(tasks(stack)) == {"n2", "n3"}
    write(stack, "shop.yml", SHOP)
    write(stack, "base.yml", BASE)
    stack.up().expect()
    assert set(services(stack)) == {"shop_web", "base_agent"}
    assert set(tasks(stack)) == {"n2", "n3"}


def test_what_was_changed_by_hand_is_named_and_mended(stack: LabStack, shop: dict[str, Any]) -> None:
    stack.docker("/services/base_agent", method="DELETE")
    stack.ssh("n1", "docker service update --quiet --detach --env-add COLOUR=red shop_web")
    assert "update" in stack.refresh().expect().changes
    shown = stack.preview().expect().output
    assert "blue: service base_agent was removed by hand" in shown
    assert "blue: service shop_web was changed by hand" in shown
    stack.up().expect()
    assert set(tasks(stack, "base_agent")) == {"n1", "n2", "n3"}
    assert inside(stack, "env").splitlines().count("COLOUR=blue") == 1
    assert set(stack.up().expect().changes) == {"same"}


@pytest.mark.job("deployed")
@pytest.mark.usefixtures("deployed")
def test_a_network_is_replaced_while_its_services_are_stopped(stack: LabStack, shop: dict[str, Any]) -> None:
    base = copy.deepcopy(BASE)
    base["networks"]["public"]["ipam"]["config"][0]["subnet"] = "172.31.9.0/24"
    write(stack, "base.yml", base)
    stack.up().expect()
    assert networks(stack)["public"]["IPAM"]["Config"][0]["Subnet"] == "172.31.9.0/24"
    assert set(tasks(stack)) == {"n2", "n3"}
    write(stack, "base.yml", BASE)
    stack.up().expect()


@pytest.mark.job("deployed")
@pytest.mark.usefixtures("deployed")
def test_a_stack_of_somebody_else_is_taken_over_only_with_all_of_its_services(
    stack: LabStack, shop: dict[str, Any]
) -> None:
    sleeper = {"image": IMAGE, "command": "/bin/busybox sleep 1d", "stop_grace_period": "1s"}
    both = {"version": "3.8", "services": {"db": sleeper, "agent": sleeper}}
    deploy = "docker stack deploy --resolve-image never --compose-file - monitoring"
    stack.ssh("n1", f"echo {shlex.quote(json.dumps(both))} | {deploy}")
    stacks = stack.fleet["clusters"]["blue"]["stacks"]
    stacks["monitoring"] = "stacks/monitoring.yml"
    write(stack, "monitoring.yml", {"services": {"agent": sleeper}})
    said = stack.up().expect(ok=False).output
    assert "stack monitoring has the service monitoring_db, which this configuration has not created" in said
    assert {"monitoring_db", "monitoring_agent"} <= services(stack).keys()

    (subnet,) = networks(stack)["monitoring_default"]["IPAM"]["Config"]
    write(stack, "monitoring.yml", both)
    taken = {
        "services": {"web": sleeper},
        "networks": {"default": {"ipam": {"config": [{"subnet": subnet["Subnet"]}]}}},
    }
    write(stack, "other.yml", taken)
    stacks["other"] = "stacks/other.yml"
    assert "overlaps with network monitoring_default" in stack.up().expect(ok=False).output
    del stacks["other"]
    stack.up().expect()
    assert services(stack)["monitoring_db"]["Spec"]["Labels"][OWNER_LABEL] == "metalswarm/dev"
    write(stack, "monitoring.yml", {"services": {"agent": sleeper}})
    stack.up().expect()
    assert "monitoring_db" not in services(stack), "after the take-over, it belongs to the settings"
    del stacks["monitoring"]
    stack.up().expect()
    assert "monitoring_agent" not in services(stack)


@pytest.mark.job("deployed")
@pytest.mark.usefixtures("deployed")
def test_a_refresh_without_a_manager_keeps_what_is_known(stack: LabStack, shop: dict[str, Any]) -> None:
    stack.ssh("n1", "systemctl stop docker.socket docker")
    try:
        outcome = stack.refresh().expect()
    finally:
        stack.ssh("n1", "systemctl start docker.socket docker")
    assert warnings(outcome, "no manager of blue answers")
    stack.refresh().expect()
    assert set(stack.up().expect().changes) <= {"same", "update"}
    assert set(tasks(stack)) == {"n2", "n3"}


@pytest.mark.job("deployed")
@pytest.mark.usefixtures("deployed")
def test_a_machine_without_the_docker_command_leaves_the_check_to_a_manager(
    stack: LabStack, shop: dict[str, Any]
) -> None:
    folders = stack.project.variables["PATH"].split(os.pathsep)
    stack.project.environment["PATH"] = os.pathsep.join(one for one in folders if not shutil.which("docker", path=one))
    try:
        shop["services"]["web"]["imag"] = shop["services"]["web"].pop("image")
        shop["services"]["web"]["image"] = IMAGE
        write(stack, "shop.yml", shop)
        failed = stack.up().expect(ok=False)
        assert "services.web Additional property imag is not allowed" in failed.output
        assert "Traceback" not in failed.output
        del shop["services"]["web"]["imag"]
        shop["services"]["web"]["environment"] = ["COLOUR=green"]
        write(stack, "shop.yml", shop)
        stack.up().expect()
        assert "COLOUR=green" in inside(stack, "env")
    finally:
        del stack.project.environment["PATH"]
    assert set(stack.up().expect().changes) == {"same"}


@pytest.mark.job("deployed")
@pytest.mark.usefixtures("deployed")
def test_data_of_services_of_release_4067d1b_stays(stack: LabStack) -> None:
    label = {OWNER_LABEL: "metalswarm/dev"}
    secret = secret_name("db-password", PASSWORD.encode(), base64.b64decode(SEED))
    subnet = {"Config": [{"Subnet": "172.31.10.0/24"}]}
    kept = {
        "secrets": {"Name": secret, "Labels": label, "Data": base64.b64encode(PASSWORD.encode()).decode()},
        "networks": {"Name": "app", "Labels": label, "Driver": "overlay", "IPAM": subnet},
    }
    ids = {kind: ident(stack.docker(f"/{kind}/create", method="POST", json=one)) for kind, one in kept.items()}
    container = {
        "Image": IMAGE,
        "Args": ["/bin/busybox", "sleep", "1d"],
        "Mounts": [{"Type": "volume", "Source": "data", "Target": "/data"}],
        "Secrets": [{"SecretID": ids["secrets"], "SecretName": secret, "File": {**FILE, "Name": "db-password"}}],
    }
    template = {"ContainerSpec": container, "Networks": [{"Target": ids["networks"]}]}
    port = {"TargetPort": 80, "PublishedPort": 8093}
    old = {"Name": "web", "Labels": label, "TaskTemplate": template, "EndpointSpec": {"Ports": [port]}}
    stack.docker("/services/create", method="POST", json={**old, "Mode": {"Global": {}}})
    wait_for("the old service runs", lambda: set(tasks(stack, "web")) == {"n1", "n2", "n3"})
    stack.ssh("n2", "echo kept >$(docker volume inspect --format '{{.Mountpoint}}' data)/file")

    stack.project.environment["METALSWARM_SECRET_DB_PASSWORD"] = PASSWORD
    web = {"command": "/bin/busybox sleep 1d", "networks": ["app"], "volumes": ["data:/data"], "ports": ["8093:80"]}
    web |= {"image": IMAGE, "secrets": ["db-password"], "stop_grace_period": 1, "deploy": {"mode": "global"}}
    stack.fleet["clusters"]["blue"]["workloads"] = {
        "networks": {"app": {"subnet": "172.31.10.0/24"}},
        "volumes": {"data": {}},
        "secrets": ["db-password"],
        "services": {"web": web},
    }
    # The state of that release would name the service.
    stack.up(unforeseen=["not announced: blue: remove service web"]).expect()
    assert "web" not in services(stack)
    assert set(tasks(stack, "workloads_web")) == {"n1", "n2", "n3"}
    assert networks(stack)["app"]["Id"] == ids["networks"]
    assert ids["secrets"] in {one["ID"] for one in stack.docker("/secrets")}
    found = stack.ssh("n2", "docker ps --quiet --filter label=com.docker.swarm.service.name=workloads_web")
    assert stack.ssh("n2", f"docker exec {found} /bin/busybox cat /data/file /run/secrets/db-password") == (
        f"kept\n{PASSWORD}"
    )
    assert set(stack.up().expect().changes) == {"same"}
    del stack.fleet["clusters"]["blue"]["workloads"]


@pytest.mark.job("deployed")
@pytest.mark.usefixtures("deployed")
def test_removed_stacks_leave_nothing_behind(stack: LabStack) -> None:
    stack.fleet["clusters"]["blue"].pop("stacks", None)
    stack.up().expect()
    assert services(stack) == {}
    assert "public" not in networks(stack)
    assert stack.docker("/secrets") == []
