"""A cluster loses all managers, all servers or its state: the steps of docs/failures bring it back."""

import base64
import copy
import re
import subprocess

import pytest

from tests.lab import snapshot
from tests.lab.database import DATA, DB, VOLUME, Database
from tests.lab.stack import IMAGE, LabStack, busybox_image
from tests.waiting import wait_for

pytestmark = [pytest.mark.root, pytest.mark.lab, pytest.mark.engine, pytest.mark.full, pytest.mark.story]
COVERS = ("metalswarm/commands/cluster_backup", "metalswarm/cli/backup.py", "metalswarm/cli/restore.py")

MANAGERS, WORKERS = ["n1", "n2", "n3"], ["n4", "n5"]
BOOT_ID = "cat /proc/sys/kernel/random/boot_id"
LEAVE = "docker ps -q | xargs -r docker stop && docker swarm leave --force"
# Without a state, the preview cannot know that the swarm has the service.
HAS_SERVICE = ["not done: blue: create service shop_db"]

stack = snapshot.stack


@pytest.fixture(scope="module")
def image(stack: LabStack, tmp_path_factory: pytest.TempPathFactory) -> str:
    folder = tmp_path_factory.mktemp("image")
    stack.load_image("n1", busybox_image(folder))
    with (folder / "image.tar").open("wb") as out:
        subprocess.run([*stack._ssh_command("n1"), f"docker save {IMAGE}"], stdout=out, check=True)
    return str(folder / "image.tar")


@pytest.fixture(scope="module")
def db(stack: LabStack, image: str) -> Database:
    """Run a database on a worker."""
    assert stack.metalswarm("image", "push", image, "--stack", "dev").returncode == 0
    stack.fleet["clusters"]["blue"]["stacks"] = {}
    for entry in (stack.inventory.get("defaults", {}), *stack.inventory["hosts"].values()):
        entry.pop("blank", None)
    db = Database(stack)
    db.write({"db": DB})
    stack.up().expect()
    wait_for("the database has rows", lambda: bool(stack.ssh(db.host(), f"cat {DATA}/rows", check=False)))
    return db


def back_up(stack: LabStack, config: str) -> None:
    stack.docker("/configs/create", method="POST", json={"Name": config, "Data": base64.b64encode(b"hello").decode()})
    done = stack.metalswarm("backup", "blue", "--stack", "dev")
    assert done.returncode == 0, done.stderr


def configs(stack: LabStack) -> list[str]:
    return [config["Spec"]["Name"] for config in stack.docker("/configs")]


def restore(stack: LabStack, *, ok: bool) -> str:
    done = stack.metalswarm("restore", "blue", "--yes", "--stack", "dev", timeout=400)
    assert (done.returncode == 0) == ok, done.stdout + done.stderr
    return " ".join((done.stdout + done.stderr).split())


def lose(stack: LabStack, hosts: list[str]) -> None:
    """Switch hosts off, and let the settings give up their disks."""
    for name in hosts:
        stack.lab.host(name).kill()
        stack.inventory["hosts"][name]["blank"] = True
        own = stack.fleet.setdefault("hosts", {}).setdefault(name, {})
        own["generation"] = own.get("generation", 1) + 1


def discard_state(stack: LabStack) -> None:
    stack.project.run("stack", "rm", "--force", "--preserve-config", "--yes", "dev").expect()
    stack.project.run("stack", "init", "dev").expect()


def create_empty_cluster(stack: LabStack) -> tuple[str, dict]:
    """Follow steps 1 and 3. Return the host that the command names, and the whole settings."""
    (host,) = re.findall(r"the swarm can be restored only on (\w+)", restore(stack, ok=False))
    discard_state(stack)
    wanted = copy.deepcopy(stack.fleet)
    cluster = stack.fleet["clusters"]["blue"]
    cluster["managers"] = cluster["manager"]["nodes"] = [host]
    del cluster["stacks"]
    stack.fleet["pools"]["core"]["hosts"], stack.fleet["pools"]["web"]["hosts"] = [host], []
    stack.up().expect()
    assert list(stack.swarm_nodes(host)) == [host]
    return host, wanted


def check_whole(stack: LabStack) -> None:
    def whole() -> bool:
        states = sorted((node["Description"]["Hostname"], node["Status"]["State"]) for node in stack.docker("/nodes"))
        return states == [(name, "ready") for name in MANAGERS + WORKERS]

    wait_for("each host is a node once", whole)
    assert set(stack.up().expect().changes) == {"same"}


