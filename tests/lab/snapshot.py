"""Cluster that already runs, for the tests of a module, from a snapshot that is made once in a checkout."""

import fcntl
import hashlib
import inspect
import os
import shutil
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path

import pytest

from lab.api import Lab
from lab.bmc.client import PowerAct
from lab.image import ensure_image
from lab.install import missing
from lab.process import made_once, output
from lab.spec import LabSpec, read_lab
from metalswarm.wait import Run
from tests.demo import demo_fleet
from tests.engine.project import CHECKOUT
from tests.lab.cluster_state import differences, wanted_clusters
from tests.lab.labs import STANDING, keep_logs, no_answers_to_containers, small_lab
from tests.lab.stack import LabStack
from tests.waiting import wait_for
from tools.pulumi import pulumi

_SLOTS = 3
_FILES = ("__main__.py", "requirements.lock", "tests/lab/stack.py", "tests/lab/snapshot.py")
_FOLDERS = ("components", "lab", "metalswarm", "providers")


@dataclass(frozen=True)
class Shape:
    """A cluster that several jobs begin with.

    :ivar hosts: size of the lab.
    :ivar describe: edits the settings of the dev stack.
    :ivar fill: runs after the first update, and is part of the snapshot.
    :ivar folders: of the checkout, which `describe` copies.
    """

    name: str
    hosts: int
    describe: Callable[[LabStack], None]
    fill: Callable[[LabStack], None] = lambda stack: None
    folders: Sequence[str] = ()

    def open(self, lab: Lab) -> LabStack:
        stack = LabStack(lab.spec.directory / "stack", pulumi(), lab)
        self.describe(stack)
        stack._write()  # a new LabStack has written the settings of the dev stack
        return stack

    def build(self, lab: Lab) -> LabStack:
        stack = self.open(lab)
        stack.up().expect()
        self.fill(stack)
        return stack


def _describe_dev(stack: LabStack) -> None:
    stack.fleet["deadlines"] |= {"ssh": 25}
    stack.fleet["hosts"] = {}


_DEV = Shape("dev", 6, _describe_dev)


@pytest.fixture(scope="module")
def stack() -> Iterator[LabStack]:
    """Run the dev stack for one module: n1 to n3 managing, n4 and n5 working, n6 spare and off."""
    with running(_DEV) as stack:
        yield stack


@contextmanager
def running(shape: Shape) -> Iterator[LabStack]:
    """Run a cluster from its snapshot. A lab that is to be kept is built without one."""
    if os.environ.get("METALSWARM_TEST_LAB") == "keep":
        with small_lab(hosts=shape.hosts) as lab:
            yield shape.build(lab)
        return
    with _lab(shape) as lab:
        stack = shape.open(lab)
        blue = wanted_clusters(stack.fleet)["blue"]
        _switch_on(lab, sorted(blue.members))
        wait_for("the cluster is whole", lambda: not differences(stack, blue), seconds=120)
        yield stack


@contextmanager
def engine_hosts(*names: str) -> Iterator[Lab]:
    """Run the hosts `names` of a lab, each with an engine that is in no swarm; the others are off."""
    with _lab(_DEV) as lab:
        for name in names:
            shutil.rmtree(lab.spec.machine(name).machine_directory / "disk" / "docker" / "swarm")
        _switch_on(lab, names)
        yield lab


@contextmanager
def _lab(shape: Shape) -> Iterator[Lab]:
    """Make a lab from the snapshot, its hosts off."""
    if os.geteuid() != 0:
        pytest.skip("a lab needs root")
    if lacking := missing():
        pytest.skip(f"a lab needs the Debian packages {' '.join(lacking)}: metalswarm lab install")
    _remove_abandoned()
    with _free_slot(shape) as spec:
        lab = Lab.from_spec(spec)
        lab.down()
        STANDING.append(spec)
        try:
            output(["cp", "--archive", str(_snapshot(lab, shape) / "lab"), str(spec.directory)])
            lab.up()
            with no_answers_to_containers(spec):
                yield lab
        except BaseException:
            keep_logs()
            raise
        finally:
            STANDING.remove(spec)
            lab.down()


