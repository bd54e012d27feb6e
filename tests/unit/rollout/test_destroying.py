"""What `pulumi destroy` says before it deletes anything."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from metalswarm.cluster.dissolving import SwarmContents
from metalswarm.cluster.fleet_plan import FleetPlan
from metalswarm.rollout.destroying import summarise_destroy
from tests.lab.scenario import patched
from tests.unit.rollout.test_summary import three_managers
from tests.unit.small_fleet import small_fleet

SEEN = SwarmContents("2026-12-23 21:04 UTC", {"service": ("web",)})
POWERS = {"n1": "off", "n2": "off", "n3": "off", "n4": "keep", "n5": "reinstall"}


def lines(folder: Path, powers: dict[str, str] = POWERS, hold: str | None = None, **more: Any) -> list[str]:
    hooks = {"pools": {"web": {"hooks": {"bye": {"before": "leave", "run": "deregister"}}}}}
    fleet = small_fleet(folder, patched(three_managers(), hooks))
    plan = FleetPlan.of(fleet, stacks={"blue": {"shop": "1"}})
    now = small_fleet(folder, three_managers(), n5={"hold": hold})
    return list(summarise_destroy(plan, now, powers, {"blue": SEEN}, {}, **more))


def test_a_destroy_names_what_is_lost_before_what_stays(tmp_path) -> None:
    assert lines(tmp_path) == [
        "blue: WILL BE DELETED with its services, secrets and configs; n1, n2, n3, n4 leave",
        "blue had 1 service (web) on 2026-12-23 21:04 UTC; the configuration deploys the Docker stack shop",
        "n4, n5 leave this stack and keep running",
        "n1, n2, n3 leave this stack and are switched off",
        "n1, n2, n3, n4: Docker Engine is stopped, its data stays",
        "n4 may be switched off if unreachable, so that no task runs twice",
        "hook bye runs before leave: n4 (skipped if a host is unreachable)",
        "systems, volumes and images stay on the disks of n1, n2, n3, n4, n5",
    ]


def test_a_second_destroy_names_what_the_first_one_has_left(tmp_path) -> None:
    assert lines(tmp_path, {"n5": "keep"}) == [
        "n1, n2, n3, n4 have left this stack already, in an earlier destroy",
        "n5 leaves this stack and keeps running",
        "systems, volumes and images stay on the disks of n5",
    ]
    killed = lines(tmp_path, begun=["n4", "n9"])
    assert killed[0] == "n4 is partly deleted by a killed run; this one deletes the rest"
    assert killed[1:] == lines(tmp_path), "the state does not know of it"


def test_a_destroy_changes_nothing_on_a_host_on_hold(tmp_path) -> None:
    assert "n5 is removed from this stack, without a change (on hold or lost)" in lines(tmp_path, hold="RMA 4711")
