"""Report of certificates that expire, and of engines that accept the certificates of hosts. No I/O."""

from __future__ import annotations

from collections.abc import Mapping

from metalswarm.cluster.verdict import Check
from metalswarm.commands.status.findings import HostStatus
from metalswarm.docker.spec import ACCEPTS_HOSTS, REFUSE_HOSTS
from metalswarm.pki.expiry import Expiry
from metalswarm.settings.spec import EngineRule, HostSpec
from metalswarm.settings.validate import natural

__all__ = ["accepting_check", "accepting_hosts", "expired_check", "expiring_hosts"]


def expired_check(expiry: Expiry) -> Check:
    return Check("certificate expired", False, str(expiry), expiry.next_step)


def expiring_hosts(hosts: Mapping[str, HostStatus]) -> dict[tuple[str, str], list[str]]:
    """Return the hosts whose certificates expire soon, sorted, by warning and next step."""
    found: dict[tuple[str, str], list[str]] = {}
    for name in sorted(hosts, key=natural):
        for one in hosts[name].expiries:
            if one.soon:
                found.setdefault((str(one), one.next_step), []).append(name)
    return found


def accepting_check(host: HostSpec, version: str, *, must_refuse: bool) -> Check:
    """Describe such an engine. It is a fault only if the settings ask to close it.

    :param must_refuse: the setting `docker.refuse_host_certificates`.
    """
    state = f"{version}, accepts hosts"
    edits = [f"remove `pools.{host.pool}.engine` from the stack file"] if host.engine is EngineRule.KEEP else []
    edits += [] if must_refuse else [REFUSE_HOSTS]
    return Check(state, bool(edits), ACCEPTS_HOSTS, ", ".join(edits))


def accepting_hosts(hosts: Mapping[str, HostStatus]) -> list[str]:
    """Return the hosts with such an engine that matches the settings, sorted."""
    found = (name for name, host in hosts.items() if host.engine.good and host.engine.detail == ACCEPTS_HOSTS)
    return sorted(found, key=natural)
