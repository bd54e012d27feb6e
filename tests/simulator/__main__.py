"""Plays random histories, and prints a shrunk one for each kind of violation."""

from __future__ import annotations

import argparse
import gc
import os
import sys
import time
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context

from tests.simulator.histories import Result, generate, play, shrink


def _failure(seed: int) -> Result | None:
    result = play(generate(seed))
    return Result(result.steps, result.violation, []) if result.violation else None


def _shrunk(steps: list[str]) -> Result:
    return shrink(play(steps))


def _prepare() -> None:
    gc.freeze()
    gc.set_threshold(50_000)


def _show(result: Result, *, trace: bool) -> None:
    print(f"  {result.violation or 'no violation'}\n  --replay '{'; '.join(result.steps)}'")
    if trace:
        print("\n".join(f"    {line}" for line in result.trace))


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.simulator", description=__doc__)
    parser.add_argument("--histories", type=int, default=200, help="their number")
    parser.add_argument("--seed", type=int, default=0, help="of the first history; the others count up")
    parser.add_argument("--jobs", type=int, default=1, help="number of processes")
    parser.add_argument("--examples", type=int, default=1, help="histories to shrink for each kind of violation")
    parser.add_argument("--brief", action="store_true", help="leave out the traces")
    parser.add_argument("--replay", metavar="SEED|STEPS", help="play one history, and print its trace")
    parser.add_argument("--shrink", action="store_true", help="shrink the history of --replay")
    given = parser.parse_args()
    if given.replay:
        result = play(generate(int(given.replay)) if given.replay.isdigit() else given.replay.split("; "))
        _show(shrink(result) if given.shrink and result.violation else result, trace=not given.brief)
        return int(bool(result.violation))
    began, kinds = time.monotonic(), dict[str, list[Result]]()
    with ProcessPoolExecutor(given.jobs, get_context("fork"), _prepare) as pool:
        for found in pool.map(_failure, range(given.seed, given.seed + given.histories), chunksize=10):
            if found:
                print(f"{found.steps[0].split()[2]}: {found.violation}".partition("\n")[0], file=sys.stderr)
                kinds.setdefault(found.violation.kind, []).append(found)
        seconds = time.monotonic() - began
        for kind, results in sorted(kinds.items()):
            print(
                f"\n{kind}: {len(results)} histories, seeds {' '.join(one.steps[0].split()[2] for one in results[:12])}"
            )
            shortest = sorted((one.steps for one in results), key=len)[: given.examples]
            for result in pool.map(_shrunk, shortest):
                _show(result, trace=not given.brief)
    failed = sum(map(len, kinds.values()))
    print(f"\n{given.histories - failed} histories passed, {failed} failed, in {seconds:.0f} s")
    return int(bool(failed))


if __name__ == "__main__":
    # The product iterates over sets of names, so a seed gives the same history only with the same hashes.
    if os.environ.get("PYTHONHASHSEED") != "0":
        os.execve(sys.executable, sys.orig_argv, {**os.environ, "PYTHONHASHSEED": "0"})
    sys.exit(main())
