"""The domains and Traefik labels in the Compose files, and the settings of `https`, compared. No I/O."""

import re
from collections.abc import Iterator, Sequence
from itertools import permutations

from metalswarm.compose.checked import CheckedCluster, CheckedService
from metalswarm.compose.generated.proxy import published_ports, traefik_version
from metalswarm.compose.remarks import stack_note, stack_warning
from metalswarm.compose.services.routes import (
    NETWORK,
    is_domain,
    is_routed,
    is_wildcard,
    parse_routes,
    service_labels,
    split_list,
)
from metalswarm.compose.services.schedules import is_scheduled
from metalswarm.compose.services.traefik_labels import is_definition
from metalswarm.compose.syntax.names import HTTPS
from metalswarm.compose.syntax.objects import object_name, used_networks
from metalswarm.features.firewall.published import firewalls_of
from metalswarm.features.https.collisions import check_collisions
from metalswarm.features.https.program.plan import is_refused_by
from metalswarm.features.https.program.routes import is_enabled
from metalswarm.features.https.program.settings import CHALLENGE_PORT, is_in_zones
from metalswarm.features.https.router_checks import certificates_of, check_routers, defined_by
from metalswarm.features.https.trusted_ranges import check_trusted_ranges
from metalswarm.model.finding import Finding
from metalswarm.model.labels import CERTIFICATES, DOMAIN
from metalswarm.settings.sections.https import LETS_ENCRYPT, HttpsSpec

_LABELS = ("deploy", "labels")
_ENABLE = "traefik.enable"
_OFF = ("false", "f", "0")
_SWITCH_OFF = f'`{_ENABLE}: "false"` in `deploy.labels`, which leaves the service without a route'
_NOT_IN_DEBIAN = ("acme-dns", "azure", "cloudflare")
# Source: Boulder, policy/pa.go.
_REFUSED_MAIL_DOMAINS = ("example.com", "example.net", "example.org")
# Earlier releases ask for version 1.24 of Docker's API.
_OLDEST_FOR_DOCKER_29 = (3, 6, 1)


def check_services(checked: CheckedCluster) -> Iterator[Finding]:
    https = checked.cluster.https
    if https is None:
        _check_unserved_domains(checked)
        return
    for service in checked.services:
        _check_challenge_port(service, checked.cluster.managers)
        yield from _check_unseen_labels(service)
    routed = [service for service in checked.services if is_routed(service.settings)]
    _check_domains(routed)
    _check_names(routed, checked.services)
    for service in routed:
        _check_reachable(service)
        _check_entry_points(service, https)
        yield from _certificates(service, checked.cluster.name, https)
    yield from check_routers(routed, https)
    check_collisions(routed)
    yield from _check_email(checked, https, routed)
    _check_image(checked, https)
    yield from _unpublished_ports(https, routed)
    check_trusted_ranges(checked, https, routed)
    yield from _closed_to_issuer(checked, https)
    if https.dns and https.dns.provider in _NOT_IN_DEBIAN and not https.lego:
        yield Finding.warning(
            "dns-provider-missing",
            f"cluster {checked.cluster.name}",
            f"warning: Debian's lego lacks the provider {https.dns.provider}, so the update will stop on such "
            f"managers. Name a download in `clusters.{checked.cluster.name}.https.lego`",
        )


def _check_unserved_domains(checked: CheckedCluster) -> None:
    for service in checked.services:
        labels = service_labels(service.settings)
        if DOMAIN in labels and labels.get(_ENABLE, "").lower() not in _OFF:
            allowed = f"`clusters.{checked.cluster.name}.https.email` in the stack file; or {_SWITCH_OFF}"
            service.refuse_update((*_LABELS, DOMAIN), "is served by no proxy", allowed)


def _check_challenge_port(service: CheckedService, managers: Sequence[str]) -> None:
    for port in service.ports:
        is_on_manager = port.get("mode") != "host" or not service.fitting.isdisjoint(managers)
        if str(port.get("published")) == str(CHALLENGE_PORT) and port.get("protocol") != "udp" and is_on_manager:
            service.refuse(("ports",), "is in use by `https`", "a free port", value=CHALLENGE_PORT)


