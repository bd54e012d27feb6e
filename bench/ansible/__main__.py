"""Benchmark of `pulumi up` against an Ansible playbook, on the same virtual servers in turn (`make bench-ansible`).

`python -m bench.ansible --part local --rounds 1 --only first,label --ours` runs a few steps. Only a complete part is
written into the documents. `.metalswarm/bench-traces` has the time of each round trip.
"""

from __future__ import annotations

import argparse
import os
import sys

from bench.ansible.install import ensure_ansible
from bench.ansible.report import distance_table, floor_table, rack_report, report, table, with_summary
from bench.ansible.rounds import Player, bare_hosts, measure_destroy, take_turns
from bench.ansible.steps import RACK_STEPS, STEPS, Cluster
from bench.figures import markdown, memory_gib, put_section
from tools.cache import ROOT

ROUNDS = 3
RACK, DELAY = 20, 40
_BENCHMARKS = ROOT / "docs" / "benchmarks.md"
_CORES = os.cpu_count() or 1


def main() -> int:
    arguments = _arguments()
    for name, part in _PARTS.items():
        if arguments.part in (None, name):
            part(arguments)
    return 0


def _local(arguments: argparse.Namespace) -> None:
    only, load = [name for name in arguments.only if name in STEPS], os.getloadavg()[0]
    if not only:
        return
    players = [Player()] if arguments.ours else [Player(), Player(ensure_ansible())]
    with bare_hosts(len(Cluster().hosts)) as hosts:
        take_turns(hosts, players, STEPS, only=only, rounds=arguments.rounds)
    if arguments.ours:
        return
    ours, theirs = (player.found for player in players)
    sys.stdout.write(table(ours, theirs) + floor_table(ours, theirs, cores=_CORES))
    if {*only} == {*STEPS}:
        text, readme = report(ours, theirs, cores=_CORES, memory=memory_gib(), load=load), ROOT / "README.md"
        put_section(_BENCHMARKS, "make bench-ansible", text)
        readme.write_text(with_summary(readme.read_text(encoding="utf-8"), text), encoding="utf-8")


def _rack(arguments: argparse.Namespace) -> None:
    only, destroy = [name for name in arguments.only if name in RACK_STEPS], None
    far, near = Player(delay=DELAY), Player(delay=0)
    theirs = None if arguments.ours or not only else Player(ensure_ansible(), DELAY)
    if only:
        with bare_hosts(RACK) as hosts:
            players = [far, near, theirs] if theirs else [far, near]
            take_turns(hosts, players, RACK_STEPS, only=only, rounds=arguments.rounds)
        sys.stdout.write(distance_table(far.found, near.found))
    if theirs:
        sys.stdout.write(table(far.found, theirs.found, RACK_STEPS))
        sys.stdout.write(floor_table(far.found, theirs.found, RACK_STEPS, cores=_CORES))
    if "destroy" in arguments.only:
        with bare_hosts(len(Cluster().hosts)) as hosts:
            destroy = measure_destroy(hosts, arguments.rounds)
        sys.stdout.write(markdown([destroy]))
    if theirs and destroy and {*only} == {*RACK_STEPS}:
        text = rack_report(far.found, near.found, theirs.found, destroy, hosts=RACK, delay=DELAY, cores=_CORES)
        put_section(_BENCHMARKS, "make bench-ansible, rack", text)


_PARTS = {"local": _local, "rack": _rack}
_NAMES = (*STEPS, "destroy")


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m bench.ansible", description=__doc__)
    parser.add_argument("--part", choices=_PARTS, help="default: both")
    parser.add_argument("--rounds", type=int, default=ROUNDS, help=f"default: {ROUNDS}")
    parser.add_argument("--only", type=_steps, default=_NAMES, help=f"some of {','.join(_NAMES)}; default: all")
    parser.add_argument("--ours", action="store_true", help="leave Ansible out")
    return parser.parse_args()


def _steps(text: str) -> tuple[str, ...]:
    names = tuple(text.split(","))
    if unknown := [name for name in names if name not in _NAMES]:
        raise argparse.ArgumentTypeError(f"{','.join(unknown)}: allowed are {','.join(_NAMES)}")
    return names


if __name__ == "__main__":
    sys.exit(main())
