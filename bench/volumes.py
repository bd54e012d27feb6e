"""Benchmark of the downtime of a service whose volume moves, on a lab of its own (`make bench-volumes`)."""

import os
import sys
from ipaddress import IPv4Address, IPv4Network
from itertools import pairwise

from bench.figures import Figure, markdown, memory_gib, put_section, say
from lab.api import Lab
from lab.spec import LabSpec
from tests.engine.project import CHECKOUT
from tests.lab.database import DATA, THREE_HOSTS, Database, placed

COMMAND = "make bench-volumes"
TURNS = 3

SPEC = LabSpec(
    name="benvol",
    hosts=3,
    subnet=IPv4Network("10.47.0.0/24"),
    bmc_base=IPv4Address("127.0.47.0"),
    directory=CHECKOUT / ".metalswarm" / "bench-volumes",
)

TEXT = """## Move of a volume

`{command}` ({cores} cores, {memory} GiB, {turns} rounds). The volume has 2,048 unchanging random files. The service
appends five rows a second to another, and downtime is the gap between two containers' rows. A restart is
`docker service update --force`.

{table}"""


def main() -> int:
    lab = Lab.from_spec(SPEC)
    lab.down()
    try:
        lab.up()
        figure = _measure(Database(THREE_HOSTS.build(lab)))
    finally:
        lab.down()
    table = markdown([figure], goals=False)
    text = TEXT.format(command=COMMAND, cores=os.cpu_count(), memory=memory_gib(), turns=TURNS, table=table)
    headline = figure.headline("downtime of a volume move", "a restart")
    put_section(CHECKOUT / "docs" / "benchmarks.md", COMMAND, text, [headline])
    sys.stdout.write(markdown([figure]))
    return 0 if figure.met else 1


def _measure(db: Database) -> Figure:
    db.write(placed("node.hostname == n2"))
    db.stack.up().expect()
    for part in range(16):
        db.stack.ssh("n2", f"head -c 128M /dev/urandom | split -b 1M - {DATA}/idle-{part}-")
    moves, restarts = [], []
    for turn in range(TURNS):
        before = len(db.rows())
        db.stack.ssh("n1", "docker service update --force --quiet shop_db")
        restarts.append(_downtime(db.rows()[before - 1 :]))
        before = len(db.rows())
        db.write(placed(f"node.hostname == {'n2' if turn % 2 else 'n3'}"))
        with db.keeping_rows():
            db.stack.up().expect()
        moves.append(_downtime(db.rows()[before - 1 :]))
        say(f"turn {turn + 1} of {TURNS}: restart {restarts[-1]:.1f} s, move {moves[-1]:.1f} s")
    return Figure("downtime of a move with 2 GiB, against a plain restart", moves, restarts, 1, 10)


def _downtime(rows: list[list[str]]) -> float:
    gaps = [float(new[1]) - float(old[1]) for old, new in pairwise(rows) if old[0] != new[0]]
    assert gaps, "the service has not restarted"
    return sum(gaps)


if __name__ == "__main__":
    sys.exit(main())
