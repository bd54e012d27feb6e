"""Keeps the provider server of a stack on fake metal from reaching the addresses of its made-up hosts.

Python imports this module at its start, so it also stops a client that runs before `wiring.py` has replaced it.
"""

import socket
import sys
from types import SimpleNamespace


def _refuse_other_machines(event, arguments):
    if event in ("socket.connect", "socket.sendto") and arguments[0].family in (socket.AF_INET, socket.AF_INET6):
        host = arguments[1][0]
        if not (host.startswith("127.") or host in ("::1", "localhost")):
            # Not an OSError, which the product would report as a host that does not answer.
            raise RuntimeError(f"a real client has dialled {host}; replace it in tests/engine/fakemetal/wiring.py")


if "metalswarm.providers.server" in sys.orig_argv:
    sys.addaudithook(_refuse_other_machines)
    # The first plan asks before any provider has imported the wiring. The swarms of this metal have no labels.
    sys.modules["metalswarm.swarm.used_consents"] = SimpleNamespace(
        read_used_consents=lambda ctx: {}, store_used_consents=lambda ctx, used: None
    )
