"""An engine setting that breaks containers stops at the first host, and a failing job fails the update."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.labs import small_lab
from tests.lab.stack import LabStack
from tests.lab.two_pools import (
    IDLE,
    ON_WORKERS,
    WORKERS,
    out_of_service,
    running,
    set_services,
    two_pools,
)

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = (
    "metalswarm/rollout",
    "metalswarm/docker/probe.py",
    "metalswarm/swarm/supervision/services.py",
)

AGENT = {**IDLE, "deploy": ON_WORKERS}
NO_LOG_SERVER = {"log-driver": "syslog", "log-opts": {"syslog-address": "tcp://127.0.0.1:5140"}}


@pytest.fixture(scope="module")
def stack(pulumi_bin: Path) -> Iterator[LabStack]:
    with small_lab() as lab:
        stack = two_pools(lab, pulumi_bin)
        set_services(stack, agent=AGENT)
        stack.up().expect()
        yield stack


def test_a_bad_engine_setting_reaches_one_host_and_its_revert_repairs_it(stack: LabStack) -> None:
    good, hosts = stack.fleet["docker"]["daemon"], ("n1", *WORKERS)
    stack.fleet["docker"]["daemon"] = good | NO_LOG_SERVER
    for _ in ("first run", "repetition"):
        output = stack.up().expect(ok=False).output
        (first,) = [host for host in hosts if "syslog" in stack.ssh(host, "cat /etc/docker/daemon.json")]
        assert f"{first}: cannot start a container after the change" in output, output
        assert "127.0.0.1:5140: connect: connection refused" in output
        assert output.count(f"stopped at {first}") >= 2
        assert out_of_service(stack) == {first: "drain"}
        assert running(stack, "agent") == {*WORKERS} - {first}
    stack.fleet["docker"]["daemon"] = good
    output = stack.up().expect().output
    assert [host for host in hosts if f"{host}: draining" in output] == [first]
    assert not out_of_service(stack)
    assert running(stack, "agent") == {*WORKERS}
    assert "metalswarm-check" not in stack.ssh(first, "docker ps --all; docker images")


def test_a_job_is_awaited_and_judged_by_its_latest_run(stack: LabStack) -> None:
    def migrate(host: str, script: str) -> None:
        place = {"constraints": [f"node.hostname == {host}"]}
        deploy = {"mode": "replicated-job", "restart_policy": {"condition": "none"}, "placement": place}
        set_services(stack, agent=AGENT, migrate={**IDLE, "command": ["sh", "-c", script], "deploy": deploy})

    migrate("n2", "sleep 15; echo column is missing; exit 3")
    output = stack.up().expect(ok=False).output
    assert "the job has failed (0 of 1 tasks completed): task: non-zero exit (3) (column is missing)" in output, output
    migrate("n3", "sleep 10")
    stack.up().expect()
    assert stack.ssh("n3", "docker ps --all --filter name=migrate --format '{{.Status}}'").startswith("Exited (0)")
    migrate("n3", "sleep 1d")
    stack.fleet["deadlines"]["job"] = 5
    assert "0 of 1 tasks completed; timeout after 5 s (deadlines.job)" in stack.up().expect(ok=False).output
