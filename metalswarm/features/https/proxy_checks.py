"""Settings of `https` that do not suit the issuer, Docker or the routed services. No I/O."""

import re
from collections.abc import Iterator, Sequence

from metalswarm.compose.checked import CheckedCluster, CheckedService
from metalswarm.compose.generated.proxy import published_ports, traefik_version
from metalswarm.compose.remarks import stack_warning
from metalswarm.compose.syntax.names import HTTPS
from metalswarm.features.https.program.plan import is_refused_by
from metalswarm.features.https.router_checks import certificates_of, defined_by
from metalswarm.model.finding import Finding
from metalswarm.settings.sections.https import HttpsSpec

# Source: Boulder, policy/pa.go.
_REFUSED_MAIL_DOMAINS = ("example.com", "example.net", "example.org")
# Earlier releases ask for version 1.24 of Docker's API.
_OLDEST_FOR_DOCKER_29 = (3, 6, 1)


def check_proxy(checked: CheckedCluster, https: HttpsSpec, routed: Sequence[CheckedService]) -> Iterator[Finding]:
    yield from _check_email(checked, https, routed)
    _check_image(checked, https)
    yield from _unpublished_ports(https, routed)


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
