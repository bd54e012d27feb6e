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

from bench.figures import memory_gib, put_section, say
from lab.bmc.client import PowerAct
from lab.install import docker_compose
from lab.spec import LabSpec
from metalswarm.wait import Run
from tests.engine.project import CHECKOUT
from tests.lab.labs import ssh
from tests.lab.tutorial import Reader, tutorial_reader
from tests.waiting import wait_for
from tools.pulumi import pulumi

COMMAND = "make bench-https"
TURNS, GOAL = 5, 5.0
PAUSE, WINDOW, PATIENCE = 0.2, 40, 10

TEXT = """## HTTPS site

Measured with `{command}`, on {cores} cores with {memory} GiB of memory. In the [tutorial](tutorial.md)'s cluster, the
holder of the address loses its power while it runs one of the two replicas. For {window} s, a client starts a request
every {pause} s. The downtime lasts until the first answer, or until the start of the last failed request if that is
later. In {turns} runs, its median was {median:.1f} s and its maximum {longest:.1f} s (goal: {goal:.0f} s). {failed} of
{sent} requests failed. Until Swarm drops the dead replica, requests that try it first are slower: the slowest took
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
        turns = [_cut(reader) for _ in range(TURNS)]
    downtimes, requests = [*map(_downtime, turns)], [request for turn in turns for request in turn]
    text = TEXT.format(
        command=COMMAND,
        cores=os.cpu_count(),
        memory=memory_gib(),
        window=WINDOW,
        pause=PAUSE,
        turns=TURNS,
        goal=GOAL,
        median=statistics.median(downtimes),
        longest=max(downtimes),
        sent=len(requests),
        failed=sum(bool(request.error) for request in requests),
        slowest=max(request.ended - request.began for request in requests if not request.error),
    )
    put_section(CHECKOUT / "docs" / "benchmarks.md", COMMAND, text)
    sys.stdout.write(text)
    return 0 if max(downtimes) <= GOAL else 1


def _downtime(requests: list[Request]) -> float:
    first_answer = min((request.ended for request in requests if not request.error), default=WINDOW)
    return max([first_answer, *(request.began for request in requests if request.error)])


def _cut(reader: Reader) -> list[Request]:
    name = _holder_with_replica(reader)
    role = ssh(reader.lab, name, "docker node inspect self --format 'leader: {{.ManagerStatus.Leader}}'")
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
    say(f"{name} ({role}): {_downtime(requests):.1f} s; failed: {[request for request in requests if request.error]}")
    reader.lab.host(name).power(PowerAct.ON)
    wait_for(f"{name} serves again", lambda: not reader.visit(host=name).error, seconds=240, interval=1)
    return requests


def _holder_with_replica(reader: Reader) -> str:
    """Keep the replicas on two managers, and move the address away from the third."""
    lab = reader.lab
    placement = "--constraint-add node.role==manager --replicas-max-per-node 1"
    reader.type(f"metalswarm ssh n1 'docker service update --quiet {placement} shop_web'")
    holder = reader.holder()
    if not ssh(lab, holder, "docker ps -qf name=shop_web"):
        ssh(lab, holder, "systemctl restart metalswarm-floating")
        wait_for("the address has moved", lambda: not reader.visit().error)
        holder = reader.holder()
    assert ssh(lab, holder, "docker ps -qf name=shop_web")
    return holder


if __name__ == "__main__":
    sys.exit(main())
