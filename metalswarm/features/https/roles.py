"""The hosts that keep a cluster's certificates, and the rules that involve other keys."""

from dataclasses import replace

from metalswarm.compose.syntax.names import HTTPS
from metalswarm.features.https.spec import NAME, HttpsRole
from metalswarm.settings.codec import encode
from metalswarm.settings.problems import Problems
from metalswarm.settings.spec import Availability, ClusterSpec, Fleet


def assign_roles(fleet: Fleet, problems: Problems) -> Fleet:
    """Give the feature to the managers of the clusters with `https`."""
    hosts = dict(fleet.hosts)
    for cluster in fleet.clusters.values():
        if (https := cluster.https) is None:
            continue
        _check(fleet, cluster, problems)
        addresses = {name: hosts[name].access.address for name in cluster.managers}
        proxies = tuple(sorted(addresses.values()))
        for name, address in addresses.items():
            role = HttpsRole(cluster.id, https.email, https.server, https.ca or "", address, proxies, fleet.seed_number)
            role = replace(role, dns=https.dns, lego=https.lego)
            hosts[name] = replace(hosts[name], features={**hosts[name].features, NAME: encode(role)})
    problems.raise_if_any()
    return replace(fleet, hosts=hosts)


def _check(fleet: Fleet, cluster: ClusterSpec, problems: Problems) -> None:
    place = ("clusters", cluster.name)
    if HTTPS in cluster.stacks:
        problems.add((*place, "stacks", HTTPS), "is the name of the Docker stack that `https` deploys", "another name")
    if all(fleet.hosts[name].availability is not Availability.ACTIVE for name in cluster.managers):
        what = "runs its proxies on the managers, and none of them takes tasks"
        problems.add((*place, NAME), what, "a manager with `availability: active`")
