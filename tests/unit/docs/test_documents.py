"""What the documents name exists: links, commands, options, variables, files."""

import itertools
import os
import re
import shlex
from functools import cache
from typing import Any

import pytest
import typer

from metalswarm.cli.main import app
from tests.unit.docs.markdown import CHECKOUT, Document, documents
from tools.__main__ import COMMANDS

DOCUMENTS = documents()
ROOT_COMMAND = typer.main.get_command(app)
EACH = pytest.mark.parametrize("document", DOCUMENTS, ids=[str(d.path.relative_to(CHECKOUT)) for d in DOCUMENTS])

FOREIGN_MESSAGES = (
    "argument list too long",
    "metalswarm: command not found",
    "pulumi: command not found",
    "PULUMI_ACCESS_TOKEN must be set",
    "no stack selected",
    "passphrase must be set",
    "getting stack",
    "the stack is currently",
    "pending operations",
    "failed to load checkpoint",
)
"""Beginnings of the messages of the shell and of Pulumi."""

ROOMS = "bench|components|docs|examples|fleet|inventory|lab|metalswarm|policy|providers|schema|tests|tools"
PATH = re.compile(rf"(?<![\w/.$-])(?:{ROOMS})/[\w./-]*[\w](?:\.(?:py|md|yaml|json|sh|go|c))\b")
VARIABLE = re.compile(r"\b(?:METALSWARM|PULUMI)_[A-Z]+(?:_[A-Z]+)*_?\b")


def test_there_are_documents() -> None:
    names = {document.path.name for document in DOCUMENTS}
    assert {"README.md", "settings.md", "daily.md", "architecture.md"} <= names


@EACH
def test_every_relative_link_leads_somewhere(document: Document) -> None:
    for target in document.links:
        if re.match(r"[a-z]+:", target):
            assert target.startswith("https://"), target
            continue
        name, _, anchor = target.partition("#")
        path = (document.path.parent / name).resolve() if name else document.path
        assert path.exists(), f"{target}: no such file"
        if anchor:
            anchors = Document(path, path.read_text(encoding="utf-8")).anchors
            assert anchor in anchors, f"{target}: {path.name} has {sorted(anchors)}"


@EACH
def test_no_part_of_a_link_is_left_in_the_text(document):
    assert re.findall(r"\S*(?:\]\(|\.md[#)])\S*", document.plain_text) == []


@EACH
def test_every_make_target_exists(document: Document) -> None:
    targets = set(re.findall(r"^([a-z-]+):", (CHECKOUT / "Makefile").read_text(), re.MULTILINE))
    for line in document.code_lines:
        for target in re.findall(r"(?:^|[;&$] ?)make ([a-z][a-z-]*)", line):
            assert target in targets, f"make {target}: {line}"


@EACH
def test_every_metalswarm_command_is_understood(document: Document) -> None:
    for line in document.code_lines:
        found = re.match(r"(?:\$ )?(?:\. \S+; )?(metalswarm(?: .*)?)$", line.strip())
        if found:
            for argv in _alternatives(found[1]):
                _parse(ROOT_COMMAND, argv[1:], line)


def _alternatives(line: str) -> list[list[str]]:
    """`power n1 on|off [--x]` as each of the commands that it stands for."""
    words = shlex.split(re.sub(r"[\[\]]", "", line.replace("<stack>", "dev")), comments=True)
    return [list(choice) for choice in itertools.product(*(word.split("|") for word in words))]


def _parse(command: Any, argv: list[str], line: str) -> None:
    """Let the command line's own parser judge; nothing is run."""
    if not argv or argv in (["--help"], ["--version"]):
        return
    try:
        context = command.make_context(command.name or "metalswarm", list(argv))
    except Exception as error:
        if type(error).__name__ == "MissingParameter":
            return  # a sentence may name a command without its arguments
        pytest.fail(f"{line}: {error}")
    rest = [*getattr(context, "_protected_args", []), *context.args]
    if rest and hasattr(command, "get_command"):
        found = command.get_command(context, rest[0])
        assert found is not None, f"{line}: no command {rest[0]}"
        _parse(found, rest[1:], line)


