"""A service with a minimum of healthy replicas, on real Docker. A file in its volume decides its health check."""

from pathlib import Path

import pytest

from tests.lab.labs import small_lab
from tests.lab.stack import LabStack
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = (
    "metalswarm/swarm/redundancy",
    "metalswarm/deployment/minimum.py",
    "metalswarm/volumes/updating/last_copies.py",
)

HOSTS = ("n1", "n2", "n3")
DATA = "/var/lib/docker/volumes/data_rows/_data"
FILE = """
services:
  db:
    image: busybox:1.37
    command: sh -c 'echo ${V} >>/data/rows; exec sleep 1d'
    stop_grace_period: 1s
    volumes: [rows:/data]
    healthcheck: {test: test ! -e /data/stalled, interval: 1s, start_period: 1h}
    deploy:
      mode: global
      endpoint_mode: dnsrr
      restart_policy: {delay: 1s}
      update_config: {monitor: 1s}
      labels: {metalswarm.min-replicas: "2"}
volumes: {rows: {}}
"""


def replicas(stack: LabStack) -> dict[str, str]:
    """Return the healthy container of each host."""
    return {host: stack.ssh(host, "docker ps -q -f name=data_db -f health=healthy") for host in HOSTS}


def test_updates_leave_two_healthy_replicas(pulumi_bin: Path) -> None:
    with small_lab(hosts=3) as lab:
        stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
        (stack.project.folder / "data.yml").write_text(FILE)
        data = {"files": "data.yml", "environment": {"V": "1"}}
        stack.fleet["clusters"]["blue"] |= {"managers": ["n1"], "manager": {"driver": "none"}, "stacks": {"data": data}}
        stack.fleet["pools"] = {"all": {"cluster": "blue", "generation": 1, "on_destroy": "off", "hosts": [*HOSTS]}}
        stack.up().expect()
        stack.fleet["deadlines"] |= {"drain": 5, "move": 5}

        stack.ssh("n3", f"touch {DATA}/stalled; docker kill $(docker ps -qf name=data_db)")
        wait_for("the replica starts again", lambda: stack.ssh("n3", "docker ps -qf health=starting"))
        before = replicas(stack)
        status = stack.metalswarm("status", "--stack", "dev")
        assert status.returncode == 1
        assert "no replica to spare: 2 healthy replicas (n1, n2)" in " ".join(status.stdout.split())

        data["environment"] = {"V": "2"}
        assert "data_db was not released" in stack.up().expect(ok=False).output
        assert replicas(stack) == before

        data["environment"], stack.fleet["hosts"] = {"V": "1"}, {"n2": {"generation": 2}}
        assert "has one of its last copies on n2" in stack.up().expect(ok=False).output
        assert replicas(stack) == before

        stack.fleet["deadlines"] |= {"drain": 120, "move": 120}
        stack.fleet["hosts"] = {"n3": {"generation": 2}}
        stack.up().expect()
        data["environment"] = {"V": "2"}
        stack.up().expect()
        assert all(replicas(stack).values())
        assert [stack.ssh(host, f"cat {DATA}/rows").split() for host in HOSTS] == [["1", "2"]] * 3
        status = stack.metalswarm("status", "--stack", "dev")
        assert status.returncode == 0, status.stdout
