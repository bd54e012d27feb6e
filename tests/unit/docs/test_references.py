"""The generated references are current. `make docs` rewrites them."""

import os

import pytest

from metalswarm.settings.validate import json_schema
from tests.unit.docs.commands_reference import commands_reference
from tests.unit.docs.markdown import CHECKOUT
from tests.unit.docs.metrics_reference import metrics_reference
from tests.unit.docs.quirks_reference import quirks_reference
from tests.unit.docs.settings_reference import settings_reference

PAGES = {
    "bmc-quirks.md": quirks_reference,
    "commands.md": commands_reference,
    "inventory.md": lambda: settings_reference("Inventory", json_schema("inventory")),
    "metrics.md": metrics_reference,
    "stack-file.md": lambda: settings_reference("Stack file", json_schema("fleet")),
}


@pytest.mark.parametrize("name", PAGES)
def test_a_reference_is_current(name: str) -> None:
    path, current = CHECKOUT / "docs" / "reference" / name, PAGES[name]()
    if os.environ.get("UPDATE_GOLDEN"):
        path.write_text(current, encoding="utf-8")
    assert path.read_text(encoding="utf-8") == current, "`make docs` rewrites the references"
