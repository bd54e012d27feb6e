"""Placement of a Compose project, whose author has assumed one host.

Swarm cannot place one service beside another. So all services of a group follow one bound volume.
"""

from collections import Counter
from collections.abc import Sequence
from itertools import permutations

from metalswarm.compose.meaning import Implied
from metalswarm.compose.services.replicas import has_undecided_data
from metalswarm.compose.services.volumes import ONE_HOST
from metalswarm.compose.translating.sharing import find_sharing, watches_containers
from metalswarm.compose.translating.translated import Service, Translated
from metalswarm.model.constraints import read_constraint
from metalswarm.model.labels import PINNED, STAYS_WITH

_ANCHOR = "/.metalswarm-anchor"


def place_services(result: Translated, services: Sequence[Service], *, one_host: bool) -> None:
    """Keep services with the directories of their host, and with the services that they share something with."""
    for service in services:
        if not service.consumer.obstacle:
            _pin(service)
    undecided = [service for service in services if not service.is_per_node and STAYS_WITH not in service.labels]
    # One host would make these replicas write the same files. They are refused later.
    undecided = [service for service in undecided if not has_undecided_data(service.consumer, service.labels)]
    if one_host:
        if not _are_together(undecided):
            _keep_together(undecided)
        return
    groups = find_sharing([service for service in undecided if not _is_spread(service)])
    for group in groups:
        members = [service for service in services if service.name in group.services]
        _place_group(result, members, ", ".join(group.things))
    for watcher in filter(watches_containers, undecided):
        if not any(watcher.name in group.services for group in groups):
            watcher.note(
                f"{watcher.name} sees only the containers of its own host. If it needs this stack's containers, set "
                "`one_host: true` in the stack"
            )


def _place_group(result: Translated, members: Sequence[Service], shared: str) -> None:
    if _are_together(members):
        return
    who = _describe(members)
    if _are_placed_apart(members):
        what = f"keeps {who} on different hosts, where they cannot share {shared}"
        allowed = f'constraints that one host meets, or `{STAYS_WITH}: ""` in their `deploy.labels` for separate data'
        next(one for one in members if one.consumer.constraints).refuse("deploy.placement", what, allowed)
    else:
        _keep_together(members)
        if any(service.replicas > 1 for service in members):
            result.notes.append(
                f"{who} run on one host, because they share {shared}. To spread a service, add "
                f'`{STAYS_WITH}: ""` to its `deploy.labels`'
            )


def _describe(members: Sequence[Service]) -> str:
    *others, last = (f"the replicas of {member.name}" if member.replicas > 1 else member.name for member in members)
    return f"{', '.join(others)} and {last}" if others else last


def _pin(service: Service) -> None:
    """Keep a service with data in a path of its host on that host, unless the file says otherwise."""
    paths = service.consumer.other_data
    if not paths or PINNED in service.labels:
        return
    # Also with a constraint for one host: only a pin keeps an installation from erasing the data, and has a backup.
    service.at("deploy", "labels")[PINNED] = "true"
    if _named_host(service):
        return
    service.note(
        f"{service.name} stays on its first host, which must have the directory of its {' and '.join(paths)}. "
        f'If all hosts share it, add `{PINNED}: "false"` to its `deploy.labels`'
    )


def _named_host(service: Service) -> str:
    """Return the value of a constraint that only one host meets; empty without one."""
    return next((read_constraint(text).value for text in service.consumer.constraints if ONE_HOST.match(text)), "")


def _is_spread(service: Service) -> bool:
    """Return True if the file asks for replicas on several hosts."""
    placement = service.settings.get("deploy", {}).get("placement", {})
    wishes = (placement.get("max_replicas_per_node"), placement.get("preferences"), service.consumer.ports)
    return service.replicas > 1 and any(wishes)


def _are_together(members: Sequence[Service]) -> bool:
    """Return True if the services get one host without further help."""
    hosts = {_named_host(service) for service in members}
    if len(hosts) == 1 and "" not in hosts:
        return True
    if any(service.replicas > 1 for service in members):
        return False
    volume = _leading_volume(members)
    return len(members) < 2 or all(volume in service.consumer.volumes for service in members)


def _are_placed_apart(members: Sequence[Service]) -> bool:
    constraints = {read_constraint(text) for service in members for text in service.consumer.constraints}
    return any(
        first.key == second.key and first.sign == "==" and not second.accepts(first.value)
        for first, second in permutations(constraints, 2)
    )


def _keep_together(members: Sequence[Service]) -> None:
    for service in members:
        _pin(service)
    volume = _leading_volume(members) or _add_anchor(members)
    for service in members:
        if service.replicas > 1 or volume not in service.consumer.volumes:
            service.at("deploy", "labels")[STAYS_WITH] = volume
            service.stack.implied.append(Implied(service.name, "host", volume))


def _leading_volume(members: Sequence[Service]) -> str:
    """Return the volume or pin that most of the services have, of those that get a binding; empty without one."""
    users = Counter(volume for service in members for volume in service.consumer.volumes)
    written = {volume for service in members for volume in {*service.consumer.written} - service.stack.external_volumes}
    return max(sorted(written), key=lambda volume: users[volume], default="")


def _add_anchor(members: Sequence[Service]) -> str:
    """Give a group without data an empty volume to follow, and return its name in Docker."""
    # The writer of a volume is updated stop-first, which clients notice least in a service without ports.
    holder = min(members, key=lambda service: (bool(service.settings.get("ports")), service.name))
    holder.add("volumes", {"type": "volume", "source": holder.new_volume("anchor"), "target": _ANCHOR})
    return holder.mounts[-1].source
