"""Report of certificates that expire, and of engines that accept the certificates of hosts. No I/O."""

from __future__ import annotations

from collections.abc import Mapping

from metalswarm.cluster.verdict import Check
from metalswarm.commands.status.findings import HostStatus
from metalswarm.docker.spec import ACCEPTS_HOSTS
from metalswarm.pki.expiry import Expiry
from metalswarm.settings.spec import EngineRule, HostSpec
from metalswarm.settings.validate import natural

__all__ = ["accepting_check", "expired_check", "expiring_hosts"]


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


def accepting_check(host: HostSpec, version: str) -> Check:
    """Describe such an engine. An update restarts it, unless it is kept."""
    edit = f"remove `pools.{host.pool}.engine` from the stack file" if host.engine is EngineRule.KEEP else ""
    return Check(f"{version}, accepts hosts", False, ACCEPTS_HOSTS, edit)
