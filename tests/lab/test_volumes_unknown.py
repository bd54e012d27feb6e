"""Volumes that the swarm cannot show: on a member that has left it, and on a manager whose engine is stopped."""

import pytest

from tests.lab.database import DATA, DB, VOLUME, database_stack

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = ("metalswarm/volumes", "metalswarm/swarm/membership/leave.py")


def test_data_that_the_swarm_cannot_show_is_neither_ignored_nor_erased() -> None:
    with database_stack() as db:
        stack = db.stack
        stack.ssh("n3", f"docker volume create {VOLUME} && echo old 0 closed >{DATA}/rows && docker swarm leave")
        stack.ssh("n1", "docker node rm --force n3")
        db.write({"db": DB})
        refused = stack.up().expect(ok=False).output
        assert f"volume {VOLUME} of service shop_db may be on n3, which is not in the swarm" in refused
        assert "next: run `pulumi up --refresh`" in refused
        stack.up("--refresh").expect()
        assert (db.host(), db.rows()[0]) == ("n3", ["old", "0", "closed"])

        stack.ssh("n1", f"docker volume create kept && echo row >{DATA.replace(VOLUME, 'kept')}/rows")
        stack.ssh("n1", "systemctl stop docker.socket docker")
        stack.fleet["clusters"]["blue"]["override"] = ["last"]
        stack.fleet["hosts"] = {"n1": {"generation": 2}}
        refused = stack.up().expect(ok=False).output
        assert "its Docker Engine does not run, so its volumes cannot move" in refused
        assert "volumes with data: kept" in refused
        assert stack.ssh("n1", f"cat {DATA.replace(VOLUME, 'kept')}/rows").strip() == "row"
