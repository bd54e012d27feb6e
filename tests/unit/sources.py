"""Syntax trees for the checks that read every module of the project."""

from __future__ import annotations

import ast
from functools import cache

__all__ = ["parsed"]


@cache
def parsed(source: str) -> ast.Module:
    """Return the syntax tree of a module. Tests share it, so none may change it."""
    return ast.parse(source)
