"""The line that follows the change of a feature."""

from __future__ import annotations

import pytest

from metalswarm.features.host import _as_done


@pytest.mark.parametrize(
    ("difference", "line"),
    [
        ("volume backups: none; wanted: installed", "volume backups: installed (before: none)"),
        ("watchdog: its service is missing", "watchdog (before: its service is missing)"),
        ("SSH keys", "SSH keys"),
    ],
)
def test_a_change_that_is_done_does_not_read_like_a_fault(difference: str, line: str) -> None:
    assert _as_done(difference) == line
