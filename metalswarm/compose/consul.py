"""The cluster's Consul for the services of a Docker stack with the key `consul`: addresses, CA and token. No I/O."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from metalswarm.settings.secrets.seeds import describe_number, split_number
from metalswarm.settings.spec import ClusterSpec, Fleet
lazy from metalswarm.settings.problems import Problems

CONSUL = "consul"
"""Key in the plan of such a stack, with the rotation numbers of the CAs that its services trust."""

TOKEN, AUTHORITIES = "metalswarm-consul-token", "metalswarm-consul-ca"
"""Names of the Docker secrets in the stack."""

TRUSTED_KEY = "consul:trusted"
"""Key of those rotation numbers among the values of secrets. No profile has a colon."""

API_PORT = 8501
"""Port of the HTTPS API of each agent."""

PREFIX_VARIABLE = "CONSUL_KEY_PREFIX"
"""A service that lists this variable without a value says that it needs Consul."""

_UNREAD = "unread"


def value_key(stack: str, secret: str) -> str:
    """Return the key of a stack's token or CAs among the values of secrets."""
    return f"consul:{stack}:{secret}"


def key_prefix(stack: str) -> str:
    return f"stacks/{stack}/"


@dataclass(frozen=True)
class ConsulAccess:
    """The way of one Docker stack to Consul.

    :ivar services: those that get it; None for all.
    :ivar name: in the certificates of all servers.
    :ivar servers: addresses by host.
    :ivar trusted: rotation numbers of the CAs in its secret.
    """

    services: tuple[str, ...] | None
    name: str
    servers: Mapping[str, str]
    trusted: tuple[int, ...]
    secrets: Mapping[str, str] = field(repr=False)

    @classmethod
    def of(cls, fleet: Fleet, cluster: ClusterSpec, stack: str, values: Mapping[str, str]) -> ConsulAccess | None:
        """Return None for a stack without the key.

        :param values: of secrets. `validate` has no seed, so it lacks those for Consul.
        """
        wanted = cluster.stacks[stack].consul if stack in cluster.stacks else False
        if not wanted:
            return None
        return cls(
            services=None if isinstance(wanted, bool) else wanted,
            name=f"server.{cluster.consul.datacenter}.consul",
            servers={host: fleet.hosts[host].access.address for host in sorted(cluster.consul_servers)},
            trusted=tuple(map(int, values.get(TRUSTED_KEY, "").split())),
            secrets={name: values.get(value_key(stack, name), _UNREAD) for name in (TOKEN, AUTHORITIES)},
        )

    def covers(self, service: str) -> bool:
        return self.services is None or service in self.services

    def variables(self, stack: str) -> dict[str, str]:
        """Return the environment of a service. Consul's own command and libraries read the first three."""
        return {
            "CONSUL_HTTP_ADDR": f"https://{self.name}:{API_PORT}",
            "CONSUL_CACERT": f"/run/secrets/{AUTHORITIES}",
            "CONSUL_HTTP_TOKEN_FILE": f"/run/secrets/{TOKEN}",
            PREFIX_VARIABLE: key_prefix(stack),
            "CONSUL_SERVERS": " ".join(f"{host}={address}" for host, address in self.servers.items()),
        }


def check_access(cluster: str, stack: str, access: ConsulAccess, normal: Mapping[str, Any], problems: Problems) -> None:
    """Add a problem for an unknown service, and for a secret that has one of our names."""
    place, services = ("clusters", cluster, "stacks", stack, "consul"), normal.get("services") or {}
    for name in access.services or ():
        if name not in services:
            problems.add(place, "names no service of the stack", f"true, or some of {', '.join(services)}", value=name)
    for name in sorted(access.secrets.keys() & (normal.get("secrets") or {}).keys()):
        problems.add(place, f"adds the secret {name}, which the files have too", "another name in the files")


def unset_variables(stack: str, name: str, service: Mapping[str, Any], access: ConsulAccess | None) -> list[str]:
    """Return the variables that a service lists without a value, and that it does not get with Consul either."""
    # `lacks_access` decides about the prefix.
    filled_in = access.variables(stack) if access and access.covers(name) else (PREFIX_VARIABLE,)
    return [key for key, value in (service.get("environment") or {}).items() if value is None and key not in filled_in]


def lacks_access(service: str, settings: Mapping[str, Any], access: ConsulAccess | None) -> bool:
    """Return True if a service asks for the prefix of its keys, and does not get Consul."""
    asks = (settings.get("environment") or {}).get(PREFIX_VARIABLE, "") is None
    return asks and not (access and access.covers(service))


def with_consul(stack: str, access: ConsulAccess, normal: Mapping[str, Any]) -> dict[str, Any]:
    """Return the normal form of a stack whose services reach Consul. Their own variables win if they have a value."""

    def connected(service: Mapping[str, Any]) -> dict[str, Any]:
        names = (f"{access.name}:{address}" for address in access.servers.values())
        own = service.get("environment") or {}
        added = {name: value for name, value in access.variables(stack).items() if own.get(name) is None}
        return {
            **service,
            "environment": {**own, **added},
            "extra_hosts": [*(service.get("extra_hosts") or ()), *names],
            "secrets": [*(service.get("secrets") or ()), *({"source": name} for name in access.secrets)],
        }

    services = {
        name: connected(service) if access.covers(name) else service
        for name, service in (normal.get("services") or {}).items()
    }
    secrets = {name: {"name": name, "external": True} for name in access.secrets}
    return {**normal, "services": services, "secrets": {**(normal.get("secrets") or {}), **secrets}}


def untrusted_rotations(
    cluster: str, last: Mapping[str, Mapping[str, Any]], now: Mapping[str, Mapping[str, Any]]
) -> Iterator[str]:
    """Yield a refusal for each stack whose running services would not trust Consul's new CA.

    Hosts get a new CA before stacks are released, and their services must work again in between.

    :param last, now: the plans of the stacks.
    """
    for stack in sorted(last.keys() & now.keys()):
        trusted, wanted = last[stack].get(CONSUL), now[stack].get(CONSUL)
        if trusted and wanted and wanted[0] not in trusted:
            number, seed = split_number(trusted[0])
            yield (
                f"the services of stack {stack} do not trust the CA {describe_number(wanted[0])} yet, so they would "
                f"lose Consul during its rotation\n  next: set `clusters.{cluster}.identity.ca: {number}` and "
                f"`seed_number: {seed}` in the stack file, and run `pulumi up` with the new seed stored. Then increase "
                "one of them by one in each update"
            )
