"""The limit on the cyclomatic complexity of functions, for `make lint`."""

from __future__ import annotations

import ast
import sys
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path

from radon.complexity import cc_visit_ast

LIMIT = 20
OLD_LIMIT = 30
OLD_FUNCTIONS = "tools/complex-functions.txt"

_SOURCES = ("metalswarm", "components", "providers", "tools")
# These decide about users' data and outages.
_WITHOUT_EXCEPTIONS = (
    "metalswarm/volumes/",
    "metalswarm/deployment/",
    "metalswarm/rollout/",
    "metalswarm/cluster/rollout_state/",
)


def measure(root: Path) -> dict[str, int]:
    """Return radon's complexity of each function, by `path:Class.function`."""
    complexities: dict[str, int] = {}
    for file in sorted(file for folder in _SOURCES for file in (root / folder).rglob("*.py")):
        for name, complexity in _functions(ast.parse(file.read_bytes()), f"{file.relative_to(root)}:"):
            complexities[name] = max(complexity, complexities.get(name, 0))
    return complexities


def _functions(parent: ast.AST, prefix: str) -> Iterator[tuple[str, int]]:
    """Yield nested functions too, which radon's own report leaves out."""
    for node in ast.iter_child_nodes(parent):
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
            yield prefix + node.name, cc_visit_ast(node)[0].complexity
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
            yield from _functions(node, f"{prefix}{node.name}.")
        elif not isinstance(node, ast.expr):
            yield from _functions(node, prefix)


def violations(complexities: Mapping[str, int], old_functions: Collection[str]) -> Iterator[str]:
    for name, complexity in complexities.items():
        is_excepted = name in old_functions and not name.startswith(_WITHOUT_EXCEPTIONS)
        limit = OLD_LIMIT if is_excepted else LIMIT
        if complexity > limit:
            yield f"{name}: has complexity {complexity}; allowed: at most {limit}. Split it into named rules"
    for name in old_functions:
        if complexities.get(name, 0) <= LIMIT:
            yield f"{name}: needs no exception any more. Remove it from {OLD_FUNCTIONS}"


def main() -> None:
    root = Path(__file__).resolve().parents[1]
    lines = (root / OLD_FUNCTIONS).read_text(encoding="utf-8").splitlines()
    old_functions = [line for line in lines if line and not line.startswith("#")]
    sys.exit("\n".join(violations(measure(root), old_functions)) or None)


if __name__ == "__main__":
    main()
