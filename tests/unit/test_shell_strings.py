"""Long shell scripts are files, where ShellCheck sees them."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.unit.sources import parsed

ROOT = Path(__file__).parents[2]
LONGEST = 10
SHELL = re.compile(
    r"""\$\(|"\$|; (then|do)\b|>/dev/null|>&2| && | \|\| |^#!/bin/"""
    r"|^\s*(set -|(apt-get|cd|chmod|echo|mkdir|mv|printf|rm|systemctl) )",
    re.MULTILINE,
)


def text_of(node: ast.AST) -> str:
    """Return the literal text of an expression, with a line for each item of a list that is joined into a script."""
    match node:
        case ast.Constant(str(text)):
            return text
        case ast.JoinedStr(parts):
            return "".join(text_of(part) or "VALUE" for part in parts)
        case ast.BinOp(left, ast.Add(), right):
            return text_of(left) + text_of(right)
        case ast.Call(ast.Attribute(ast.Constant("\n" | "; " | " && "), "join"), [ast.List(items) | ast.Tuple(items)]):
            return "\n".join(text_of(item) or "VALUE" for item in items)
        case ast.Assign(_, ast.List(items) | ast.Tuple(items)):
            return "\n".join(line for line in map(text_of, items) if " " in line)
    return ""


def long_scripts(node: ast.AST) -> Iterator[int]:
    """Yield the line number of each script that is too long."""
    if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):
        return  # a docstring
    text = text_of(node).strip()
    if len(text.splitlines()) > LONGEST and SHELL.search(text) and "[Service]" not in text:
        yield node.lineno
        return
    for child in ast.iter_child_nodes(node):
        yield from long_scripts(child)


def test_no_python_string_has_more_than_ten_lines_of_shell():
    modules = [path for name in ("metalswarm", "components", "providers") for path in (ROOT / name).rglob("*.py")]
    assert modules
    places = [f"{path.relative_to(ROOT)}:{line}" for path in modules for line in long_scripts(parsed(path.read_text()))]
    assert not places, f"move these into .sh files, and run them with HostScript: {places}"


@pytest.mark.parametrize("count", [LONGEST, LONGEST + 1])
@pytest.mark.parametrize(
    "source",
    ["run({text!r})", "run(f{text!r})", r"run('cd /\n' + {rest!r})", r"run('\n'.join({lines}))", "lines = {lines}"],
)
def test_each_way_to_write_a_script_is_found(source, count):
    lines = ["rm -f {path}"] * count
    code = source.format(lines=lines, text="\n".join(lines), rest="\n".join(lines[1:]))
    assert any(long_scripts(ast.parse(code))) == (count > LONGEST)
