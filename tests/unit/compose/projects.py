"""A Docker stack `shop` from files as a user writes them."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest

from metalswarm.compose.normal_form import normalise_here
from metalswarm.compose.prepare import Prepared, prepare_stacks
from metalswarm.errors import SettingsError
from tests.unit.small_fleet import document, small_fleet

SEED = b"s" * 32
SECRET = "correct-horse"
SAFE_UPDATES = {
    "update_config": {"delay": "2s", "monitor": "10s", "failure_action": "rollback", "order": "start-first"},
    "rollback_config": {"order": "start-first"},
}
"""What `deploy` has by default in a service with one task and no data."""

Files = str | Mapping[str, str]
"""Text of `compose.yaml`, or texts by path."""


def db(keys: str) -> str:
    """Return a Compose file with one service."""
    return f"services:\n  db: {{image: 'postgres:17', {keys}}}\n"


def prepare(root: Path, texts: Files, cluster: Mapping[str, Any] | None = None, **settings: Any) -> Prepared:
    for name, text in ({"compose.yaml": texts} if isinstance(texts, str) else texts).items():
        (root / "shop" / name).parent.mkdir(parents=True, exist_ok=True)
        (root / "shop" / name).write_text(text)
    wanted = document()
    wanted["clusters"]["blue"] |= cluster or {}
    wanted["clusters"]["blue"]["stacks"] = {"shop": {"files": "shop/compose.yaml", **settings}}
    return prepare_stacks(small_fleet(root, wanted), "blue", root, {"db": SECRET}, normalise=normalise_here)


def services(prepared: Prepared) -> dict[str, Any]:
    return dict(prepared.normal["shop"]["services"])


def refusals(root: Path, texts: Files, **settings: Any) -> list[str]:
    with pytest.raises(SettingsError) as refused:
        prepare(root, texts, **settings)
    return list(refused.value.problems)
