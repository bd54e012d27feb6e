"""The test container on a host outside any swarm, and on one whose log server is a service."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.labs import small_lab
from tests.lab.stack import LabStack
from tests.lab.test_bad_change import NO_LOG_SERVER
from tests.lab.two_pools import IDLE, out_of_service, set_services, two_pools

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/rollout", "metalswarm/docker/probe.py")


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


def test_a_host_outside_a_swarm_must_start_a_container(stack: LabStack) -> None:
    stack.fleet["pools"]["n2"]["tuning"] = "syslog"
    for _ in ("first run", "repetition"):
        assert "n2: cannot start a container after the change" in stack.up().expect(ok=False).output
    del stack.fleet["pools"]["n2"]["tuning"]
    stack.up().expect()


def test_neither_a_drained_log_server_nor_a_host_repaired_from_elsewhere_stops_a_change(stack: LabStack) -> None:
    stale = stack.project.folder / ".metalswarm/ledger/metalswarm.dev/unchecked/n2.engine"
    stale.parent.mkdir(exist_ok=True)
    stale.touch()
    stack.fleet["pools"]["n1"]["tuning"] = "syslog"
    stack.up().expect()
    assert not stale.exists()
    assert not out_of_service(stack)
    driver = "docker inspect --format '{{.HostConfig.LogConfig.Type}}' $(docker ps --quiet --filter name=app_app)"
    assert stack.ssh("n1", driver) == "syslog"