def _remove_abandoned() -> None:
    """Remove the labs of killed jobs, whose hosts would go on using the processors."""
    for folder in (CHECKOUT / ".metalswarm").glob("born*/"):
        with _slot_file(folder.name).open("w") as lock, suppress(BlockingIOError):
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            if spec := read_lab(folder):
                Lab.from_spec(spec).down()


def _slot_file(name: str) -> Path:
    return Path("/run/lock", f"metalswarm-{name}.slot")


@contextmanager
def _free_slot(shape: Shape) -> Iterator[LabSpec]:
    """Describe a lab that no other process uses.

    Certificates hold the hosts' addresses, so each of the labs has a snapshot of its own.
    """
    for slot in range(_SLOTS):
        # Other checkouts on this machine need other addresses.
        number = int(hashlib.sha256(f"{CHECKOUT} {shape.name} {slot}".encode()).hexdigest(), 16) % 8192
        high, low = divmod(number, 256)
        spec = LabSpec(
            name=f"born{number}",
            hosts=shape.hosts,
            subnet=IPv4Network(f"10.{224 + high}.{low}.0/24"),
            bmc_base=IPv4Address(f"127.{224 + high}.{low}.10"),
            directory=CHECKOUT / ".metalswarm" / f"born{number}",
        )
        with _slot_file(spec.name).open("w") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | (fcntl.LOCK_NB if slot < _SLOTS - 1 else 0))
            except BlockingIOError:
                continue
            yield spec
            return


def _snapshot(lab: Lab, shape: Shape) -> Path:
    """Return the snapshot: the lab's folder with the project, and the upper layer of each host's disk."""
    home = CHECKOUT / ".metalswarm" / "snapshots" / lab.spec.name
    snapshot = home / _key(lab.spec, shape)

    def make(partial: Path) -> None:
        lab.up()
        members = sorted(wanted_clusters(shape.build(lab).fleet)["blue"].members)
        for host in map(lab.host, members):
            host.power(PowerAct.SOFT)
        for host in map(lab.host, members):
            wait_for(f"{host.name} is off", lambda host=host: not host.power_is_on())
        lab.down(keep=True)
        for name in members:
            disk = lab.spec.machine(name).machine_directory / "disk"
            (disk / "upper").rename(partial / name)
            (disk / "upper").mkdir()
            (disk / "below").symlink_to(snapshot / name)
        lab.spec.directory.rename(partial / "lab")

    if not snapshot.exists():
        shutil.rmtree(home, ignore_errors=True)
    return made_once(snapshot, make)


def _key(spec: LabSpec, shape: Shape) -> str:
    """Digest all that a snapshot is made from."""
    image = ensure_image(spec.cache, spec.system, Run())
    # Certificates of swarm nodes end after three months. An image that is made again has other files.
    digest = hashlib.sha256(f"{spec} {demo_fleet()} {image.stat().st_mtime_ns} {datetime.now(UTC):%Y-%m}".encode())
    folders = (*_FOLDERS, *shape.folders)
    sources = [path for folder in folders for path in (CHECKOUT / folder).rglob("*") if path.suffix != ".pyc"]
    for path in sorted([*sources, *(CHECKOUT / file for file in (*_FILES, inspect.getfile(shape.describe)))]):
        if path.is_file():
            digest.update(f"{path}\0".encode() + path.read_bytes())
    return digest.hexdigest()[:12]


def _switch_on(lab: Lab, names: Sequence[str]) -> None:
    hosts = [lab.host(name) for name in names]
    for host in hosts:
        host.power(PowerAct.ON)
    for host in hosts:
        host.wait_for_ssh()
