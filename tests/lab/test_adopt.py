"""Adoption of a swarm set up by hand: nothing restarts, and later updates manage them."""

import base64
import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from lab.api import Lab
from lab.mirror import CONSUL_VERSION
from metalswarm.settings.reading.unapplied import UNKNOWN
from tests.lab.handmade import AdoptedStack, HandMade
from tests.lab.labs import small_lab
from tests.lab.stack import busybox_image
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = ("metalswarm/commands/adopt", "metalswarm/cli/adopt.py")

SEED = base64.b64encode(bytes(range(32))).decode()
UNIT = "docker.service"


def consul_binary(lab: Lab) -> dict[str, str]:
    """Name the binary that the lab's mirror serves."""
    url = f"{lab.spec.mirror_url}/consul/{CONSUL_VERSION}/consul"
    return {"version": CONSUL_VERSION, "url": url, "sha256_url": f"{url}.sha256"}


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with small_lab(hosts=4) as lab:
        yield lab


@pytest.fixture(scope="module")
def made(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> HandMade:
    made = HandMade(lab, ["n1", "n2", "n3"], ["n4"])
    made.build()
    made.ssh("n1", "docker node update --label-add floor=2 --availability drain n3")
    made.serve(busybox_image(tmp_path_factory.mktemp("image")), replicas=3)
    return made


@pytest.fixture(scope="module")
def stack(lab: Lab, pulumi_bin: Path, tmp_path_factory: pytest.TempPathFactory) -> AdoptedStack:
    environment = {
        "METALSWARM_SEED": SEED,
        "METALSWARM_SSH_DEFAULT_FILE": str(lab.ssh_key),
        "PULUMI_CONTINUE_ON_ERROR": "true",
    }
    return AdoptedStack(tmp_path_factory.mktemp("adopt") / "project", pulumi_bin, lab, environment)


def test_what_was_made_by_hand_comes_in_and_nothing_restarts(made: HandMade, stack: AdoptedStack) -> None:
    processes, running, before = made.processes(UNIT), made.running(), made.nodes()
    said = stack.adopt("n2")
    assert "created by hand: 3 managers, 1 workers" in said
    hosts = stack.inventory()["hosts"]
    assert {name: host["address"] for name, host in hosts.items()} == {n: made.address(n) for n in made.hosts}
    for name in made.hosts:
        assert hosts[name]["host_key"] == " ".join(made.ssh(name, "cat /etc/ssh/ssh_host_ed25519_key.pub").split()[:2])
    fleet = stack.fleet()
    assert fleet["clusters"]["main"]["consul"] == {"datacenter": "main"}
    assert fleet["pools"]["managers-drain"] == {
        "cluster": "main",
        "hosts": ["n3"],
        "engine": "keep",
        "availability": "drain",
    }
    stack.edit(consul=consul_binary(made.lab))
    assert "exists already; allowed: a new file" in stack.adopt("n2", ok=False), "never over a file that is there"
    done = stack.command("validate", "Pulumi.dev.yaml", "inventory/main.yaml")
    assert done.returncode == 0, done.stdout + done.stderr
    stack.init()

    preview = stack.project.preview().expect()
    assert set(preview.changes) == {"create"}
    assert "the existing Docker Engine configuration; no Docker API on port 2475" in preview.output
    outcome = stack.project.up().expect()
    assert stack.replaced(outcome) == []

    assert made.processes(UNIT) == processes
    assert made.running() == running
    after = made.nodes()
    for name, node in before.items():
        spec = after[name]["Spec"]
        labels = {key: value for key, value in spec["Labels"].items() if not key.startswith("metalswarm.")}
        assert (after[name]["ID"], spec["Role"], spec["Availability"], labels) == (
            node["ID"],
            node["Spec"]["Role"],
            node["Spec"]["Availability"],
            node["Spec"]["Labels"],
        )
        assert spec["Labels"]["metalswarm.host"] == name
    for name in made.hosts:
        assert made.ssh(name, "apt-mark showhold") == ""
        assert json.loads(made.ssh(name, "cat /etc/docker/daemon.json")) == {"log-driver": "json-file", "mtu": 1400}
        assert made.ssh(name, "ss -Hltn 'sport = :2475 or sport = :2376'") == ""


def test_a_second_run_changes_nothing_and_the_status_is_good(stack: AdoptedStack) -> None:
    assert set(stack.project.up().expect().changes) == {"same"}
    assert set(stack.project.refresh("--expect-no-changes").expect().changes) == {"same"}
    done = stack.command("status", "--json", "--stack", "dev")
    assert done.returncode == 0, done.stdout + done.stderr


def test_taken_over_engines_are_managed_like_any_other(made: HandMade, stack: AdoptedStack) -> None:
    # The managers' engines restart one at a time, and every swarm port answers afterwards.
    pools = stack.fleet()["pools"]
    for pool in pools.values():
        del pool["engine"]
    stack.edit(pools=pools)
    preview = stack.project.preview().expect()
    assert set(preview.changes) == {"update", "same"}
    assert "Docker Engine reconfigured" in preview.output
    before = made.nodes()
    stack.project.up(timeout=540).expect()
    after = made.nodes()
    assert {name: node["ID"] for name, node in after.items()} == {name: node["ID"] for name, node in before.items()}
    # A leader that took over lately calls a node unknown until it has heard of it.
    wait_for("every node ready", lambda: {node["Status"]["State"] for node in made.nodes().values()} == {"ready"})
    for name in made.managers:
        assert "2475" in made.ssh(name, "ss -Hltn 'sport = :2475'")
        assert made.ssh(name, "apt-mark showhold") == "docker.io"
    wait_for("the service runs again", lambda: len(made.running()) == 3, seconds=120)
    assert set(stack.project.up().expect().changes) == {"same"}


@pytest.mark.full
def test_a_lost_state_comes_back_from_the_hosts(
    made: HandMade, stack: AdoptedStack, pulumi_bin: Path, tmp_path: Path
) -> None:
    # State, inventory and stack file are lost; the ownership markers on the hosts are not. Uses a jump host.
    again = AdoptedStack(tmp_path / "again", pulumi_bin, made.lab, stack.project.environment)
    key = " ".join(made.ssh("n4", "cat /etc/ssh/ssh_host_ed25519_key.pub").split()[:2])
    jump = (f"--jump=ssh://root@{made.address('n4')}", f"--jump-host-key={key}")
    consul_url = f"--consul-url={consul_binary(made.lab)['url']}"
    assert "of this stack: " in again.adopt("n1", consul_url, *jump)
    assert again.inventory()["jumps"]["jump"]["address"] == made.address("n4")
    assert {name: set(pool) for name, pool in again.fleet()["pools"].items()} == {
        "managers": {"cluster", "hosts"},
        "managers-drain": {"cluster", "hosts", "availability"},
        "workers": {"cluster", "hosts"},
    }
    clusters = again.fleet()["clusters"]
    assert [cluster.pop("backup") for cluster in clusters.values()] == [UNKNOWN], "it had the default backups"
    again.edit(clusters=clusters)
    again.init()
    processes, running = made.processes(UNIT), made.running()
    assert set(again.project.preview().expect().changes) == {"create"}
    outcome = again.project.up().expect()
    assert again.replaced(outcome) == []
    assert made.processes(UNIT) == processes
    assert made.running() == running


def test_a_worker_that_was_taken_over_leaves_like_any_other(made: HandMade, stack: AdoptedStack) -> None:
    pools = stack.fleet()["pools"]
    del pools["workers"]
    stack.edit(pools=pools)
    stack.project.up().expect()
    assert set(made.nodes()) == {"n1", "n2", "n3"}
