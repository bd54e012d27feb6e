"""Services behind the HTTPS proxy: their domains, and the labels and network through which Traefik finds them."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from metalswarm.compose.services.traefik_labels import Definition, definitions_in, hosts_in
from metalswarm.model.labels import CERTIFICATES, DOMAIN
lazy from metalswarm.compose.source import Source

NETWORK = "zz-metalswarm-https"
"""Docker's DNS searches a task's networks by name. With this one last, `web` still means that of its own stack."""

_DOMAIN_NAME = re.compile(r"(?=.{4,253}$)(?:[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?\.)+[a-z][a-z0-9-]{0,61}[a-z0-9]")
_NETWORK_LABELS = ("traefik.docker.network", "traefik.swarm.network")
# All requests share one round robin, so a retry can meet the same dead task again, and under steady traffic it does
# so every time. Traefik varies the pause at random, which breaks that rhythm. Its other means do harm: the passive
# health check drops a task that answers 500, and the strategy `p2c` prefers a dead task to one with open requests.
_ATTEMPTS, _PAUSE = 30, "100ms"
# A router's default priority is the length of its rule. Each exact name has more, also than a trial of the wildcard.
_WILDCARD_PRIORITY = 10

_Settings = Mapping[str, Any]


@dataclass(frozen=True)
class Route:
    """A domain, and the container's port that serves it."""

    domain: str
    port: int


def is_domain(text: str) -> bool:
    return bool(_DOMAIN_NAME.fullmatch(text))


def is_wildcard(text: str) -> bool:
    return text.startswith("*.") and is_domain(text[2:])


def split_list(label: str) -> list[str]:
    return label.lower().replace(",", " ").split()


def parse_routes(label: str) -> list[Route]:
    """Return the routes in a value of :data:`DOMAIN`; none if any part of it is invalid."""
    routes = []
    for entry in split_list(label):
        domain, _, port = entry.partition(":")
        if not (is_domain(domain.removeprefix("*.")) and re.fullmatch("[1-9][0-9]{0,4}", port) and int(port) <= 65535):
            return []
        routes.append(Route(domain, int(port)))
    return routes


def service_labels(service: _Settings) -> dict[str, str]:
    """Return `deploy.labels` with lower-case keys, because Traefik ignores their case."""
    return {key.lower(): str(value) for key, value in ((service.get("deploy") or {}).get("labels") or {}).items()}


def is_routed(service: _Settings) -> bool:
    labels = service_labels(service)
    return DOMAIN in labels or labels.get("traefik.enable", "").lower() in ("true", "t", "1")


def may_have_routes(source: Source) -> bool:
    """Decide from the text, because a stack's digest must be the same on machines without a `docker` command."""
    texts = (*source.files.values(), *source.environment.values())
    return any(label in text.lower() for text in texts for label in (DOMAIN, "traefik.enable"))


def with_routes(sources: Sequence[Source], normal: Mapping[str, _Settings]) -> dict[str, _Settings]:
    """Connect the services with a domain or with Traefik labels to the proxy.

    :param normal: results of `docker stack config` by stack.
    """
    proxied = normal.keys() & {source.name for source in sources if source.is_proxied}
    return {**normal, **{stack: _connect_stack(stack, normal[stack]) for stack in proxied}}


def _connect_stack(stack: str, normal: _Settings) -> _Settings:
    services = normal.get("services") or {}
    routed = {name: _connect(f"{stack}_{name}", service) for name, service in services.items() if is_routed(service)}
    if not routed:
        return normal
    networks = {**(normal.get("networks") or {}), NETWORK: {"name": NETWORK, "external": True}}
    return {**normal, "services": {**services, **routed}, "networks": networks}


def _connect(name: str, service: _Settings) -> _Settings:
    labels = service_labels(service)
    routes = parse_routes(labels.get(DOMAIN, ""))
    generated = dict(_traefik_labels(name, routes))
    wildcards = (route.domain for route in routes if is_wildcard(route.domain))
    generated[CERTIFICATES] = ",".join(sorted({*_secure_domains(generated | labels), *wildcards}))
    written = {key: value for key, value in service["deploy"]["labels"].items() if key.lower() not in _NETWORK_LABELS}
    added = {key: value for key, value in generated.items() if key not in labels}
    return {
        **service,
        "deploy": {**service["deploy"], "labels": added | written},
        "networks": {NETWORK: None, **(service.get("networks") or {"default": None})},
    }


def _traefik_labels(service: str, routes: list[Route]) -> Iterator[tuple[str, str]]:
    yield "traefik.enable", "true"
    for port in sorted({route.port for route in routes}):
        name = f"{service.lower().replace('.', '_')}-{port}"
        domains = [route.domain for route in routes if route.port == port]
        if exact := [f"Host(`{domain}`)" for domain in domains if not is_wildcard(domain)]:
            yield from _router_labels(name, name, exact)
        if wildcards := [*map(_wildcard_matcher, filter(is_wildcard, domains))]:
            yield from _router_labels(f"{name}-wildcard", name, wildcards)
            yield f"traefik.http.routers.{name}-wildcard.priority", str(_WILDCARD_PRIORITY)
        yield f"traefik.http.middlewares.{name}-retry.retry.attempts", str(_ATTEMPTS)
        yield f"traefik.http.middlewares.{name}-retry.retry.initialinterval", _PAUSE
        yield f"traefik.http.services.{name}.loadbalancer.server.port", str(port)


def _router_labels(router: str, service: str, matchers: list[str]) -> Iterator[tuple[str, str]]:
    yield f"traefik.http.routers.{router}.rule", " || ".join(matchers)
    yield f"traefik.http.routers.{router}.service", service
    yield f"traefik.http.routers.{router}.middlewares", f"{service}-retry"


def _wildcard_matcher(wildcard: str) -> str:
    """Match one label, as the certificate does. The pattern ends without `$`, which Compose would interpolate."""
    zone = wildcard.removeprefix("*").replace(".", r"\.")
    return rf"HostRegexp(`^[^.]+{zone}\z`)"


def _secure_domains(labels: Mapping[str, str]) -> Iterator[str]:
    """Yield the domains that need a certificate."""
    for router in definitions_in(labels, "router"):
        if router.ends_tls:
            yield from domains_of(router)


def domains_of(router: Definition) -> list[str]:
    """Return the domains that a router names in its rule or in `tls.domains`, without wildcards."""
    listed = (domain for key in router.options if key.startswith("tls.domains") for domain in router.values(key))
    return [*dict.fromkeys(filter(is_domain, [*hosts_in(router.rule), *map(str.lower, listed)]))]
