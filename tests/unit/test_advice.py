"""Advice of errors: complete commands, without placeholders, and a warning where one erases a disk."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from metalswarm.advice import quorum_lost
from tests.unit.sources import parsed

ROOT = Path(__file__).resolve().parents[2]
FOLDERS = ("metalswarm", "providers", "components")
HOST_PROGRAMS = re.compile(
    r"^(apt|cat|chmod|chown|cloud-init|consul|curl|dmesg|dnf|docker(?! --context)|findmnt|hostnamectl|ip|iptables|"
    r"journalctl|kill|ls|mount|nft|rm|ssh-keygen|systemctl|timedatectl|truncate|umount)(?![\w.:])"
)
PLACEHOLDER = re.compile(r"<[a-z-]+>|(?<![\w{/.-])[A-Z]{4,}(?![\w}/.-])")
ERASES = re.compile(r"(increase|higher|raise|set) [^.;]*\bgeneration\b|\b(blank|lost): true")

POSITIONS = {"Check": 3, "ReadyStatus": 3}
"""Position of the advice among the arguments of a class."""


def text_of(node: ast.expr) -> str:
    """Return the text of a string expression, with `{...}` for each value."""
    if isinstance(node, ast.Constant):
        return node.value if isinstance(node.value, str) else ""
    if isinstance(node, ast.JoinedStr | ast.TemplateStr):
        return "".join(text_of(part) for part in node.values)
    if isinstance(node, ast.FormattedValue | ast.Interpolation):
        return "`{command}`" if "on_host(" in ast.unparse(node.value) else "{" + ast.unparse(node.value) + "}"
    if isinstance(node, ast.BinOp):
        return text_of(node.left) + text_of(node.right)
    if isinstance(node, ast.IfExp):
        return f"{text_of(node.body)}\n{text_of(node.orelse)}"
    if isinstance(node, ast.Dict):
        return "\n".join(text_of(each) for each in node.values)
    if isinstance(node, ast.BoolOp):
        return "\n".join(text_of(each) for each in node.values)
    return ""


def advices(path: Path) -> Iterator[tuple[int, str]]:
    """Yield line and text of each advice: arguments, constants with the name `next_step`, and `next: ` in a text."""
    for node in ast.walk(parsed(path.read_text(encoding="utf-8"))):
        if (
            isinstance(node, ast.keyword)
            and node.arg in ("next_step", "cure", "remark")
            and (text := text_of(node.value))
        ):
            yield node.value.lineno, text
        elif isinstance(node, ast.Call) and ast.unparse(node.func) in ("Cure", "Cure.from_text", "Look"):
            yield node.lineno, "".join(map(text_of, node.args))
        elif isinstance(node, ast.Call) and len(node.args) > (place := POSITIONS.get(ast.unparse(node.func), 9)):
            yield node.lineno, text_of(node.args[place])
        elif isinstance(node, ast.Assign | ast.AnnAssign) and node.value is not None:
            targets = node.targets if isinstance(node, ast.Assign) else [node.target]
            if re.search(r"next_?step|_NEXT\b", ast.unparse(targets[0]), re.IGNORECASE) and (
                text := text_of(node.value)
            ):
                yield node.lineno, text
        elif isinstance(node, ast.Constant | ast.JoinedStr) and "next: " in (text := text_of(node)):
            yield node.lineno, text.partition("next: ")[2]


def faults_of(text: str) -> Iterator[str]:
    """Yield what a person could not type, or would regret."""
    for command in re.findall(r"`([^`]+)`", text):
        if HOST_PROGRAMS.match(command):
            yield f"`{command}` does not say where it runs: use metalswarm.advice.on_host"
        if found := PLACEHOLDER.search(re.sub(r"\{[^}]*\}", "", command)):
            yield f"`{command}` has the placeholder {found[0]}"
    if ERASES.search(text) and not re.search(r"\beras|\bgives? up", text):
        yield "does not say that this erases the disks or gives up data"


@pytest.mark.parametrize(
    "path",
    [path for folder in FOLDERS for path in sorted((ROOT / folder).rglob("*.py"))],
    ids=lambda path: str(path.relative_to(ROOT)),
)
def test_an_advice_can_be_typed_as_it_is(path: Path) -> None:
    found = [f"{path.name}:{line}: {fault}\n    {text}" for line, text in advices(path) for fault in faults_of(text)]
    assert not found, "\n".join(found)


@pytest.mark.parametrize(
    ("text", "fault"),
    [
        ("check `journalctl -u docker`", "does not say where it runs"),
        ("run `docker --context CLUSTER node ls`", "has the placeholder CLUSTER"),
        ("run `metalswarm recover <name>`", "has the placeholder <name>"),
        ("increase the host's generation", "erases the disks"),
    ],
)
def test_an_incomplete_advice_is_found(text: str, fault: str) -> None:
    assert any(fault in each for each in faults_of(text))


def test_an_advice_among_the_arguments_of_a_class_is_found(tmp_path: Path) -> None:
    (tmp_path / "report.py").write_text('Check("low", False, "no space", "check `df`")\nCheck("low")\n')
    assert list(advices(tmp_path / "report.py")) == [(1, "check `df`")]


def test_a_complete_advice_has_no_fault() -> None:
    assert not list(faults_of("run `metalswarm ssh n1 'systemctl restart docker'`, then `pulumi up`"))


def test_a_lost_majority_has_a_command_that_starts_the_hosts_and_one_if_they_are_lost() -> None:
    advice = quorum_lost("blue")
    assert re.findall(r"`([^`]+)`", advice) == ["pulumi up --refresh", "metalswarm recover blue"]
    assert not list(faults_of(advice))
