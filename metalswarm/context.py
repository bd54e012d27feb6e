"""Context of every operation: settings, secrets, connections, cancellation and progress."""

import threading
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol, runtime_checkable

from metalswarm.advice import unreachable_leaver
from metalswarm.cluster.rollout_state.departures import Departures
from metalswarm.cluster.rollout_state.registrations import RegistrationsFile
from metalswarm.cluster.rollout_state.slots import RolloutSlots
from metalswarm.errors import SILENT, HostError, HostFault, MetalError
from metalswarm.settings.access import Access
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.spec import Fleet
from metalswarm.wait import Run

if TYPE_CHECKING:
    from metalswarm.bmc.password_journal import Records
    from metalswarm.bmc.pool import BmcPool
    from metalswarm.ssh.pool import SshPool, Suspicion


@runtime_checkable
class Closable(Protocol):
    def close(self) -> None: ...


@dataclass(frozen=True)
class FencedHost:
    """Result of fencing in this run: the host no longer answers under its identity.

    :ivar how: a clause that follows the host's name in messages.
    :ivar proven: its BMC reports power off, or the user marked it as lost.
    :ivar other_system: another system has its address (other host key) or takes its name (new settings).
    """

    how: str
    proven: bool
    other_system: bool = False

    def check_left(self, host: str) -> None:
        """Allow leaving files on the machine, because its system is off or was replaced.

        :raises HostError: the host may still run.
        """
        if not (self.proven or self.other_system):
            raise HostError(
                f"{self.how}; its services may still run, so it is not removed",
                fault=HostFault.UNREACHABLE,
                host=host,
                tried=["SSH, once in this run"],
                next_step=unreachable_leaver(host),
            )


@dataclass
class _About:
    """Fencing result of one host. The lock is held while a thread checks the host."""

    lock: threading.Lock = field(default_factory=threading.Lock)
    death: FencedHost | None = None


class Fencing:
    """Fencing results of one run, shared by all contexts of that run."""

    def __init__(self) -> None:
        self._guard = threading.Lock()
        self._hosts: dict[str, _About] = {}

    @contextmanager
    def about(self, host: str) -> Iterator[_About]:
        """Lock and return the entry of a host. A second thread waits and finds the first one's result."""
        with self._guard:
            found = self._hosts.setdefault(host, _About())
        with found.lock:
            yield found

    def known(self, host: str) -> FencedHost | None:
        """Return an existing result without waiting for a check that is in progress."""
        with self._guard:
            found = self._hosts.get(host)
        return found.death if found is not None else None

    def note(self, host: str, found: FencedHost) -> None:
        """Store a result that was found without fencing."""
        with self.about(host) as known:
            known.death = found

    def forget(self, host: str) -> None:
        """Drop the result, because the host answers again after a reinstallation."""
        with self._guard:
            self._hosts.pop(host, None)


class _Pools:
    """Connections of a context, made at first use. A preview that connects to nothing imports no client library."""

    def __init__(
        self, fleet: Fleet, credentials: Credentials, folder: Path, slots: RolloutSlots, knows: Callable[[str], bool]
    ) -> None:
        self._knows = knows
        self._fleet = fleet
        self._credentials = credentials
        self.folder = folder
        self._guard = threading.Lock()
        self.slots = slots
        self.departures = Departures()
        self._ssh: SshPool | None = None
        self._bmcs: BmcPool | None = None
        self._closed = False
        self._shared: dict[type, object] = {}
        self.fencing = Fencing()

    @property
    def ssh(self) -> SshPool:
        with self._guard:
            self._check_open()
            if self._ssh is None:
                from metalswarm.ssh.pool import SshPool

                self._ssh = SshPool(self._credentials, self._suspect, self._knows)
            return self._ssh

    def _suspect(self, access: Access, answered: Collection[str]) -> Suspicion | None:
        from metalswarm.settings.models.features import feature_modules

        suspicions = (module.suspect(self._fleet, access, answered) for module in feature_modules("silence").values())
        return next(filter(None, suspicions), None)

    @property
    def bmcs(self) -> BmcPool:
        with self._guard:
            self._check_open()
            if self._bmcs is None:
                from metalswarm.bmc.pool import BmcPool

                limits = self._fleet.limits
                self._bmcs = BmcPool(
                    self._credentials,
                    sessions=limits.bmc_sessions,
                    per_subnet=limits.bmc_per_subnet,
                    timeout=self._fleet.deadlines.bmc,
                    records=self.bmc_records,
                    root=self.folder,
                    memory=self._fleet.data(self.folder).records / "protocols",
                    others=[host.bmc for host in self._fleet.hosts.values() if host.bmc and not host.hold],
                    ssh=lambda: self.ssh,
                )
            return self._bmcs

    @property
    def bmc_records(self) -> Records:
        from metalswarm.bmc.password_journal import Records

        return Records(self._fleet.data(self.folder).bmc_passwords)

    def shared[T](self, kind: type[T]) -> T:
        with self._guard:
            self._check_open()
            found = self._shared.get(kind) or self._shared.setdefault(kind, kind())
            assert isinstance(found, kind)
            return found

    def close(self) -> None:
        with self._guard:
            ssh, self._ssh = self._ssh, None
            self._bmcs = None
            self._closed = True
            others = [each for each in (*self._shared.values(), ssh) if isinstance(each, Closable)]
            self._shared.clear()
        for each in others:
            each.close()

    def _check_open(self) -> None:
        if self._closed:
            raise RuntimeError("the context is closed")


