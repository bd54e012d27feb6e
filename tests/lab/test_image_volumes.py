"""Volumes that only an image declares, with the manager n1 and the worker n2. The tests build on each other."""

import json
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from lab.mirror import ensure_packages
from lab.registry import busybox_root, write_image
from metalswarm.wait import Run
from tests.lab.backups import says
from tests.lab.database import DB, Database
from tests.lab.labs import small_lab
from tests.lab.stack import LabStack, busybox_image
from tests.lab.stand_ins import offer_images
from tests.lab.test_builds import local_docker

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = (
    "metalswarm/compose/services/image_volumes.py",
    "metalswarm/deployment/image_volumes.py",
    "metalswarm/volumes/updating/naming.py",
    "metalswarm/volumes/stock",
)

WRITER = {"image": "queue:1", "command": DB["command"], "deploy": DB["deploy"]}
SERVICES = {
    "queue": WRITER,
    "nested": {**WRITER, "volumes": ["data:/srv"]},
    # With this label, it runs as all services did before their images were asked.
    "old": {**WRITER, "deploy": {**DB["deploy"], "labels": {"metalswarm.disposable": "true"}}},
}


def offer_queue(stack: LabStack) -> None:
    spec = stack.lab.spec
    offer_images(spec)
    root = busybox_root(next(ensure_packages(spec.cache, spec.system, Run()).glob("busybox-static_*.deb")))
    if not (image := spec.directory / "mirror/images/library/queue").exists():
        write_image(image, ["1", "2"], [root], {"Env": ["PATH=/bin"], "Volumes": {"/data": {}, "/srv/state/": {}}})


@pytest.fixture(scope="module")
def db(pulumi_bin: Path, compose_bin: Path) -> Iterator[Database]:
    with small_lab(hosts=2) as lab:
        stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
        offer_queue(stack)
        stack.fleet["docker"].setdefault("daemon", {})["registry-mirrors"] = [lab.spec.mirror_url]
        stack.fleet["clusters"]["blue"] |= {"managers": ["n1"], "manager": {"driver": "none"}, "stacks": {}}
        stack.fleet["pools"] = {"all": {"cluster": "blue", "generation": 1, "on_destroy": "off", "hosts": ["n1", "n2"]}}
        db = Database(stack)
        db.write(SERVICES)
        stack.up().expect()
        yield db


def in_container(db: Database, service: str, command: str) -> str:
    return db.stack.ssh(db.host(f"shop_{service}"), command.format(f"$(docker ps -qf name=shop_{service})"))


def mounts(db: Database, service: str) -> dict[str, str]:
    listed = json.loads(in_container(db, service, "docker inspect {}"))[0]["Mounts"]
    return {mount["Destination"]: mount["Name"] for mount in listed}


def writers(db: Database, service: str) -> list[str]:
    """Return the last state of each container that has written the rows, which are in the order of their times."""
    rows = [row.split() for row in in_container(db, service, "docker exec {} /bin/busybox cat /data/rows").splitlines()]
    containers = [container for container, _, _ in rows]
    assert containers == sorted(containers, key=containers.index), "two containers have written at once"
    return [*{container: state for container, _, state in rows}.values()]


def test_the_volumes_of_a_pulled_image_are_named_and_bound(db: Database) -> None:
    assert mounts(db, "queue") == {"/data": "shop_queue-data", "/srv/state": "shop_queue-srv-state"}
    assert mounts(db, "nested") == {
        "/srv": "shop_data",
        "/data": "shop_nested-data",
        "/srv/state": "shop_nested-srv-state",
    }
    assert {len(name) for name in mounts(db, "old").values()} == {64}
    bound = {volume["name"] for volume in db.volumes() if (volume["state"], volume["hosts"]) == ("bound", ["n2"])}
    assert bound == {*mounts(db, "queue").values(), *mounts(db, "nested").values()}
    assert "shop_queue-data" in says(db.stack, "volume ls")


def test_a_running_anonymous_volume_keeps_its_contents_and_its_service_restarts_once(db: Database) -> None:
    (task,) = db.running("shop_old")
    anonymous = mounts(db, "old")["/data"]
    db.write({**SERVICES, "old": WRITER})
    db.stack.up().expect()
    assert mounts(db, "old") == {"/data": "shop_old-data", "/srv/state": "shop_old-srv-state"}
    assert writers(db, "old") == ["closed", "open"]
    # Swarm does this a few tasks later.
    db.stack.ssh("n2", f"docker rm --volumes {task['Status']['ContainerStatus']['ContainerID']}")
    assert anonymous not in db.stack.ssh("n2", "docker volume ls --quiet")
    assert writers(db, "old") == ["closed", "open"]


def test_the_rows_outlast_a_release_and_a_move(db: Database) -> None:
    moved = {**WRITER, "deploy": {"placement": {"constraints": ["node.role == manager"]}}}
    db.write({**SERVICES, "queue": {**WRITER, "image": "queue:2"}, "old": moved})
    assert "service shop_queue stops, then starts again" in db.stack.preview().expect().output
    db.stack.up().expect()
    assert writers(db, "queue") == ["closed", "open"]
    assert (db.host("shop_old"), writers(db, "old")) == ("n1", ["closed", "closed", "open"])


def test_the_volume_of_a_built_image_is_named(db: Database) -> None:
    folder = db.stack.project.folder / "built"
    folder.mkdir()
    (folder / "Dockerfile").write_text("FROM scratch\nADD probe.tar /\nVOLUME /data\n")
    service = {"build": ".", "command": DB["command"]}
    (folder / "compose.yaml").write_text(json.dumps({"services": {"app": service}}))
    stacks = db.stack.fleet["clusters"]["blue"]["stacks"]
    stacks["built"] = {"files": "built/compose.yaml", "compose": True, "build": True, "builder": "cluster"}
    with tempfile.TemporaryDirectory() as directory, local_docker(db.stack, Path(directory)):
        (folder / "probe.tar").write_bytes(busybox_image(Path(directory)).read_bytes())
        db.stack.up().expect()
    assert db.stack.ssh(db.host("built_app"), "cat /var/lib/docker/volumes/built_app-data/_data/rows")
    assert ("built_app-data", "bound") in [(volume["name"], volume["state"]) for volume in db.volumes()]
