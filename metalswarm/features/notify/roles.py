"""The hosts that post messages: all members, each of which knows its own certificates, and the keepers of backups."""

from dataclasses import replace

from metalswarm.features.notify.spec import NAME, NotifySpec
from metalswarm.settings.codec import decode, encode
from metalswarm.settings.problems import Problems
from metalswarm.settings.spec import Fleet


def assign_roles(fleet: Fleet, problems: Problems) -> Fleet:
    """Replace the value that each member has from its cluster. Hosts with nothing to report do not get the URL."""
    specs: dict[str, NotifySpec] = {}
    for cluster in fleet.clusters.values():
        if given := fleet.hosts[cluster.managers[0]].features.get(NAME):
            spec = replace(decode(NotifySpec, given), cluster=cluster.name)
            for name in (*cluster.hosts, *(cluster.backup.volumes.keepers if cluster.backup.volumes else ())):
                specs.setdefault(name, replace(spec, heartbeat=""))
            specs |= dict.fromkeys(cluster.managers, replace(spec, manager=True))
    if not specs:
        return fleet
    hosts = {}
    for name, host in fleet.hosts.items():
        features = {key: value for key, value in host.features.items() if key != NAME}
        if name in specs:
            features[NAME] = encode(specs[name])
        hosts[name] = replace(host, features=features)
    return replace(fleet, hosts=hosts)
