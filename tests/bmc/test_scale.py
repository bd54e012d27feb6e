"""Many BMCs at once through the pool, a fifth of them dead: what `make bench-bmc` measures at 300, in small."""

from pathlib import Path

import pytest

from bench.bmc import power_on
from bench.rack import targets
from tests.bmc.simulator import FIRST_PORT, PORT

pytestmark = pytest.mark.root


def test_dead_bmcs_hold_up_no_healthy_one_and_none_is_told_twice(tmp_path: Path) -> None:
    run = power_on(tmp_path / "rack", targets(40, first=156 + PORT - FIRST_PORT), 20, deadline=10)
    assert run.dead == 8
    assert (run.failed, run.hung) == (0, 0)
    assert set(run.controls) == {1}
    assert len(run.gave_up) == 5
    assert run.slowest < min(run.gave_up)
