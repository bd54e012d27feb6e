"""SSH connections of a run: one for each host and each jump host, shared by threads."""

import threading
import weakref
from collections.abc import Callable, Collection
from dataclasses import dataclass

from metalswarm.advice import by_bmc
from metalswarm.errors import HostError, HostFault, MetalError
from metalswarm.settings.access import Access, Jump, with_port
from metalswarm.settings.secrets.credentials import Credentials, correction
from metalswarm.ssh.attempt import NO_ANSWER, Attempt, Verdict
from metalswarm.ssh.connection import JUMP, Connection, Endpoint
from metalswarm.ssh.gateway import Gateway
from metalswarm.ssh.host_key import parse, same_key
from metalswarm.ssh.idle_clients import IdleClients
from metalswarm.ssh.known_hosts import KnownHosts, Listed
from metalswarm.ssh.loop import LoopThread
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Deadline, Pending, wait_until

_RETRY_SECONDS = 1.0
_CLOSE_SECONDS = 5.0
# Refused logins must stay few: by default, fail2ban bans a client for five in ten minutes.
_MOST_REFUSALS, _REMEMBERED_SECONDS = 3, 600.0
# The parts of a grace period after which a login is repeated.
_REPEAT_AFTER = (1 / 9, 1 / 3, 1.0)


class ProbablyRunning(HostError):
    """An unreachable host whose silence has a likelier cause than its failure."""


@dataclass(frozen=True)
class Suspicion:
    """A possible cause of dropped connections.

    :ivar is_likely: more so than a failure of the host.
    """

    advice: str
    is_likely: bool


Suspect = Callable[[Access, Collection[str]], Suspicion | None]
"""Gets a silent host, and the names of the hosts that have answered in this run."""


class Refusals:
    """The refusals of one user and key on one host, in all steps of a run."""

    def __init__(self) -> None:
        # Threads that share an attempt get the same exception.
        self._times: dict[Attempt, float] = {}

    def note(self, attempt: Attempt, now: float) -> None:
        self._times.setdefault(attempt, now)

    def clear(self) -> None:
        self._times.clear()

    def recent(self, now: float) -> list[Attempt]:
        return [attempt for attempt, time in self._times.copy().items() if now - time < _REMEMBERED_SECONDS]

    def risks_ban(self, now: float) -> bool:
        return len(self.recent(now)) >= _MOST_REFUSALS


class Grace:
    """The time in which a new system may still install the key. It begins with the first refusal."""

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self.times: list[float] = []

    @property
    def is_over(self) -> bool:
        return len(self.times) > len(_REPEAT_AFTER) or self.times[-1] - self.times[0] >= self._seconds

    def is_due(self, now: float) -> bool:
        return not self.times or now - self.times[0] >= self._seconds * _REPEAT_AFTER[len(self.times) - 1]


