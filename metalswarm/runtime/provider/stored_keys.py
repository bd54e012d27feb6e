"""SSH host keys of earlier runs, for hosts that are contacted before their own resources have passed a key on."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from functools import cached_property

from metalswarm.errors import SettingsError
from metalswarm.runtime.command import saved_state
from metalswarm.stored.host_records import HostRecords


@dataclass
class StoredKeys:
    """The keys in a stack's state and data directory. The state is exported only when a key is needed.

    :ivar members: hosts that are in a pool.
    :ivar has_begun_hosts: returns True once the run has reached the resources of hosts.
    """

    owner: str
    records: HostRecords
    members: Collection[str]
    has_begun_hosts: Callable[[], bool]
    warn_once: Callable[[str], None]

    def expected(self, host: str) -> str | None:
        """Return the key that a host must show; None for a first contact, and while the host is being installed.

        :raises HostError: only the host's record could tell, and it cannot be read.
        """
        saved, problem = self._saved
        # An update sets up a host that the state lacks as a new one, so its record may describe a former system.
        if host not in saved and (host not in self.members or self.has_begun_hosts()):
            return None
        if problem:
            self.warn_once(f"the first checks verify only the SSH host keys in the data directory: {problem}")
        key: str | None = self.records.host_keys([host], saved).get(host)
        return key

    def knows(self, host: str) -> bool:
        """Return True if an update has set the host up, or has begun to install it."""
        return host in self._saved[0] or self.records.knows(host)

    def in_state(self, host: str) -> str | None:
        """Return the key of the last system that an update has set up, even if its reinstall has begun since.

        :raises SettingsError: the state cannot be read.
        """
        return self._read_state().get(host)

    @cached_property
    def _saved(self) -> tuple[Mapping[str, str], str]:
        """The keys in the state, and the reason if it cannot be read."""
        try:
            return self._read_state(), ""
        except SettingsError as error:
            return {}, error.problems[0]

    def _read_state(self) -> Mapping[str, str]:
        return saved_state.load_state(self.owner).host_keys
