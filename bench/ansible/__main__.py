"""Benchmark of `pulumi up` against Ansible with Mitogen, on the same virtual servers in turn (`make bench-ansible`).

Parts:
  local    five hosts on this machine, 5 rounds
  rack     20 hosts at 40 ms and at 0 ms, 3 rounds; installs vde's packages, and adds routing rules while it runs
  destroy  `pulumi destroy` with a host that is off, 3 rounds

It needs root and an idle machine, and installs Debian's perf. A part that runs all its steps rewrites its section of
docs/benchmarks.md. `local` needs only the steps with a goal for that, and also rewrites the figures in README.md:

  python -m bench.ansible --part local --only first,refresh,worker,daemon

`.metalswarm/bench-traces` has the time of each round trip, and samples for `perf report --sort comm -i FILE`.
"""

import argparse
import os
import sys

from bench.ansible.install import ensure_ansible
from bench.ansible.report import (
    destroy_report,
    distance_table,
    floor_table,
    headlines,
    program_table,
    rack_report,
    report,
    table,
    with_summary,
)
from bench.ansible.rounds import Player, bare_hosts, measure_destroy, take_turns
from bench.ansible.steps import MAIN_STEPS, RACK_STEPS, STEPS, Cluster
from bench.figures import markdown, memory_gib, put_section
from tools.cache import ROOT

MAIN_ROUNDS, ROUNDS = 5, 3
RACK, DELAY = 20, 40
_BENCHMARKS = ROOT / "docs" / "benchmarks.md"
_CORES = os.cpu_count() or 1


def main() -> int:
    arguments = _arguments()
    for name, (part, steps) in _PARTS.items():
        if arguments.part in (None, name) and (only := [step for step in arguments.only if step in steps]):
            part(arguments, only)
    return 0


def _local(arguments: argparse.Namespace, only: list[str]) -> None:
    players = [Player()] if arguments.ours else [Player(), Player(ensure_ansible())]
    with bare_hosts(len(Cluster().hosts)) as hosts:
        take_turns(hosts, players, STEPS, only=only, rounds=arguments.rounds or MAIN_ROUNDS)
    if arguments.ours:
        return
    ours, theirs = (player.found for player in players)
    sys.stdout.write(table(ours, theirs) + program_table(ours, theirs) + floor_table(ours, theirs, cores=_CORES))
    if {*only} >= {*MAIN_STEPS}:
        text, readme = report(ours, theirs, cores=_CORES, memory=memory_gib()), ROOT / "README.md"
        put_section(_BENCHMARKS, "make bench-ansible", text, headlines(ours, theirs))
        readme.write_text(with_summary(readme.read_text(encoding="utf-8"), text), encoding="utf-8")


def _rack(arguments: argparse.Namespace, only: list[str]) -> None:
    far, near = Player(delay=DELAY), Player(delay=0)
    players = [far, near] if arguments.ours else [far, near, Player(ensure_ansible(), DELAY)]
    with bare_hosts(RACK) as hosts:
        take_turns(hosts, players, RACK_STEPS, only=only, rounds=arguments.rounds or ROUNDS)
    sys.stdout.write(distance_table(far.found, near.found))
    if arguments.ours:
        return
    ours, theirs = far.found, players[-1].found
    sys.stdout.write(table(ours, theirs, RACK_STEPS) + floor_table(ours, theirs, RACK_STEPS, cores=_CORES))
    if {*only} == {*RACK_STEPS}:
        text = rack_report(ours, near.found, theirs, hosts=RACK, delay=DELAY, cores=_CORES)
        put_section(_BENCHMARKS, "make bench-ansible, rack", text)


def _destroy(arguments: argparse.Namespace, only: list[str]) -> None:
    with bare_hosts(len(Cluster().hosts)) as hosts:
        figure = measure_destroy(hosts, arguments.rounds or ROUNDS)
    sys.stdout.write(markdown([figure]))
    put_section(_BENCHMARKS, "make bench-ansible, destroy", destroy_report(figure))


_PARTS = {"local": (_local, [*STEPS]), "rack": (_rack, [*RACK_STEPS]), "destroy": (_destroy, ["destroy"])}
_NAMES = (*STEPS, "destroy")


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m bench.ansible", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--part", choices=_PARTS, help="default: all")
    parser.add_argument("--rounds", type=int, help="default: see above")
    parser.add_argument("--only", type=_steps, default=_NAMES, help=f"some of {','.join(_NAMES)}; default: all")
    parser.add_argument("--ours", action="store_true", help="leave Ansible out")
    arguments = parser.parse_args()
    if arguments.part and {*arguments.only}.isdisjoint(steps := _PARTS[arguments.part][1]):
        parser.error(f"--only {','.join(arguments.only)}: the part {arguments.part} has {','.join(steps)}")
    return arguments


def _steps(text: str) -> tuple[str, ...]:
    names = tuple(text.split(","))
    if unknown := [name for name in names if name not in _NAMES]:
        raise argparse.ArgumentTypeError(f"{','.join(unknown)}: allowed are {','.join(_NAMES)}")
    return names


if __name__ == "__main__":
    sys.exit(main())
