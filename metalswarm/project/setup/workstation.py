"""The address of this workstation as the hosts see it, which differs from its own behind NAT."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from metalswarm.project.setup.ssh import Key
from metalswarm.settings.access import Access
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.ssh.pool import SshPool
from metalswarm.ssh.server_end import client_address
from metalswarm.wait import Run

__all__ = ["seen_address"]

_SECONDS = 15


def seen_address(hosts: Sequence[Access], key: Key) -> str:
    """Return the address that most hosts see. One behind NAT may see the address of its own gateway."""
    with SshPool(Credentials.from_config({"metalswarm:ssh-default": key.text})) as pool:
        seen = [client_address(pool.connect(access, deadline=Run().deadline(_SECONDS))) for access in hosts]
    return Counter(seen).most_common(1)[0][0]
