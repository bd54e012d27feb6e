"""Traefik names and domains that two services claim. The proxy knows no Docker stacks, so names are global. No I/O."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import combinations

from metalswarm.compose.checked import CheckedService
from metalswarm.compose.services.traefik_labels import Definition, has_only_hosts, hosts_in
from metalswarm.features.https.router_checks import defined_by
from metalswarm.settings.values.keys import Path


@dataclass(frozen=True)
class _Claim:
    """A definition, and the service whose labels have it."""

    owner: CheckedService
    definition: Definition

    @property
    def path(self) -> Path:
        return "deploy", "labels", self.definition.label()

    @property
    def own_name(self) -> str:
        return f"a name of its own in each of the two, like {self.owner.stack.name}-{self.definition.name}"

    def refuse(self, what: str) -> None:
        self.owner.refuse(self.path, what, self.own_name)


def check_collisions(services: Sequence[CheckedService]) -> None:
    """Refuse the names that break a route, or send requests to the wrong service."""
    # Traefik reads the labels only of services with tasks.
    running = [service for service in services if service.tasks]
    for first, second in _namesakes(running, "router"):
        if _settings(first) != _settings(second):
            second.refuse(f"is also a router of {first.owner}, with other settings, so Traefik drops both")
    for first, second in _namesakes(running, "middleware"):
        if _settings(first) != _settings(second) and _is_used(first.definition, running):
            second.refuse(f"is also a middleware of {first.owner}, with other settings, so Traefik drops both")
    for first, second in _namesakes(running, "service"):
        _check_shared_service(first, second)
    _check_contested_domains(running)


def _claims(services: Sequence[CheckedService], kind: str) -> list[_Claim]:
    return [_Claim(service, definition) for service in services for definition in defined_by(service, kind)]


def _namesakes(services: Sequence[CheckedService], kind: str) -> Iterator[tuple[_Claim, _Claim]]:
    """Pair each repetition of a name with the first claim of that name."""
    first_claims: dict[str, _Claim] = {}
    for claim in _claims(services, kind):
        first = first_claims.setdefault(claim.definition.label(), claim)
        if first is not claim:
            yield first, claim


def _settings(claim: _Claim) -> dict[str, str]:
    """Return the options that Traefik compares, without the differences that may be only spelling."""
    definition = claim.definition
    options = {option: "".join(value.lower().split()) for option, value in definition.options.items()}
    if definition.kind == "router":
        options["service"] = _target(claim).lower()
    return {
        option: value
        for option, value in options.items()
        if value not in ("", "0", "false")
        if not option.startswith(("loadbalancer.server.", "loadbalancer.passhostheader"))
        if not any(other.startswith(f"{option}.") for other in options)
    }


def _target(router: _Claim) -> str:
    """Return the name of the Traefik service that a router sends its requests to."""
    definition = router.definition
    own = [target.name for target in defined_by(router.owner, "service") if target.protocol == definition.protocol]
    return definition.options.get("service") or next(iter(own), "")


def _is_used(middleware: Definition, services: Sequence[CheckedService]) -> bool:
    routers = [claim.definition.values("middlewares") for claim in _claims(services, "router")]
    chains = [claim.definition.values("chain.middlewares") for claim in _claims(services, "middleware")]
    return any(name.removesuffix("@swarm") == middleware.name for names in (*routers, *chains) for name in names)


def _check_shared_service(first: _Claim, second: _Claim) -> None:
    """Traefik balances among the tasks of both services. That is intended for versions of one site in one stack."""
    rules = [_rules_leading_to(claim) for claim in (first, second)]
    are_two_sites = all(rules) and rules[0].isdisjoint(rules[1])
    are_two_stacks = first.owner.stack is not second.owner.stack
    if _settings(first) != _settings(second):
        second.refuse(f"is also a Traefik service of {first.owner}, with other settings, so Traefik drops both")
    elif are_two_sites and are_two_stacks:
        second.refuse(f"is also a Traefik service of {first.owner}, so each would get requests for the other's site")
    elif are_two_sites or are_two_stacks:
        what = f"is also a Traefik service of {first.owner}, so each would get a share of the other's requests"
        canary = "" if are_two_sites else "; or two versions of one site in one Docker stack"
        second.owner.refuse_update(second.path, what, second.own_name + canary)


def _rules_leading_to(target: _Claim) -> set[str]:
    routers = _claims([target.owner], "router")
    name = target.definition.name
    return {router.definition.rule for router in routers if _target(router).removesuffix("@swarm") == name}


def _check_contested_domains(services: Sequence[CheckedService]) -> None:
    """Refuse routers that each match a whole domain. A path or a priority shows that the user shares it on purpose."""
    routers: dict[str, list[_Claim]] = {}
    for claim in _claims(services, "router"):
        router = claim.definition
        is_whole = has_only_hosts(router.rule) and "priority" not in router.options
        if is_whole and router.protocol == "http" and router.is_on_port_443:
            for domain in dict.fromkeys(hosts_in(router.rule)):
                routers.setdefault(domain, []).append(claim)
    for domain, claims in routers.items():
        for first, second in combinations(claims, 2):
            if first.owner is not second.owner and _target(first) != _target(second):
                what = f"is also a domain of {first.owner}, and only one of the two would get its requests"
                allowed = "each domain once; or a path or a `priority` in one of the two routers"
                second.owner.refuse_update(second.path, what, allowed, value=domain)