def _check_unseen_labels(service: CheckedService) -> Iterator[Finding]:
    of_containers, of_service = service.settings.get("labels") or {}, service_labels(service.settings)
    if DOMAIN in of_containers:
        service.refuse(("labels", DOMAIN), "has no effect on a container", "the same label in `deploy.labels`")
    switches = [str(value).lower() for label, value in of_containers.items() if label.lower() == _ENABLE]
    switch = of_service.get(_ENABLE, "".join(switches)).lower()
    if switch in _OFF:
        if DOMAIN in of_service and not is_enabled(of_service):
            yield stack_warning(
                "domain-unserved",
                service.stack.name,
                f"the proxy does not serve the domain of {service.name}. Remove `{_ENABLE}` from its `deploy.labels`",
            )
        return
    what, switch_on = "has Traefik labels that the proxy does not see", f'`{_ENABLE}: "true"`'
    if any(is_definition(label) and label.lower() not in of_service for label in of_containers):
        moved = "the same labels in `deploy.labels`" + ("" if switch else f", with {switch_on}")
        service.refuse_update(("labels",), what, f"{moved}; or {_SWITCH_OFF}")
    elif any(map(is_definition, of_service)) and not is_routed(service.settings):
        service.refuse_update(_LABELS, what, f"{switch_on} beside them; or {_SWITCH_OFF}")


def _check_domains(services: Sequence[CheckedService]) -> None:
    owners: dict[str, CheckedService] = {}
    for service in services:
        label = service_labels(service.settings).get(DOMAIN)
        if label is None:
            continue
        if not (routes := parse_routes(label)):
            allowed = "shop.example.net:8000 with the container's port, *.example.net:8000, or several with commas"
            service.refuse((*_LABELS, DOMAIN), "is not a domain with a port", allowed, value=label)
        for route in routes:
            if owner := owners.get(route.domain):
                service.refuse((*_LABELS, DOMAIN), f"is already a domain of {owner}", "each once", value=route.domain)
            owners[route.domain] = service


def _check_names(routed: Sequence[CheckedService], services: Sequence[CheckedService]) -> None:
    """Refuse a name that would lead into another stack. Docker's DNS searches internal networks after all others."""
    by_name = {(service.stack.name, service.name): service for service in services}
    for client, stranger in permutations(routed, 2):
        namesake = by_name.get((client.stack.name, stranger.name))
        if namesake is None or namesake in (client, stranger):
            continue
        shared = {*used_networks(client.settings)} & {*used_networks(namesake.settings)} - {NETWORK}
        if shared and not any(_precedes_proxy_network(client, network) for network in shared):
            what = f"would reach {stranger} under the name {stranger.name}, through the proxy's network"
            client.refuse(("networks",), what, f"another name for {stranger} or {namesake}")


def _precedes_proxy_network(service: CheckedService, network: str) -> bool:
    stack = service.stack
    is_internal = ((stack.normal.get("networks") or {}).get(network) or {}).get("internal")
    return not is_internal and object_name(stack.name, "networks", network, stack.normal) < NETWORK


def _check_reachable(service: CheckedService) -> None:
    stack, labels = service.stack, service_labels(service.settings)
    if "host" in (object_name(stack.name, "networks", name, stack.normal) for name in used_networks(service.settings)):
        service.refuse(
            ("networks",), "has the host's network, so it cannot join the proxy's network", "overlay networks"
        )
    if service.declared.is_job or is_scheduled(service.settings):
        service.refuse(_LABELS, "sends requests to a job", "a domain on a service that keeps running")
    if DOMAIN not in labels and not any(re.search(r"\.loadbalancer\.server\.(port|url)$", key) for key in labels):
        allowed = f"traefik.http.services.{stack.name}-{service.name}.loadbalancer.server.port, or {DOMAIN}"
        service.refuse(_LABELS, "lacks the container's port, which Traefik needs in a swarm", allowed)


def _check_entry_points(service: CheckedService, https: HttpsSpec) -> None:
    known = {"web", "websecure", *re.findall(r"--entrypoints\.([^.]+)\.address", " ".join(https.options).lower())}
    for key, value in service_labels(service.settings).items():
        if re.fullmatch(r"traefik\.\w+\.routers\.[^.]+\.entrypoints", key) and not known.issuperset(split_list(value)):
            allowed = "web (port 80), websecure (port 443)"
            service.refuse((*_LABELS, key), "is not an entry point of the proxy", allowed, value=value)


