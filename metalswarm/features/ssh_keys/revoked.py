"""The revocations that a stack remembers for the hosts that have missed them. No I/O."""

from collections.abc import Callable, Iterator
from dataclasses import replace

from metalswarm.cluster.fleet_plan import FleetPlan
from metalswarm.cluster.preview import names_in_short
from metalswarm.features.ssh_keys.plan import FEATURE, by_id, digest
from metalswarm.settings.spec import Fleet, PowerState


def with_revocations(old: FleetPlan, new: FleetPlan) -> FleetPlan:
    """Add the keys that were ever taken from a host's list, and that are in no list now."""
    listed = {key for host in new.fleet.hosts for key in _listed(new.fleet, host)}
    dropped = {**old.revoked_keys, **_dropped(old.fleet, new.fleet)}
    return replace(new, revoked_keys={key: name for key, name in dropped.items() if key not in listed})


def describe_skipped(old: FleetPlan, new: FleetPlan) -> Iterator[str]:
    """Name the hosts on which this update does not revoke or authorize the keys that it changes."""
    before, after = old.fleet, new.fleet

    def why_unchanged(host: str) -> str:
        if reason := _why_not_contacted(after, host):
            return reason
        if not _listed(after, host):
            return "without `ssh_keys`"
        return "until `pulumi up --refresh`" if _listed(before, host) == _listed(after, host) else ""

    def why_outdated(host: str) -> str:
        is_concerned = host not in after.hosts or _listed(before, host) != _listed(after, host)
        return _why_not_contacted(after, host) if is_concerned else ""

    revoked = sorted(name for key, name in new.revoked_keys.items() if key not in old.revoked_keys)
    is_edited = any(_listed(before, host) != _listed(after, host) for host in _managed(before, after))
    if revoked and (skipped := _by_reason(after, why_unchanged)):
        yield f"SSH keys: {', '.join(revoked)} may stay valid on {skipped}"
    elif is_edited and (skipped := _by_reason(after, why_outdated)):
        yield f"SSH keys: not changed on {skipped}"


def _listed(fleet: Fleet, host: str) -> dict[str, str]:
    """Return the names of a host's keys, by digest."""
    keys = FEATURE.spec(fleet, host) if host in fleet.hosts else None
    return {digest(id_): name for id_, name in by_id(keys).items()}


def _managed(old: Fleet, new: Fleet) -> list[str]:
    """Return the hosts that stay in the stack, and have a list afterwards."""
    return [host for host in new.hosts if host in old.hosts and _listed(new, host)]


def _dropped(old: Fleet, new: Fleet) -> dict[str, str]:
    dropped: dict[str, str] = {}
    for host in _managed(old, new):
        kept = _listed(new, host)
        dropped |= {key: name for key, name in _listed(old, host).items() if key not in kept}
    return dropped


def _why_not_contacted(fleet: Fleet, name: str) -> str:
    host = fleet.hosts.get(name)
    if host is None:
        return "in no pool"
    if host.hold or host.lost:
        return "on hold or lost"
    return "" if host.power is PowerState.ON else "powered off"


def _by_reason(fleet: Fleet, why: Callable[[str], str]) -> str:
    hosts: dict[str, list[str]] = {}
    for host in sorted({*fleet.hosts, *fleet.unmanaged}):
        if reason := why(host):
            hosts.setdefault(reason, []).append(host)
    return "; ".join(f"{names_in_short(names)} ({reason})" for reason, names in hosts.items())
