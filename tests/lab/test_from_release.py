"""A running cluster of release 0.3 with a database, upgraded as CHANGELOG.md says."""

from pathlib import Path

import pytest

from tests.lab.database import Database, placed
from tests.lab.labs import small_lab
from tests.lab.other_commit import use_checkout, use_commit
from tests.lab.stack import LabStack, busybox_image

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = ("metalswarm/stored", "metalswarm/volumes", "metalswarm/features")

HOSTS = ("n1", "n2")


def test_the_upgrade_restarts_docker_once_and_the_database_moves_afterwards(pulumi_bin: Path, tmp_path: Path) -> None:
    with small_lab(hosts=len(HOSTS)) as lab:
        stack = LabStack(tmp_path / "project", pulumi_bin, lab)
        cluster, db, stack.compares = stack.fleet["clusters"]["blue"], Database(stack), False
        cluster |= {"managers": ["n1"], "manager": {"driver": "none"}, "stacks": {}}
        stack.fleet["pools"] = {"core": {"cluster": "blue", "generation": 1, "hosts": [*HOSTS]}}
        use_commit(stack, "54d4e9f", tmp_path / "release")
        stack.up().expect()
        image = busybox_image(tmp_path)
        for host in HOSTS:
            stack.load_image(host, image)
        db.write(placed("node.hostname == n2"))
        stack.up().expect()

        def engines() -> list[str]:
            return [stack.ssh(host, "systemctl show -p InvocationID docker") for host in HOSTS]

        use_checkout(stack)
        before, stack.compares = engines(), True
        assert "to refuse the certificates of hosts" in stack.preview().expect().output
        with db.keeping_rows():
            stack.up().expect()
            upgraded = engines()
            assert {*upgraded}.isdisjoint(before)
            stack.up("--refresh").expect()
            assert (engines(), db.copies()) == (upgraded, {("n2", "current")})

            db.write(placed("node.hostname == n1"))
            stack.up().expect()
        status = stack.metalswarm("status", "--stack", "dev")
        assert (db.host(), status.returncode) == ("n1", 0), status.stdout
