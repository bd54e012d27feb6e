"""The ports that services publish, and the clients that the firewalls admit to them. No I/O."""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import groupby

from metalswarm.cluster.preview import names_in_short
from metalswarm.compose.previews.changes import Plans
from metalswarm.compose.syntax.constraints import facts_of
from metalswarm.features.firewall.spec import NAME, FirewallSpec
from metalswarm.model.constraints import read_constraint
from metalswarm.settings.codec import decode
from metalswarm.settings.spec import Fleet

_PLANNED_PORT = re.compile(r"(?:(?P<number>\d+)|any):(?P<target>\d+)/(?P<protocol>\w+)(?P<host> in host mode)?")


@dataclass(frozen=True)
class Published:
    """A published port.

    :ivar number: 0 if Docker chooses it.
    :ivar target: the container's port.
    :ivar hosts: that may serve it. All hosts serve an ingress port.
    """

    service: str
    number: int
    target: int
    protocol: str
    is_ingress: bool
    hosts: frozenset[str]

    @property
    def port(self) -> str:
        return f"{self.number}/{self.protocol}"


def firewalls_of(fleet: Fleet, cluster: str) -> dict[str, FirewallSpec]:
    """Return the rules of the hosts that have a firewall."""
    hosts = (host for host in fleet.hosts.values() if host.cluster == cluster and NAME in host.features)
    return {host.name: decode(FirewallSpec, host.features[NAME]) for host in hosts}


def name_hosts(hosts: Collection[str]) -> str:
    return names_in_short(sorted(hosts))


def describe_ports(fleet: Fleet, cluster: str, plans: Plans) -> list[str]:
    """Say who reaches each published port of a cluster."""
    firewalls = firewalls_of(fleet, cluster)
    facts = {host.name: facts_of(host) for host in fleet.members(cluster)}
    lines = []
    for stack, plan in sorted(plans.items()):
        if "services" not in plan:
            lines.append(f"the ports of stack {stack} are unknown; install the docker command here to see them")
        for service, settings in sorted(plan.get("services", {}).items()):
            fitting = _fitting(settings.get("deploy.placement.constraints", ()), facts)
            ports = [_read_port(service, text, fitting, frozenset(facts)) for text in settings.get("ports", ())]
            if None in ports:
                lines.append(f"service {service} publishes a port whose number is secret")
            lines += _describe_service([port for port in ports if port and port.hosts], firewalls, len(facts))
    return lines


def _fitting(constraints: Sequence[str], facts: Mapping[str, Mapping[str, str]]) -> frozenset[str]:
    return frozenset(host for host in facts if all(read_constraint(text).fits(facts[host]) for text in constraints))


def _read_port(service: str, text: str, fitting: frozenset[str], members: frozenset[str]) -> Published | None:
    """Return None for the digest that a plan has in place of a secret."""
    parts = _PLANNED_PORT.fullmatch(text)
    if not parts:
        return None
    is_ingress = not parts["host"]
    hosts = members if is_ingress else fitting
    return Published(service, int(parts["number"] or 0), int(parts["target"]), parts["protocol"], is_ingress, hosts)


def _describe_service(ports: Sequence[Published], firewalls: Mapping[str, FirewallSpec], size: int) -> Iterator[str]:
    alike: dict[str, list[Published]] = {}
    for port in ports:
        alike.setdefault(_reach(port, firewalls, size), []).append(port)
    for reach, group in alike.items():
        yield f"service {group[0].service} publishes {', '.join(_ranges(group))} {reach}"


def _reach(port: Published, firewalls: Mapping[str, FirewallSpec], size: int) -> str:
    """:param size: number of hosts in the cluster."""
    by_clients: dict[str, list[str]] = {}
    for host in port.hosts:
        by_clients.setdefault(_clients(firewalls.get(host), port.port), []).append(host)
    parts = (
        f"to {clients} on {'all hosts' if len(hosts) == size else name_hosts(hosts)}"
        for clients, hosts in sorted(by_clients.items())
    )
    # From Docker 29.8, its proxy serves ingress ports on IPv6. A preview does not know the hosts' versions.
    return f"({'IPv4, possibly IPv6' if port.is_ingress else 'IPv4 and IPv6'}) {'; '.join(parts)}"


def _clients(firewall: FirewallSpec | None, port: str) -> str:
    limits = firewall.limits(port) if firewall else []
    if not limits:
        return "everyone"
    others = sorted({", ".join(source for source in sources if source != "members") for sources in limits})
    if "" in others:
        return "members"
    return f"members and {' that are also in '.join(others)}"


def _ranges(ports: Sequence[Published]) -> Iterator[str]:
    yield from (f"a random port for {port.target}/{port.protocol}" for port in ports if not port.number)
    for protocol in sorted({port.protocol for port in ports}):
        numbers = sorted({port.number for port in ports if port.number and port.protocol == protocol})
        for _, run in groupby(enumerate(numbers), key=lambda pair: pair[1] - pair[0]):
            first, *rest = (number for _, number in run)
            yield f"{first}-{rest[-1]}/{protocol}" if rest else f"{first}/{protocol}"
