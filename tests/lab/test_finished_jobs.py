"""A migration that has completed, while its volume moves and its first host leaves."""

import pytest

from tests.lab.labs import small_lab
from tests.lab.stack import LabStack

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = ("metalswarm/swarm/tasks/jobs.py",)

RUNS = "cat /var/lib/docker/volumes/shop_data/_data/runs"
SHOP = """
services:
  db:
    image: busybox:1.37
    command: sleep 1d
    stop_grace_period: 1s
    volumes: [data:/data]
    deploy: {placement: {constraints: [node.labels.tier == data]}}
  migrate:
    image: busybox:1.37
    command: sh -c 'echo ${V} >>/data/runs'
    volumes: [data:/data]
    deploy: {mode: replicated-job, restart_policy: {condition: on-failure, delay: 1s}}
volumes: {data: {}}
"""


def test_a_job_runs_once_for_each_release_although_its_volume_moves(pulumi_bin) -> None:
    with small_lab(hosts=2) as lab:
        stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
        (stack.project.folder / "shop.yml").write_text(SHOP)
        shop = {"files": "shop.yml", "environment": {"V": "1"}}
        stack.fleet["clusters"]["blue"] |= {"managers": ["n1"], "manager": {"driver": "none"}, "stacks": {"shop": shop}}
        pools = stack.fleet["pools"] = {
            host: {"cluster": "blue", "generation": 1, "on_destroy": "off", "hosts": [host]} for host in ("n1", "n2")
        }
        pools["n2"]["labels"] = {"tier": "data"}
        stack.up().expect()
        assert stack.ssh("n2", RUNS) == "1"

        pools["n1"]["labels"] = pools.pop("n2")["labels"]
        stack.up().expect()
        status = stack.metalswarm("status", "--stack", "dev")
        assert status.returncode == 0, status.stdout

        shop["environment"] = {"V": "2"}
        stack.up().expect()
        assert stack.ssh("n1", RUNS).split() == ["1", "2"]
