"""API clients that stay connected for a moment after their use, so that the next request takes one round trip."""

import bisect
import threading
import time
from collections import Counter
from collections.abc import Callable, Hashable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass
from typing import Protocol, cast

from metalswarm.ssh.connection import TUNNEL_SESSIONS

# Seconds after a client's last answer. Later, a new client shows whether the SSH connection is lost, while that can
# still be replaced before a request.
_IDLE_SECONDS = 1.0


class Reusable(Protocol):
    """Client that can be kept."""

    @property
    def answered(self) -> float | None:
        """Monotonic time of its last answer; None if it must not be used again."""


@dataclass(eq=False)
class _Client:
    key: Hashable
    value: Reusable
    stack: ExitStack
    expires: float = 0.0


class IdleClients:
    """Clients of one SSH pool that nobody uses at the moment. Threads may share it."""

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._idle: list[_Client] = []
        self._open: Counter[Hashable] = Counter()
        self._closer: threading.Thread | None = None
        self._is_closed = False

    @contextmanager
    def borrow[T: Reusable](self, key: Hashable, connect: Callable[[], AbstractContextManager[T]]) -> Iterator[T]:
        """Yield an idle client with this key, or else a new one. A client whose block raises is not used again."""
        client = self._take(key) or self._connect(key, connect)
        is_kept = False
        try:
            yield cast("T", client.value)
            is_kept = self._keep(client)
        finally:
            if not is_kept:
                self._close(client)

    def close(self) -> None:
        """Close the idle clients, and keep no more."""
        with self._changed:
            self._is_closed = True
            self._changed.notify()
            closer = self._closer
        if closer:
            closer.join()

    def _take(self, key: Hashable) -> _Client | None:
        with self._changed:
            now = time.monotonic()
            client = next((one for one in reversed(self._idle) if one.key == key and now < one.expires), None)
            if client:
                self._idle.remove(client)
            return client

    def _connect(self, key: Hashable, connect: Callable[[], AbstractContextManager[Reusable]]) -> _Client:
        stack = ExitStack()
        client = _Client(key, stack.enter_context(connect()), stack)
        with self._changed:
            self._open[key] += 1
        return client

    def _keep(self, client: _Client) -> bool:
        answered = client.value.answered
        with self._changed:
            # With more clients, one of them may be waiting for this client's SSH session.
            if answered is None or self._is_closed or self._open[client.key] > TUNNEL_SESSIONS:
                return False
            client.expires = answered + _IDLE_SECONDS
            bisect.insort(self._idle, client, key=lambda one: one.expires)
            self._changed.notify()
            if self._closer is None:
                self._closer = threading.Thread(target=self._close_expired, name="metalswarm-idle", daemon=True)
                self._closer.start()
            return True

    def _close(self, client: _Client) -> None:
        with self._changed:
            self._open[client.key] -= 1
            if not self._open[client.key]:
                del self._open[client.key]
        client.stack.close()

    def _close_expired(self) -> None:
        while client := self._next_expired():
            self._close(client)

    def _next_expired(self) -> _Client | None:
        """Wait until the oldest idle client expires. None if there are no more."""
        with self._changed:
            while self._idle:
                left = self._idle[0].expires - time.monotonic()
                if left <= 0 or self._is_closed:
                    return self._idle.pop(0)
                self._changed.wait(left)
            self._closer = None
            return None
