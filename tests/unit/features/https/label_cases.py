"""Sets of Traefik labels, for `validate` and for the real Traefik. Each map has the labels of one stack's service."""

Labels = dict[str, str]


def site(name: str, rule: str = "", *more: str, service: str = "") -> Labels:
    """Return a router and its service. Further labels lack `traefik.http.`, and `.` stands for the router."""
    router = f"routers.{name}"
    texts = (
        f".rule={rule or f'Host(`{name}.test`)'}",
        f"services.{service or name}.loadbalancer.server.port=8000",
        *more,
    )
    pairs = (text.partition("=") for text in texts)
    labels = {f"traefik.http.{router * key.startswith('.')}{key}": value for key, _, value in pairs}
    return {"traefik.enable": "true", **labels}


ZIP, DOMAIN = "middlewares.zip.compress=true", {"metalswarm.domain": "one.test:8000"}
TCP = {
    "traefik.enable": "true",
    "traefik.tcp.routers.a.rule": "HostSNI(`db.test`)",
    "traefik.tcp.services.a.loadbalancer.server.port": "8000",
}

# Traefik rejects the router `a` of each.
REFUSED: dict[str, tuple[list[Labels], str]] = {
    "two hosts in one matcher": ([site("a", "Host(`a.test`, `b.test`)")], "like Host(`a`) || Host(`b`)"),
    "two paths in one matcher": ([site("a", 'Host(`a.test`) && PathPrefix("/a","/b")')], "like PathPrefix(`a`) ||"),
    "a renamed matcher": ([site("a", "Host(`a.test`) && Headers(`A`, `b`)")], "Header instead of Headers"),
    "an open parenthesis": ([site("a", "Host(`a.test`) && (PathPrefix(`/`)")], "unbalanced parentheses"),
    "a middleware of Docker": ([site("a", "", ".middlewares=zip@docker", ZIP)], "allowed: zip, or zip@swarm"),
    "a service of Docker": ([site("a", "", ".service=a@docker")], "names the provider docker"),
    "a router beside a domain": ([site("a") | DOMAIN], "one of them in traefik.http.routers.a.service"),
    "a router with two rules": ([site("a"), site("a", "Host(`b.test`)")], "is also a router of service a_web"),
    "a router with two services": ([site("a"), site("a", service="b")], "is also a router of service a_web"),
    "a middleware with two meanings": (
        [site("a", "", ".middlewares=zip", ZIP), site("b", "", "middlewares.zip.retry.attempts=2")],
        "is also a middleware of service a_web",
    ),
    "a service with two meanings": (
        [site("a"), site("b", "", "services.a.loadbalancer.sticky.cookie=true", service="a")],
        "is also a Traefik service of service a_web, with other settings",
    ),
    "a router without the switch": (
        [{label: value for label, value in site("a").items() if label != "traefik.enable"}],
        'allowed: `traefik.enable: "true"` beside them',
    ),
}

# Traefik rejects the router `a` of each, unless something outside of the stacks defines the name.
UNDEFINED: dict[str, tuple[list[Labels], str]] = {
    "a middleware of nobody": ([site("a", "", ".middlewares=zip")], "needs the middleware zip, which no Docker stack"),
    "a middleware in another case": ([site("a", "", ".middlewares=Zip", ZIP)], "needs the middleware Zip"),
    "a middleware of a file": ([site("a", "", ".middlewares=zip@file", ZIP)], "needs the middleware zip@file"),
    "a service of nobody": ([site("a", "", ".service=b")], "needs the service b"),
}

# Traefik accepts all routers, and `validate` has no objection.
WORKING: dict[str, list[Labels]] = {
    "the old syntax by request": [site("a", "Host(`a.test`) && Path(`/a`, `/b`)", ".ruleSyntax=v2")],
    "matchers with two arguments": [site("a", "Host(`a.test`) && (Header(`A`, `b`) || Query(`a`, `b`))")],
    "operators inside of a value": [site("a", r"Host(`a.test`) && PathRegexp(`\(Headers|Path(a,b)`)")],
    "a router with its service beside a domain": [site("a", "", ".service=a") | DOMAIN],
    "a middleware of another stack": [site("a", "", ".middlewares=zip@swarm"), site("b", "", ZIP)],
    "a middleware in two spellings": [
        site("a", "", ".middlewares=s", "middlewares.s.stripprefix.prefixes=/a,/b"),
        site("b", "", ".middlewares=s", "middlewares.s.stripPrefix.prefixes=/a, /b"),
    ],
    "a middleware with a default spelt out": [
        site("a", "", ".middlewares=s", "middlewares.s.redirectscheme.scheme=https"),
        site("b", "", "middlewares.s.redirectscheme.scheme=https", "middlewares.s.redirectscheme.permanent=false"),
    ],
    "an unused middleware with two meanings": [site("a", "", ZIP), site("b", "", "middlewares.zip.retry.attempts=2")],
    "names that differ in case": [site("a"), site("A", "Host(`b.test`)")],
    "one name for two protocols": [site("a"), TCP | {"traefik.tcp.routers.a.tls.passthrough": "true"}],
    "a path of another stack's domain": [site("a"), site("b", "Host(`a.test`) && PathPrefix(`/api`)")],
    "a domain with a priority": [site("a"), site("b", "Host(`a.test`)", ".priority=100")],
    "a resolver of another proxy": [site("a", "", ".tls.certresolver=former")],
}
