"""Settings of a cluster's HTTPS proxy and its certificates."""

import re
from dataclasses import dataclass
from typing import Annotated

from metalswarm.settings.sections.artifact import Download
from metalswarm.settings.values.fields import Cidr, Line, Profile, Url
from metalswarm.settings.values.rules import Rules, Setting, as_written, matching, problem

LETS_ENCRYPT = "https://acme-v02.api.letsencrypt.org/directory"


_EMAIL = matching(r"(?a)\w[\w.+'-]*@[\w-]+(\.[\w-]+)+", "is not an email address", "one address, like ops@example.net")
_ENCRYPTED = matching(
    r"(?s)https://.*", "is not an HTTPS URL", "the directory of an ACME server, like https://ca.example.net/directory"
)
_OPTION = matching(r"(?s)--[A-Za-z].*", "is not an option of Traefik", "options like --accesslog=true")


def _authority(text: str) -> str:
    import ssl  # most stacks do not need it

    try:
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata=text)
    except ssl.SSLError, TypeError, ValueError:
        raise problem("is not a certificate", "its text in PEM format", shown=False) from None
    return text


def _port(value: str) -> str:
    port = re.fullmatch(r"([1-9][0-9]{0,4})(/tcp|/udp)?", value)
    if not port or int(port[1]) > 65535:
        raise problem("is not a port", "like 5432 or 443/udp")
    return port[1] + (port[2] or "/tcp")


def _provider(name: str) -> str:
    if not re.fullmatch(r"[a-z0-9][a-z0-9-]*", name):
        raise problem("is not the code of a DNS provider", "a code from lego's list, like cloudflare or rfc2136")
    if name == "manual":
        raise problem("needs a person for each renewal", "a provider with an API, or exec with your own script")
    return name


def _zone(name: str) -> str:
    if not re.fullmatch(r"[a-z0-9-]+(\.[a-z0-9-]+)*\.?", name, re.ASCII | re.IGNORECASE):
        raise problem("is not a DNS zone", "a name like example.net, which includes its subdomains and wildcards")
    return name.lower().removesuffix(".")


def _resolver(value: str) -> str:
    server = re.fullmatch(r"([A-Za-z0-9][A-Za-z0-9.-]*|\[[0-9A-Fa-f:.]+\])(?::([1-9][0-9]{0,4}))?", value)
    if not server or int(server[2] or 53) > 65535:
        raise problem("is not a DNS server", "like 192.0.2.53, ns1.example.net:5353 or [2001:db8::53]")
    return f"{server[1]}:{server[2] or 53}"


_Port = Annotated[str, Rules(_port, before=as_written, schema={"type": ["integer", "string"]})]


@dataclass(frozen=True)
class OwnCertificate(Setting):
    """A certificate that you obtain and renew yourself.

    :ivar file: certificate chain in PEM format, relative to the project's directory.
    :ivar key: profile of the secret with its private key, in PEM format without a passphrase.
    """

    file: Line
    key: Profile


@dataclass(frozen=True)
class DnsChallenge(Setting):
    """Validation of domains by DNS records, for wildcards and for sites that the internet cannot reach.

    :ivar provider: code of one of lego's DNS providers, like `cloudflare` or `rfc2136`.
    :ivar credentials: profile of the secret with that provider's variables, as lines like `NAME=value`.
    :ivar zones: only the domains in these zones are validated by DNS, and all others on port 80; default: all domains.
    :ivar resolvers: DNS servers that lego asks for the zone and its new record; default: the managers' resolvers.
    """

    provider: Annotated[str, Rules(_provider)]
    credentials: Profile
    zones: tuple[Annotated[str, Rules(_zone)], ...] = ()
    resolvers: tuple[Annotated[str, Rules(_resolver)], ...] = ()


@dataclass(frozen=True)
class HttpsSpec(Setting):
    """Traefik on the managers, with automatic certificates.

    :ivar email: contact of the ACME account. By setting it, you accept the terms of the ACME server.
    :ivar server: directory URL of the ACME server.
    :ivar ca: text of the CA certificate for connections to `server`; default: the CAs that the hosts trust.
    :ivar certificates: your own certificates. The domains that they cover get none from `server`.
    :ivar image: image of Traefik 3.6.1 or newer.
    :ivar options: more options for Traefik, like `--accesslog=true`.
    :ivar ports: more ports to publish on the managers, for entry points in `options`, like `5432` or `443/udp`.
    :ivar subnet: subnet of the proxy's network; default: one from `swarm.address_pool`. A change stops the proxies and
        all routed services, then starts them again.
    :ivar dns: validate domains by DNS records instead of requests to port 80.
    :ivar lego: download of the ACME client lego, version 4 or 5; default: the distribution's package.
    """

    email: Annotated[str, _EMAIL]
    server: Annotated[Url, _ENCRYPTED] = LETS_ENCRYPT
    ca: Annotated[str, Rules(_authority)] | None = None
    certificates: tuple[OwnCertificate, ...] = ()
    image: Annotated[str, Rules(pattern=r"^[a-z0-9][A-Za-z0-9_./:@-]*$")] = "traefik:v3.7.23"
    options: tuple[Annotated[Line, _OPTION], ...] = ()
    ports: tuple[_Port, ...] = ()
    subnet: Cidr | None = None
    dns: DnsChallenge | None = None
    lego: Download | None = None
