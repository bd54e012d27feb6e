"""The limit on complexity in `make lint`."""

import pytest

from tools.complexity import measure, violations

COMMAND, VOLUME = "metalswarm/cli/a.py:f", "metalswarm/volumes/a.py:f"


def test_methods_and_nested_functions_are_measured_once(tmp_path):
    for folder in ("components", "metalswarm"):
        (tmp_path / folder).mkdir()
    (tmp_path / "metalswarm/components").symlink_to("../components")
    (tmp_path / "components/a.py").write_text("class A:\n def f(x):\n  if x:\n   def g(): return x or 1 or 2\n")
    assert measure(tmp_path) == {"components/a.py:A.f": 2, "components/a.py:A.f.g": 3}


def test_functions_at_their_limits_pass():
    assert not list(violations({COMMAND: 30, VOLUME: 20}, [COMMAND]))


@pytest.mark.parametrize(
    ("complexities", "old", "said"),
    [
        ({COMMAND: 21}, [], "at most 20"),
        ({COMMAND: 31}, [COMMAND], "at most 30"),
        ({VOLUME: 21}, [VOLUME], "at most 20"),
        ({COMMAND: 20}, [COMMAND], "Remove it"),
        ({}, [COMMAND], "Remove it"),
    ],
)
def test_complex_functions_and_stale_exceptions_fail(complexities, old, said):
    (line,) = violations(complexities, old)
    assert said in line
