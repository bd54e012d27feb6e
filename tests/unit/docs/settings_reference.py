"""The references of the inventory and the stack file, written from their JSON schemas."""

import json
from collections.abc import Iterator, Mapping
from typing import Any

Schema = Mapping[str, Any]

_INTRODUCTION = """\
<!-- `make docs` writes this page from the `:ivar` lines of the models in metalswarm/settings. -->

[Configuration](../settings.md) explains the syntax and the secrets. `NAME` stands for a name of your choice."""
_TYPES = {"string": "text", "integer": "number", "number": "number", "boolean": "boolean"}
_LIKE_COMPOSE = "WorkloadsModel"
"""Compose's own manual has the keys of this map."""
_GUIDES = {
    "BmcModel": "[BMC protocols and quirks](../bare-metal/quirks.md)",
    "BootModel": "[Install operating systems](../bare-metal/installation.md)",
    "ClosedPortsModel": "[Closed ports](../security/closed-ports.md)",
    "DockerSpec": "[Upgrade or configure Docker and Consul](../servers/upgrade-docker.md)",
    "DockerStackSpec": "[Deploy a service](../applications/deploy-service.md)",
    "FirewallModel": "[Firewall](../security/firewall.md)",
    "FloatingModel": "[Floating address](../applications/floating-address.md)",
    "HookModel": "[Run your own commands](../servers/run-commands.md)",
    "HostNetworkModel": "[Bonds, VLANs and routes](../bare-metal/network.md)",
    "Identity": "[Rotate secrets](../security/rotate-secrets.md)",
    "Limits": "[Consents](../settings.md#consents)",
    "StorageModel": "[Disks and mirrors](../bare-metal/disks.md)",
    "SystemModel": "[Systems and answer files](../bare-metal/systems.md)",
    "TuningModel": "[Tune a pool](../servers/tune-pool.md)",
    "VolumeBackupsModel": "[Volume backups](../data/volume-backups.md)",
}


def settings_reference(title: str, schema: Schema) -> str:
    """Return a page with a table for each map of a schema."""
    reference = _Reference(schema)
    return "\n\n".join([f"# {title}", _INTRODUCTION, *reference.sections()]) + "\n"


class _Reference:
    """The maps of a schema. One that several keys take is described once, under its shortest path."""

    def __init__(self, schema: Schema) -> None:
        self._definitions = schema["$defs"]
        self._maps: dict[str, Schema] = {"": schema}
        self._paths: dict[str, str] = {}
        pending = [("", schema)]
        while pending:
            prefix, parent = pending.pop(0)
            for key, value in parent["properties"].items():
                for path, child in self._maps_in(value, prefix + key):
                    if child["title"] not in self._paths:
                        self._paths[child["title"]], self._maps[path] = path, child
                        pending.append((f"{path}.", child))

    def sections(self) -> Iterator[str]:
        for path, schema in sorted(self._maps.items()):
            if path:
                yield f"## `{path}`"
            if about := schema.get("description"):
                yield about
            if guide := _GUIDES.get(schema["title"]):
                yield f"See {guide}."
            rows = [self._row(schema, key) for key in schema["properties"]]
            yield "\n".join(["| key | value | meaning | default |", "|---|---|---|---|", *rows])

    def _row(self, parent: Schema, key: str) -> str:
        schema = parent["properties"][key]
        assert "description" in schema, f"{parent['title']} needs the line `:ivar {key}:` in its docstring"
        meaning, _, default = schema["description"].partition("; default: ")
        if key in parent.get("required", ()):
            default = "required"
        return f"| `{key}` | {self._value(schema)} | {meaning} | {default or _default(schema.get('default'))} |"

    def _forms(self, schema: Schema) -> Iterator[Schema]:
        """Yield each form that a value may have."""
        if "$ref" in schema:
            yield from self._forms(self._definitions[schema["$ref"].rpartition("/")[2]])
        elif isinstance(schema.get("type"), list):
            yield from ({**schema, "type": kind} for kind in schema["type"])
        elif "anyOf" in schema and "type" not in schema:
            for alternative in schema["anyOf"]:
                yield from self._forms(alternative)
        elif schema.get("type") != "null":
            yield schema

    def _maps_in(self, schema: Schema, path: str) -> Iterator[tuple[str, Schema]]:
        for form in self._forms(schema):
            if "properties" in form and form.get("title") not in (None, _LIKE_COMPOSE):
                yield path, form
            elif "items" in form:
                yield from self._maps_in(form["items"], path)
            elif entry := _entry(form):
                yield from self._maps_in(entry, f"{path}.NAME")

    def _value(self, schema: Schema) -> str:
        return " or ".join(dict.fromkeys(self._form(form) for form in self._forms(schema)))

    def _form(self, form: Schema) -> str:
        if "enum" in form or "const" in form:
            choices = form.get("enum") or [form["const"]]
            return ", ".join(f"`{'true' if choice is True else choice}`" for choice in choices)
        if path := self._paths.get(form.get("title", "")):
            return f"[map](#{path.replace('.', '').lower()})"
        if "at_least" in form.get("properties", ()):
            return "[range](../settings.md#syntax)"
        if "items" in form:
            return f"list ({self._value(form['items'])})"
        if entry := _entry(form):
            return f"`NAME:` {self._value(entry)}"
        return _TYPES.get(form["type"], "map")


def _entry(form: Schema) -> Schema | None:
    """Return the schema of the values in a map whose keys the user chooses."""
    candidates = [*form.get("patternProperties", {}).values(), form.get("additionalProperties")]
    return next((candidate for candidate in candidates if isinstance(candidate, dict)), None)


def _default(value: Any) -> str:
    if isinstance(value, dict):
        value = value.get("at_least")  # other maps have their defaults in their own table
    if value is None or value == []:
        return ""
    return f"`{value if isinstance(value, str) else json.dumps(value)}`"
