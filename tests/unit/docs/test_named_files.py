"""Texts for operators name only what an installed package has: no files and commands of a checkout."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from metalswarm.local import manual as module
from metalswarm.local.manual import manual, settings_page
from tests.unit.docs.markdown import CHECKOUT
from tests.unit.sources import parsed

TARGETS = re.findall(r"^([a-z-]+):", (CHECKOUT / "Makefile").read_text(), re.MULTILINE)
# `metalswarm init --ci` writes tools/ci.sh.
OF_A_CHECKOUT = re.compile(
    r"(?<![\w/.])(?:docs|examples|tools(?!/ci\.sh)|tests)/|-m tools\b|README|CONTRIBUTING"
    rf"|\bmake (?:{'|'.join(TARGETS)})\b"
)
WORDS = re.compile(r"docs|examples|tools|tests|README|CONTRIBUTING|make\b")
"""Each match of that pattern has one of them, so other modules need no parsing."""
ONLY_THERE = ("metalswarm/project/checkout.py", "metalswarm/cli/demo/", "metalswarm/cli/lab.py")
"""Modules whose texts only a checkout shows."""
FOLDERS = ("metalswarm", "components", "providers")


def texts(source: str) -> Iterator[tuple[int, str]]:
    """Yield each text of a module that a person may read: all but docstrings, and those of commands."""
    module = parsed(source)
    hidden = set()
    for node in ast.walk(module):
        if isinstance(node, ast.Module | ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef):
            decorators = [ast.unparse(each) for each in getattr(node, "decorator_list", ())]
            if not any(".command(" in each or ".callback(" in each for each in decorators):
                hidden |= {id(each.value) for each in node.body if isinstance(each, ast.Expr)}
    for node in ast.walk(module):
        if isinstance(node, ast.Constant) and isinstance(node.value, str) and id(node) not in hidden:
            yield node.lineno, node.value


@pytest.mark.parametrize(
    "path",
    [path for folder in FOLDERS for path in sorted((CHECKOUT / folder).rglob("*.py"))],
    ids=lambda path: str(path.relative_to(CHECKOUT)),
)
def test_no_text_names_a_file_or_command_of_a_checkout(path: Path) -> None:
    if str(path.relative_to(CHECKOUT)).startswith(ONLY_THERE) or not WORDS.search(path.read_text()):
        return
    found = [f"{path.name}:{line}: {text}" for line, text in texts(path.read_text()) if OF_A_CHECKOUT.search(text)]
    assert not found, "use metalswarm.local.manual for pages of the manual:\n" + "\n".join(found)


@pytest.mark.parametrize(
    "source",
    [
        'fail("read docs/operations/daily.md")',
        'fail(f"run `make venv` in {folder}")',
        'HELP = "see README.md"',
        '@app.command()\ndef restore():\n    """Read docs/operations/daily.md first."""',
    ],
)
def test_such_a_text_is_found(source: str) -> None:
    assert any(OF_A_CHECKOUT.search(text) for _, text in texts(source))


def test_a_docstring_that_nobody_is_shown_may_name_them() -> None:
    assert not list(texts('def decide():\n    """Decide; docs/architecture.md."""'))


def test_a_page_has_its_path_in_a_checkout_and_in_an_environment(tmp_path: Path, monkeypatch) -> None:
    assert manual("operations/daily.md", CHECKOUT) == "docs/operations/daily.md"
    assert manual("operations/daily.md", tmp_path) == str(CHECKOUT / "docs/operations/daily.md")
    assert settings_page(tmp_path) == "settings.md in the manual"
    monkeypatch.setattr(module, "_CHECKOUT", tmp_path / "site-packages" / "docs")
    monkeypatch.setattr(module, "_INSTALLED", tmp_path / ".venv" / "share" / "metalswarm" / "docs")
    monkeypatch.chdir(tmp_path)
    assert manual("operations/daily.md") == ".venv/share/metalswarm/docs/operations/daily.md"


def test_every_page_that_a_message_names_exists() -> None:
    sources = "".join(path.read_text() for folder in FOLDERS for path in (CHECKOUT / folder).rglob("*.py"))
    pages = set(re.findall(r"\bmanual\(.([\w/-]+\.md)", sources))
    assert pages
    assert [page for page in pages if not (CHECKOUT / "docs" / page).is_file()] == []
