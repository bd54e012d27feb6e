"""Hosts that leave a swarm in this run."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field


@dataclass
class Departures:
    """Hosts that leave a swarm in this run.

    All resources of a stack run as threads of one process, so the list is complete.
    """

    _lock: threading.Lock = field(default_factory=threading.Lock)
    _left: set[tuple[str, str]] = field(default_factory=set)
    _turns: dict[str, threading.Lock] = field(default_factory=dict)
    _without_services: set[str] = field(default_factory=set)

    @contextmanager
    def services(self, cluster: str) -> Iterator[bool]:
        """Let one host end the services of a deleted cluster, while the others wait. Yield False to the others."""
        with self.lock(f"services of {cluster}"):
            first = cluster not in self._without_services
            # Also after a failure: each host would wait for the same dead managers.
            self._without_services.add(cluster)
            yield first

    def note_left(self, host: str, cluster: str) -> None:
        """Record that the host has left the cluster's swarm and that the managers no longer list it."""
        with self._lock:
            self._left.add((host, cluster))

    def note_joining(self, host: str, cluster: str) -> None:
        """Record that the host may be in the cluster's swarm from now on."""
        with self._lock:
            self._left.discard((host, cluster))

    def has_left(self, host: str, cluster: str) -> bool:
        with self._lock:
            return (host, cluster) in self._left

    def lock(self, host: str) -> threading.Lock:
        """Return the lock for removing the host from its swarm. Its other resources wait here, then find it removed."""
        with self._lock:
            return self._turns.setdefault(host, threading.Lock())
