"""Connection of the provider classes to the engine: cancellation, progress, warnings and the current resource."""

import sys
import threading
from collections.abc import Callable
from contextlib import AbstractContextManager
from contextvars import ContextVar

from metalswarm.logs.debug_log import hide_arguments
from metalswarm.masking import keep_secret_settings, masked
from metalswarm.runtime.command.selected import for_stack
from metalswarm.settings.secrets.secrecy import Secrecy

Teller = Callable[[str | None, str], bool]


class Session:
    """The connection. Under Pulumi's standard server, nothing is ever cancelled, and progress goes to stderr.

    :ivar secrecy: the secrets among the settings of this run and of the last update. No message shows them.
    """

    def __init__(self) -> None:
        self.secrecy = Secrecy()
        self._cancelled = threading.Event()
        self._orphaned = threading.Event()
        self._stopped = threading.Event()
        self._urn: ContextVar[str | None] = ContextVar("urn", default=None)
        self._cleanups: list[Callable[[], None]] = []
        self._first_cleanups: list[Callable[[], None]] = []
        self._lock = threading.Lock()
        self._teller: Teller | None = None
        self._warner: Teller | None = None

    def cancel_event(self) -> threading.Event:
        """Return the event that is set when the engine cancels or the server ends."""
        return self._cancelled

    def is_orphaned(self) -> bool:
        """Return True if the server ends because its engine died, not because a user stopped it."""
        return self._orphaned.is_set()

    def is_stopped(self) -> bool:
        """Return True if the engine or a user has asked the server to end, or to cancel."""
        return self._stopped.is_set()

    def current_urn(self) -> str | None:
        """Return the URN of the resource in this thread's request, or None outside a request."""
        return self._urn.get()

    def is_ours(self) -> bool:
        """Return True in Metalswarm's provider server. The standard server runs only 4 operations at a time."""
        return self._teller is not None

    def keep_secret(self, secrecy: Secrecy) -> None:
        """Add to the secrets."""
        with self._lock:
            self.secrecy |= secrecy
        keep_secret_settings(secrecy.texts)
        if secrecy:
            hide_arguments()

    def progress(self, line: str) -> None:
        """Show one line on the current resource while the operation runs; without an engine, write it to stderr."""
        line = masked(line)
        if self._teller is None or not self._teller(self._urn.get(), line):
            sys.stderr.write(line + "\n")

    def warn(self, line: str) -> None:
        """Attach a warning to the current resource; without an engine, write it to stderr."""
        line = masked(line)
        if urn := self._urn.get():
            line = for_stack(line, urn.split(":")[2])
        if self._warner is None or not self._warner(self._urn.get(), line):
            sys.stderr.write(line + "\n")

    def at_exit(self, callback: Callable[[], None], *, first: bool = False) -> None:
        """Register a callback for the server's end. It must return within 1 s. The last one registered runs first.

        :param first: run before those that close connections, because hosts may answer late.
        """
        with self._lock:
            (self._first_cleanups if first else self._cleanups).append(callback)

    def serve_with(self, teller: Teller, warner: Teller) -> None:
        """Connect progress and warnings to the engine. For the server only."""
        self._teller, self._warner = teller, warner

    def note_orphaned(self) -> None:
        """Note that the engine has died. For the server only."""
        self._orphaned.set()

    def note_stopped(self) -> None:
        """Note that the engine or a user ends this run. For the server only."""
        self._stopped.set()

    def resource(self, urn: str | None) -> AbstractContextManager[object]:
        """Set the current resource until the `with` block ends. For the server only."""
        return self._urn.set(urn or None)

    def take_cleanups(self) -> list[Callable[[], None]]:
        """Return the callbacks of :func:`at_exit` once, the latest first. For the server only."""
        with self._lock:
            taken = [*reversed(self._first_cleanups), *reversed(self._cleanups)]
            self._first_cleanups.clear()
            self._cleanups.clear()
        return taken
