"""Wording of previews that change the managers. tests/engine/test_plan_preview.py shows that Pulumi prints it."""

import pytest

from metalswarm.errors import SettingsError
from tests.lab.scenario import patched
from tests.unit.previewing import preview_of
from tests.unit.rollout.test_summary import three_managers
from tests.unit.small_fleet import small_fleet


def test_a_preview_numbers_the_changes_of_managers(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    first = small_fleet(tmp_path, three_managers())
    born = "\n".join(preview_of(None, first).lines)
    assert "blue: n1, n2, n3 join as manager (3 voters, 2 needed, 1 may fail)" in born
    assert "blue: n4 joins as worker" in born
    swap = patched(three_managers(), {"clusters": {"blue": {"managers": ["n1", "n2", "n4"]}}})
    shown = "\n".join(preview_of(first, small_fleet(tmp_path, swap)).lines)
    assert "blue: 1. n4 is promoted to manager (4 voters, 3 needed, 1 may fail)" in shown
    assert "blue: 2. n3 is demoted to worker (3 voters, 2 needed, 1 may fail)" in shown


def test_an_unknown_key_is_named(tmp_path):
    with pytest.raises(SettingsError, match=r"pools\.spare\.generations: unknown key"):
        small_fleet(tmp_path, patched(three_managers(), {"pools": {"spare": {"generations": 2}}}))
