"""Types of the settings for programs, written from the JSON schemas."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from tools.cache import ROOT

__all__ = ["FILE", "arguments", "write_arguments"]

FILE = ROOT / "components" / "arguments.py"
_HEAD = '''\
"""Types of the settings, for programs that give them in Python. `python -m tools arguments` writes this file."""

from collections.abc import Mapping, Sequence
from typing import Any, Literal, Required, TypedDict

from pulumi import Input

'''
_PLAIN = {"string": "str", "integer": "int", "number": "float", "boolean": "bool", "null": "None"}
# Arguments of `metalswarm.Swarm`.
_FIRST = ("HostModel", "PoolModel", "ClusterModel")
# `Swarm` sets the first two. The last one is the older way to `stacks`.
_LEFT_OUT = ("cluster", "purpose", "workloads")
# Keyword arguments of the four components: the definitions that they come from, and keys that are given otherwise.
_COMPONENTS = {
    "DockerHost": (("HostModel", "PoolModel"), ("hosts",)),
    "SwarmCluster": (("ClusterModel", "SwarmSpec"), ("consul", "managers", "swarm")),
    "StackEngine": (("ManagerModel",), ("driver", "key", "nodes", "password", "registry")),
}


def write_arguments() -> Path:
    """Write the types of all settings that a program can give, and return the file."""
    FILE.write_text(arguments(), encoding="utf-8")
    return FILE


def arguments() -> str:
    """Return the text of the module."""
    schemas = [json.loads((ROOT / "schema" / f"{kind}.json").read_text()) for kind in ("inventory", "fleet")]
    types = _Types({name: one for schema in schemas for name, one in schema["$defs"].items()})
    for name in _FIRST:
        types.of({"$ref": name})
    for name, (sources, left_out) in _COMPONENTS.items():
        types.combine(name, sources, left_out)
    names = sorted(name for name in types.texts if name.endswith("Args"))
    text = f"{_HEAD}__all__ = {json.dumps(names)}\n\n" + "\n\n".join(types.texts[name] for name in names)
    formatter = [sys.executable, "-m", "ruff", "format", "--stdin-filename", str(FILE), "-"]
    return subprocess.run(formatter, input=text, stdout=subprocess.PIPE, text=True, check=True).stdout


class _Types:
    """Python types of a schema's definitions.

    :ivar texts: class of each map with known keys, by name.
    """

    def __init__(self, definitions: Mapping[str, Any]) -> None:
        self._definitions = definitions
        self.texts: dict[str, str] = {}

    def of(self, schema: Mapping[str, Any]) -> str:
        """Return the type of a value."""
        if "$ref" in schema:
            name = schema["$ref"].rpartition("/")[2]
            return self.of({"title": name, **self._definitions[name]})
        if "anyOf" in schema:
            return " | ".join(
                dict.fromkeys(self.of({"title": schema.get("title", ""), **one}) for one in schema["anyOf"])
            )
        if "enum" in schema or "const" in schema:
            return f"Literal{json.dumps(schema.get('enum') or [schema['const']])}"
        kinds = schema.get("type", [])
        kinds = [kinds] if isinstance(kinds, str) else kinds
        return " | ".join(dict.fromkeys(self._one(kind, schema) for kind in kinds)) or "Any"

    def combine(self, title: str, sources: Sequence[str], left_out: Sequence[str]) -> None:
        """Add a class with the keys of several definitions."""
        parts = [self._definitions[name] for name in sources]
        keys = {key: value for part in parts for key, value in part["properties"].items() if key not in left_out}
        required = [key for part in parts for key in part.get("required", ())]
        self._class({"title": title, "properties": dict(sorted(keys.items())), "required": required})

    def _one(self, kind: str, schema: Mapping[str, Any]) -> str:
        if kind == "array":
            return f"Sequence[{self.of(schema['items'])}]" if "items" in schema else "Sequence[Any]"
        if kind != "object":
            return _PLAIN[kind]
        if "properties" in schema and schema.get("title") in self._definitions:
            return self._class(schema)
        values = [*schema.get("patternProperties", {}).values(), schema.get("additionalProperties")]
        known = next((one for one in values if isinstance(one, dict)), None)
        return f"Mapping[str, {self.of(known) if known else 'Any'}]"

    def _class(self, schema: Mapping[str, Any]) -> str:
        name = re.sub("(Model|Spec)?$", "Args", schema["title"], count=1)
        if name not in self.texts:
            self.texts[name] = ""  # a class may contain itself
            needed = schema.get("required", ())
            lines = [f"class {name}(TypedDict, total=False):"]
            for key, value in schema["properties"].items():
                if key not in _LEFT_OUT:
                    kind = f"Input[{self.of(value)}]"
                    lines.append(f"    {key}: {f'Required[{kind}]' if key in needed else kind}")
            self.texts[name] = "\n".join(lines) + "\n"
        return name
