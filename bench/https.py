"""Benchmark of the tutorial's site after a power cut, on a lab of its own (`make bench-https`)."""

from __future__ import annotations

import os
import statistics
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from bench.figures import Headline, memory_gib, put_section, say
from lab.bmc.client import PowerAct
from lab.install import docker_compose
from lab.spec import LabSpec
from metalswarm.wait import Run
from tests.engine.project import CHECKOUT
from tests.lab.labs import ssh
from tests.lab.tutorial import MANAGERS, WORKER, Reader, tutorial_reader
from tests.waiting import wait_for
from tools.pulumi import pulumi

COMMAND = "make bench-https"
TURNS, GOAL = 5, 5.0
PAUSE, WINDOW, PATIENCE = 0.2, 40, 10

TEXT = """## HTTPS site

`{command}` ({cores} cores, {memory} GiB, {turns} rounds). In the [tutorial](tutorial.md)'s cluster, the holder of the
address loses power. It runs one of two replicas, and leads the swarm in every other round. A request starts every
{pause} s for {window} s. Downtime, until the first answer or the start of a later failed request, was {median:.1f} s,
at worst {longest:.1f} s. {failed} of {sent} requests failed. Requests that tried the dead replica first took up to
{slowest:.1f} s.
"""


@dataclass(frozen=True)
class Request:
    """Its times are seconds since the power cut."""

    began: float
    ended: float
    error: str


def main() -> int:
    os.environ["PATH"] += f":{docker_compose(LabSpec.cache, Run()).parent}"
    with tempfile.TemporaryDirectory(prefix="metalswarm-") as home, tutorial_reader(Path(home), pulumi()) as reader:
        reader.deploy()
        turns = [_cut(reader, leader=turn % 2 == 0) for turn in range(TURNS)]
    downtimes, requests = [*map(_downtime, turns)], [request for turn in turns for request in turn]
    text = TEXT.format(
        command=COMMAND,
        cores=os.cpu_count(),
        memory=memory_gib(),
        window=WINDOW,
        pause=PAUSE,
        turns=TURNS,
        median=statistics.median(downtimes),
        longest=max(downtimes),
        sent=len(requests),
        failed=sum(bool(request.error) for request in requests),
        slowest=max(request.ended - request.began for request in requests if not request.error),
    )
    headline = Headline("failover of an HTTPS site", f"{statistics.median(downtimes):.1f} s")
    put_section(CHECKOUT / "docs" / "benchmarks.md", COMMAND, text, [headline])
    sys.stdout.write(text)
    return 0 if max(downtimes) <= GOAL else 1


def _downtime(requests: list[Request]) -> float:
    first_answer = min((request.ended for request in requests if not request.error), default=WINDOW)
    return max([first_answer, *(request.began for request in requests if request.error)])


def _cut(reader: Reader, *, leader: bool) -> list[Request]:
    name = next(host for host in MANAGERS if _leads(reader, host) == leader)
    _give_replica(reader, name)
    _give_address(reader, name)
    assert _leads(reader, name) == leader
    cut = time.monotonic()
    reader.lab.host(name).kill()

    def send() -> Request:
        began, page = time.monotonic(), reader.visit(PATIENCE)
        return Request(began - cut, time.monotonic() - cut, page.error)

    with ThreadPoolExecutor(100) as threads:
        sent = []
        while time.monotonic() < cut + WINDOW:
            sent.append(threads.submit(send))
            time.sleep(PAUSE)
    requests = [future.result() for future in sent]
    failed = [request for request in requests if request.error]
    say(f"{name} (leader: {leader}): {_downtime(requests):.1f} s; failed: {failed}")
    reader.lab.host(name).power(PowerAct.ON)
    wait_for(f"{name} serves again", lambda: not reader.visit(host=name).error, seconds=240, interval=1)
    return requests


def _leads(reader: Reader, host: str) -> bool:
    return ssh(reader.lab, host, "docker node inspect self --format '{{.ManagerStatus.Leader}}'") == "true"


def _give_replica(reader: Reader, name: str) -> None:
    """Put exactly one of the two replicas on a manager."""

    def replicas() -> int:
        return len(ssh(reader.lab, name, "docker service ps -q shop_web -f desired-state=running -f node=self").split())

    def docker(arguments: str) -> None:
        reader.type(f"metalswarm ssh {name} 'docker {arguments}'")

    docker("service update --quiet --replicas 1 shop_web")
    paused = {name} if replicas() else {*MANAGERS, WORKER} - {name}
    for host in paused:
        docker(f"node update --availability pause {host}")
    docker("service update --quiet --replicas 2 shop_web")
    for host in paused:
        docker(f"node update --availability active {host}")
    assert replicas() == 1


def _give_address(reader: Reader, name: str) -> None:
    others = {*MANAGERS} - {name}
    for host in others:
        ssh(reader.lab, host, "systemctl stop metalswarm-floating")
    wait_for("the address has moved", lambda: not reader.visit().error)
    for host in others:
        ssh(reader.lab, host, "systemctl start metalswarm-floating")
    assert reader.holder() == name


if __name__ == "__main__":
    sys.exit(main())
