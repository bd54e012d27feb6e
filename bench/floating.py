"""Benchmark of a floating address after a power cut, on a lab of its own (`make bench-floating`)."""

from __future__ import annotations

import os
import statistics
import sys
import tempfile
import time
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path

from bench.figures import Headline, memory_gib, put_section, say
from lab.api import Lab
from lab.bmc.client import PowerAct
from lab.spec import LabSpec
from tests.engine.project import CHECKOUT
from tests.lab.floating import add_floating, holders, request
from tests.lab.stack import LabStack
from tests.lab.two_pools import IDLE, set_services
from tests.waiting import wait_for
from tools.pulumi import pulumi

COMMAND = "make bench-floating"
TURNS, GOAL, PORT = 5, 3.0, 8088

SPEC = LabSpec(
    name="benflo",
    hosts=3,
    subnet=IPv4Network("10.46.0.0/24"),
    bmc_base=IPv4Address("127.0.46.0"),
    directory=CHECKOUT / ".metalswarm" / "bench-floating",
)

TEXT = """## Floating address

`{command}` ({cores} cores, {memory} GiB, {turns} rounds). Of three managers, the holder of the address loses
power. A port in host mode answered again after {median:.1f} s, at worst {longest:.1f} s.
"""


def main() -> int:
    lab = Lab.from_spec(SPEC)
    lab.down()
    with tempfile.TemporaryDirectory(prefix="metalswarm-bench-") as folder:
        try:
            lab.up()
            stack = LabStack(Path(folder), pulumi(), lab)
            stack.fleet["pools"] = {"core": stack.fleet["pools"]["core"]}
            stack.fleet["clusters"]["blue"]["manager"] = {"driver": "none"}
            web = {"command": "httpd -f -p 80 -h /etc", "ports": [{"target": 80, "published": PORT, "mode": "host"}]}
            set_services(stack, web=IDLE | web | {"deploy": {"mode": "global", "endpoint_mode": "dnsrr"}})
            address = add_floating(stack, ports=[PORT])
            stack.up().expect()
            gaps = [_cut(stack, address) for _ in range(TURNS)]
        finally:
            lab.down()
    times = {"median": statistics.median(gaps), "longest": max(gaps)}
    text = TEXT.format(command=COMMAND, cores=os.cpu_count(), memory=memory_gib(), turns=TURNS, **times)
    headline = Headline("failover of a floating address", f"{statistics.median(gaps):.1f} s")
    put_section(CHECKOUT / "docs" / "benchmarks.md", COMMAND, text, [headline])
    sys.stdout.write(text)
    return 0 if max(gaps) <= GOAL else 1


def _cut(stack: LabStack, address: str) -> float:
    wait_for("all hosts work", lambda: not stack.metalswarm("status", "--stack", "dev").returncode, seconds=240)
    (name,) = holders(stack, "n1", "n2", "n3")
    host, began = stack.lab.host(name), time.monotonic()
    host.kill()
    wait_for("it answers", lambda: not request(address, PORT, "/hostname", timeout=0.2), seconds=30, interval=0.01)
    gap = time.monotonic() - began
    say(f"{name}: {gap:.2f} s")
    host.power(PowerAct.ON)
    return gap


if __name__ == "__main__":
    sys.exit(main())
