"""Wrong types everywhere in the settings: each is a line with a path, never a traceback."""

import copy
import re
from collections.abc import Iterator
from itertools import cycle
from pathlib import Path
from typing import Any

import pytest
import yaml

from metalswarm.errors import SettingsError
from metalswarm.settings.validate import validate_files
from tests.unit.small_fleet import document, write_inventory

ODD = (None, True, -1, 10**30, float("inf"), "", "a\nb", [None], [[]], {}, {1: 2})


def paths(part: Any, path: tuple[Any, ...] = ()) -> Iterator[tuple[Any, ...]]:
    """Yield the path of every value in a document."""
    for key in part if isinstance(part, dict) else range(len(part)) if isinstance(part, list) else ():
        yield (*path, key)
        yield from paths(part[key], (*path, key))


def said(root: Path, fleet: Any) -> str:
    (root / "Pulumi.yaml").touch()
    stack = root / "Pulumi.dev.yaml"
    stack.write_text(yaml.safe_dump({"config": {"metalswarm:fleet": fleet}}))
    checked, _ = validate_files([stack, root / "inventory.yaml"])
    return "\n".join(str(one.error or one.says) for one in checked)


def test_a_wrong_type_anywhere_is_answered_in_words(tmp_path: Path) -> None:
    write_inventory(tmp_path)
    inventory = yaml.safe_load((tmp_path / "inventory.yaml").read_text())
    both = {"fleet": document(), "inventory": inventory}
    values = cycle(ODD)
    for path in paths(both):
        changed = copy.deepcopy(both)
        part: Any = changed
        for key in path[:-1]:
            part = part[key]
        part[path[-1]] = value = next(values)
        (tmp_path / "inventory.yaml").write_text(yaml.safe_dump(changed["inventory"]))
        answer = said(tmp_path, changed["fleet"])
        assert not re.search(r"\bNone\b|\bb'", answer), (path, value, answer)


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("hosts: {~: 1}", "line 1: is not YAML: a key is null or missing"),
        ("hosts: !!binary aGk=", "line 1: is not YAML: could not determine a constructor"),
        ("1: 2", "[1] = 1: has the wrong type; allowed: text as key (in quotes if it looks like a number)"),
        ("a: &a [*a]", "has an alias within itself"),
    ],
)
def test_odd_yaml_is_refused_with_its_line(tmp_path: Path, text: str, words: str) -> None:
    file = tmp_path / "inventory.yaml"
    file.write_text(text)
    ((checked,), _) = validate_files([file])
    assert isinstance(checked.error, SettingsError)
    assert words in str(checked.error)
