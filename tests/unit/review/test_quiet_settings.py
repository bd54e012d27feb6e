"""Lines of a preview about changed settings that change no resource."""

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from metalswarm.cluster.fleet_plan import FleetPlan
from metalswarm.commands.review.quiet_settings import describe_quiet_settings
from metalswarm.runtime.provider.preview import Preview
from metalswarm.settings.checking.boot import resolve_systems
from metalswarm.settings.codec import pack, unpack
from metalswarm.settings.spec import Fleet
from tests.unit.small_fleet import document, small_fleet


@pytest.mark.parametrize(
    ("pool", "limits", "lines"),
    [
        ({"max_unavailable": 2}, {}, ["max_unavailable of n1, n2: 1 to 2"]),
        (
            {"max_unavailable": 2},
            {"bmc_sessions": 3},
            ["max_unavailable of n1, n2: 1 to 2", "limits.bmc_sessions: 64 to 3"],
        ),
        (
            {"max_unavailable": 3},
            {"max_unavailable": 2},
            ["max_unavailable of n1, n2: 1 to 3", "limits.max_unavailable: 1 to 2"],
        ),
        ({}, {"max_unavailable": 2}, ["limits.max_unavailable: 1 to 2"]),
    ],
)
def test_a_preview_shows_how_many_hosts_of_a_pool_may_be_away(
    tmp_path: Path, pool: dict[str, Any], limits: dict[str, Any], lines: list[str]
) -> None:
    wanted = {**document(), "limits": limits}
    wanted["pools"]["core"] |= pool
    last, now = small_fleet(tmp_path), small_fleet(tmp_path, wanted)
    assert list(describe_quiet_settings(last, now, alone=False)) == [f"setting {line}" for line in lines]


def test_an_override_is_a_change_only_when_it_is_edited(tmp_path: Path) -> None:
    wanted = document()
    wanted["clusters"]["blue"]["override"] = ["last"]
    last = small_fleet(tmp_path, wanted)
    now = small_fleet(tmp_path, {**wanted, "deadlines": {"boot": 60}})
    stored = unpack(Fleet, pack(last))
    assert list(describe_quiet_settings(stored, now, alone=False)) == ["setting deadlines.boot: 900 to 60"]


def test_a_system_that_a_newer_release_offers_is_no_edit(tmp_path: Path) -> None:
    now = replace(small_fleet(tmp_path), systems=resolve_systems({}))
    stored = replace(now, systems={name: each for name, each in now.systems.items() if name != "rocky-10"})
    preview = Preview()
    preview.note_plan(FleetPlan.of(stored), FleetPlan.of(now))
    assert (preview.report().lines, preview.report().edited) == ((), False)
    own = replace(now, systems={**now.systems, "rocky-10": replace(now.systems["rocky-10"], url="https://mirror/a")})
    preview.note_plan(FleetPlan.of(stored), FleetPlan.of(own))
    assert preview.report().lines[0].endswith("x86_64.qcow2 to https://mirror/a")


def test_a_size_has_a_unit(tmp_path: Path) -> None:
    wanted = document()
    wanted["clusters"]["blue"]["backup"] = {"volumes": {"reserve": "5GiB"}}
    lines = describe_quiet_settings(small_fleet(tmp_path), small_fleet(tmp_path, wanted), alone=False)
    assert "setting clusters.blue.backup.volumes.reserve: 2 GiB to 5 GiB" in lines


def test_a_host_that_only_the_inventory_gains_or_loses_takes_one_line(tmp_path) -> None:
    with_n5, without = small_fleet(tmp_path), small_fleet(tmp_path, n5=None)
    assert list(describe_quiet_settings(without, with_n5, alone=True)) == ["n5: added to the inventory, and in no pool"]
    (line,) = describe_quiet_settings(with_n5, without, alone=True)
    assert line.startswith("n5: removed from the inventory")
