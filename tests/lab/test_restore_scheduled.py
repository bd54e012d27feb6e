"""The only manager is lost, and nobody has taken a backup. The worker n2 has the database, and keeps the backups."""

import copy
import shutil
from pathlib import Path

import pytest

from tests.lab.backups import LOCKED, REPOSITORY, says
from tests.lab.database import DB, Database
from tests.lab.labs import small_lab
from tests.lab.test_restore import check_serves, configs, discard_state, lose, restore
from tests.lab.two_pools import two_pools
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = ("metalswarm/features/backups", "metalswarm/commands/cluster_backup")

NOTES = "/var/lib/metalswarm-backup/cluster/.backup"
ENGINE = "systemctl show --property=InvocationID docker"
FORGE = """cd /tmp; . /etc/metalswarm-backup/settings; mkdir sealed; echo false | tee sealed/content >sealed/signature
    export RESTIC_REPOSITORY=${urls[n2]}
    restic "${options[@]}" backup --quiet --host cluster-state.forged --tag "metalswarm=$owner" sealed"""


def test_the_cluster_returns_from_its_hourly_backup_which_the_worker_cannot_read(pulumi_bin: Path) -> None:
    with small_lab(hosts=2) as lab:
        stack = two_pools(lab, pulumi_bin)
        db, cluster = Database(stack), stack.fleet["clusters"]["blue"]
        del stack.fleet["pools"]["n3"], cluster["backup"]
        cluster["stacks"], stack.compares = {}, False  # without a state, a preview cannot know the swarm
        db.write({"db": {**DB, "image": "busybox:1.37"}})
        stack.up().expect()
        for entry in (stack.inventory.get("defaults", {}), *stack.inventory["hosts"].values()):
            entry.pop("blank", None)

        engine = stack.ssh("n1", ENGINE)
        stack.ssh("n1", "echo hello | docker config create page -")
        # The second start cannot join a run that has begun before.
        stack.ssh("n1", f"{LOCKED} rm -rf {NOTES}; for _ in 1 2; do systemctl start metalswarm-backup.service; done")
        log = stack.ssh("n1", "journalctl -q -o cat -u metalswarm-backup")
        assert len(stack.ssh("n1", f"ls {NOTES}/saved-*", check=False).split()) == 2, log
        assert stack.ssh("n1", ENGINE) == engine
        says(stack, "status")
        assert stack.ssh("n2", "cat /etc/metalswarm-backup/state.{secret,pem,token}") == ""
        stack.ssh("n2", f"bash -ec '{FORGE}'")

        with db.keeping_rows():
            lose(stack, ["n1"])
            shutil.rmtree(lab.spec.machine("n1").machine_directory / "disk")
            said = restore(stack, ok=False)
            assert ("no manager has signed it" in said, "can be restored only on n1" in said) == (True, True), said
            discard_state(stack)
            wanted = copy.deepcopy(stack.fleet)
            del cluster["stacks"], stack.fleet["pools"]["n2"]
            stack.up().expect()
            stack.ssh("n1", "systemctl start metalswarm-backup.service")
            assert stack.ssh("n1", f"ls {REPOSITORY}/snapshots") == "", "the empty swarm gets no backup"
            shutil.rmtree(stack.project.folder / ".metalswarm/backups")  # the worker is asked although it is in no pool
            restore(stack, ok=True)
            stack.fleet = wanted
            stack.up("--refresh").expect()
        assert configs(stack) == ["page"]
        check_serves(db)
        wait_for(
            "the new manager keeps backups", lambda: bool(stack.ssh("n1", f"ls {REPOSITORY}/snapshots")), seconds=120
        )
