"""Backups that nobody has configured. n1 is the manager; the worker n2 has the database, and is the other keeper."""

from pathlib import Path

import pytest
import yaml

from tests.lab.backups import HOME, LOCKED, says
from tests.lab.database import DB, Database
from tests.lab.labs import small_lab
from tests.lab.stack import LabStack
from tests.lab.two_pools import two_pools
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = ("metalswarm/features/backups", "metalswarm/settings/models/backup_model.py")

NOTES = f"{HOME}/.backup"


def place(db: Database, role: str) -> None:
    placement = {"constraints": [f"node.role == {role}"]}
    db.write({"db": {**DB, "image": "busybox:1.37", "deploy": {"placement": placement}}})


def is_saved_on_both(stack: LabStack) -> bool:
    """Run the timer's service. On a busy machine an attempt may reach `max_pause`, so skip the delay after it."""
    run = f"rm -f {NOTES}/retry; systemctl start --no-block metalswarm-backup.service; find {NOTES}/saved-* -mmin -30"
    return len(stack.ssh("n2", run, check=False).split()) == 2


def test_a_dead_keepers_volume_returns_from_a_backup_that_nobody_configured(pulumi_bin: Path) -> None:
    with small_lab(hosts=2) as lab:
        stack = two_pools(lab, pulumi_bin)
        db, cluster = Database(stack), stack.fleet["clusters"]["blue"]
        del stack.fleet["pools"]["n3"], cluster["backup"]
        cluster["stacks"], stack.compares = {}, False  # the simulator compares the previews
        place(db, "worker")
        stack.up().expect()
        stack.ssh("n2", "systemctl is-active metalswarm-backup.timer")

        rows = db.rows()
        # The first backup may be older than these rows, so the next hour begins.
        stack.ssh("n2", f"{LOCKED} sh -c 'touch -c -d \"1 hour ago\" {NOTES}/saved-*'")
        wait_for("both keepers have the volume", lambda: is_saved_on_both(stack), seconds=180, interval=3)

        lab.host("n2").kill()
        assert "LATER WRITES ARE LOST" in says(stack, "heal n2")
        stack.fleet = yaml.safe_load((stack.project.folder / "Pulumi.dev.yaml").read_text())["config"][
            "metalswarm:fleet"
        ]
        assert "backup" not in stack.fleet["clusters"]["blue"]
        place(db, "manager")
        stack.up().expect()

        assert (db.host(), bool(rows)) == ("n1", True)
        assert db.rows()[: len(rows)] == rows
        says(stack, "status")
