"""First words of docstrings: a verb for a function, a noun for a class or module."""

import ast
from collections.abc import Iterator

import pytest

from tests.unit.docs.markdown import CHECKOUT
from tests.unit.sources import parsed

FOLDERS = ("components", "lab", "metalswarm", "providers", "tools")
QUESTIONS = {"How", "Likewise", "What", "Whatever", "When", "Where", "Whether", "Who", "Whoever", "Whose", "Why"}
# A function does something; these begin a description of what comes out of it.
NOUNS = {"A", "All", "An", "Around", "As", "Each", "Every", "Everything", "For", "Its", "None", "One"}
NOUNS |= {"The", "Their", "Those"}


def badly_begun(source: str) -> Iterator[str]:
    """Find docstrings with a wrong first word."""
    for node in ast.walk(parsed(source)):
        if not isinstance(node, ast.Module | ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef):
            continue
        first = (ast.get_docstring(node) or "-").split()[0].rstrip(",.:;")
        is_property = isinstance(node, ast.FunctionDef) and any(
            "property" in ast.unparse(each) for each in node.decorator_list
        )
        is_function = isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and not is_property
        if first in QUESTIONS or (is_function and first in NOUNS):
            yield f"{getattr(node, 'lineno', 1)} {getattr(node, 'name', 'module')}: {first}"


@pytest.mark.parametrize("folder", FOLDERS)
def test_a_docstring_names_the_thing_first(folder: str) -> None:
    found = [
        f"{path.relative_to(CHECKOUT)}:{line}"
        for path in sorted((CHECKOUT / folder).rglob("*.py"))
        for line in badly_begun(path.read_text(encoding="utf-8"))
    ]
    assert found == []
