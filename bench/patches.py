"""Benchmark of the patches that exist only for speed: updates without changes, each without one patch.

All variants run at the same time, because the processor time of the same work varies with the machine's load. A patch
that only saves waiting needs `--elapsed` and an idle machine.
"""

import argparse
import ctypes
import os
import resource
import shutil
import tempfile
from collections.abc import Sequence
from concurrent.futures import ProcessPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from statistics import median

from bench.figures import say
from bench.scale import LARGE, SMALL, light_stack
from tests.engine.project import CHECKOUT, SERVER, Project
from tools.pulumi import pulumi

_PR_SET_CHILD_SUBREAPER = 36


@dataclass(frozen=True)
class Removal:
    """An edit of the source that switches a patch off. By default it drops the statement that `old` begins."""

    file: str
    old: str
    new: str = "pass  # "


PATCHES = {
    "nothing": [],  # shows the error of the measurement
    "debug-lines": [Removal("runtime/program/sdk.py", "pulumi.log.debug = ")],
    "early-start": [Removal("runtime/program/provider_start.py", "    program_lock()\n", "")],
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("patches", nargs="*", default=[*PATCHES], help=f"{', '.join(PATCHES)}; A+B removes both")
    parser.add_argument("--hosts", type=int, nargs="+", default=[SMALL, LARGE])
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--elapsed", action="store_true", help="run the variants in turn, and compare elapsed time")
    options = parser.parse_args()
    if unknown := set("+".join(options.patches).split("+")) - PATCHES.keys():
        parser.error(f"unknown patches: {', '.join(sorted(unknown))}")
    for hosts in options.hosts:
        with tempfile.TemporaryDirectory(prefix="metalswarm-bench-") as folder:
            stack = light_stack(Path(folder, "created"), pulumi(), hosts)
            stack.up(timeout=3000).expect()
            say(f"{hosts} hosts")
            _compare(stack, options.patches, options.rounds, elapsed=options.elapsed)


def _compare(stack: Project, patches: Sequence[str], rounds: int, *, elapsed: bool) -> None:
    """Print the share of the time that each patch saves: the median of the rounds."""
    variants = [_without(stack, patch) for patch in ("nothing", *patches)]
    with ProcessPoolExecutor(1 if elapsed else len(variants)) as processes:
        results = [list(processes.map(partial(_update, elapsed=elapsed), variants)) for _ in range(rounds)]
    baseline, *others = zip(*results, strict=True)
    say(f"  with all patches: {baseline} s")
    for patch, seconds in zip(patches, others, strict=True):
        saved = median(1 - patched / unpatched for patched, unpatched in zip(baseline, seconds, strict=True))
        say(f"  {patch} saves {saved:.1%} of {seconds} s")


def _without(stack: Project, patches: str) -> Project:
    """Copy a stack, and give it a copy of Metalswarm that lacks these patches."""
    folder = Path(tempfile.mkdtemp(dir=stack.folder.parent))
    package = shutil.copytree(CHECKOUT / "metalswarm", folder / "metalswarm")
    for removal in (removal for patch in patches.split("+") for removal in PATCHES[patch]):
        _edit(package / removal.file, removal.old, removal.new)
    variant = stack.copy(folder / "stack")
    variant.environment["PYTHONPATH"] = str(folder)
    # The checkout's launcher would start the provider from the checkout.
    _edit(variant.folder / "Pulumi.yaml", str(SERVER), str(package / "project" / "launcher"))
    return variant


def _edit(path: Path, old: str, new: str) -> None:
    text = path.read_text()
    assert text.count(old) == 1, f"{path} must contain {old!r} once"
    path.write_text(text.replace(old, new))


def _update(stack: Project, *, elapsed: bool) -> float:
    # Plugins that outlive the engine become our children, so their time counts too.
    ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    before = _processor_time()
    # Side by side, the programs' hundreds of threads would mostly wait for Python's interpreter lock.
    limit = () if elapsed else ("--parallel", "8")
    update = ("up", "--yes", "--skip-preview", "--expect-no-changes", *limit)
    outcome = stack.run(*update, "-s", stack.stack, timeout=3000)
    outcome.expect()
    with suppress(ChildProcessError):
        while True:
            os.wait()
    return round(outcome.seconds if elapsed else _processor_time() - before, 2)


def _processor_time() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


if __name__ == "__main__":
    main()
