"""Facts about a Compose project's last deployment that decide about the next one. Its plan in the state has them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from metalswarm.compose.consul import CONSUL
from metalswarm.compose.last_plans import LastPlans
from metalswarm.compose.syntax.names import WARNING
from metalswarm.errors import SettingsError

if TYPE_CHECKING:
    from metalswarm.compose.source import Source

_ADAPTED, _DOTENV, _NO_DOTENV = "adapted", "dotenv", "no_dotenv"
ROUTES_CONTAINERS = "routes_containers"


def remembered(source: Source) -> dict[str, Any]:
    """Return the facts for the plan of a Docker stack."""
    facts: dict[str, Any] = {
        _ADAPTED: source.is_adapted,
        _DOTENV: source.used_dotenv,
        _NO_DOTENV: source.missing_dotenv,
    }
    facts[ROUTES_CONTAINERS] = source.routes_containers
    facts[CONSUL] = [*source.consul.trusted] if source.consul else []
    return {key: value for key, value in facts.items() if value}


def only_remembered(plan: Mapping[str, Any]) -> dict[str, Any]:
    """Return those facts without the rest of a plan, which may hold a secret setting."""
    return {key: plan[key] for key in (_ADAPTED, _DOTENV, _NO_DOTENV, ROUTES_CONTAINERS) if key in plan}


def runs_unadapted(stack: str, last_plans: LastPlans) -> bool:
    """Return True if a Docker stack is deployed without the adaptations, as by release 0.4.

    :raises SettingsError: the state cannot be read.
    """
    try:
        plan = last_plans().get(stack)
    except SettingsError as error:
        what = f"stack {stack}: the state does not tell how it was deployed ({error.problems[0]})"
        raise SettingsError([f"{what}; allowed: `adapt: true` in the stack, or `false` as in release 0.4"]) from None
    return plan is not None and not plan.get(_ADAPTED)


def unadapted_warning(risks: Sequence[str]) -> str:
    return (
        f"{WARNING}{'; '.join(dict.fromkeys(risks))}. Set `adapt: true` in the stack to correct this, which may "
        "restart or move these services, or `adapt: false` to keep them as they are"
    )


def lost_dotenvs(last: Mapping[str, Mapping[str, Any]], now: Mapping[str, Mapping[str, Any]]) -> Iterator[str]:
    """Yield a refusal for each stack that would fall back to its defaults, as in a clone without `.env`."""
    for stack in sorted(last.keys() & now.keys()):
        was, will = last[stack], now[stack]
        if was.get(_DOTENV) and will.get(_NO_DOTENV) and was["digest"] != will["digest"]:
            yield (
                f"stack {stack} was deployed with the values of {was[_DOTENV]}, but there is no {will[_NO_DOTENV]} "
                "here, so its services would get the defaults\n  next: copy that file from the machine of the last "
                "update. To deploy without its values, create it empty"
            )
