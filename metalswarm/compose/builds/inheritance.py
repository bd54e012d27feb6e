"""A Docker stack that release 0.5 has built keeps its tags, and the files with secrets that its builds may need.

The first update stores the paths that this concerns in the stack's plan. Later, the list only shrinks.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import cache

from metalswarm.compose.builds.spec import Build
from metalswarm.compose.last_plans import LastPlans
from metalswarm.errors import SettingsError

_BUILT, _INHERITED = "built", "builds_inherit"
BUILD_FACTS = (_BUILT, _INHERITED)
"""The keys of a plan that :func:`inherited_paths` reads."""


def build_facts(builds: Sequence[Build]) -> dict[str, list[str]]:
    """Return the entry for the plan. An empty list tells the stack from one of release 0.5."""
    paths = {path for build in builds for context in build.recipe.contexts for path in context.inherited}
    return {_INHERITED: sorted(paths)} if builds else {}


def inherited_paths(stack: str, last_plans: LastPlans) -> Callable[[str], bool]:
    """Return a function that says whether a path in a context is treated as in release 0.5.

    Its first call reads the state, and raises SettingsError if that fails.
    """
    read_once = cache(last_plans)

    def inherits(path: str) -> bool:
        try:
            plan = read_once().get(stack, {})
        except SettingsError as error:
            what = f"stack {stack}: the state does not tell how {path} was built ({error.problems[0]})"
            raise SettingsError([f"{what}; allowed: a readable state, or that path in .dockerignore"]) from None
        return path in plan[_INHERITED] if _INHERITED in plan else _BUILT in plan

    return inherits


def without_state(builds: Sequence[Build], last_plans: LastPlans) -> Iterator[str]:
    """Keep `metalswarm validate`, which reads no state, from calling an image free of secrets."""
    if last_plans is dict and any(
        context.with_content(context.withheld) for build in builds for context in build.recipe.contexts
    ):
        yield "if release 0.5 has deployed this stack, its builds still get these files; `pulumi preview` shows that"
