"""Routers that Traefik is certain to reject, and routers without a certificate. No I/O.

Traefik judges all other routers itself, when the update asks it.
"""

import re
from collections.abc import Collection, Iterator, Sequence

from metalswarm.compose.checked import CheckedService
from metalswarm.compose.remarks import stack_warning
from metalswarm.compose.services.routes import domains_of, is_wildcard, service_labels, split_list
from metalswarm.compose.services.traefik_labels import Definition, definitions_in, without_values
from metalswarm.features.https.program.plan import wildcard_for
from metalswarm.model.finding import Finding
from metalswarm.model.labels import CERTIFICATES
from metalswarm.settings.sections.https import HttpsSpec

_SEVERAL_VALUES = re.compile(r"\b(Host|HostRegexp|HostSNI|Path|PathPrefix|Method|ClientIP)\s*\(\s*``\s*,\s*``", re.I)
_RENAMED = {"headers": "Header", "headersregexp": "HeaderRegexp", "hostheader": "Host"}
_API = re.compile(r"\b(api|dashboard)@internal\b")


def defined_by(service: CheckedService, kind: str) -> list[Definition]:
    return definitions_in(service.deploy.get("labels") or {}, kind)


def check_routers(services: Sequence[CheckedService], https: HttpsSpec) -> Iterator[Finding]:
    """Refuse the broken routers of the routed services, and yield warnings."""
    options = " ".join(https.options).lower()
    known = {
        (definition.protocol, kind, definition.name)
        for service in services
        for kind in ("service", "middleware")
        for definition in defined_by(service, kind)
    }
    certified = {domain for service in services for domain in certificates_of(service)}
    for service in services:
        _check_api(service, options)
        if "--providers.swarm.defaultrule" not in options:
            _check_has_router(service, services)
        for router in defined_by(service, "router"):
            _check_rule(service, router, options)
            _check_service(service, router)
            _check_providers(service, router, options)
            yield from _undefined_names(service, router, known)
            # The user's own certificates may cover any domain.
            if not https.certificates:
                yield from _missing_certificates(service, router, certified)


def certificates_of(service: CheckedService) -> list[str]:
    return split_list(service_labels(service.settings).get(CERTIFICATES, ""))


def _check_api(service: CheckedService, options: str) -> None:
    """Refuse a route to the API, which is on only for the managers. Labels from other setups often have one."""
    if re.search(r"--api\b", options):
        return
    for label, value in service_labels(service.settings).items():
        if label.startswith("traefik.") and _API.search(value):
            allowed = "no such label; or `--api=true` in `https.options`, and a middleware that asks for a password"
            service.refuse(("deploy", "labels", label), "would publish Traefik's API", allowed, value=value)


def _check_has_router(service: CheckedService, services: Sequence[CheckedService]) -> None:
    """Refuse labels without a router, as after a typo in its prefix. The proxies then have no router to reject."""
    written = service.settings.get("labels") or {}
    if defined_by(service, "router") or defined_by(service, "middleware") or definitions_in(written, "router"):
        return
    references = {
        value.removesuffix("@swarm")
        for other in services
        for label, value in service_labels(other.settings).items()
        if label.startswith("traefik.") and label.endswith(".service")
    }
    if references.isdisjoint(target.name for target in defined_by(service, "service")):
        allowed = "a label like traefik.http.routers.NAME.rule; or no `traefik.enable`"
        service.refuse_update(("deploy", "labels"), "has no router, so the service gets no requests", allowed)


def _check_rule(service: CheckedService, router: Definition, options: str) -> None:
    path, matchers = ("deploy", "labels", router.label("rule")), without_values(router.rule)
    if matchers.count("(") != matchers.count(")"):
        service.refuse(path, "has unbalanced parentheses", "a `)` for each `(`", value=router.rule)
    if router.options.get("rulesyntax", "v2" if "--core.defaultrulesyntax=v2" in options else "") == "v2":
        return
    if several := _SEVERAL_VALUES.search(matchers):
        allowed = f"one value in each matcher, like {several[1]}(`a`) || {several[1]}(`b`)"
        service.refuse(path, "has the syntax of Traefik 2", allowed, value=router.rule)
    for matcher in dict.fromkeys(re.findall(r"\w+", matchers)):
        if successor := _RENAMED.get(matcher.lower()):
            service.refuse(path, "has the syntax of Traefik 2", f"{successor} instead of {matcher}", value=router.rule)


def _check_service(service: CheckedService, router: Definition) -> None:
    names = [target.name for target in defined_by(service, "service") if target.protocol == router.protocol]
    if len(names) > 1 and not router.options.get("service"):
        what = f"names no service, and {service.name} has several: {', '.join(names)}"
        service.refuse(("deploy", "labels", router.label()), what, f"one of them in {router.label('service')}")


def _check_providers(service: CheckedService, router: Definition, options: str) -> None:
    for option in ("service", "middlewares", "tls.options"):
        for reference in router.values(option):
            name, _, provider = reference.partition("@")
            is_added = f"--providers.{provider.replace('plugin-', 'plugin.').lower()}" in options
            if provider not in ("", "swarm", "file", "internal") and not is_added:
                what = f"names the provider {provider}, which the proxy does not have"
                allowed = "no such label" if option == "tls.options" else f"{name}, or {name}@swarm"
                service.refuse(("deploy", "labels", router.label(option)), what, allowed, value=reference)


def _undefined_names(
    service: CheckedService, router: Definition, known: Collection[tuple[str, str, str]]
) -> Iterator[Finding]:
    """These are no refusals, because a file on the managers or a service outside of the stacks may define the name."""
    for kind, option in (("service", "service"), ("middleware", "middlewares")):
        for reference in router.values(option):
            name, _, provider = reference.partition("@")
            if provider == "file" or (provider in ("", "swarm") and (router.protocol, kind, name) not in known):
                yield stack_warning(
                    "router-undefined-name",
                    service.stack.name,
                    f"the router {router.name} of {service.name} needs the {kind} "
                    f"{reference}, which no Docker stack defines. Define it in `deploy.labels`, and call it {name}",
                )


def _missing_certificates(service: CheckedService, router: Definition, certified: Collection[str]) -> Iterator[Finding]:
    """By default, the label has each domain that a router names. The user's own list may omit one on purpose."""
    if not router.ends_tls:
        return
    domains = domains_of(router)
    if missing := [domain for domain in domains if not {domain, wildcard_for(domain)} & {*certified}]:
        yield stack_warning(
            "router-without-certificate",
            service.stack.name,
            f"the router {router.name} of {service.name} gets no certificate for "
            f"{', '.join(missing)}. List all domains in `{CERTIFICATES}` of `deploy.labels`",
        )
    elif not (certificates_of(service) or domains or _has_wildcard(certified)) and _matches_hosts(router):
        what = "names no domain, so the router gets no certificate"
        path = ("deploy", "labels", router.label("rule"))
        service.refuse_update(path, what, f"its domains or their wildcard in the label {CERTIFICATES}")


def _has_wildcard(certified: Collection[str]) -> bool:
    """Return True if some service has a wildcard, which may cover a pattern."""
    return any(map(is_wildcard, certified))


def _matches_hosts(router: Definition) -> bool:
    return "host" in without_values(router.rule).lower()
