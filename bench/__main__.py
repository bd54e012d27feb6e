"""Benchmark of the main path, on a lab of its own (`make bench`)."""

import copy
import os
import sys
import tempfile
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path

from bench.figures import Figure, markdown, memory_gib, put_section, say
from bench.scale import empty_stack
from lab.api import Lab
from lab.spec import LabSpec
from tests.engine.project import CHECKOUT
from tests.lab.stack import LabStack, fleet_document
from tools.pulumi import pulumi

PREVIEWS = 7
BIRTHS = 3

SPEC = LabSpec(
    name="bench",
    subnet=IPv4Network("10.81.0.0/24"),
    bmc_base=IPv4Address("127.0.6.0"),
    directory=CHECKOUT / ".metalswarm" / "bench",
)

TEXT = """## First update and preview

`make bench` ({cores} cores, {memory} GiB, {births} updates, {previews} previews). Hosts start powered off, with empty
disks. The empty program only imports Pulumi's SDK.

{table}"""


def main() -> int:
    lab = Lab.from_spec(SPEC)
    lab.down()
    engine = pulumi()
    with tempfile.TemporaryDirectory(prefix="metalswarm-bench-") as folder:
        try:
            figures = [*_births(lab, engine, Path(folder)), _preview(lab, engine, Path(folder))]
        finally:
            lab.down()
    text = TEXT.format(
        cores=os.cpu_count(),
        memory=memory_gib(),
        births=BIRTHS,
        previews=PREVIEWS,
        table=markdown(figures, goals=False),
    )
    put_section(CHECKOUT / "docs" / "benchmarks.md", "make bench", text)
    sys.stdout.write(markdown(figures))
    return 0 if all(figure.met for figure in figures) else 1


def _births(lab: Lab, engine: Path, folder: Path) -> list[Figure]:
    """Measure from powered-off hosts to a running swarm, with one host and with six."""
    one = fleet_document(lab)
    blue = one["clusters"]["blue"]
    blue["managers"] = ["n1"]
    for layer, members in (("consul", "servers"), ("manager", "nodes")):
        if members in blue.get(layer, {}):
            blue[layer][members] = ["n1"]
    one["pools"] = {"core": {**one["pools"]["core"], "hosts": ["n1"]}}
    six = fleet_document(lab)
    six["pools"]["web"]["hosts"] = ["n4", "n5", "n6"]
    six["pools"].pop("spare")
    seconds: dict[int, list[float]] = {1: [], 6: []}
    for turn in range(BIRTHS):
        for size, fleet in ((1, one), (6, six)):
            lab.down()
            lab.up()
            stack = LabStack(folder / f"birth-{turn}-{size}", engine, lab, copy.deepcopy(fleet))
            outcome = stack.up().expect()
            assert len(stack.swarm_nodes()) == size
            seconds[size].append(outcome.seconds)
            say(f"birth {turn + 1} of {BIRTHS}: {size} hosts in {outcome.seconds:.1f} s")
    return [Figure("six hosts, off to swarm ready, against one host alone", seconds[6], seconds[1], 4.5)]


def _preview(lab: Lab, engine: Path, folder: Path) -> Figure:
    """Measure a preview without changes, against that of an empty program."""
    lab.down()
    lab.up()
    stack = LabStack(folder / "dev", engine, lab)
    stack.up().expect()
    empty = empty_stack(folder / "empty", engine)
    ours: list[float] = []
    theirs: list[float] = []
    for turn in range(PREVIEWS + 1):
        mine, other = stack.preview().expect(), empty.preview().expect()
        assert set(mine.changes) == {"same"}
        if turn:  # the first pair warms the caches
            ours.append(mine.seconds)
            theirs.append(other.seconds)
    say(f"previews done: {ours} against {theirs}")
    return Figure("no-change preview of the dev stack, against an empty program", ours, theirs, 1.5, 1.0)


if __name__ == "__main__":
    sys.exit(main())
