"""Finds the interfaces that the compatibility promise covers (docs/reference/compatibility.md).

`python -m tests.surface COMMIT FILE` records the interfaces of a release. It runs this file beside
the release's own code, so the file imports only modules that every release has.
"""

from __future__ import annotations

import ast
import importlib
import inspect
import json
import os
import re
import subprocess
import sys
from collections import defaultdict
from collections.abc import Iterable, Iterator
from enum import EnumType
from functools import cache
from importlib.util import find_spec
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Literal, get_args, get_origin, is_typeddict

import typer.main

import metalswarm
from metalswarm.cli.main import app

CHECKOUT = Path(__file__).resolve().parents[1]
ROOT = Path(metalswarm.__file__).resolve().parents[1]
"""The code that is examined: this checkout, or a release."""
_SOURCES = ("metalswarm", "components", "providers", "lab", "tools", ".github")


def find_surface() -> dict[str, Any]:
    """Return the names of each kind, as a list or as lists by their owner."""
    schemas = {name: json.loads((ROOT / f"schema/{name}.json").read_text()) for name in ("fleet", "inventory")}
    settings = {name: setting_values(schema) for name, schema in schemas.items()}
    commands = dict(commands_of(typer.main.get_command(app)))
    values = {f"{file}: {path}": found for file in settings for path, found in settings[file].items()}
    choices = {f"{name} {word}": found for name in commands for word, found in commands[name].items() if found}
    return {
        "commands": _sorted(commands),
        "components": _sorted({name: arguments_of(found) for name, found in _python_api().items()}),
        "environment": sorted(_variables()),
        "labels": sorted(_labels()),
        "make": re.findall(r"^([a-z-]+):", (ROOT / "Makefile").read_text(), re.MULTILINE),
        "metrics": _sorted(_metrics()),
        "outputs": _sorted(_outputs()),
        "secrets": sorted(_secrets()),
        "settings": {file: sorted(path for path in settings[file] if path[-1] not in "]*") for file in settings},
        "values": _sorted(values | choices),
    }


def _sorted(groups: dict[str, Any]) -> dict[str, list[Any]]:
    return {name: sorted(groups[name], key=str) for name in sorted(groups)}


def commands_of(command: Any, name: str = "metalswarm") -> Iterator[tuple[str, dict[str, list[str]]]]:
    """List each command with its flags and arguments, and the choices of each."""
    context = command.make_context(name, [], resilient_parsing=True)
    parameters = {word: one for one in command.get_params(context) for word in (*one.opts, *one.secondary_opts)}
    yield name, {word: _choices(one.type_descriptor.annotation) for word, one in parameters.items()}
    if hasattr(command, "list_commands"):
        for below in command.list_commands(context):
            yield from commands_of(command.get_command(context, below), f"{name} {below}")


def _choices(annotation: Any) -> list[str]:
    if isinstance(annotation, EnumType):
        return [member.value for member in annotation]
    if get_origin(annotation) is Literal:
        return [*get_args(annotation)]
    return [choice for inner in get_args(annotation) for choice in _choices(inner)]


def setting_values(schema: dict[str, Any]) -> dict[str, set[Any]]:
    """Return the allowed values of each setting. In a path, `*` is any name, and `[]` an entry of a list.

    A value like `<string>` stands for a type without a fixed choice, and `<any>` for all types.
    """
    found: dict[str, set[Any]] = defaultdict(set)

    def walk(node: Any, path: str, above: frozenset[str]) -> None:
        if not isinstance(node, dict):
            return
        if name := node.get("$ref", "").rpartition("/")[2]:
            if name not in above:
                walk(schema["$defs"][name], path, above | {name})
            return
        found[path] |= _allowed(node)
        for variant in (*node.get("anyOf", ()), *node.get("oneOf", ()), *node.get("allOf", ())):
            walk(variant, path, above)
        for key, value in node.get("properties", {}).items():
            walk(value, f"{path}.{key}".lstrip("."), above)
        for value in (node.get("additionalProperties"), *node.get("patternProperties", {}).values()):
            walk(value, f"{path}.*", above)
        walk(node.get("items"), f"{path}[]", above)

    walk(schema, "", frozenset())
    return {path: values for path, values in found.items() if path}


def _allowed(node: dict[str, Any]) -> set[Any]:
    if "enum" in node or "const" in node:
        return {*node.get("enum", [node.get("const")])}
    kinds = node.get("type", [] if node.keys() & {"anyOf", "oneOf", "allOf"} else "any")
    return {f"<{kind}>" for kind in ([kinds] if isinstance(kinds, str) else kinds)}


def _python_api() -> dict[str, Any]:
    """Return the components, their argument types, and the helpers for own resources and policies."""
    found = {f"metalswarm.{name}": getattr(metalswarm, name) for name in getattr(metalswarm, "__all__", ())}
    package = "metalswarm.components" if find_spec("metalswarm.components") else "components"
    for name in (f"{package}.arguments", f"{package}.connection", "metalswarm.policy"):
        if find_spec(name):
            module = importlib.import_module(name)
            members = inspect.getmembers(module, lambda one: inspect.isclass(one) or inspect.isfunction(one))
            found |= {f"{name}.{key}": one for key, one in members if key[0] != "_" and one.__module__ == name}
    return found


