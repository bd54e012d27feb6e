"""All BMCs of a run, with their credentials, locks and session limits."""

import math
import threading
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager, nullcontext
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Protocol

from metalswarm.bmc.detect import ProtocolChoice
from metalswarm.bmc.errors import Unlicensed, failure, other_login, suggest_pyghmi, usual
from metalswarm.bmc.interface import Bmc, PasswordLogin
from metalswarm.bmc.ipmi.client import IpmiBmc
from metalswarm.bmc.ipmi.connection import IpmiConnection, IpmiSession
from metalswarm.bmc.ipmi.console import SerialConsole, open_console
from metalswarm.bmc.ipmi.pyghmi_session import PyghmiSession
from metalswarm.bmc.ipmi.users import IpmiPasswordLogin
from metalswarm.bmc.jump import SshSource, endpoint_of, route_to, through_jump
from metalswarm.bmc.limits import FailedLogins, RateLimit, SessionLimits
from metalswarm.bmc.password_journal import NotedProfile, Records, finish, is_exhausted, profile_now, tried_so_far
from metalswarm.bmc.redfish.client import RedfishBmc, Service
from metalswarm.bmc.redfish.connection import RedfishConnection
from metalswarm.bmc.redfish.http import Http
from metalswarm.bmc.redfish.tls import Trust
from metalswarm.bmc.redfish.users import RedfishPasswordLogin
from metalswarm.bmc.rmcp.packets import SUITES, CipherSuite
from metalswarm.bmc.rmcp.session import Session
from metalswarm.bmc.rmcp.udp import Endpoint
from metalswarm.errors import BmcError, BmcFault
from metalswarm.settings.access import BmcAddress, BmcProtocol, IpmiDriver
from metalswarm.settings.secrets.credentials import BmcLogin
from metalswarm.wait import Deadline, Run

# After these faults the protocol is detected again: it may have been disabled on the BMC.
_STOPPED = (BmcFault.TIMEOUT, BmcFault.UNREACHABLE, BmcFault.PROTOCOL)
# Seconds for logins at other BMCs, which only improve an error.
_OTHER_SECONDS = 5.0
_IPMI_PORT = 623


class BmcCredentials(Protocol):
    def bmc(self, profile: str) -> BmcLogin: ...


