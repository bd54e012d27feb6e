"""Debug log of the round trips to each host, which `make bench-ansible` counts."""

import logging

LOGIN = 6
"""Round trips of a login: TCP, versions, key exchange, service, and two for the key."""

_log = logging.getLogger("metal.ssh.trace")


def note_round_trips(host: str, count: int, what: str) -> None:
    """Log that a caller waits for the host. `what` must hold no secret."""
    _log.debug("%s\t%d\t%.200r", host, count, what)
