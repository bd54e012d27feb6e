"""A database with a local volume on real engines: it stays with its data."""

import json
import re
import subprocess
import sys
from collections.abc import Iterator

import pytest

from tests.engine.project import CHECKOUT
from tests.lab.database import DB, IDLE, VOLUME, Database, database_stack
from tests.lab.stack import warnings
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.story]
COVERS = ("metalswarm/volumes", "metalswarm/compose/services/volumes.py", "metalswarm/deployment/changed.py")

SCRATCH = {"metalswarm.disposable": "/scratch"}


@pytest.fixture(scope="module")
def db() -> Iterator[Database]:
    with database_stack() as db:
        yield db


def test_services_that_share_a_volume_are_bound_and_other_data_gets_a_warning(db: Database) -> None:
    stack = db.stack
    stack.ssh("n1", "docker volume create --opt type=tmpfs --opt device=tmpfs share")
    stack.ssh("n1", f"docker commit --change 'VOLUME /declared' $(docker create {IDLE['image']} true) declaring")
    options = "--detach --no-resolve-image --name manual --constraint node.role==manager"
    stack.ssh("n1", f"docker service create {options} declaring {IDLE['command']}")
    job = {**IDLE, "command": "/bin/busybox true", "deploy": {"mode": "replicated-job"}, "volumes": ["data:/data"]}
    db.write({"db": DB, "reader": {**IDLE, "volumes": ["data:/data:ro"]}, "migrate": job})
    loose = {
        **IDLE,
        "volumes": ["cache:/cache", "share:/share", "/scratch"],
        "deploy": {"placement": {"constraints": ["node.role == manager"]}, "labels": SCRATCH},
    }
    volumes = {"cache": {"labels": {"metalswarm.disposable": "true"}}, "share": {"external": True}}
    db.write({"loose": loose}, volumes, name="other")
    warned = "\n".join(warnings(stack.up().expect(), "stays behind"))
    assert [line.strip() for line in warned.splitlines() if "of service" in line] == [
        "anonymous volume /declared of service manual",
    ]
    assert db.host() == db.host("shop_reader") == "n2"
    assert [(one["name"], one["hosts"], one["state"]) for one in db.volumes()] == [(VOLUME, ["n2"], "bound")]
    assert set(stack.up("--refresh").expect().changes) == {"same"}


def test_a_stack_that_did_not_change_is_not_deployed_again(db: Database) -> None:
    before = db.stack.docker("/services/shop_migrate")["Version"]
    db.write({"loose": {**IDLE, "volumes": ["/scratch"], "deploy": {"labels": SCRATCH}}}, name="other")
    assert "runs again" not in db.stack.preview().expect().output
    outcome = db.stack.up().expect()
    assert db.stack.docker("/services/shop_migrate")["Version"] == before
    assert not warnings(outcome, "stays behind")


def test_a_stack_of_release_0_2_is_bound_without_a_restart(db: Database) -> None:
    task = db.task()
    db.unbind()
    assert [one["state"] for one in db.volumes()] == ["not bound yet"]
    del db.stack.fleet["clusters"]["blue"]["stacks"]["other"]
    db.stack.up().expect()
    assert VOLUME in json.dumps(db.stack.docker("/services/shop_db")["Spec"]["TaskTemplate"]["Placement"])
    assert db.task() == task


def test_it_waits_for_its_host_during_a_reboot_also_if_release_0_2_deployed_it(db: Database) -> None:
    db.unbind()
    db.stack.fleet["pools"]["a"]["reboot"] = "now"
    assert (
        f"will be down while n2 is drained, because its data stays there ({VOLUME})"
        in db.stack.preview().expect().output
    )
    with db.keeping_rows():
        db.stack.up().expect()
    assert db.host() == "n2"
    assert VOLUME not in db.stack.ssh("n3", "docker volume ls --quiet")


def test_a_removed_stack_finds_its_data_again_also_after_its_host_has_left(db: Database) -> None:
    stack = db.stack
    with db.keeping_rows():
        stack.fleet["clusters"]["blue"]["stacks"] = {}
        stack.up().expect()
        stack.move("n2", "spare")
        assert f"unused volume {VOLUME} will move from n2" in stack.preview().expect().output
        stack.up().expect()
        db.write({"db": DB})
        stack.up().expect()
    assert db.host() == "n3"


def test_the_named_edit_gives_up_the_data(db: Database) -> None:
    first = db.rows()[0]
    db.stack.fleet["pools"]["b"]["generation"] = 2
    db.stack.fleet.setdefault("limits", {})["abandon"] = [f"n3/{VOLUME}"]
    assert "on n3 WILL BE GIVEN UP" in db.stack.preview().expect().output
    db.stack.up().expect()
    assert db.rows()[0] != first


def test_the_commands_of_the_manual_back_up_and_restore_a_volume(db: Database) -> None:
    stack, host = db.stack, db.host()
    section = (CHECKOUT / "docs/data/back-up-volume.md").read_text().replace(" n4 ", f" {host} ")
    stop, save, start, *restore = re.findall(r"^    metalswarm ssh (.*)", section, re.MULTILINE)

    def run(arguments: str) -> None:
        command = f"{sys.executable} -m metalswarm.cli.main ssh --stack dev {arguments}"
        subprocess.run(
            ["sh", "-c", command], cwd=stack.project.folder, env=stack.project.variables, check=True, timeout=90
        )

    with db.keeping_rows():
        run(stop)
        wait_for("the database has stopped", lambda: not stack.ssh(host, "docker ps --quiet"), seconds=30)
        for arguments in (save, *restore, start):
            run(arguments)


def test_a_new_image_and_a_restart_of_its_docker_engine_take_turns(db: Database) -> None:
    stack, host = db.stack, db.host()
    stack.ssh(host, f"docker tag {DB['image']} shop/db:2")
    db.write({"db": {**DB, "image": "shop/db:2"}})
    stack.fleet["docker"].setdefault("daemon", {})["max-concurrent-downloads"] = 4
    with db.keeping_rows():
        stack.up().expect()
    assert stack.ssh(host, "docker ps --filter name=shop_db --format '{{.Image}}'") == "shop/db:2"