class BmcPool:
    """Factory of BMC connections; shared by all threads.

    :param sessions: maximum number of BMCs in use.
    :param per_subnet: maximum number of BMCs in use in one /24.
    :param timeout: seconds without any answer until a BMC counts as unreachable; default: the deadline. 15 s nearly
        always suffice, even if one datagram in five is lost. A BMC that has answered is asked until the deadline.
    :param interval: seconds between two commands to one BMC.
    :param suites: cipher suites in order of preference. The one that has worked with a BMC comes first from then on.
    :param records: journal of changed passwords; None without one.
    :param root: folder for relative paths of certificates; default: the current folder.
    :param others: BMCs of the settings, to find out if a refused login is wrong for one BMC or for all.
    :param memory: cache folder for the protocols found by `protocol: auto`; None caches for this run only.
    :param ssh: returns the SSH connections, for BMCs behind a jump host.
    """

    def __init__(
        self,
        credentials: BmcCredentials,
        *,
        sessions: int,
        per_subnet: int,
        timeout: float = math.inf,
        interval: float = 0.05,
        suites: Sequence[CipherSuite] = SUITES,
        records: Records | None = None,
        root: Path | None = None,
        memory: Path | None = None,
        others: Sequence[BmcAddress] = (),
        ssh: SshSource | None = None,
    ) -> None:
        self.ssh = ssh
        self._credentials = credentials
        self._session_limits = SessionLimits(sessions=sessions, per_subnet=per_subnet)
        self._timeout = timeout
        self._interval = interval
        self._suites = tuple(suites)
        self._working_suites: dict[Endpoint, CipherSuite] = {}
        self._failed_logins = FailedLogins()
        self._records = records
        self._root = root or Path.cwd()
        self._protocols = ProtocolChoice(memory)
        self._others = tuple(others)
        self._rate_limits: dict[Endpoint, RateLimit] = {}
        self._services: dict[Endpoint, Service] = {}
        self._lock = threading.Lock()

    @contextmanager
    def open(self, address: BmcAddress, *, deadline: Deadline) -> Iterator[Bmc]:
        """Lock a BMC and log in. The session always ends with the block.

        :param deadline: covers the wait for a free session, the login and every call on the BMC.
        :raises BmcError: by fault, with the next step.
        :raises SettingsError: the credential profile is missing.
        :raises Cancelled: the run was cancelled.
        """
        try:
            with self._open(address, deadline) as bmc:
                yield bmc
        except BmcError as error:
            # Only now, because this BMC is free again: two callers must not wait for each other.
            if error.next_step == usual(BmcFault.AUTH, address) and self._accepted_elsewhere(address, deadline.run):
                error.next_step = other_login(address)
            raise

    @contextmanager
    def _open(self, address: BmcAddress, deadline: Deadline) -> Iterator[Bmc]:
        with (
            through_jump(address, self.ssh, deadline) as route,
            self._with_working_profile(address, deadline) as used,
            self._exclusive(used, deadline),
            ExitStack() as session,
        ):
            spoken = self._protocols.settle(used, deadline, route)
            try:
                bmc = session.enter_context(self._logged_in(used, spoken, deadline))
            except Unlicensed as refusal:
                ipmi = self._ipmi_instead(used, refusal, deadline)
                bmc = session.enter_context(self._logged_in(used, ipmi, deadline))
            yield bmc

    def _ipmi_instead(self, address: BmcAddress, refusal: Unlicensed, deadline: Deadline) -> BmcAddress:
        """Use IPMI for the rest of this run, and return its address. Raise the refusal if IPMI cannot be used."""
        ipmi = self._protocols.over_ipmi(address, deadline, route_to(address, self.ssh))
        if ipmi is None:
            raise refusal
        reason = f"its BMC has no license for Redfish: {refusal.seen}"
        deadline.run.progress(f"{address.host}: {reason}; using IPMI")
        self._protocols.note_unlicensed(address, reason)
        return ipmi

    @contextmanager
    def ipmi_beside(self, address: BmcAddress, profile: str, *, deadline: Deadline) -> Iterator[Bmc | None]:
        """Log in over IPMI to a BMC that the caller has open over Redfish. Yields None if it offers no IPMI.

        :param profile: credential profile of the open session.
        """
        used = replace(address, credentials=profile)
        ipmi = self._protocols.over_ipmi(used, deadline, route_to(used, self.ssh))
        with self._logged_in(used, ipmi, deadline) if ipmi else nullcontext() as bmc:
            yield bmc

    def _accepted_elsewhere(self, address: BmcAddress, run: Run) -> bool:
        """Return True if another BMC accepts the login of this profile. Try it at one that answers."""
        limit = run.deadline(_OTHER_SECONDS)
        for other in self._others:
            if limit.passed or other.credentials != address.credentials or other.place == address.place:
                continue
            try:
                with self._open(other, limit):
                    return True
            except BmcError as error:
                if error.fault not in _STOPPED:
                    return False
        return False

    @contextmanager
    def used(self, address: BmcAddress, *, deadline: Deadline) -> Iterator[BmcAddress]:
        """Return the BMC's address with the working profile and the detected protocol, as :meth:`open` uses them.

        Does not log in. Within the block, no other run of this checkout can change the password.

        :raises BmcError: AUTH: the working password is unknown. UNREACHABLE: `auto` finds no protocol.
        """
        with through_jump(address, self.ssh, deadline) as route, self._with_working_profile(address, deadline) as used:
            yield self._protocols.settle(used, deadline, route)

    @contextmanager
    def console(self, address: BmcAddress, *, deadline: Deadline, force: bool = False) -> Iterator[SerialConsole]:
        """Open the serial console, which needs IPMI. Other callers can use the BMC while it is open.

        :param deadline: for opening it.
        :param force: take over a console that somebody else has open.
        :raises BmcError: see :func:`open_console`.
        """
        port = _IPMI_PORT if address.protocol is BmcProtocol.REDFISH else address.port
        address = replace(address, protocol=BmcProtocol.IPMI, port=port)
        with through_jump(address, self.ssh, deadline), ExitStack() as stack:
            with self._with_working_profile(address, deadline) as used:
                login, endpoint = self._credentials.bmc(used.credentials), endpoint_of(used, self.ssh)
                # A refusal of pyghmi is not recorded, because it must not stop the logins of an update.
                self._failed_logins.check(endpoint, used, login)
                console = stack.enter_context(open_console(used, login, endpoint, deadline, force=force))
            yield console

    def spare_session(self, address: BmcAddress, run: Run) -> AbstractContextManager[None]:
        """Wait until the limits leave room for a console. See :meth:`SessionLimits.spare`."""
        return self._session_limits.spare(endpoint_of(address, self.ssh), run)

    @contextmanager
    def redfish_connection(self, address: BmcAddress, *, deadline: Deadline) -> Iterator[RedfishConnection]:
        """Lock a BMC for single requests, which also work if its system cannot be found.

        :param address: result of :meth:`used`.
        """
        login = self._credentials.bmc(address.credentials)
        with self._exclusive(address, deadline), closing(self._redfish(address, login, deadline)) as connection:
            yield connection

    def missing_license(self, address: BmcAddress) -> str:
        """Return the reason if this run uses IPMI because Redfish needs a license, else an empty string."""
        return self._protocols.missing_license(address)

    def stands_in(self, address: BmcAddress) -> bool:
        """Return True if this run uses IPMI because the BMC's Redfish does not answer."""
        return self._protocols.stands_in(address)

    @contextmanager
    def _logged_in(self, used: BmcAddress, spoken: BmcAddress, deadline: Deadline) -> Iterator[Bmc]:
        """Log in with the detected protocol.

        :param spoken: the address with that protocol.
        """
        login = self._credentials.bmc(spoken.credentials)
        endpoint = endpoint_of(spoken, self.ssh)
        with self._failed_logins.guard(endpoint, spoken, login):
            bmc: IpmiBmc | RedfishBmc | None = None
            try:
                bmc = self._connect(spoken, login, deadline)
                try:
                    bmc.open()
                except BmcError as error:
                    suggest_pyghmi(error, spoken)
                    raise
                self._failed_logins.forget(endpoint)
                yield bmc
            except BmcError as error:
                if error.fault in _STOPPED:
                    self._protocols.forget(used)
                raise
            finally:
                if bmc is not None:
                    bmc.close()

    def _connect(self, address: BmcAddress, login: BmcLogin, deadline: Deadline) -> IpmiBmc | RedfishBmc:
        """Make a connection without sending anything."""
        endpoint = endpoint_of(address, self.ssh)
        if address.protocol is BmcProtocol.IPMI:
            session = partial(self._session, address, login, endpoint, deadline)
            pace = self._rate_limit(endpoint)
            return IpmiBmc(IpmiConnection(address, session, deadline, timeout=self._timeout, pace=pace))
        with self._lock:
            service = self._services.setdefault(endpoint, Service())
        return RedfishBmc(self._redfish(address, login, deadline), service)

    def _redfish(self, address: BmcAddress, login: BmcLogin, deadline: Deadline) -> RedfishConnection:
        endpoint = endpoint_of(address, self.ssh)
        http, pace = self._http(address, endpoint, deadline), self._rate_limit(endpoint)
        return RedfishConnection(address, login, http, deadline, timeout=self._timeout, pace=pace)

    def _session(self, address: BmcAddress, login: BmcLogin, endpoint: Endpoint, deadline: Deadline) -> IpmiSession:
        if address.driver is IpmiDriver.PYGHMI:
            return PyghmiSession(address, login, endpoint, deadline)
        return self._own_session(address, login, endpoint, deadline)

    def _own_session(self, address: BmcAddress, login: BmcLogin, endpoint: Endpoint, deadline: Deadline) -> Session:
        suites = sorted(self._suites, key=lambda suite: suite != self._working_suites.get(endpoint))
        remember = partial(self._working_suites.__setitem__, endpoint)
        return Session(address, login, endpoint, deadline, suites=suites, on_login=remember)

    def _http(self, address: BmcAddress, endpoint: Endpoint, deadline: Deadline) -> Http:
        trust = Trust(address.fingerprint, self._root / address.ca if address.ca else None)
        return Http(endpoint, address.address, address.host, None if address.plain_http else trust, deadline)

    @contextmanager
    def alone(self, address: BmcAddress, *, deadline: Deadline) -> Iterator[tuple[PasswordLogin, Records]]:
        """Lock the BMC against all other runs of this checkout, to change its password.

        :raises BmcError: TIMEOUT: the BMC is in use.
        """
        if self._records is None:
            raise RuntimeError("this pool keeps no records of passwords")
        with (
            through_jump(address, self.ssh, deadline) as route,
            self._records.alone(address, deadline),
            self._exclusive(address, deadline),
        ):
            spoken = self._protocols.settle(address, deadline, route)
            yield self._password_login(spoken, deadline), self._records

    def password_over_ipmi(self, address: BmcAddress, refusal: Unlicensed, *, deadline: Deadline) -> PasswordLogin:
        """Replace the login of :meth:`alone`, within its block. Raise the refusal if IPMI cannot be used."""
        return self._password_login(self._ipmi_instead(address, refusal, deadline), deadline)

    def _password_login(self, address: BmcAddress, deadline: Deadline) -> PasswordLogin:
        endpoint = endpoint_of(address, self.ssh)
        pace = self._rate_limit(endpoint)
        if address.protocol is BmcProtocol.IPMI:
            session = partial(self._own_session, endpoint=endpoint, deadline=deadline)
            return IpmiPasswordLogin(address, session, deadline, timeout=self._timeout, pace=pace)
        http = partial(self._http, address, endpoint, deadline)
        return RedfishPasswordLogin(address, http, deadline, timeout=self._timeout, pace=pace)

    @contextmanager
    def _with_working_profile(self, address: BmcAddress, deadline: Deadline) -> Iterator[BmcAddress]:
        """Return the address with the working profile, which may differ from the one in the settings.

        :raises BmcError: AUTH: a password change was interrupted, and either of two profiles may work.
        """
        with self._records.use(address, deadline) if self._records else nullcontext():
            change = self._records.read(address) if self._records else None
            profile = profile_now(change, address.credentials)
            if change and profile is None:
                once = "finds the working password and finishes"
                again = "tries each password once more; too many wrong passwords lock the account"
                raise failure(
                    address,
                    BmcFault.AUTH,
                    f"a change of its password from profile '{change.before}' to '{change.after}' was interrupted",
                    seen=tried_so_far(change),
                    next_step=f"run `{finish(address.host, change)}`. The command "
                    f"{again if is_exhausted(change) else once}",
                )
            noted = NotedProfile(profile, address.credentials) if profile else ""
            yield replace(address, credentials=noted) if noted and noted != address.credentials else address

    def _exclusive(self, address: BmcAddress, deadline: Deadline) -> AbstractContextManager[None]:
        return self._session_limits.hold(endpoint_of(address, self.ssh), address, deadline)

    def _rate_limit(self, endpoint: Endpoint) -> RateLimit:
        with self._lock:
            return self._rate_limits.setdefault(endpoint, RateLimit(self._interval))