@dataclass(frozen=True)
class Context:
    """Settings, secrets and connections for an operation.

    Each process makes one with :meth:`open`. :meth:`with_run` derives one for a single operation.

    :ivar fleet: all settings, resolved.
    :ivar credentials: secrets by profile.
    :ivar run: cancellation and progress of this operation.
    :ivar known_guid: returns the GUID of a host's BMC in the stack's state, or an empty string. Raises
        :class:`SettingsError` if the state cannot be read.
    :ivar before_erase: called with the context, a host, and its access if it may answer, before the host is installed.
        Raises :class:`PlanRefused` if that would destroy data.
    :ivar before_takeover: called with the context, a host's access and the other stack that had the host, before it is
        claimed. Returns True if it still has volumes of that stack. Raises :class:`PlanRefused` if they could be used.
    :ivar after_release: called with the context, the access of a released host, and the owner of its volumes.
    :ivar declared_minimums: called with the context and a cluster. Returns the minimum of healthy replicas that the
        Compose files of this update give each service.
    :ivar saved_host_key: returns a host's SSH key in the stack's state. A host without one was never set up.
    :ivar saved_members: returns the `Member` of each host that is in a cluster in the stack's state; none if
        that cannot be read.
    :ivar expected_host_key: returns the key from earlier runs for a host that this run has not pinned yet.
    :ivar revoked_keys: returns the SSH keys that the stack has revoked, as `FleetPlan` stores them.
    :ivar complete_advice: adds the renewal to advice that asks for a used consent; also in the error of a `with` block.
    """

    fleet: Fleet
    credentials: Credentials
    run: Run
    _pools: _Pools = field(repr=False, compare=False)
    _pins: Mapping[str, str] = field(default_factory=dict, repr=False, compare=False)
    _replaced: Collection[str] = field(default=(), repr=False, compare=False)
    _settled: Collection[str] = field(default=(), repr=False, compare=False)
    known_guid: Callable[[str], str] = field(default=lambda host: "", repr=False, compare=False)
    before_erase: Callable[[Context, str, Access | None], None] = field(
        default=lambda *_: None, repr=False, compare=False
    )
    before_takeover: Callable[[Context, Access, str], bool] = field(default=lambda *_: True, repr=False, compare=False)
    after_release: Callable[[Context, Access, str], None] = field(default=lambda *_: None, repr=False, compare=False)
    declared_minimums: Callable[[Context, str], Mapping[str, int]] = field(
        default=lambda *_: {}, repr=False, compare=False, kw_only=True
    )
    saved_host_key: Callable[[str], str | None] = field(default=lambda host: None, repr=False, compare=False)
    saved_members: Callable[[], Mapping[str, Any]] = field(default=dict, repr=False, compare=False, kw_only=True)
    revoked_keys: Callable[[], Mapping[str, str]] = field(default=dict, repr=False, compare=False)
    expected_host_key: Callable[[str], str | None] = field(default=lambda host: None, repr=False, compare=False)
    complete_advice: Callable[[str], str] = field(default=str, repr=False, compare=False)

    @classmethod
    def open(
        cls,
        fleet: Fleet,
        credentials: Credentials,
        run: Run,
        *,
        pins: Mapping[str, str] | None = None,
        replaced: Collection[str] = (),
        settled: Collection[str] = (),
        folder: Path | None = None,
        known_guid: Callable[[str], str] = lambda host: "",
        slots: RolloutSlots | None = None,
        revoked_keys: Callable[[], Mapping[str, str]] = dict,
        saved_members: Callable[[], Mapping[str, Any]] = dict,
        knows: Callable[[str], bool] = lambda host: False,
        complete_advice: Callable[[str], str] = str,
    ) -> Context:
        """Make a context. Connections are made at first use.

        :param pins: host keys from the first contact, by host name. Keys may be added while the context is open.
        :param replaced: hosts whose name this run gives to another machine. Names may be added.
        :param settled: hosts whose swarm membership matches the state, so this run does not change it. Names may be
            added.
        :param folder: project folder; None for the current one.
        :param slots: those of a run that has begun already.
        :param knows: see :class:`metalswarm.ssh.pool.SshPool`.
        """
        pools = _Pools(fleet, credentials, folder or Path.cwd(), slots or RolloutSlots(), knows)
        if slots:
            slots.follow(RegistrationsFile(pools.folder, fleet.owner))
        pins = {} if pins is None else pins
        return cls(
            fleet,
            credentials,
            run,
            pools,
            pins,
            replaced,
            settled,
            known_guid,
            revoked_keys=revoked_keys,
            saved_members=saved_members,
            complete_advice=complete_advice,
        )

    @property
    def folder(self) -> Path:
        """The project's folder."""
        return self._pools.folder

    @property
    def ssh(self) -> SshPool:
        """SSH connections, shared by all derived contexts."""
        return self._pools.ssh

    @property
    def bmcs(self) -> BmcPool:
        """BMC sessions within the configured limits, shared by all derived contexts."""
        return self._pools.bmcs

    @property
    def bmc_records(self) -> Records:
        """Records of BMC password changes, on this workstation's disk."""
        return self._pools.bmc_records

    @property
    def fencing(self) -> Fencing:
        """Fencing results of this run, shared by all derived contexts."""
        return self._pools.fencing

    @property
    def slots(self) -> RolloutSlots:
        """Rollout slots of this run, shared by all derived contexts."""
        return self._pools.slots

    @property
    def departures(self) -> Departures:
        """Hosts that leave or have left a swarm in this run, shared by all derived contexts."""
        return self._pools.departures

    def shared[T](self, kind: type[T]) -> T:
        """Return the only object of a class in this run. It is made at first use, and closed if it has a `close`."""
        return self._pools.shared(kind)

    def with_run(self, run: Run) -> Context:
        """Derive a context with the same connections and its own cancellation and progress."""
        return replace(self, run=run)

    def access(self, host: str) -> Access:
        """Return the SSH access of any inventory host, with its key from the inventory, this run or an earlier one.

        :raises MetalError: the host is not in the inventory, or its stored key cannot be read.
        """
        facts = self.fleet.facts(host)
        if facts is None:
            raise MetalError(
                "not in the inventory", host=host, next_step=f"add `hosts.{host}` to the inventory, or correct the name"
            )
        if facts.access.host_key:
            return facts.access
        return replace(facts.access, host_key=self._pins.get(host) or self.expected_host_key(host))

    def is_pinned(self, host: str) -> bool:
        """Return True if the inventory or this run has the host's key. An update pins it when it gets to the host."""
        facts = self.fleet.facts(host)
        return facts is not None and bool(facts.access.host_key or self._pins.get(host))

    def is_replaced(self, host: str) -> bool:
        """Return True if this run gives the host's name to another machine."""
        return host in self._replaced

    def is_settled(self, host: str) -> bool:
        """Return True if this run does not change the host's swarm membership."""
        return host in self._settled or self.slots.is_untouched(host)

    def is_gone(self, host: str, error: HostError) -> bool:
        """Return True if a failed connection is expected, because another machine replaced the host.

        Expected are no answer, another host key, and a refused login.
        """
        faults = (*SILENT, HostFault.HOST_KEY, HostFault.AUTH)
        return self.is_replaced(host) and error.fault in faults

    def close(self) -> None:
        """Close all connections, also those of derived contexts. Safe to call twice."""
        self._pools.close()

    def __enter__(self) -> Context:
        return self

    def __exit__(self, kind: object, error: object, traceback: object) -> None:
        if isinstance(error, MetalError):
            error.next_step = self.complete_advice(error.next_step)
        self.close()
