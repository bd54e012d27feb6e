"""Random histories: always the same in `make test`, and new ones in the long suite."""

import os
import subprocess
import sys
import zlib
from pathlib import Path

import pytest

from tools.jobs import SEEDS

COVERS = ("metalswarm/volumes", "metalswarm/deployment", "metalswarm/rollout", "tests/simulator")
ROOT = Path(__file__).parents[2]


def assert_histories_pass(first_seed: int, count: int) -> None:
    command = [sys.executable, "-m", "tests.simulator", f"--histories={count}", f"--seed={first_seed}", "--no-shrink"]
    variables = {**os.environ, "PYTHONHASHSEED": "0"}
    done = subprocess.run(command, cwd=ROOT, env=variables, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert f"{count} histories passed" in done.stdout


@pytest.mark.parametrize("seed", [0, 100, 200, 300, 500])
def test_fixed_seeds(seed):
    assert_histories_pass(seed, 10)


@pytest.mark.integration
@pytest.mark.parametrize(("seed", "count"), [(10, 45), (55, 45), (110, 15), (210, 15), (400, 15), (510, 15)])
def test_more_fixed_seeds(seed, count):
    assert_histories_pass(seed, count)


@pytest.mark.full
def test_new_seeds(capsys):
    """Each change of the product draws other seeds, and a second run of the same code repeats a failure."""
    source = b"".join(path.read_bytes() for path in sorted((ROOT / "metalswarm").rglob("*.py")))
    first_seed = zlib.crc32(source) * 100 + 75  # four hundreds in a row have other steps, and these seeds touch three
    with capsys.disabled():
        print(f"\n{SEEDS} {first_seed} to {first_seed + 149}")
    assert_histories_pass(first_seed, 150)