def _certificates(service: CheckedService, cluster: str, https: HttpsSpec) -> Iterator[Finding]:
    domains = certificates_of(service)
    for domain in domains:
        if not (is_domain(domain) or is_wildcard(domain)):
            service.refuse((*_LABELS, CERTIFICATES), "is not a domain", "domains and wildcards", value=domain)
        # The user's own certificates may cover any domain.
        elif is_wildcard(domain) and not (_uses_dns(https, domain) or https.certificates):
            label = DOMAIN if domain in service_labels(service.settings).get(DOMAIN, "").lower() else CERTIFICATES
            key = f"clusters.{cluster}.https.dns"
            allowed = f"its zone in `{key}.zones`" if https.dns else f"a DNS provider in `{key}`"
            service.refuse((*_LABELS, label), "is a wildcard, which only DNS can validate", allowed, value=domain)
    if domains:
        text = f"{service.name} asks for HTTPS on {', '.join(domains)}"
        yield stack_note("https-domains", service.stack.name, text)


def _uses_dns(https: HttpsSpec, domain: str) -> bool:
    return https.dns is not None and is_in_zones(domain, https.dns.zones)


def _closed_to_issuer(checked: CheckedCluster, https: HttpsSpec) -> Iterator[Finding]:
    if https.server != LETS_ENCRYPT or https.certificates:
        return
    domains = (domain for service in checked.services for domain in certificates_of(service))
    if all(_uses_dns(https, domain) or is_refused_by(https.server, domain) for domain in domains):
        return
    firewalls, managers = firewalls_of(checked.fleet, checked.cluster.id), checked.cluster.managers
    closed = [name for name in managers if name in firewalls and firewalls[name].limits("80/tcp")]
    what = f"Let's Encrypt cannot validate domains, because the firewall of {', '.join(closed)} restricts port 80"
    if len(closed) == len(managers):
        allowed = "`80: all` in `firewall.ports`; or `https.dns`, or your own certificates"
        checked.problems.harms.add(("clusters", checked.cluster.name, "https"), what, allowed)
    elif closed:  # the domains may lead only to the others
        text = f"warning: {what}. Set `80: all` in `firewall.ports`"
        yield Finding.warning("challenge-port-closed", f"cluster {checked.cluster.name}", text)


def _check_email(checked: CheckedCluster, https: HttpsSpec, routed: Sequence[CheckedService]) -> Iterator[Finding]:
    mail_domain = https.email.rpartition("@")[2].lower()
    if mail_domain not in _REFUSED_MAIL_DOMAINS or not is_refused_by(https.server, mail_domain):
        return
    if all(is_refused_by(https.server, domain) for service in routed for domain in certificates_of(service)):
        return  # nothing is ordered
    if https.certificates:
        text = f"Let's Encrypt refuses {https.email}, so only your own certificates are served"
        yield stack_warning("example-email", HTTPS, text)
    else:
        place, what = ("clusters", checked.cluster.name, HTTPS, "email"), "is an example, which Let's Encrypt refuses"
        checked.problems.add(place, what, "your own email address", value=https.email)


def _check_image(checked: CheckedCluster, https: HttpsSpec) -> None:
    version, place = traefik_version(https.image), ("clusters", checked.cluster.name, HTTPS, "image")
    if version and version < (3,):
        checked.problems.add(place, "does not know the proxy's options", "Traefik 3.6.1 or newer", value=https.image)
    # A tag like v3.6 is the newest patch.
    elif version and version < _OLDEST_FOR_DOCKER_29[: len(version)]:
        allowed = f"Traefik 3.6.1 or newer; without this key, it is {HttpsSpec.image}"
        checked.problems.harms.add(place, "finds no service on Docker Engine 29 or newer", allowed, value=https.image)


def _unpublished_ports(https: HttpsSpec, routed: Sequence[CheckedService]) -> Iterator[Finding]:
    """Warn of closed ports that visitors need. Others, such as a port for metrics, may be meant to stay internal."""
    options = " ".join(https.options).lower()
    addresses = re.findall(r"--entrypoints\.([^.]+)\.address[= ]\S*:(\d+)(/udp)?", options)
    ports = {"websecure": "443/tcp"} | {name: number + (udp or "/tcp") for name, number, udp in addresses}
    routers = [router for service in routed for router in defined_by(service, "router")]
    used = {name.lower() for router in routers for name in router.values("entrypoints")}
    needed = {f"the entry point {name}": port for name, port in ports.items() if name in used}
    for name in re.findall(r"--entrypoints\.([^.]+)\.http3(?!=false)", options):
        if name in ports:
            needed[f"HTTP/3 of {name}"] = ports[name].replace("/tcp", "/udp")
    for what, port in needed.items():
        if port not in published_ports(https):
            text = f"{what} is unreachable from outside. Add {port} to `https.ports`"
            yield stack_warning("entry-point-unpublished", HTTPS, text)