def check_serves(db: Database) -> None:
    count = len(db.rows())
    wait_for("the database writes", lambda: len(db.rows()) > count)


@pytest.mark.job("state")
def test_a_lost_state_changes_no_host(stack: LabStack, db: Database) -> None:
    before = db.task(), stack.swarm_nodes(), [stack.ssh(name, BOOT_ID) for name in MANAGERS + WORKERS]
    discard_state(stack)
    stack.up(unforeseen=HAS_SERVICE).expect()
    assert (db.task(), stack.swarm_nodes(), [stack.ssh(name, BOOT_ID) for name in MANAGERS + WORKERS]) == before


@pytest.mark.job("backup")
def test_the_workers_keep_their_data_when_the_managers_come_back_from_a_backup(stack: LabStack, db: Database) -> None:
    back_up(stack, "page")
    booted, home = [stack.ssh(name, BOOT_ID) for name in WORKERS], db.host()
    with db.keeping_rows():
        lose(stack, MANAGERS)
        host, wanted = create_empty_cluster(stack)
        others = [name for name in MANAGERS if name != host]

        stack.inventory["hosts"][others[0]]["blank"] = False
        stack.preview().expect()  # writes the inventory
        assert f"an update would start the old system of {others[0]}" in restore(stack, ok=False)
        stack.inventory["hosts"][others[0]]["blank"] = True
        stack.preview().expect()
        assert f"without starting them: {', '.join(others)}" in restore(stack, ok=True)

        stack.fleet = wanted
        outcome = stack.up("--refresh", unforeseen=HAS_SERVICE).expect()
    for name in others:
        assert f"{name}: is off and declared blank" in outcome.output
    assert ([stack.ssh(name, BOOT_ID) for name in WORKERS], db.host()) == (booted, home)
    assert configs(stack) == ["page"]
    check_serves(db)
    check_whole(stack)


@pytest.mark.job("no backup")
def test_the_workers_keep_their_data_in_a_new_swarm(stack: LabStack, db: Database) -> None:
    booted, home = [stack.ssh(name, BOOT_ID) for name in WORKERS], db.host()
    with db.keeping_rows():
        lose(stack, MANAGERS)
        for name in MANAGERS:
            (stack.project.folder / ".metalswarm/ledger/metalswarm.dev" / f"{name}.json").unlink()
        for name in WORKERS:
            done = stack.metalswarm("ssh", "--stack", "dev", name, LEAVE)
            assert done.returncode == 0, done.stderr
        discard_state(stack)
        stack.up().expect()
    assert ([stack.ssh(name, BOOT_ID) for name in WORKERS], db.host()) == (booted, home)
    check_serves(db)
    check_whole(stack)


@pytest.mark.job("no server")
def test_a_cluster_comes_back_from_the_backups_of_itself_and_of_its_volume(
    stack: LabStack, db: Database, image: str
) -> None:
    back_up(stack, "last-page")
    home = db.host()
    saved = stack.ssh(home, f"head -n 1 {DATA}/rows")
    lose(stack, MANAGERS + WORKERS)
    host, wanted = create_empty_cluster(stack)
    restore(stack, ok=True)

    stack.fleet = wanted
    refused = stack.up("--refresh").expect(ok=False).output
    assert f"volume {VOLUME} has its data on {home}, which an installation would erase" in refused
    assert stack.ssh(home, f"head -n 1 {DATA}/rows") == saved
    for name in set(MANAGERS) - {host}:
        assert f"{name}: is off and declared blank" in refused

    stack.fleet["limits"] = {"abandon": [f"{home}/{VOLUME}"]}
    db.write({"db": {**DB, "deploy": {**DB["deploy"], "replicas": 0}}})
    assert "starts empty (limits.abandon)" in stack.up("--refresh", unforeseen=HAS_SERVICE).expect().output
    del stack.fleet["limits"]
    (volume,) = db.volumes()
    (home,), folder = volume["hosts"], DATA.removesuffix("/_data")
    assert stack.ssh(home, f"ls {DATA}") == ""
    stack.ssh(home, f"docker volume create {VOLUME} && cd {folder} && mkdir -p _data")
    stack.ssh(home, f"cd {folder} && mv _data kept-$(date +%s) && mkdir _data")
    stack.ssh(home, f"echo {saved} >{DATA}/rows")
    assert stack.metalswarm("image", "push", image, "--stack", "dev").returncode == 0
    db.write({"db": DB})
    stack.up("--refresh").expect()
    assert db.rows()[0] == saved.split()
    assert "last-page" in configs(stack)
    check_serves(db)
    check_whole(stack)
