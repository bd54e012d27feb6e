"""Helpers for tests of rolling changes, on a cluster with one manager and two workers."""

import json
import os
import re
import tempfile
import threading
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import httpx

from lab.api import Lab
from lab.mirror import index_repository
from lab.process import output, put_link
from tests.lab.stack import PORT, LabStack

WORKERS = ["n2", "n3"]
BOOT = "cat /proc/sys/kernel/random/boot_id"


def offer_newer(lab: Lab, package: str, suffix: str) -> str:
    """Add `package` to the lab's repository once more, with `suffix` appended to its version; return that version.

    Other labs share the original folder, so it is not changed.
    """
    www = lab.spec.directory / "mirror" / "www"
    shared, own = (www / lab.spec.system).resolve(), www / "own"
    own.mkdir(exist_ok=True)
    for file in shared.glob("*.deb"):
        if not (own / file.name).exists():
            os.link(file, own / file.name)
    (original,) = shared.glob(f"{package}_*.deb")
    with tempfile.TemporaryDirectory(dir=lab.spec.directory) as folder:
        tree = Path(folder, "tree")
        output(["dpkg-deb", "--raw-extract", str(original), str(tree)])
        control = tree / "DEBIAN" / "control"
        text, changed = re.subn(r"(?m)^(Version: .+)$", rf"\1{suffix}", control.read_text())
        assert changed == 1
        control.write_text(text)
        version = output(["dpkg-deb", "--field", str(original), "Version"]).strip() + suffix
        output(["dpkg-deb", "--build", "-Znone", str(tree), str(own / f"{package}_newer.deb")])
    index_repository(own)
    put_link(www / lab.spec.system, own)
    return version


@dataclass
class Samples:
    """Samples of the swarm's state.

    :ivar away: workers that were not ready, drained or missing, in each sample.
    :ivar running: number of running replicas, in each sample.
    """

    away: list[frozenset[str]] = field(default_factory=list)
    running: list[int] = field(default_factory=list)


@contextmanager
def sampled(stack: LabStack, *, service: str | None = "probe") -> Iterator[Samples]:
    """Ask the manager for the swarm's state several times a second, until the block ends.

    :param service: service whose tasks are counted; None for none.
    """
    samples, stop = Samples(), threading.Event()

    def watch() -> None:
        filters = json.dumps({"service": [service], "desired-state": ["running"]})
        while not stop.wait(0.2):
            try:
                nodes = stack.swarm_nodes()
                tasks = stack.docker("/tasks", params={"filters": filters}) if service else []
            except httpx.HTTPError:
                continue  # the only manager restarts
            # "unknown": a leader that has just started has not heard of the node yet.
            up = {n for n, node in nodes.items() if node["state"] in ("ready", "unknown")}
            serving = {name for name in up if nodes[name]["availability"] == "active"}
            samples.away.append(frozenset(WORKERS) - serving)
            samples.running.append(sum(task["Status"]["State"] == "running" for task in tasks))

    thread = threading.Thread(target=watch)
    thread.start()
    try:
        yield samples
    finally:
        stop.set()
        thread.join()


def seen(stack: LabStack, command: str) -> dict[str, str]:
    return {name: stack.ssh(name, command) for name in ["n1", *WORKERS]}


@contextmanager
def asked(addresses: Iterable[str]) -> Iterator[list[float]]:
    """Request a page from the replicas of a service all the time. Yield the moments at which none answered."""
    failed: list[float] = []
    stop = threading.Event()

    def answers(client: httpx.Client, address: str) -> bool:
        try:
            return client.get(f"http://{address}:{PORT}/").is_success
        except httpx.HTTPError:
            return False

    def ask() -> None:
        with httpx.Client(timeout=1) as client:
            while not stop.wait(0.02):
                if not any(answers(client, address) for address in addresses):
                    failed.append(time.monotonic())

    thread = threading.Thread(target=ask)
    thread.start()
    try:
        yield failed
    finally:
        stop.set()
        thread.join()
