"""The line that follows the change of a feature."""

import pytest

from metalswarm.cluster.verdict import Difference


@pytest.mark.parametrize(
    ("difference", "line"),
    [
        (Difference("volume backups", "none", "installed"), "volume backups: installed (before: none)"),
        (Difference("watchdog", "its service is missing"), "watchdog (before: its service is missing)"),
        (Difference("SSH key a: b", "missing"), "SSH key a: b (before: missing)"),
    ],
)
def test_a_change_that_is_done_does_not_read_like_a_fault(difference: Difference, line: str) -> None:
    assert difference.as_done() == line
