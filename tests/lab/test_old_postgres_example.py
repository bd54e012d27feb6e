"""A user's copy of `examples/postgres` from commit 2b0453d0 takes over the corrections, as `CHANGELOG.md` says."""

import shutil
import subprocess
import time
from pathlib import Path

import pytest

from tests.engine.project import CHECKOUT
from tests.lab.labs import small_lab
from tests.lab.replicated.small_site import SmallSite
from tests.lab.stack import LabStack

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("examples/postgres",)

AS_SUPERUSER = 'PGUSER: postgres, PGDATABASE: shop, PGPASSWORD: "${DB_PASSWORD}"'
AS_APPLICATION = 'PGUSER: app, PGDATABASE: shop, PGPASSWORD: "${DB_APP_PASSWORD}"'
MOST_FAILED_SHARE = 0.25
"""Of the writes during the update. They fail only while the primary changes."""


def test_the_site_stays_up_and_loses_no_write(pulumi_bin: Path) -> None:
    with small_lab(hosts=3) as lab:
        site = SmallSite(LabStack(lab.spec.directory / "stack", pulumi_bin, lab))
        site.describe()
        copy, secrets = site.stack.project.folder / "postgres", site.stacks["shop"]["secrets"]
        shutil.rmtree(copy)
        old = subprocess.check_output(
            ["git", "archive", "--prefix=postgres/", "2b0453d0:examples/postgres"], cwd=CHECKOUT
        )
        subprocess.run(["tar", "--extract"], cwd=copy.parent, input=old, check=True)
        site.prepare_builds()  # it needs buildx
        site.edit("shop/compose.yaml", AS_APPLICATION, AS_SUPERUSER)
        new_secret = {"DB_APP_PASSWORD": secrets.pop("DB_APP_PASSWORD")}
        site.up().expect()
        site.await_whole()
        assert " 4.0." in site.stack.shell("metalswarm exec postgres patroni --version")

        shutil.copytree(CHECKOUT / "examples/postgres", copy, dirs_exist_ok=True)
        secrets |= new_secret
        with site.written_to() as writes:
            writes.await_more()
            began = time.monotonic()
            site.up().expect()
            site.await_whole()
            writes.await_more()
            print(f"{len(writes.failed)} writes failed, longest pause {writes.longest_pause(began):.1f} s")
        assert writes.acknowledged.keys() <= site.notes()
        assert len(writes.failed) < MOST_FAILED_SHARE * len(writes.acknowledged)

        site.stack.shell(
            "set -e; metalswarm run --write-volumes postgres-dump; "
            "metalswarm run -T postgres-dump cat /var/lib/postgresql/data/shop.dump >shop.dump; "
            "metalswarm exec -T postgres pg_restore --list <shop.dump | grep 'created at'; "
            "metalswarm exec -T postgres database load --no-owner --no-acl <shop.dump"
        )
        site.edit("shop/compose.yaml", AS_SUPERUSER, AS_APPLICATION)
        site.up().expect()
        assert site.query("CREATE TABLE own (); SELECT current_user::text FROM notes LIMIT 1") == [["app"]]
        assert writes.acknowledged.keys() <= site.notes()
