"""Cluster ports that listen on a public address."""

from collections.abc import Sequence
from ipaddress import ip_address

from metalswarm.consul.spec import HTTPS_PORT
from metalswarm.host.firewall import Filter, needed_ports, observe_filter
from metalswarm.model.finding import UPDATE, Cure, Edit, Finding
from metalswarm.settings.spec import Fleet
from metalswarm.ssh.session import Ssh


def find_exposed(fleet: Fleet, ssh: Ssh) -> Finding | None:
    host = fleet.hosts.get(ssh.access.host)
    if host is None or host.cluster is None or host.access.outer:  # a private network closes the cluster's ports
        return None
    if host.features["closed_ports"]["enabled"]:
        return None
    return judge_exposure(host.name, observe_filter(ssh), (*needed_ports(fleet, host), f"{HTTPS_PORT}/tcp"))


def judge_exposure(host: str, seen: Filter, ports: Sequence[str]) -> Finding | None:
    """Name the ports on public addresses. The rules of another firewall are not understood, so they do not count."""
    found = [
        (port, address)
        for port in ports
        for address in seen.addresses
        for bound in ("*", "::" if ":" in address else "0.0.0.0", address)  # noqa: S104
        if (port, bound) in seen.sockets and ip_address(address).is_global
    ]
    if seen.managed or not found:
        return None
    exposed, addresses = (", ".join(dict.fromkeys(column)) for column in zip(*found, strict=True))
    cure = Cure(
        t"{Edit('closed_ports.enabled', None)}, and run {UPDATE}",
        remark=". If another firewall limits these ports to the cluster's hosts, pass `--ignore ports-public`",
    )
    text = f"cluster ports listen on a public address: {exposed} on {addresses}"
    return Finding.warning("ports-public", f"host {host}", text, cure)
