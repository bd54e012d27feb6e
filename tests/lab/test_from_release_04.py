"""A running cluster of release 0.4 with a database, a migration, backups, a firewall and a floating address."""

from pathlib import Path

import pytest

from tests.engine.project import CHECKOUT
from tests.lab.backups import backup_stack, configure, says
from tests.lab.database import DATA, DB, IDLE, VOLUME, Database
from tests.lab.floating import add_floating, holders
from tests.lab.labs import small_lab
from tests.lab.other_commit import use_checkout, use_commit
from tests.lab.stack import LabStack

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = ("metalswarm/stored", "metalswarm/compose", "metalswarm/deployment", "metalswarm/features")

HOSTS, IMAGE = ("n1", "n2"), {"image": "busybox:1.37"}
SERVICES = {
    "db": DB | IMAGE,
    "migrate": IMAGE | {"command": "true"},
    "worker": IDLE | IMAGE | {"deploy": {"replicas": 2}},
    "web": IDLE
    | IMAGE
    | {
        "depends_on": {"migrate": {"condition": "service_completed_successfully"}},
        "healthcheck": {"test": "true", "interval": "5s", "start_period": "1m"},
    },
}
CORRECTED_SCRIPTS = {
    "backups/backup.sh": "/etc/metalswarm-backup/backup.sh",
    "backups/repository.sh": "/etc/metalswarm-backup/repository.sh",
    "backups/save.sh": "/etc/metalswarm-backup/save.sh",
    "firewall/firewall.sh": "/etc/metalswarm-firewall/firewall.sh",
    "floating/floating.sh": "/etc/metalswarm-floating/floating.sh",
    "images/remove-images.sh": "/var/lib/metalswarm/docker/remove-images",
}


def outdated_scripts(stack: LabStack, host: str) -> set[str]:
    return {
        source
        for source, installed in CORRECTED_SCRIPTS.items()
        if stack.ssh(host, f"cat {installed}") != (CHECKOUT / "metalswarm/features" / source).read_text().strip()
    }


def migration_runs(stack: LabStack) -> dict[str, str]:
    """Return the state of each task of the migration."""
    tasks = stack.docker("/tasks", params={"filters": '{"service": ["shop_migrate"]}'})
    return {task["ID"]: task["Status"]["State"] for task in tasks}


def test_the_upgrade_brings_new_scripts_and_keeps_the_data(pulumi_bin: Path, compose_bin: Path, tmp_path: Path):
    with small_lab(hosts=len(HOSTS)) as lab:
        stack = backup_stack(lab, pulumi_bin)
        db, stack.compares = Database(stack), False
        stack.fleet["pools"] = {"core": {"cluster": "blue", "generation": 1, "hosts": [*HOSTS]}}
        stack.fleet["firewall"] = {"admins": [str(lab.spec.mirror_address)]}
        stack.fleet["docker"]["keep_images"] = 3
        configure(stack, to=[*HOSTS], schedule="daily")
        add_floating(stack, pools=["core"])
        db.write(SERVICES)
        stack.fleet["clusters"]["blue"]["stacks"]["shop"] = {"files": "shop.yml", "compose": True}
        use_commit(stack, "efd2f97", tmp_path / "release")
        stack.up(timeout=900).expect()
        stack.ssh("n2", f"echo before >{DATA}/release")
        says(stack, "volume backup")
        time = stack.ssh("n2", f"date -u +%FT%TZ; echo after >{DATA}/release")

        use_checkout(stack)
        assert [*migration_runs(stack).values()] == ["complete"]
        assert len(holders(stack, *HOSTS)) == 1
        assert all(outdated_scripts(stack, host) == {*CORRECTED_SCRIPTS} for host in HOSTS)
        said = stack.preview().expect().output
        stack.up().expect()
        for feature in ("backups", "firewall", "floating", "images"):
            assert f"`{feature}` is updated to revision" in said
        for host in HOSTS:
            assert outdated_scripts(stack, host) == set()
            stack.ssh(host, "nft list table inet metalswarm")
        says(stack, "status")
        assert set(stack.preview("--refresh").expect().changes) == {"same"}
        assert "Docker Engine restarts (daemon.json: default-ulimits, log-driver)" in said
        assert "job shop_migrate runs again" in said
        assert len(holders(stack, *HOSTS)) == 1
        migrated = migration_runs(stack)

        says(stack, f"volume restore {VOLUME} --time {time}")
        assert stack.ssh("n2", f"cat {DATA}/release") == "before"
        assert db.host() == "n2"
        assert migration_runs(stack).keys() <= migrated.keys(), "the restore has run the migration again"
