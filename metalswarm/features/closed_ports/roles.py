"""Every member of a cluster gets the feature, with the ports that follow from the configuration."""

from dataclasses import replace

from metalswarm.features.closed_ports.config import ClosedPortsModel
from metalswarm.features.closed_ports.spec import NAME, ClosedPorts
from metalswarm.features.firewall.spec import api_ports, cluster_ports
from metalswarm.settings.codec import encode
from metalswarm.settings.models.feature_ports import VRRP, FeaturePort, feature_ports
from metalswarm.settings.problems import Problems
from metalswarm.settings.spec import ClusterSpec, Fleet, HostSpec


def assign_roles(fleet: Fleet, problems: Problems) -> Fleet:
    """Replace the value of the key `closed_ports` by the spec of each member."""
    hosts = {
        name: replace(host, features={key: value for key, value in host.features.items() if key != NAME})
        for name, host in fleet.hosts.items()
        if NAME in host.features
    }
    for cluster in fleet.clusters.values():
        members = list(fleet.members(cluster.id))
        needs = {host.name: _needs_within(fleet, cluster, host.name) for host in members}
        shut = {need.port for found in needs.values() for need in found if not need.for_containers}
        given = ClosedPortsModel.model_validate(members[0].features.get(NAME, {}))
        for host in members:
            spec = _spec(cluster, host, given, {need.port for need in needs[host.name]}, shut)
            hosts[host.name] = replace(host, features={**host.features, NAME: encode(spec)})
    return replace(fleet, hosts={**fleet.hosts, **hosts})


def _needs_within(fleet: Fleet, cluster: ClusterSpec, host: str) -> list[FeaturePort]:
    """Return the ports of a host's features, except those for the hosts of another cluster."""
    needs = (need for need in feature_ports(fleet, host) if need.port != VRRP)
    return [need for need in needs if all(fleet.hosts[name].cluster == cluster.id for name in need.clients)]


def _spec(cluster: ClusterSpec, host: HostSpec, given: ClosedPortsModel, own: set[str], shut: set[str]) -> ClosedPorts:
    """:param own, shut: the ports of features on this host, and those on any member that containers do not need."""
    if not given.enabled:
        return ClosedPorts(False)
    ssh = {"22/tcp", f"{host.access.port}/tcp"}
    ports = {*cluster_ports(cluster.swarm.data_path_port)} - ssh
    apis = {f"{port}/tcp" for port in api_ports(cluster)} - ssh
    allowed = {f"{port}/{protocol}" for port in given.containers for protocol in ("tcp", "udp")}
    configured = [link.name for link in host.network.further] if host.network else []
    return ClosedPorts(
        enabled=True,
        ports=tuple(sorted(ports | (own - ssh))),
        apis=tuple(sorted(apis)),
        shut=tuple(sorted((ports | apis | shut) - ssh - allowed)),
        containers=tuple(map(str, given.containers)),
        admins=tuple(given.admins),
        members=tuple(given.members),
        interface="" if cluster.swarm.interface in configured else cluster.swarm.interface or "",
        has_firewall="firewall" in host.features,
    )
