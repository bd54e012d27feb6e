"""The firewall as the reason why a host does not answer by SSH."""

import socket
from collections.abc import Collection

from metalswarm.features.firewall.plan import FEATURE
from metalswarm.settings.access import Access
from metalswarm.settings.spec import Fleet
from metalswarm.ssh.pool import Suspicion


def suspect(fleet: Fleet, access: Access, answered: Collection[str]) -> Suspicion | None:
    rules = FEATURE.spec(fleet, access.host) if access.host in fleet.hosts else None
    if rules is None or not access.host_key:  # without a key, no update has reached the host yet
        return None
    if not rules.limits(f"{access.port}/tcp"):
        return None
    passed = (FEATURE.spec(fleet, host) for host in answered if host in fleet.hosts)
    if any(other and other.admins == rules.admins for other in passed):
        return None
    if access.jump:
        source, is_outside = f"the connection comes from the jump host {access.jump.address}", False
    elif address := _local_address(access):
        source, is_outside = f"this workstation has {address}", not rules.admits(address, f"{access.port}/tcp")
    else:
        return None
    return Suspicion(
        f"check `firewall.admins`: it has {', '.join(rules.admins)}, and {source} (behind NAT, the gateway's address "
        "counts). To get back in, add the address there, and run `pulumi up` from an admitted network. Without one, "
        "first run `nft delete table inet metalswarm` on each host's console",
        is_likely=is_outside,
    )


def _local_address(access: Access) -> str:
    """Return the source address of the route to a host, or nothing without a route. No packet is sent."""
    try:
        family, kind, _, _, target = socket.getaddrinfo(access.login_address, access.port, type=socket.SOCK_DGRAM)[0]
        with socket.socket(family, kind) as probe:
            probe.connect(target)
            return str(probe.getsockname()[0])
    except OSError:
        return ""
