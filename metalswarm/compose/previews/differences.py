"""Warnings about a Docker stack without `compose`, whose files Docker Compose would read differently."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping
from typing import Any

from metalswarm.compose.source import Source
from metalswarm.compose.syntax.document import Text, entries, read_document, texts
from metalswarm.compose.syntax.names import DIFFERENTLY
from metalswarm.compose.syntax.variables import substitute

__all__ = ["find_differences"]

_NAMES = re.compile(r"\$\$|\$\{?([_a-zA-Z]\w*)")
_NESTED = re.compile(r"\$\$|(\$\{\w+:?[-?][^}]*[${]|\$\w+:?[-?])")
# Docker looks for `:-` and `-` first, wherever they are. Source: docker/cli, cli/compose/template.
_HYPHEN = re.compile(r"\$\$|\$\{(\w+)(?::?\?[^}]*-|-[^}]*:-)")
_TAGS = re.compile(r"^[^#\n]*:\s+(!reset|!override)\b", re.MULTILINE)
# Quotes, variables, comments and spaces. Source: compose-go, dotenv/parser.go.
_SPECIAL = re.compile(r"""^["'\s]|\$[\w{$]|\s#|\s$""")


def find_differences(source: Source, normal: Mapping[str, Any]) -> Iterator[str]:
    """Yield lines that begin with the name of the stack. They name variables, but no values.

    :param normal: result of `docker stack config`; empty if it is not known.
    """
    if source.dotenv is None:
        return
    documents = {path: read_document(text) for path, text in source.files.items()}
    found = [
        *_dotenv(source, source.dotenv, documents),
        *_env_files(source),
        *_defaults(documents),
        *_merged(source, documents),
        *_dropped(source, normal, documents),
    ]
    if found:
        yield (
            f"{source.name}: warning: {DIFFERENTLY}: {'; '.join(found)}. Set `compose: true` in the stack for "
            "Compose's reading, which changes running services, or `compose: false` to keep this one"
        )


def _dotenv(source: Source, names: Collection[str], documents: Mapping[str, Any]) -> Iterator[str]:
    used = {name for document in documents.values() for text in texts(document) for name in _NAMES.findall(text)}
    for document in documents.values():
        for _, service in entries(document, "services"):
            given = service.get("environment") or ()
            used |= {key for key in given if isinstance(key, str) and not (isinstance(given, dict) and given[key])}
    used |= {line.strip() for text in source.env_files.values() for line in text.decode(errors="replace").splitlines()}
    if unread := sorted(used & {*names} - source.environment.keys()):
        yield f".env is not read, although it sets {', '.join(unread)}"
    if "COMPOSE_PROJECT_NAME" in used - {*names, *source.environment}:
        yield "COMPOSE_PROJECT_NAME has no value"


def _env_files(source: Source) -> Iterator[str]:
    for path, content in source.env_files.items():
        lines = (line.strip("\r").lstrip().partition("=") for line in content.decode(errors="replace").split("\n"))
        if names := [name for name, _, value in lines if re.fullmatch(r"[\w.-]+", name) and _SPECIAL.search(value)]:
            yield f"{path}: quotes, $, comments and spaces stay in the value of {', '.join(names)}"


def _defaults(documents: Mapping[str, Any]) -> Iterator[str]:
    for path, document in documents.items():
        if lines := sorted({text.line for text in texts(document) if any(_NESTED.findall(text))}):
            where = f"line{'s' if len(lines) > 1 else ''} {', '.join(map(str, lines))}"
            yield f"{path}: {where}: a default is plain text up to the first }}"
        if names := sorted({name for text in texts(document) for name in _HYPHEN.findall(text) if name}):
            yield f"{path}: the text after a hyphen in the message or default replaces the value of {', '.join(names)}"


def _merged(source: Source, documents: Mapping[str, Any]) -> Iterator[str]:
    """Describe what `docker stack` merges in another way. Source: docker/cli, cli/compose/loader/merge.go."""
    for path, text in source.files.items():
        for tag in sorted(set(_TAGS.findall(text))):
            yield f"{path}: {tag} has no effect"
    earlier: dict[str, dict[str, Any]] = {}
    for path, document in documents.items():
        for name, service in entries(document, "services"):
            before = earlier.setdefault(name, {})
            for key, value in service.items():
                if key == "ports" and _published(value).keys() & _published(before.get(key)).keys():
                    old, new = _published(before[key]), _published(value)
                    if any(old[port] != new[port] for port in old.keys() & new.keys()):
                        yield f"{path}: a port of {name} replaces an earlier one with the same published number"
                elif before.get(key) and value in ("false", "", []) and value != before[key]:
                    yield f"{path}: an empty or false {key} of {name} may not replace the earlier value"
            before |= service


def _published(ports: Any) -> dict[str, Any]:
    """Return the entries of `ports` by their published number."""
    found = {}
    for port in ports if isinstance(ports, list) else ():
        number = port.get("published") if isinstance(port, Mapping) else ["", *str(port).split(":")][-2]
        found[str(number or "")] = port
    return found


def _dropped(source: Source, normal: Mapping[str, Any], documents: Mapping[str, Any]) -> Iterator[str]:
    services = normal.get("services") or {}
    keys = ("container_name", "links", "network_mode", "shm_size", "tmpfs")
    if dropped := [key for key in keys if any(service.get(key) for service in services.values())]:
        yield f"{', '.join(dropped)} {'have' if len(dropped) > 1 else 'has'} no effect"
    written = [service for document in documents.values() for _, service in entries(document, "services")]
    ports = [port for service in written if isinstance(service.get("ports"), list) for port in service["ports"]]
    if any(substitute(one, source.environment).startswith(("127.", "[::1]")) for one in ports if isinstance(one, Text)):
        yield "a loopback port is open on each host"
    if any(service.get("entrypoint") in ("", []) for service in written):
        yield "an empty entrypoint does not replace the image's entrypoint"
    for name, service in services.items():
        deploy = service.get("deploy") or {}
        ends = name in source.awaited or service.get("restart") == "no"
        if ends and not deploy.get("restart_policy") and not deploy.get("mode"):
            yield f"{name} starts again each time it ends, because it is not a job (`deploy.mode: replicated-job`)"
