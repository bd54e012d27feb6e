"""A reinstallation after which a global service does not run stops at the first host."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.labs import small_lab
from tests.lab.stack import LabStack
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

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/rollout", "metalswarm/runtime/provider/destroying.py")


@pytest.fixture(scope="module")
def stack(pulumi_bin: Path) -> Iterator[LabStack]:
    """Run a global service that needs a folder which was made by hand."""
    with small_lab() as lab:
        stack = two_pools(lab, pulumi_bin)
        stack.up().expect()
        for host in WORKERS:
            stack.ssh(host, "mkdir /srv/agent")
        set_services(stack, agent={**IDLE, "volumes": ["/srv/agent:/agent:ro"], "deploy": ON_WORKERS})
        stack.up().expect()
        yield stack


def test_the_second_host_is_reinstalled_only_after_the_first_runs_its_services(stack: LabStack) -> None:
    edit_workers(stack, generation=2)
    output = stack.up().expect(ok=False).output
    (first,) = [host for host in WORKERS if "agent" not in stack.ssh(host, "ls /srv")]
    assert f"{first}: does not run its services again" in output, output
    assert running(stack, "agent") == {*WORKERS} - {first}
    # It fails in a system that was not reinstalled.
    edit_workers(stack, hooks={"folder": {"after": "join", "run": "mkdir /srv/agent"}})
    stack.up().expect()
    assert running(stack, "agent") == {*WORKERS}
    assert not out_of_service(stack)


def test_a_destroy_writes_a_backup_and_keeps_the_volumes(stack: LabStack) -> None:
    stack.ssh("n1", f"docker service create --detach --name db --mount src=rows,dst=/db {IDLE['image']} true")
    output = stack.destroy().expect().output
    assert "blue: deletes 2 services (app_agent, db); the hosts keep 1 volume (rows)" in output, output
    files = sorted(stack.project.folder.glob(".metalswarm/backups/*/*.backup"))
    assert [file.name.split("-")[1] for file in files] == ["consul", "swarm"]
    assert all(file.name in output for file in files)