class SshPool:
    """SSH connections by host. Ignores the user's ssh_config, so results are reproducible.

    :param knows: returns True for a host that the stack has set up or is installing. Its entry in `known_hosts` may be
        from an earlier system, so that file does not count for it.
    """

    def __init__(
        self,
        credentials: Credentials,
        suspect: Suspect = lambda *_: None,
        knows: Callable[[str], bool] = lambda host: False,
    ) -> None:
        self._knows = knows
        self._known_hosts = KnownHosts()
        self._credentials = credentials
        self._suspect = suspect
        self._answered: set[str] = set()
        self._refusals: dict[tuple[str, str, str], Refusals] = {}
        self._loop = LoopThread("metalswarm-ssh")
        self._clients = IdleClients()
        self._guard = threading.Lock()
        self._connections: dict[str, Connection] = {}
        self._jumps: dict[Jump, Connection] = {}
        self._gateways: dict[Jump, Gateway] = {}
        # Replaced connections that may still be in use; closing the pool closes them too.
        self._retired: weakref.WeakSet[Connection] = weakref.WeakSet()

    def connect(self, access: Access, *, deadline: Deadline, auth_grace: float = 0) -> Ssh:
        """Return a verified connection. Connections are shared, and replaced when lost or when the pinned key changes.

        If `access.host_key` is None, the first key is accepted unless it contradicts `known_hosts`. Later connections
        require it until :meth:`forget`.

        :param deadline: ends all attempts. Its run can cancel this call and every call on the result.
        :param auth_grace: seconds in which a refused login is repeated, because a first boot may install keys late.
        :raises HostError: HOST_KEY at once; AUTH after `auth_grace`; UNREACHABLE at the deadline.
        :raises SettingsError: the key profile has no secret.
        """
        connection = self._connection(access)
        refusals = self._refusals.setdefault((access.host, connection.endpoint.shown, access.key), Refusals())
        grace, run = Grace(auth_grace), deadline.run
        last = Attempt(Verdict.NOT_YET, "")
        if not auth_grace and refusals.risks_ban(run.clock()):
            earlier = refusals.recent(run.clock())
            raise _refused(access, "; ".join({attempt.seen for attempt in earlier}), len(earlier))

        def probe() -> Ssh | Pending:
            nonlocal last
            if not grace.is_due(run.clock()):
                return Pending(last.seen)
            try:
                self._loop.call(connection.attempt(max(0.5, deadline.remaining)), cancel=run.cancel, host=access.host)
            except Attempt as failed:
                last = failed
                return _after_failure(access, failed, refusals, grace, run.clock())
            refusals.clear()
            self._answered.add(access.host)
            return Ssh(access, connection, self._loop, run, self._clients)

        def fail(late: str, seen: str) -> MetalError:
            if grace.times:
                return _refused(access, seen, len(grace.times))
            if error := _not_reached(access, last.verdict, seen):
                return error
            return _unreachable(access, seen, deadline, self._explain(access, connection, last, refusals, run.clock()))

        return wait_until("SSH answers", probe, deadline=deadline, fail=fail, interval=_RETRY_SECONDS, host=access.host)

    def _explain(
        self, access: Access, connection: Connection, last: Attempt, refusals: Refusals, now: float
    ) -> Suspicion | None:
        if connection.is_logging_in:
            advice = (
                "run the same command again: sshd answers, but the login is slow. If that lasts, check the host's "
                "load, disk and DNS"
            )
            return Suspicion(advice, is_likely=True)
        if refusals.recent(now):
            advice = (
                f"check `hosts.{access.host}.ssh` in the inventory, because the host has refused this login. If "
                "fail2ban has banned this workstation for that, wait until the ban ends (by default 10 minutes)"
            )
            return Suspicion(advice, is_likely=True)
        return self._suspect(access, self._answered.copy()) if last.seen.endswith(NO_ANSWER) else None

    def host_keys(self) -> dict[tuple[str, int], str]:
        """Return the key of each host that has answered, by its address and port."""
        with self._guard:
            connections = [*self._connections.values()]
        return {(one.endpoint.address, one.endpoint.port): one.host_key for one in connections if one.host_key}

    def gateway(self, jump: Jump) -> Gateway:
        """Return a jump host as the way to other ports than SSH. It connects at first use.

        :raises SettingsError: the key profile has no secret.
        """
        with self._guard:
            if jump not in self._gateways:
                self._gateways[jump] = Gateway(self._jump(jump), self._loop)
            return self._gateways[jump]

    def forget(self, host: str) -> None:
        """Forget the connection to `host` and its key from first contact, because a new incarnation follows.

        Open handles remain usable with the old key.
        """
        with self._guard:
            connection = self._connections.pop(host, None)
            if connection is not None:
                self._retire(connection)

    def close(self) -> None:
        """Close every connection and end the background thread. Safe to call twice."""
        self._clients.close()
        with self._guard:
            connections = [*self._connections.values(), *self._retired, *self._jumps.values()]
            self._connections.clear()
            self._retired.clear()
            self._jumps.clear()
            self._gateways.clear()
        for connection in connections:
            self._loop.finish(connection.close(), seconds=_CLOSE_SECONDS)
        self._loop.close()

    def __enter__(self) -> SshPool:
        return self

    def __exit__(self, *exc: object) -> None:
        self.close()

    def _connection(self, access: Access) -> Connection:
        """Return the connection for `access`. Replace one with another address, login or key."""
        wanted = self._endpoint(access)
        with self._guard:
            through = self._jump(access.jump) if access.jump else None
            connection = self._connections.get(access.host)
            if connection is not None and _fits(connection, wanted, through):
                return connection
            if connection is not None:
                self._retire(connection)
            fresh = self._connections[access.host] = Connection(wanted, through)
            return fresh

    def _retire(self, connection: Connection) -> None:
        self._retired.add(connection)
        self._loop.finish(connection.retire(), seconds=_CLOSE_SECONDS)

    def _jump(self, jump: Jump) -> Connection:
        connection = self._jumps.get(jump)
        if connection is None:
            endpoint = Endpoint(
                name=f"{JUMP}{jump.address}",
                address=jump.address,
                port=jump.port,
                user=jump.user,
                key=jump.key,
                host_key=_checked_key(jump.host_key, f"jump host {jump.address}"),
                login=self._credentials.ssh_login(jump.key),
            )
            connection = self._jumps[jump] = Connection(endpoint, None)
        return connection

    def _endpoint(self, access: Access) -> Endpoint:
        return Endpoint(
            name=access.host,
            address=access.login_address,
            port=access.port,
            user=access.user,
            key=access.key,
            host_key=_checked_key(access.host_key, access.host),
            login=self._credentials.ssh_login(access.key),
            listed=self._listed(access),
        )

    def _listed(self, access: Access) -> Listed:
        listed = Listed() if access.host_key else self._known_hosts.lookup(access.login_address, access.port)
        return Listed() if listed and self._knows(access.host) else listed


