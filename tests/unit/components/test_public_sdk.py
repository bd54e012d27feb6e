"""Components use only the public Pulumi SDK. Its internals belong in `metalswarm/runtime`."""

import ast
from collections.abc import Iterator
from pathlib import Path

import pulumi
import pytest

FOLDER = Path(__file__).resolve().parents[3] / "components"
SOURCES = {str(path.relative_to(FOLDER)): path.read_text() for path in FOLDER.rglob("*.py")}
PUBLIC = {"pulumi": {*pulumi.__all__, "log"}, "pulumi.runtime": {*pulumi.runtime.__all__, "is_config_secret"}}
NODES = [node for source in SOURCES.values() for node in ast.walk(ast.parse(source))]
OWN = {node.name for node in NODES if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)} | {
    node.attr for node in NODES if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store)
}


def internals(source: str) -> Iterator[str]:
    """Yield names that the SDK does not export, private attributes of other classes, and patches of other objects."""
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import):
            yield from (one.name for one in node.names if one.name.startswith("pulumi."))
        elif isinstance(node, ast.ImportFrom) and f"{node.module}.".startswith("pulumi."):
            yield from (one.name for one in node.names if one.name not in PUBLIC.get(node.module, ()))
        elif isinstance(node, ast.Attribute):
            owner, name = ast.unparse(node.value), node.attr
            is_private = name.startswith("_") and not name.endswith("__") and name not in OWN
            is_patch = isinstance(node.ctx, ast.Store) and (owner in PUBLIC or hasattr(pulumi.ComponentResource, name))
            if is_private or is_patch or name not in PUBLIC.get(owner, [name]):
                yield ast.unparse(node)


def test_no_component_uses_internals_of_the_sdk() -> None:
    assert "internal/collection.py" in SOURCES
    assert [(name, found) for name, source in SOURCES.items() for found in internals(source)] == []


@pytest.mark.parametrize(
    "source",
    [
        "import pulumi.runtime.stack",
        "from pulumi.runtime import settings as sdk",
        "from pulumi.runtime.config import CONFIG",
        "pulumi.runtime.settings.SETTINGS",
        "self._protect",
        "stack.register_outputs = end",
    ],
)
def test_each_kind_of_use_is_found(source: str) -> None:
    assert list(internals(source))
