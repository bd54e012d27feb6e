"""Syntax trees for the checks that read every module of the project."""

import ast
from functools import cache


@cache
def parsed(source: str) -> ast.Module:
    """Return the syntax tree of a module. Tests share it, so none may change it."""
    return ast.parse(source)
