"""Variables in Compose files, as `docker stack deploy` reads them."""

import re
from collections.abc import Collection, Iterator, Mapping
from typing import Any

from metalswarm.compose.syntax.document import Text, texts

WITH_COMPOSE = "`compose: true` in the stack"
"""Advice for a file that only Docker Compose reads."""

# Source: docker/cli, cli/compose/template. Docker takes a default even without braces.
_NAME = r"[_a-zA-Z][_a-zA-Z0-9]*"
_REST = r"(?:(?P<{0}kind>:?[-?])(?P<{0}rest>[^}}]*))?"
_VARIABLE = re.compile(
    rf"\$(?:(?P<escaped>\$)|(?P<bare>{_NAME}){_REST.format('bare_')}|\{{(?P<name>{_NAME}){_REST.format('')}\}}|)"
)
_ALTERNATIVE = re.compile(rf"\$\{{({_NAME})(:?\+)")


def find_faults(
    document: Any, known: Mapping[str, str], dotenv: Collection[str] = ()
) -> Iterator[tuple[int, str, str]]:
    """Yield line, problem and allowed value of each variable that gets no value, or another than its author expects.

    :param known: values of variables.
    :param dotenv: variables that Docker Compose would find in `.env`.
    """
    missing: set[str] = set()
    for text in texts(document):
        for match in _VARIABLE.finditer(text):
            name, kind = match["name"] or match["bare"], match["kind"] or match["bare_kind"] or ""
            line = _line(text, match.start())
            if match["escaped"] or name in missing:
                continue
            if other := _ALTERNATIVE.match(text, match.start()):
                yield line, f"has ${{{other[1]}{other[2]}...}}, which only `docker compose` takes", WITH_COMPOSE
            elif not name:
                yield line, "has a $ that begins no variable", "$$ for the character $"
            elif match["bare_kind"] in ("-", "?"):
                what = f"has ${name}{kind}..., and Docker takes the text after it for a default or a message"
                yield line, what, f"${{{name}}}{kind}..., or {WITH_COMPOSE}"
            elif not kind.endswith("-") and (name not in known or (kind == ":?" and not known[name])):
                missing.add(name)
                told = f" ({match['rest'] or match['bare_rest']})" if kind.endswith("?") else ""
                default, own = f"${{{name}:-value}}", f"$${name}"
                allowed = (
                    f"`environment` of the stack, a default like {default}, or {own} for a variable of the container"
                )
                if name in dotenv:
                    allowed = f"{WITH_COMPOSE}, which reads it from .env, or `environment` of the stack"
                elif name == "COMPOSE_PROJECT_NAME":
                    allowed = f"{WITH_COMPOSE}, which sets it, or `environment` of the stack"
                yield line, f"variable {name} has no value{told}", allowed


def _line(text: Text, position: int) -> int:
    """Return the line of a position. Folded texts may have fewer lines than the file."""
    return text.line + text.count("\n", 0, position)


def substitute(text: str, environment: Mapping[str, str]) -> str:
    """Replace the variables in a text."""

    def value(match: re.Match[str]) -> str:
        if match["escaped"]:
            return "$"
        name, kind = match["name"] or match["bare"], match["kind"] or match["bare_kind"] or ""
        given = environment.get(name)
        if kind.endswith("-") and (given is None or (kind == ":-" and not given)):
            return match["rest"] or match["bare_rest"] or ""
        return given or ""

    return _VARIABLE.sub(value, text)


def escape(value: Any) -> Any:
    """Return a document whose texts Docker takes literally."""
    if isinstance(value, Mapping):
        return {key: escape(member) for key, member in value.items()}
    if isinstance(value, list):
        return [escape(member) for member in value]
    return value.replace("$", "$$") if isinstance(value, str) else value
