"""Settings in the documents: snippets are accepted, tables name every key and the deadlines' defaults."""

import re
from pathlib import Path
from typing import Any

import pytest
import yaml

from metalswarm.settings.checking.answers import check_cloud_config
from metalswarm.settings.models import workloads_model
from metalswarm.settings.models.stack_model import (
    FleetModel,
)
from metalswarm.settings.models.workloads_model import WorkloadsModel
from metalswarm.settings.sections.limits import Deadlines
from metalswarm.settings.validate import json_schema, validate_files
from tests.unit.docs.markdown import CHECKOUT, documents

HOST_KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIBYWDaj73lhUnC/S10CIBX0xbcPUJ04nxiSPfw2JH+xg"
FRAGMENTS = {
    *("closed_ports", "firewall"),
    *("boot", "clusters", "consul", "docker", "hooks", "pools", "ready", "registries", "settings", "systems", "tuning"),
}
CLOUD_CONFIG = {"apt", "runcmd", "yum_repos"}

SNIPPETS = [
    pytest.param(yaml.safe_load(_block), id=f"{_document.path.name}-{_number}")
    for _document in documents()
    if _document.path.name != "environments.md"  # its files are only valid together; see test_environments.py
    for _number, _block in enumerate(block.text for block in _document.blocks if block.language == "yaml")
]


@pytest.fixture(scope="module")
def references() -> str:
    pages = [CHECKOUT / "docs" / "reference" / name for name in ("inventory.md", "stack-file.md")]
    return "".join(page.read_text(encoding="utf-8") for page in pages)


def test_there_are_snippets() -> None:
    assert len(SNIPPETS) >= 4


@pytest.mark.parametrize("snippet", SNIPPETS)
def test_a_snippet_is_accepted(snippet: dict[str, Any], tmp_path: Path) -> None:
    whole = _filled(snippet)
    if "config" in whole:
        FleetModel.model_validate(whole["config"]["metalswarm:fleet"])
    elif set(whole) <= FRAGMENTS:
        FleetModel.model_validate(whole)
    elif set(whole) <= {"services", "volumes"}:
        WorkloadsModel.model_validate(whole)
    elif set(whole) == {"services", "configs", "secrets"}:  # tests/lab/test_floating.py deploys this Compose file
        for kind in ("configs", "secrets"):
            used = [one for service in whole["services"].values() for one in service.get(kind, ())]
            assert {one if isinstance(one, str) else one["source"] for one in used} == set(whole[kind])
    elif CLOUD_CONFIG & set(whole):
        assert list(check_cloud_config(whole)) == []
    else:
        (tmp_path / "inventory.yaml").write_text(yaml.safe_dump(whole))
        ((checked,), _) = validate_files([tmp_path / "inventory.yaml"], root=tmp_path)
        assert checked.says.startswith("valid: an inventory")


def _filled(value: Any) -> Any:
    """Dots that stand for a long value, filled in."""
    if isinstance(value, dict):
        return {key: "0" * 64 if key in ("digest", "sha256") else _filled(inner) for key, inner in value.items()}
    if isinstance(value, list):
        return [_filled(inner) for inner in value]
    return {"ssh-ed25519 AAAA...": HOST_KEY, "https://...": "https://mirror.example.net/a"}.get(value, value)


def test_every_key_of_any_depth_is_named(references: str) -> None:
    # The manual of Compose has the keys of `workloads`.
    compose = {name for name, value in vars(workloads_model).items() if isinstance(value, type)} - {"Model"}
    schemas = [json_schema(kind)["$defs"].items() for kind in ("inventory", "stack")]
    definitions = [part for schema in schemas for name, part in schema if name not in compose]
    keys = {key for part in definitions for key in part.get("properties", {})}
    assert len(keys) > 80
    assert not [key for key in sorted(keys) if f"\n| `{key}` |" not in references]


def test_deadlines_have_these_defaults(references: str) -> None:
    table = references.partition("## `deadlines`")[2].partition("##")[0]
    told = {key: float(seconds) for key, seconds in re.findall(r"^\| `(\w+)` .* `(\d+)` \|$", table, re.MULTILINE)}
    assert told == {name: getattr(Deadlines(), name) for name in Deadlines.__dataclass_fields__}