def _fits(connection: Connection, wanted: Endpoint, through: Connection | None) -> bool:
    have = connection.endpoint
    if (have.address, have.port, have.user, have.key) != (wanted.address, wanted.port, wanted.user, wanted.key):
        return False
    if connection.through is not through or have.login != wanted.login:
        return False
    if wanted.host_key is None:
        return connection.host_key is not None or have.listed == wanted.listed
    return connection.host_key is not None and same_key(connection.host_key, wanted.host_key)


def _checked_key(text: str | None, name: str) -> str | None:
    if text is None:
        return None
    try:
        parse(text)
    except ValueError as error:
        raise HostError(
            f"the pinned host key is invalid: {error}",
            fault=HostFault.HOST_KEY,
            host=name,
            next_step="copy type and key from /etc/ssh/ssh_host_ed25519_key.pub, which the host's console shows, to "
            f"`hosts.{name}.host_key` in the inventory",
        ) from None
    return text


def _after_failure(access: Access, failed: Attempt, refusals: Refusals, grace: Grace, now: float) -> Pending:
    """Note a failed attempt, and raise an error unless another one may help."""
    if failed.verdict is Verdict.FATAL:
        key = correction(f"metalswarm:ssh-{access.key}")
        other = f"If the key is right, correct `hosts.{access.host}.ssh` in the inventory"
        raise _not_set_up(access, failed.seen, failed.next_step or f"{key}. {other}") from None
    if failed.verdict is not Verdict.REFUSED:
        # The refusals may have come from the old system or an installer.
        grace.times.clear()
        return Pending(f"{failed.seen}, after a refused login" if refusals.recent(now) else failed.seen)
    refusals.note(failed, now)
    grace.times.append(now)
    if grace.is_over:
        raise _refused(access, failed.seen, len(grace.times)) from None
    return Pending(failed.seen)


def _not_reached(access: Access, verdict: Verdict, seen: str) -> HostError | None:
    """Blame the jump host or DNS, and not the host, which could be fenced if it counted as unreachable."""
    if verdict is Verdict.JUMP and access.jump:
        way = f"start the jump host {access.jump.address} if it is off, or correct `hosts.{access.host}.ssh.jump`"
    elif verdict is Verdict.UNRESOLVED and access.ssh_address:
        way = f"correct the DNS record of {access.ssh_address}, or `hosts.{access.host}.ssh.address`"
    else:
        return None
    return _not_set_up(access, seen, f"{way} in the inventory")


def _refused(access: Access, seen: str, count: int) -> HostError:
    logins = "1 login" if count == 1 else f"{count} logins"
    return HostError(
        f"the host refuses the SSH key of profile {access.key!r}",
        fault=HostFault.AUTH,
        host=access.host,
        tried=[f"{logins} as {access.user!r} with this key"],
        seen=seen,
        next_step=(
            f"on the host's console, add the public key of this profile to ~{access.user}/.ssh/authorized_keys. If "
            "user or "
            f"profile is wrong, correct `hosts.{access.host}.ssh` in the inventory"
        ),
    )


def _not_set_up(access: Access, seen: str, next_step: str) -> HostError:
    return HostError(
        "no SSH login was possible from here, so the host's state is unknown",
        fault=HostFault.SETUP,
        host=access.host,
        seen=seen,
        next_step=next_step,
    )


def _unreachable(access: Access, seen: str, deadline: Deadline, suspicion: Suspicion | None) -> HostError:
    login = with_port(access.login_address, access.port)
    way = f" through {access.jump.address}" if access.jump else ""
    kind = HostError
    step = (
        "run `pulumi up --refresh`, which switches the host on if it is off. If it is on, look at its "
        f"console and its network. {by_bmc(access.host, power='cycle')}"
    )
    if suspicion and suspicion.is_likely:
        kind, step = ProbablyRunning, f"{suspicion.advice}. Otherwise, check the host's power, console and network"
    elif suspicion:
        step = f"{step}. If the host runs, {suspicion.advice}"
    return kind(
        f"does not answer by SSH within {deadline}",
        fault=HostFault.UNREACHABLE,
        host=access.host,
        tried=[f"ssh {access.user}@{login}{way} for up to {deadline.seconds:.0f} s"],
        seen=seen,
        next_step=step,
    )
