"""Plays random histories, and prints a shrunk one for each kind of violation."""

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


def _play_all(pool: ProcessPoolExecutor, seeds: range) -> dict[str, list[Result]]:
    """Print each failure when it occurs. Return the failures by kind."""
    kinds: dict[str, list[Result]] = {}
    for played, failure in enumerate(pool.map(_failure, seeds, chunksize=10), 1):
        if failure:
            print(f"{seeds[played - 1]}: {failure.violation}".partition("\n")[0], flush=True)
            kinds.setdefault(failure.violation.kind, []).append(failure)
        if played % 250 == 0:
            print(f"{played} of {len(seeds)} played", flush=True)
    return kinds


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.simulator", description=__doc__)
    parser.add_argument("--histories", type=int, default=200, help="their number")
    parser.add_argument("--seed", type=int, default=0, help="of the first history; the others count up")
    parser.add_argument("--jobs", type=int, default=1, help="number of processes")
    parser.add_argument("--examples", type=int, default=1, help="histories to shrink for each kind of violation")
    parser.add_argument("--no-shrink", dest="examples", action="store_const", const=0, help="only print failing seeds")
    parser.add_argument("--brief", action="store_true", help="leave out the traces")
    parser.add_argument("--replay", metavar="SEED|STEPS", help="play one history, and print its trace")
    parser.add_argument("--shrink", action="store_true", help="shrink the history of --replay")
    given = parser.parse_args()
    if given.replay:
        result = play(generate(int(given.replay)) if given.replay.isdigit() else given.replay.split("; "))
        _show(shrink(result) if given.shrink and result.violation else result, trace=not given.brief)
        return int(bool(result.violation))
    began, seeds = time.monotonic(), range(given.seed, given.seed + given.histories)
    print(f"playing seeds {seeds[0]} to {seeds[-1]}", flush=True)
    with ProcessPoolExecutor(given.jobs, get_context("fork"), _prepare) as pool:
        kinds = _play_all(pool, seeds)
        seconds = time.monotonic() - began
        for kind, results in sorted(kinds.items()):
            examples = " ".join(result.steps[0].split()[2] for result in results[:12])
            print(f"\n{kind}: {len(results)} histories, seeds {examples}")
            shortest = sorted((result.steps for result in results), key=len)[: given.examples]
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
