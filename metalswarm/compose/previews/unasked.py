"""Refusals of an update that would change a running service in a way that nobody has asked for.

They compare the plans in the state with the new plans, so they come before the update changes anything.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from metalswarm.cluster.preview import names_in_short
from metalswarm.compose.meaning import Implied, ReadAs
from metalswarm.compose.previews.changes import Plans
from metalswarm.compose.previews.first_start import in_same_form
from metalswarm.compose.services.routes import NETWORK
from metalswarm.model.labels import STAYS_WITH
lazy from metalswarm.compose.source import Source

_Plan = Mapping[str, Any]

_DOTENV, _NO_DOTENV, _READ_AS, _IMPLIED, _ADAPTABLE = "dotenv", "no_dotenv", "read_as", "implied", "adaptable"
# Keys in the plans of releases 0.5 and 0.6 for a stack that Docker Compose has read.
_WAS_ADAPTED, _WAS_ROUTED = "adapted", "routes_containers"
# Settings that hold a password, or that decide about a service's data or about who reaches it.
_GUARDED = (
    *("environment.", "secrets.", "command", "entrypoint", "image", "user", "volumes"),
    *("ports", "networks", "deploy.labels", "deploy.mode"),
)
_NO_DOCKER = "a machine without the `docker` command"


def reading_facts(source: Source) -> dict[str, Any]:
    """Return the entries of a stack's plan that these refusals need."""
    facts = {
        _DOTENV: source.used_dotenv,
        _NO_DOTENV: source.missing_dotenv,
        _READ_AS: str(source.read_as or ""),
        _IMPLIED: [[one.service, one.kind, *map(source.masked, one[2:])] for one in source.implied],
        _ADAPTABLE: [*source.adaptable],
    }
    return {key: value for key, value in facts.items() if value}


def unasked_changes(last: Plans, now: Plans) -> Iterator[str]:
    """Yield a refusal where a running stack's first reading as in Docker Compose changes what must not change unasked.

    That is a password, the data of a service, and who reaches it. After that update, each change comes from an edit.
    """
    for stack in sorted(last.keys() & now.keys()):
        was, will = last[stack], now[stack]
        if _READ_AS in was or _READ_AS not in will or was["digest"] == will["digest"]:
            continue
        if will[_READ_AS] == ReadAs.COMPOSE and not was.get(_WAS_ADAPTED):
            yield from _read_differently(stack, was, will)
        if "volumes" in will.get(_ADAPTABLE, ()) and "services" not in will:
            yield (
                f"stack {stack} is now adapted to Swarm, and {_NO_DOCKER} cannot tell whether that moves its data\n"
                f"  next: install that command, which needs no engine; or set `compose: false` in stack {stack}"
            )
        for implied in map(Implied._make, will.get(_IMPLIED, ())):
            if _is_new(implied, f"{stack}_{implied.service}", was):
                yield _describe(stack, implied)


def _read_differently(stack: str, was: _Plan, will: _Plan) -> Iterator[str]:
    if "services" in was and "services" in will:
        changes = [*_changes(was, will)]
    else:
        changes = [f"its passwords, data or ports may change; {_NO_DOCKER} has left that unknown"]
    if changes:
        yield (
            f"stack {stack} now means what it means in Docker Compose, which changes running services: "
            f"{'; '.join(changes)}\n  next: to accept that, set `compose: true` in stack {stack}. A database keeps its "
            "old password, so first set the new one in it. To keep the services as they are, give each variable its "
            "running value in `environment` or `secrets` of the stack and remove the address from each port; or set "
            "`compose: false`" + "".join(_new_jobs(was, will))
        )


def _new_jobs(was: _Plan, will: _Plan) -> Iterator[str]:
    """Name the edit for a service that is only guessed to end. As a job, its release would wait for that end."""
    old, new = was.get("services", {}), will.get("services", {})
    for name in sorted((old.keys() & new.keys()) - {*will.get("awaited", ())}):
        if old[name]["deploy.mode"] != new[name]["deploy.mode"]:
            yield f". {name} would become a job; if it should keep running, first give it `deploy.mode: replicated`"


def _changes(was: _Plan, will: _Plan) -> Iterator[str]:
    for name in sorted(was["services"].keys() & will["services"].keys()):
        old, new = in_same_form(name, was, will), will["services"][name]
        keys = {key for key in {*old, *new} if key.startswith(_GUARDED) and old.get(key) != new.get(key)}
        if {*_data(was, name).get("volumes", ())} - {*_data(will, name).get("volumes", ())}:
            keys.add("volumes")
        if keys := keys - {"networks.aliases"}:
            yield f"{name} ({names_in_short(sorted(keys))})"


def _data(plan: _Plan, service: str) -> _Plan:
    return next((data for data in plan.get("data", ()) if data["name"] == service), {})


def _is_new(implied: Implied, service: str, was: _Plan) -> bool:
    """Return True if a running service lacks an adaptation, and has something to lose by it."""
    if was.get(_WAS_ROUTED if implied.kind == "route" else _WAS_ADAPTED):
        return False
    if "services" not in was:
        return True
    if (old := was["services"].get(service)) is None:
        return False
    data = _data(was, service)
    if implied.kind == "route":
        return NETWORK not in old.get("networks", ())
    return old.get(STAYS_WITH) != implied.volume and bool(data.get("written") or data.get("other_data"))


def _describe(stack: str, implied: Implied) -> str:
    service = f"service {stack}_{implied.service}"
    if implied.kind == "route":
        return (
            f"{service} would become public, because the proxy of `https` now gets the Traefik labels of its "
            "containers\n  next: to publish it, move these labels to `deploy.labels`, with one for the container's "
            "port. To keep it private, remove `traefik.enable`"
        )
    return (
        f"{service} would move to the host of {implied.volume}, and leave its data on other hosts behind\n"
        f'  next: to keep it where it is, add `{STAYS_WITH}: ""` to its `deploy.labels`. To move it, add '
        f"`{STAYS_WITH}: {implied.volume}`"
    )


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
