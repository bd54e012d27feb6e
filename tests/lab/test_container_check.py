"""The health check of a host outside any swarm, of one whose log server is a service, and of one that Consul fails."""

import shutil
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.lab.advice import Person
from tests.lab.labs import small_lab
from tests.lab.stack import LabStack
from tests.lab.test_bad_change import NO_LOG_SERVER
from tests.lab.two_pools import IDLE, out_of_service, set_services, two_pools
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/rollout", "metalswarm/docker/probe.py", "metalswarm/volumes/records/lock.py")


@pytest.fixture(scope="module")
def stack(pulumi_bin: Path) -> Iterator[LabStack]:
    """Make a swarm of n1, which runs a log server, and an engine on n2."""
    with small_lab(hosts=2) as lab:
        stack = two_pools(lab, pulumi_bin)
        alone = {"purpose": "docker", "hosts": ["n2"], "generation": 1}
        stack.fleet["pools"] = {"n1": stack.fleet["pools"]["n1"], "n2": alone}
        stack.fleet["tuning"] = {"syslog": {"daemon": NO_LOG_SERVER}}
        server = {
            "command": "httpd -f -p 5140",
            "ports": [{"target": 5140, "published": 5140, "mode": "host"}],
            "logging": {"driver": "local"},
            "deploy": {"mode": "global"},
        }
        set_services(stack, logs=IDLE | server, app=IDLE)
        stack.up().expect()
        yield stack


def unchecked(stack: LabStack) -> list[str]:
    labels = stack.docker("/swarm")["Spec"].get("Labels") or {}
    return [key.split(".", 2)[2] for key in labels if key.startswith("metalswarm.unchecked.")]


def test_a_host_outside_a_swarm_must_start_a_container(stack: LabStack) -> None:
    stack.fleet["pools"]["n2"]["tuning"] = "syslog"
    for _ in ("first run", "repetition"):
        assert "n2: cannot start a container after the change" in stack.up().expect(ok=False).output
        assert unchecked(stack) == ["n2.engine"]
        shutil.rmtree(
            stack.project.folder / ".metalswarm/ledger/metalswarm.dev/unchecked", ignore_errors=True
        )  # as on a new runner of CI
    del stack.fleet["pools"]["n2"]["tuning"]
    stack.up().expect()
    assert unchecked(stack) == []


def test_neither_a_drained_log_server_nor_a_host_repaired_from_elsewhere_stops_a_change(stack: LabStack) -> None:
    stale = stack.project.folder / ".metalswarm/ledger/metalswarm.dev/unchecked/n2.engine"
    stale.parent.mkdir(parents=True, exist_ok=True)
    stale.touch()
    stack.fleet["pools"]["n1"]["tuning"] = "syslog"
    stack.up().expect()
    assert not stale.exists()
    assert not out_of_service(stack)
    driver = "docker inspect --format '{{.HostConfig.LogConfig.Type}}' $(docker ps --quiet --filter name=app_app)"
    assert stack.ssh("n1", driver) == "syslog"


def test_a_critical_check_fails_the_update_during_which_no_other_machine_prunes(
    stack: LabStack, tmp_path: Path
) -> None:
    def check() -> str:
        return next(
            entry["Status"] for entry in stack.consul("/v1/health/node/n1") if entry["CheckID"] == "swarm-gossip"
        )

    def prune() -> subprocess.CompletedProcess[str]:
        return colleague.run(f"cd {tmp_path} && metalswarm volume prune --stack dev")

    colleague = Person(stack)
    local_data = shutil.ignore_patterns("ledger", "run")
    shutil.copytree(stack.project.folder, tmp_path, symlinks=True, ignore=local_data, dirs_exist_ok=True)
    rule = "OUTPUT -p tcp --dport 7946 -j DROP"
    stack.ssh("n1", f"iptables -I {rule}")
    wait_for("the check is critical", lambda: check() == "critical")
    del stack.fleet["pools"]["n1"]["tuning"]
    stack.fleet.setdefault("deadlines", {})["consul"] = 30
    with ThreadPoolExecutor() as pool:
        update = pool.submit(stack.up)
        is_locked = "flock --nonblock /run/metalswarm-volumes.lock true || echo locked"
        wait_for("the update has the lock", lambda: update.done() or bool(stack.ssh("n1", is_locked)), seconds=300)
        assert "locked by `pulumi up`" in prune().stdout
        assert "Consul's check swarm-gossip is critical" in update.result().expect(ok=False).output
    assert (check(), out_of_service(stack)) == ("critical", {"n1": "drain"})
    assert prune().returncode == 0, stack.said[-1]
    stack.ssh("n1", f"iptables -D {rule}")
    stack.up().expect()
    assert (check(), out_of_service(stack), unchecked(stack)) == ("passing", {}, [])
