"""Hooks with `drain` and reboots: their order, and the services that must run again afterwards."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.labs import small_lab
from tests.lab.rolling import BOOT, asked
from tests.lab.stack import PORT, LabStack
from tests.lab.two_pools import (
    IDLE,
    ON_WORKERS,
    WORKERS,
    edit_workers,
    out_of_service,
    running,
    set_services,
    two_pools,
)
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = (
    "metalswarm/rollout",
    "providers/hook.py",
    "metalswarm/swarm/tasks/returning.py",
    "metalswarm/swarm/tasks/replicas.py",
)


@pytest.fixture(scope="module")
def stack(pulumi_bin: Path) -> Iterator[LabStack]:
    """Run a global service, one that is bound to n3, and two broken ones."""
    with small_lab() as lab:
        stack = two_pools(lab, pulumi_bin)
        prepare = "mkdir -p /srv/www /srv/db; echo hello >/srv/www/index.html"
        stack.fleet["hooks"] = {"files": {"after": "ready", "run": prepare}}
        web = {
            "command": f"httpd -f -p {PORT} -h /www",
            "volumes": ["/srv/www:/www:ro"],
            "ports": [{"target": PORT, "published": PORT, "mode": "host"}],
            "deploy": ON_WORKERS,
        }
        db = {"volumes": ["/srv/db:/db:ro"], "deploy": {"placement": {"constraints": ["node.hostname == n3"]}}}
        set_services(stack, web=IDLE | web, db=IDLE | db)
        stack.up().expect()
        create = "docker service create --detach --no-resolve-image --mode global --constraint node.role==worker"
        stack.ssh("n1", f"{create} --name crashing --restart-delay 1s {IDLE['image']} sh -c 'sleep 4; exit 1'")
        stack.ssh("n1", f"{create} --name rejected --mount type=bind,src=/none,dst=/none {IDLE['image']}")
        # Until its first crash, a service counts as one that works.
        wait_for("`crashing` has crashed on each worker", lambda: crashed_on(stack) == {*WORKERS}, interval=0.5)
        yield stack


def crashed_on(stack: LabStack) -> set[str]:
    tasks = stack.ssh("n1", "docker service ps --format '{{.Node}} {{.CurrentState}}' crashing")
    return {task.split()[0] for task in tasks.splitlines() if " Failed " in task}


def hide(folder: str) -> dict[str, object]:
    return {"after": "ready", "drain": True, "run": f"mv {folder} {folder}.x", "delete": f"mv {folder}.x {folder}"}


def test_a_hook_that_breaks_a_global_service_reaches_one_host_and_its_removal_repairs_it(stack: LabStack) -> None:
    edit_workers(stack, hooks={"hide": hide("/srv/www")})
    with asked([stack.address(host) for host in WORKERS]) as failed:
        output = stack.up().expect(ok=False).output
        (first,) = [host for host in WORKERS if "www.x" in stack.ssh(host, "ls /srv")]
        assert f"{first}: does not run its services again" in output, output
        assert "bind source path does not exist: /srv/www" in output
        assert out_of_service(stack) == {first: "pause"}
        edit_workers(stack, hooks=None)
        stack.up().expect()
    assert not failed
    assert not out_of_service(stack)
    assert running(stack, "web") == {*WORKERS}


def test_a_revert_undoes_a_hook_that_ran_before_a_reboot_and_broke_a_bound_service(stack: LabStack) -> None:
    good = stack.fleet["pools"]["n3"]
    stack.fleet["pools"]["n3"] = good | {"hooks": {"hide": hide("/srv/db")}, "reboot": "bad"}
    output = stack.up().expect(ok=False).output
    assert "n3: does not run its services again" in output, output
    assert "bind source path does not exist: /srv/db" in output
    assert running(stack, "web") == {*WORKERS}, "tasks that work stay"
    stack.fleet["pools"]["n3"] = good
    stack.up().expect()
    assert not out_of_service(stack)
    assert running(stack, "db") == {"n3"}


def test_hosts_are_drained_run_their_hooks_and_reboot_while_a_global_service_answers(stack: LabStack) -> None:
    boots = {host: stack.ssh(host, BOOT) for host in WORKERS}
    hooks = {
        name: {"after": after, "drain": True, "run": f"echo {name} $({BOOT}) $(docker ps -qf name=app_) >>/srv/log"}
        for name, after in (("agent", "join"), ("kernel", "ready"))
    }
    edit_workers(stack, hooks=hooks, reboot="new kernel")
    with asked([stack.address(host) for host in WORKERS]) as failed:
        output = stack.up().expect().output
    assert not failed, output
    for host, boot in boots.items():
        assert stack.ssh(host, "cat /srv/log").splitlines() == [f"kernel {boot}", f"agent {boot}"]
        assert stack.ssh(host, BOOT) != boot
    assert (running(stack, "web"), running(stack, "db")) == ({*WORKERS}, {"n3"})
    assert not out_of_service(stack)
