"""A cluster that its owner manages by hand, as docs/operations/leave.md describes, and the way back."""

import json

import pytest

from lab.bmc.client import PowerAct
from tests.engine.project import CHECKOUT
from tests.lab.database import DB, VOLUME, database_stack
from tests.lab.stack import IMAGE
from tests.unit.docs.markdown import Document
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = ("docs/operations/leave.md",)

HOSTS = ("n1", "n2", "n3")


def from_page(start):
    """Return the one command in the page's text that begins like this."""
    path = CHECKOUT / "docs/operations/leave.md"
    (command,) = {code for code in Document(path, path.read_text()).spans if code.startswith(start)}
    return command


def test_the_swarm_runs_without_metalswarm_and_consul_and_can_be_managed_again():
    with database_stack() as db:
        stack = db.stack
        db.write({"db": DB})
        stack.up().expect()
        first_task, home = db.task(), db.host()

        stack.shell(from_page("metalswarm status"))
        assert stack.ssh("n1", from_page("docker node ls")).count("Ready") == len(HOSTS)
        assert IMAGE in stack.shell(from_page("metalswarm validate"))
        inspected = json.loads(stack.ssh("n1", from_page("docker service inspect")))
        saved = {one["Spec"]["Name"]: one["Spec"] for one in inspected}
        assert any(VOLUME in one for one in saved["shop_db"]["TaskTemplate"]["Placement"]["Constraints"])
        for host in HOSTS:
            stack.ssh(host, from_page("systemctl disable"))
        assert db.task() == first_task

        for host in HOSTS:
            stack.ssh(host, f"docker tag {IMAGE} metalswarm/probe:2")
        with db.keeping_rows():
            stack.ssh("n1", f"{from_page('docker service update')} metalswarm/probe:2 --quiet shop_db")
        assert db.task() != first_task
        assert db.host() == home
        rows = db.rows()

        for host in HOSTS:
            stack.ssh(host, "sync")
            stack.lab.host(host).kill()
            stack.lab.host(host).power(PowerAct.ON)
        for host in HOSTS:
            stack.lab.host(host).wait_for_ssh()
            assert stack.ssh(host, "systemctl is-active consul", check=False) == "inactive"
        wait_for(
            "the database runs in a new container",
            lambda: stack.ssh(home, "docker ps --format '{{.Names}}' --filter name=shop_db", check=False) != "",
            seconds=120,
        )
        db.await_running()
        assert db.rows()[: len(rows)] == rows

        with db.keeping_rows():
            stack.shell(f"{from_page('pulumi up --refresh')} --yes", timeout=600)
        (task,) = db.running()
        assert task["Spec"]["ContainerSpec"]["Image"].startswith(IMAGE)
        stack.shell(from_page("metalswarm status"))
