"""An update that removes the firewall admits no new host."""

from __future__ import annotations

import pytest

from metalswarm.errors import PlanRefused
from tests.unit.previewing import preview_of
from tests.unit.small_fleet import document, small_fleet


def test_a_join_is_refused_while_the_firewall_is_removed(tmp_path):
    before = document() | {"firewall": {"admins": ["10.9.0.0/24"]}}
    new = before["pools"]["core"]["hosts"].pop()
    with pytest.raises(PlanRefused, match=f"{new} cannot join blue while its firewall is removed"):
        preview_of(small_fleet(tmp_path, before), small_fleet(tmp_path))
