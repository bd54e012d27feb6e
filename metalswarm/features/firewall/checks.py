"""Entries of `firewall.ports` that miss the port which they seem meant to restrict. No I/O.

Such an entry may be meant for a program of the host, so another entry for the published port ends the refusal.
"""

from collections.abc import Collection, Iterable, Iterator

from metalswarm.compose.checked import CheckedCluster, CheckedService
from metalswarm.features.firewall.published import Published, firewalls_of, name_hosts
from metalswarm.features.firewall.spec import covers
from metalswarm.model.finding import Finding
from metalswarm.settings.spec import Fleet

_Rule = tuple[str, tuple[str, ...]]
"""An entry like `5432/tcp`, and its sources."""


def check_services(checked: CheckedCluster) -> Iterable[Finding]:
    firewalls = firewalls_of(checked.fleet, checked.cluster.id)
    rules = sorted({rule for firewall in firewalls.values() for rule in firewall.ports.items() if "all" not in rule[1]})
    found = [(service, port) for service in checked.services for port in _published(service)] if rules else []
    ports = [port for _, port in found]
    for service, port in found:
        unlisted = [host for host in port.hosts if host not in firewalls or not firewalls[host].entries(port.port)]
        if unlisted and (miss := _find_miss(port, rules, ports)):
            service.refuse_update(("ports",), *_refusal(checked.fleet, port, unlisted, *miss))
    return ()


def _published(service: CheckedService) -> Iterator[Published]:
    for entry in service.ports:
        is_ingress = entry.get("mode") != "host"
        yield Published(
            service=f"{service.stack.name}_{service.name}",
            number=int(entry.get("published") or 0),
            target=int(entry.get("target") or 0),
            protocol=entry.get("protocol") or "tcp",
            is_ingress=is_ingress,
            hosts=frozenset(service.hosts) if is_ingress else service.fitting,
        )


def _find_miss(port: Published, rules: Collection[_Rule], ports: Collection[Published]) -> tuple[_Rule, str] | None:
    """Return the rule that seems meant for an unrestricted port, and why it does not apply."""
    for entry, sources in rules:
        if covers(entry, port.port):
            return (entry, sources), "is only in the firewall of other hosts"
    for entry, sources in rules:
        if any(other.service != port.service and covers(entry, other.port) for other in ports):
            continue
        protocol = entry.partition("/")[2]
        if covers(entry, f"{port.number}/{protocol}"):
            return (entry, sources), "is for another protocol"
        if covers(entry, f"{port.target}/{protocol}"):
            return (entry, sources), "names the container's port instead of the published one"
    return None


def _refusal(fleet: Fleet, port: Published, hosts: Collection[str], rule: _Rule, why: str) -> tuple[str, str]:
    """Return the fault, and what is allowed."""
    entry, sources = rule
    fault = f"to everyone on {name_hosts(hosts)}, because the firewall's rule for {entry} {why}"
    if not port.number:
        return f"opens a random port {fault}", "a fixed port that `firewall.ports` names"
    key, pools = port.port.removesuffix("/tcp"), ", ".join(sorted({fleet.hosts[host].pool for host in hosts}))
    return (
        f"opens {port.port} {fault}",
        f"`{key}: [{', '.join(sources)}]` in the `firewall.ports` that applies to {pools}, or `{key}: all` to keep it "
        "open",
    )
