"""Refusals of an update that would change a running service in a way that nobody has asked for.

They compare the plans in the state with the new plans, so they come before the update changes anything.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from metalswarm.compose.previews.changes import Plans
from metalswarm.compose.source import Source

_DOTENV, _NO_DOTENV = "dotenv", "no_dotenv"


def reading_facts(source: Source) -> dict[str, Any]:
    """Return the entries of a stack's plan that these refusals need."""
    facts = {_DOTENV: source.used_dotenv, _NO_DOTENV: source.missing_dotenv}
    return {key: value for key, value in facts.items() if value}


def lost_dotenvs(last: Plans, now: Plans) -> Iterator[str]:
    """Yield a refusal for each stack that would fall back to its defaults, as in a clone without `.env`."""
    for stack in sorted(last.keys() & now.keys()):
        was, will = last[stack], now[stack]
        if was.get(_DOTENV) and will.get(_NO_DOTENV) and was["digest"] != will["digest"]:
            yield (
                f"stack {stack} was deployed with the values of {was[_DOTENV]}, but there is no {will[_NO_DOTENV]} "
                "here, so its services would get the defaults\n  next: copy that file from the machine of the last "
                "update. To deploy without its values, create it empty"
            )
