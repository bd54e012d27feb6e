"""Jobs in a swarm whose leader has led before, and therefore duplicates the tasks of Swarm's own job modes."""

from collections import Counter
from collections.abc import Iterator
from contextlib import suppress

import httpx
import pytest

from tests.lab.labs import small_lab
from tests.lab.stack import LabStack
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = ("metalswarm/model/service.py", "metalswarm/deployment/jobs.py")

HOSTS = ("n1", "n2", "n3")
SHOP = """
version: "3.9"
services:
  migrate:
    image: busybox:1.37
    command: sh -c 'echo migrated to ${V}; exit ${EXIT}'
    deploy: {mode: replicated-job, restart_policy: {condition: none}}
  warm:
    image: busybox:1.37
    command: echo warmed
    deploy: {mode: global-job}
  retried:
    image: busybox:1.37
    command: sh -c 'echo ${V} >>/log/runs; [ $$(grep -c ${V} /log/runs) -ge 2 ]'
    volumes: [/run/retried:/log]
    deploy:
      mode: replicated-job
      restart_policy: {condition: on-failure, delay: 1s}
      placement: {constraints: [node.hostname == n2]}
"""


@pytest.fixture(scope="module")
def stack(pulumi_bin) -> Iterator[LabStack]:
    with small_lab(hosts=3) as lab:
        stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
        (stack.project.folder / "shop.yml").write_text(SHOP)
        stack.fleet["clusters"]["blue"] |= {"managers": [*HOSTS], "manager": {"driver": "none"}}
        stack.fleet["pools"] = {"all": {"cluster": "blue", "generation": 1, "on_destroy": "off", "hosts": [*HOSTS]}}
        stack.up().expect()
        stack.ssh("n2", "mkdir /run/retried")
        yield stack


def choose(stack: LabStack, version: int, *, status: int = 0) -> None:
    environment = {"V": str(version), "EXIT": str(status)}
    stack.fleet["clusters"]["blue"]["stacks"] = {"shop": {"files": "shop.yml", "environment": environment}}


def tasks(stack: LabStack, service: str) -> dict[str, dict]:
    return {task["ID"]: task for task in stack.docker("/tasks", params={"filters": f'{{"service": ["{service}"]}}'})}


def leader(stack: LabStack, host: str) -> str:
    """Return the leader that a manager knows; empty if it knows none."""
    with suppress(httpx.HTTPError):
        nodes = stack.docker("/nodes", host=host)
        return next(node["Description"]["Hostname"] for node in nodes if node["ManagerStatus"].get("Leader"))
    return ""


def elect(stack: LabStack) -> None:
    """Freeze the leader's engine until another manager leads. A restart would end the fault."""
    old = leader(stack, "n1")
    other = next(host for host in HOSTS if host != old)
    journal = "journalctl -u docker -o cat | grep -c 'elected leader' || true"
    before = stack.ssh(other, journal)
    stack.ssh(old, "systemctl kill --kill-who=main --signal=STOP docker")
    try:
        wait_for("an election", lambda: stack.ssh(other, journal) != before, seconds=90)
    finally:
        stack.ssh(old, "systemctl kill --kill-who=main --signal=CONT docker")

    def is_settled() -> bool:
        if len(leaders := {leader(stack, host) for host in HOSTS}) > 1 or leaders & {"", old}:
            return False
        return {node["state"] for node in stack.swarm_nodes().values()} == {"ready"}

    wait_for("all managers follow the new leader", is_settled, seconds=120)


def duplicates_tasks(stack: LabStack) -> bool:
    job = "--mode replicated-job --constraint node.id==none --no-resolve-image busybox:1.37"
    stack.ssh("n1", f"docker service create --detach --name probe {job}")
    wait_for(
        "the scheduler has seen it", lambda: any("Err" in task["Status"] for task in tasks(stack, "probe").values())
    )
    count = len(tasks(stack, "probe"))
    stack.ssh("n1", "docker service rm probe")
    return count > 1


def states(stack: LabStack, service: str) -> Counter[str]:
    return Counter(task["Status"]["State"] for task in tasks(stack, service).values())


def test_jobs_in_swarms_own_modes_are_taken_over(stack: LabStack) -> None:
    stack.ssh("n1", f"V=0 EXIT=0 docker stack deploy --resolve-image never -c - shop <<'END'{SHOP}END")
    wait_for("the migration", lambda: states(stack, "shop_migrate") == {"complete": 1}, seconds=120)
    choose(stack, 1)
    stack.up().expect()
    assert states(stack, "shop_migrate") == {"complete": 1}
    assert states(stack, "shop_warm") == {"complete": 3}
    assert "migrated to 1" in stack.metalswarm("logs", "--stack", "dev", "migrate").stdout


def test_a_release_runs_each_job_once(stack: LabStack) -> None:
    for _ in range(6):
        elect(stack)
        if duplicates_tasks(stack):
            break
    else:
        pytest.fail("Swarm no longer duplicates tasks, so this test shows nothing")
    choose(stack, 2)
    stack.up().expect()
    assert duplicates_tasks(stack)
    # Hosts report their old tasks again to each new leader, which changes their order for the next one.
    for _ in range(4):
        elect(stack)
    assert states(stack, "shop_migrate") == {"complete": 1}
    assert states(stack, "shop_warm") == {"complete": 3}
    assert stack.ssh("n2", "grep -v 0 /run/retried/runs").split() == ["1", "1", "2", "2"]
    assert stack.metalswarm("run", "--stack", "dev", "migrate", "echo", "once").stdout == "once\n"
    status = stack.metalswarm("status", "--stack", "dev")
    assert status.returncode == 0, status.stdout


def test_a_failed_job_runs_again_only_on_request(stack: LabStack) -> None:
    choose(stack, 3, status=3)
    assert "non-zero exit (3)" in stack.up().expect(ok=False).output
    (failed,) = tasks(stack, "shop_migrate")
    elect(stack)
    assert "the job has failed" in stack.metalswarm("status", "--stack", "dev").stdout
    assert [*tasks(stack, "shop_migrate")] == [failed]

    stack.project.environment["METALSWARM_RETRY"] = "shop"
    stack.up().expect(ok=False)
    assert failed not in tasks(stack, "shop_migrate")
    assert states(stack, "shop_migrate") == {"failed": 1}
