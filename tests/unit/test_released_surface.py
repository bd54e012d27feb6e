"""Commands, components, settings and make targets that released versions offered are still there."""

from __future__ import annotations

import importlib
import inspect
import json
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, is_typeddict

import pytest
import typer.main

from metalswarm.cli.main import app

CHECKOUT = Path(__file__).resolve().parents[2]
RELEASES = {path.parent.name: json.loads(path.read_text()) for path in CHECKOUT.glob("tests/released/*/surface.json")}

pytestmark = pytest.mark.parametrize("offered", RELEASES.values(), ids=RELEASES)


def commands(command: Any, name: str = "metalswarm") -> Iterator[tuple[str, set[str]]]:
    """List each command with its flags and arguments."""
    context = command.make_context(name, [], resilient_parsing=True)
    parameters = [word for each in command.get_params(context) for word in (*each.opts, *each.secondary_opts)]
    yield name, set(parameters)
    if hasattr(command, "list_commands"):
        for each in command.list_commands(context):
            yield from commands(command.get_command(context, each), f"{name} {each}")


def setting_paths(schema: Mapping[str, Any]) -> set[str]:
    """List the paths of all settings that a JSON schema allows; `*` is any name, `[]` an entry of a list."""
    found: set[str] = set()

    def walk(node: Any, path: str, above: frozenset[str]) -> None:
        if not isinstance(node, dict):
            return
        if name := node.get("$ref", "").rpartition("/")[2]:
            if name not in above:
                walk(schema["$defs"][name], path, above | {name})
            return
        for each in (*node.get("anyOf", ()), *node.get("oneOf", ()), *node.get("allOf", ())):
            walk(each, path, above)
        for key, value in node.get("properties", {}).items():
            found.add(below := f"{path}.{key}".lstrip("."))
            walk(value, below, above)
        for value in (node.get("additionalProperties"), *node.get("patternProperties", {}).values()):
            walk(value, f"{path}.*", above)
        walk(node.get("items"), f"{path}[]", above)

    walk(schema, "", frozenset())
    return found


def test_each_released_command_has_its_flags(offered: Mapping[str, Any]) -> None:
    today = dict(commands(typer.main.get_command(app)))
    gone = {name: set(flags) - today.get(name, set()) for name, flags in offered["commands"].items()}
    assert {name: flags for name, flags in gone.items() if flags or name not in today} == {}


def test_each_released_component_takes_its_arguments(offered: Mapping[str, Any]) -> None:
    for name, arguments in offered["components"].items():
        module, _, function = name.rpartition(".")
        found = getattr(importlib.import_module(module), function)
        taken = found.__annotations__ if is_typeddict(found) else inspect.signature(found).parameters
        assert set(arguments) <= set(taken), name


def test_each_released_setting_is_in_the_schema(offered: Mapping[str, Any]) -> None:
    schemas = {path.stem: json.loads(path.read_text()) for path in CHECKOUT.glob("schema/*.json")}
    if isinstance(offered["settings"], list):  # as `Model.key`
        models = [each for name, one in schemas.items() for each in ((name, one), *one.get("$defs", {}).items())]
        today = {f"{name}.{key}" for name, model in models for key in model.get("properties", ())}
        assert set(offered["settings"]) - today == set()
    else:
        for name, paths in offered["settings"].items():
            assert set(paths) - setting_paths(schemas[name]) == set(), name


def test_each_released_make_target_exists(offered: Mapping[str, Any]) -> None:
    targets = set(re.findall(r"^([a-z-]+):", (CHECKOUT / "Makefile").read_text(), re.MULTILINE))
    assert set(offered["make"]) <= targets
