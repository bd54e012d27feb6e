"""A destroy erases the host of a database with `on_destroy: reinstall`, and its preview says so first."""

import pytest

from tests.lab.actions import report_of
from tests.lab.database import DATA, VOLUME, database_stack, placed
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/rollout", "metalswarm/machine", "metalswarm/runtime/provider/destroying.py")


def test_a_destroy_erases_the_volume_that_it_names_and_keeps_the_other_disks() -> None:
    with database_stack() as database:
        stack = database.stack
        stack.fleet["pools"]["a"]["on_destroy"] = "reinstall"
        stack.fleet["pools"]["b"]["on_destroy"] = "keep"
        database.write(placed("node.hostname == n2"))
        stack.up().expect()
        wait_for("the database has rows", lambda: bool(stack.ssh("n2", f"cat {DATA}/rows", check=False)), seconds=30)
        stack.ssh("n3", "docker volume create kept")

        only_services = report_of(stack.project.destroy_preview("--target", "**:DockerStacks::*").expect())
        assert only_services.lines == (
            "blue: stack shop WILL BE REMOVED with all services (shop_db); the hosts keep the volumes",
        )
        lines = report_of(stack.project.destroy_preview().expect()).lines
        assert lines[0] == f"n2: WILL BE REINSTALLED, all data there is lost, including volume {VOLUME} on n2"
        assert lines[-1] == "systems, volumes and images stay on the disks of n1, n3"

        output = stack.destroy().expect().output
        assert (
            f"blue: deletes 1 service (shop_db); erases n2, all data there is lost, including volume {VOLUME}" in output
        )
        assert "the hosts keep" not in output
        assert stack.ssh("n2", f"test -e {DATA} || echo erased") == "erased"
        assert "kept" in stack.ssh("n3", "ls /var/lib/docker/volumes").split()
        assert not stack.lab.host("n1").status().power