def arguments_of(found: Any) -> set[str]:
    return {*(found.__annotations__ if is_typeddict(found) else inspect.signature(found).parameters)}


def _outputs() -> dict[str, set[str]]:
    """Return each component's documented outputs."""
    exported = {name: getattr(metalswarm, name) for name in getattr(metalswarm, "__all__", ())}
    return {f"metalswarm.{name}": _outputs_of(one) for name, one in exported.items() if inspect.isclass(one)}


def _outputs_of(component: type) -> set[str]:
    own = [base for base in component.__mro__ if base.__module__.startswith(("metalswarm.", "components."))]
    source = "\n".join(map(inspect.getsource, own))
    declared = re.findall(r"^ +(?:self\.)?([a-z]\w*): pulumi\.Output\b", source, re.MULTILINE)
    assigned = {name for name in declared if re.search(rf"self\.{name}\b[^=\n(]* = ", source)}
    return {*assigned, *re.findall(r"property\n +def ([a-z]\w*)", source)} & _documented(r"`(\w+)`")


@cache
def _manual(root: Path) -> str:
    return "\n".join(page.read_text() for page in (root / "README.md", *root.glob("docs/**/*.md")))


@cache
def _sources() -> dict[Path, str]:
    paths = (path for directory in _SOURCES for path in (ROOT / directory).rglob("*"))
    return {path: path.read_text() for path in paths if path.suffix in (".py", ".sh", ".yml")}


def _strings(pattern: str) -> Iterator[str]:
    """Yield Python's strings that match as a whole, and the scripts. A message may name what nothing reads."""
    for path, text in _sources().items():
        if not re.search(pattern, text):
            continue
        if path.suffix != ".py":
            yield text
            continue
        strings = (str(node.value) for node in ast.walk(ast.parse(text)) if isinstance(node, ast.Constant))
        yield from (string for string in strings if re.fullmatch(f"{pattern}=?", string))


def _documented(pattern: str) -> set[str]:
    """A later manual may name what a release already had."""
    return {*re.findall(pattern, _manual(ROOT) + _manual(CHECKOUT))}


def _variables() -> set[str]:
    """Return the documented variables that the code uses, except those of secrets and of tests."""
    pattern = r"METALSWARM_(?!TEST_|BMC_|SSH_|MANAGER_|SEED)[A-Z_]*[A-Z]\b"
    return _documented(pattern) & {name for text in _strings(pattern) for name in re.findall(pattern, text)}


def _secrets() -> set[str]:
    """Return the keys in the manual's table of secrets. Each has two variables, with and without `_FILE`."""
    keys = re.findall(r"`(metalswarm:(?:seed|[a-z]+-<[a-z]+>))`", _manual(ROOT))
    return {key.replace("<name>", "<profile>") for key in keys}


def _labels() -> set[str]:
    """Return the documented labels of services, volumes and nodes that the code uses."""
    constant = re.compile(r'^[A-Z_, ]+ = "(metalswarm\.[a-z-]+)\.?"', re.MULTILINE)
    own = (text for path, text in _sources().items() if "program" not in path.parts)  # hosts' programs have copies
    used = {name for text in own for name in constant.findall(text)}
    return used & _documented(r"\bmetalswarm\.[a-z][a-z-]*") - {"metalswarm.run"}  # in the manual, the function


def _metrics() -> dict[str, Iterable[str]]:
    """Return each metric's labels. Another test compares the manual's table with the real output."""
    rows = re.findall(r"^\| `(metalswarm_\w+)` \|([^|]*)\|", _manual(ROOT), re.MULTILINE)
    return {name: ["stack", *re.findall(r"`(\w+)`", labels)] for name, labels in rows}


def record(commit: str, file: Path) -> None:
    """Write what a commit has offered. The outputs of its stack come from `dev.json` beside the file."""
    with TemporaryDirectory() as release:
        archive = subprocess.check_output(["git", "archive", commit], cwd=CHECKOUT)
        subprocess.run(["tar", "--extract", "--directory", release], input=archive, check=True)
        command = [sys.executable, "-P", __file__, release]
        surface = json.loads(subprocess.check_output(command, cwd=release, env=os.environ | {"PYTHONPATH": release}))
    resources = json.loads(file.with_name("dev.json").read_text())["deployment"]["resources"]
    (surface["stack outputs"],) = (one["outputs"] for one in resources if one["type"] == "pulumi:pulumi:Stack")
    if file.exists():  # programs of early releases imported more than their package exported
        surface["components"] = _sorted(json.loads(file.read_text())["components"] | surface["components"])
    text = json.dumps({"commit": commit, **surface}, indent=1)
    lists = re.compile(r"\[\n.*?\n +\]", re.DOTALL)
    file.write_text(lists.sub(lambda found: json.dumps(json.loads(found[0])), text) + "\n")


if __name__ == "__main__":
    if len(sys.argv) == 3:
        record(sys.argv[1], Path(sys.argv[2]))
    else:
        assert Path(sys.argv[1]).resolve() == ROOT, f"the code in {ROOT} was imported instead of the release's"
        print(json.dumps(find_surface()))
