"""An update does not take a password away from a running service."""

from __future__ import annotations

from pathlib import Path

import pytest

from metalswarm.compose.previews.unasked import lost_dotenvs
from metalswarm.errors import SettingsError
from tests.unit.compose.projects import SEED, db, prepare
from tests.unit.compose.test_meaning import case

pytestmark = pytest.mark.usefixtures("compose_bin")


@pytest.mark.parametrize("value", [True, False])
def test_the_key_adapt_is_refused_with_the_edit(tmp_path: Path, value: bool) -> None:
    with pytest.raises(SettingsError, match=r"stacks.shop: has the key `adapt`.*allowed: the stack without that key"):
        prepare(tmp_path, db(""), compose=True, adapt=value)


def test_a_clone_without_the_last_dotenv_is_refused_until_it_has_an_empty_one(tmp_path: Path) -> None:
    last = prepare(tmp_path, case("missing-dotenv") | {".env": "DB_PASSWORD=made-up"}, compose=True).plan(SEED)
    (tmp_path / "shop/.env").unlink()
    (refusal,) = lost_dotenvs(last, prepare(tmp_path, {}, compose=True).plan(SEED))
    assert refusal.startswith("stack shop was deployed with the values of shop/.env")
    assert not [*lost_dotenvs(last, prepare(tmp_path, {".env": ""}, compose=True).plan(SEED))]