@EACH
def test_every_tool_exists(document: Document) -> None:
    for line in document.code_lines:
        for name in re.findall(r"-m tools ([a-z-]+)", line):
            assert name in COMMANDS, line


@EACH
def test_every_variable_is_one_that_something_reads(document: Document) -> None:
    known = _sources()
    for name in sorted(set(VARIABLE.findall(document.text))):
        assert _is_read(name, known), f"{name}: nothing reads it"


def _is_read(name: str, known: str) -> bool:
    if re.fullmatch(r"METALSWARM_(BMC|SSH|PASSPHRASE|MANAGER|HOOK|REGISTRY|SEED)(_.*)?", name):
        return True  # by profile; tests of the credentials go through them
    return name in known


@cache
def _sources() -> str:
    """What the program and its tests are written of, without these documents' own tests."""
    folders = ("components", "lab", "metalswarm", "providers", "tools", "tests/engine", "tests/lab")
    files = [path for folder in folders for path in (CHECKOUT / folder).rglob("*.py")]
    files += [CHECKOUT / ".envrc", CHECKOUT / "Makefile", *CHECKOUT.glob("metalswarm/project/workflows/*")]
    return "\n".join(path.read_text(encoding="utf-8") for path in files)


@EACH
def test_every_file_that_is_named_exists(document: Document) -> None:
    for name in set(PATH.findall(document.text)):
        places = (CHECKOUT / name, CHECKOUT / "examples" / name)
        assert any(place.exists() for place in places), name


@EACH
def test_secrets_are_set_as_the_program_looks_for_them(document: Document) -> None:
    for line in document.code_lines:
        for key in re.findall(r"config set --secret ([\w:-]+)", line):
            is_of_example = f'require_secret("{key}")' in (CHECKOUT / "examples/components/__main__.py").read_text()
            assert is_of_example or re.fullmatch(
                r"metalswarm:(seed(-[2-9])?|(bmc|ssh|manager|secret)-[a-z0-9-]+)", key
            ), line
            assert not re.search(rf"{key} +(?![<#(])\S", line), f"a secret in the shell's history: {line}"


@EACH
def test_nothing_of_one_machine_is_in_a_document(document: Document) -> None:
    for word in (str(CHECKOUT), "/work/", "/tmp/", os.environ.get("HOME", "/root") + "/"):
        assert word not in document.text, word


def test_the_sample_of_a_comment_is_one_of_a_test() -> None:
    (page,) = [document for document in DOCUMENTS if document.path.name == "pull-requests.md"]
    (sample,) = [block.text for block in page.blocks if block.language == "markdown"]
    comment = (CHECKOUT / "tests" / "golden" / "comment" / "join-and-promotion.md").read_text(encoding="utf-8")
    assert sample.strip() == comment.partition("\n")[2].strip()


def test_the_table_of_errors_has_only_messages_of_other_programs() -> None:
    """Errors of Metalswarm say themselves what cures them."""
    (recovery,) = [document for document in DOCUMENTS if document.path.name == "recovery.md"]
    rows = re.findall(r"^\| (`.+?) \|", recovery.section("## Errors"), re.MULTILINE)
    quoted = [message for row in rows for message in re.findall(r"`(.+?)`", row)]
    known = {next((own for own in FOREIGN_MESSAGES if message.startswith(own)), message) for message in quoted}
    assert known == set(FOREIGN_MESSAGES)


def test_every_variable_of_envrc_is_explained() -> None:
    commands = (CHECKOUT / "docs/reference/environment.md").read_text(encoding="utf-8")
    exported = set(re.findall(r"^export ([A-Z_]+)=", (CHECKOUT / ".envrc").read_text(), re.MULTILINE))
    assert exported <= set(re.findall(r"^\| `([A-Z_]+)` \|", commands, re.MULTILINE))


def test_the_readme_or_the_contents_link_every_document() -> None:
    starts = [document for document in DOCUMENTS if document.path.name in ("README.md", "index.md")]
    linked = {(start.path.parent / link.partition("#")[0]).resolve() for start in starts for link in start.links}
    assert {document.path for document in DOCUMENTS} - {CHECKOUT / "README.md"} <= linked
