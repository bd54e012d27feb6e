"""Hosts that nobody has asked for their volumes since the swarm was restored from a backup.

The restored swarm does not know where services have run after the backup, so any of these hosts may have newer data.
"""

from collections.abc import Iterable

from metalswarm.compose.services.volumes import Consumer
from metalswarm.settings.sections.limits import Limits
from metalswarm.settings.spec import Fleet
from metalswarm.volumes.decisions.doubts import Doubt, give_up, is_abandoned
from metalswarm.volumes.inspecting.review import Review
from metalswarm.volumes.records.observe import SwarmVolumes


def possible_members(fleet: Fleet, cluster: str) -> set[str]:
    """Return the hosts that may have run tasks of a cluster. During a restore, most of them are in no pool."""
    elsewhere = {name for name, host in fleet.hosts.items() if host.cluster not in (None, cluster)}
    inventory = (*fleet.hosts.values(), *fleet.unmanaged.values())
    return {host.name for host in inventory if not host.blank} - elsewhere


def accounted_for(now: Review) -> set[str]:
    """Return the hosts that have answered, and have no data that the swarm lacks a binding for."""
    bindings = now.seen.bindings.keys()
    return {
        host
        for host in now.census.stocks
        if not now.doubts_about(host) and now.census.marked_on(host).keys() <= bindings
    }


def unseen_copies(host: str, seen: SwarmVolumes, wanted: Iterable[Consumer], limits: Limits) -> list[Doubt]:
    """Return a doubt for each volume that an unasked host may have. The host is silent, and leaves or is erased.

    :param wanted: services of the Compose files.
    """
    if host not in seen.unasked:
        return []
    services = [service for service in (*seen.managed(), *wanted) if service.is_bindable]
    volumes = {*seen.bindings, *(volume for service in services for volume in service.written)}
    # Other guards protect the volumes that are bound to this host.
    volumes -= {volume for volume, binding in seen.bindings.items() if host in (binding.host, *binding.abandoned)}
    why = f"may have newer data on {host}, which has not been checked since the swarm was restored"
    cure = f"bring {host} back for one update, in the inventory and in service"
    return [
        Doubt(why, cure, (host,), (give_up([host], [volume]),), what=f"volume {volume}")
        for volume in sorted(volumes)
        if not is_abandoned(limits.abandon, host, [volume])
    ]
