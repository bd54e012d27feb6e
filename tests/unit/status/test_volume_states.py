"""Volumes in `metalswarm status`."""

from __future__ import annotations

import pytest

from metalswarm.cli.status import _print
from metalswarm.compose.volumes import Consumer
from metalswarm.status.report import FleetStatus
from metalswarm.status.volumes import compare_volumes
from metalswarm.volumes.observe import Seen
from metalswarm.volumes.spec import Binding, Copy


@pytest.mark.parametrize(
    ("target", "n1", "n2", "row", "good"),
    [
        ("", Copy.DATA, Copy.STALE, "bound n2", True),
        ("", Copy.DATA, Copy.UNKNOWN, "bound n2", True),
        ("", Copy.DATA, Copy.ABSENT, "bound -", True),
        ("n2", Copy.DATA, Copy.STALE, "moving n2", False),
        ("", Copy.STALE, Copy.ABSENT, "missing -", False),
    ],
)
def test_a_volume_is_shown_with_its_host_and_stale_copies(target, n1, n2, row, good, capsys):
    seen = Seen({"data": Binding("n1", stale=("n2",), target=target)}, (), {}, [Consumer("db", volumes=("data",))], ())
    found = FleetStatus({}, volumes=tuple(compare_volumes("blue", seen, {"data": {"n1": n1, "n2": n2}}, {})))
    _print(found)
    assert f"data blue n1 db {row}" in " ".join(capsys.readouterr().out.split())
    assert found.good is good
