"""A Compose project that runs changes only when its user asks.

`cases/release-0.4.json` has the plan and the translation that release 0.4 made of each file that it accepted.
"""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from metalswarm.compose.history import lost_dotenvs
from metalswarm.compose.previews.changes import StacksUpdate
from metalswarm.errors import SettingsError
from metalswarm.runtime.command import saved_state
from metalswarm.runtime.command.saved_plans import read_last_plans
from tests.unit.compose.projects import SEED, db, prepare, refusals
from tests.unit.compose.test_meaning import CASES, case, groups

pytestmark = pytest.mark.usefixtures("compose_bin")

RELEASED = json.loads((CASES / "release-0.4.json").read_text())
WITHOUT_RISK = ("build", "client-address", "migration", "missing-dotenv")


def preview(last: dict[str, Any], now: dict[str, Any], notes: tuple[str, ...] = ()) -> list[str]:
    update = StacksUpdate(last, now, notes)
    return [*map(str, update.losses()), *map(str, update.additions())]


@pytest.mark.parametrize("name", RELEASED)
def test_a_stack_of_release_0_4_stays_the_same_and_is_told_the_edit(tmp_path: Path, name: str) -> None:
    last = {"shop": RELEASED[name]["plan"]}
    prepared = prepare(tmp_path, case(name), last.copy, compose=True)
    now = prepared.plan(SEED)
    assert prepared.sources[0].files["compose.json"] == json.dumps(RELEASED[name]["translation"])
    assert (now["shop"]["digest"], now["shop"].get("data")) == (last["shop"]["digest"], last["shop"].get("data"))
    warns = ["Set `adapt: true` in the stack" in line for line in preview(last, now, prepared.notes)]
    assert warns == ([] if name in WITHOUT_RISK else [True])
    assert prepare(tmp_path, {}, now.copy, compose=True).plan(SEED) == now


def test_the_key_ends_the_warning_and_the_state_remembers_it(tmp_path: Path) -> None:
    last = {"shop": RELEASED["shared-path"]["plan"]}
    kept = prepare(tmp_path, case("shared-path"), last.copy, compose=True, adapt=False)
    assert not preview(last, kept.plan(SEED), kept.notes)
    now = prepare(tmp_path, {}, last.copy, compose=True, adapt=True).plan(SEED)
    assert any(line.startswith("tasks of service shop_play move") for line in preview(last, now))
    assert groups(prepare(tmp_path, {}, now.copy, compose=True)) == ["fetch play sort"]


def test_an_unreadable_state_is_refused_only_where_it_decides(tmp_path: Path) -> None:
    def unreadable() -> dict[str, Any]:
        raise SettingsError(["no backend"])

    prepare(tmp_path, db(""), unreadable, compose=True)
    prepare(tmp_path, case("anonymous"), unreadable, compose=True, adapt=True)
    assert "(no backend); allowed: `adapt: true`" in refusals(tmp_path, {}, last_plans=unreadable, compose=True)[0]


def test_the_plans_in_a_state_of_release_0_4_are_found(monkeypatch: pytest.MonkeyPatch) -> None:
    state = json.loads((Path(__file__).parents[2] / "released/0.4/dev.json").read_text())
    monkeypatch.setattr(saved_state, "read_state", lambda owner: state)
    assert any(plan["digest"] for plan in read_last_plans("metalswarm/dev", "blue").values())
    assert read_last_plans("metalswarm/dev", "other") == {}


def test_a_clone_without_the_last_dotenv_is_refused_until_it_has_an_empty_one(tmp_path: Path) -> None:
    last = prepare(tmp_path, case("missing-dotenv") | {".env": "DB_PASSWORD=made-up"}, compose=True).plan(SEED)
    (tmp_path / "shop/.env").unlink()
    (refusal,) = lost_dotenvs(last, prepare(tmp_path, {}, compose=True).plan(SEED))
    assert refusal.startswith("stack shop was deployed with the values of shop/.env")
    assert not [*lost_dotenvs(last, prepare(tmp_path, {".env": ""}, compose=True).plan(SEED))]
