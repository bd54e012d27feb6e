"""Logins to a BMC whose password is being changed, or differs from the settings. The journal tells which may work."""

import fcntl
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, replace

from metalswarm.bmc.errors import AGAIN, failure
from metalswarm.bmc.ipmi.users import LONGEST_PASSWORD
from metalswarm.cluster.verdict import Refuse
from metalswarm.errors import BmcFault
from metalswarm.settings.access import BmcAddress
from metalswarm.settings.secrets.credentials import BmcLogin
from metalswarm.stored.bmc_passwords import Change, PasswordRecords, Phase
from metalswarm.wait import Deadline, Pending, wait_until

_POLL_SECONDS = 0.2


class Records(PasswordRecords):
    """Password changes with a lock for each BMC: shared by all processes that use it, exclusive for a change."""

    def use(self, address: BmcAddress, deadline: Deadline) -> AbstractContextManager[None]:
        """Use the BMC together with other processes.

        :raises BmcError: TIMEOUT: another process is changing its password.
        """
        return self._locked(address, deadline, fcntl.LOCK_SH, "its password is being changed by another run")

    def alone(self, address: BmcAddress, deadline: Deadline) -> AbstractContextManager[None]:
        """Lock the BMC against all other processes of this checkout.

        :raises BmcError: TIMEOUT: another process uses it.
        """
        return self._locked(address, deadline, fcntl.LOCK_EX, "it is in use by another run")

    @contextmanager
    def _locked(self, address: BmcAddress, deadline: Deadline, kind: int, reason: str) -> Iterator[None]:
        with self.open_lock(address.host) as lock:

            def take() -> bool | Pending:
                try:
                    fcntl.flock(lock, kind | fcntl.LOCK_NB)
                except BlockingIOError:
                    return Pending(reason)
                return True

            wait_until(
                "its BMC is free",
                take,
                deadline=deadline,
                fail=lambda late, seen: failure(
                    address,
                    BmcFault.TIMEOUT,
                    late,
                    seen=seen,
                    next_step=f"wait until the other run has ended, then {AGAIN}",
                ),
                interval=_POLL_SECONDS,
                host=address.host,
            )
            yield  # closing the file releases the lock


_SHORTEST = 8
_MOST_LOGINS = 2


class NotedProfile(str):
    """Credential profile from the journal. `named` is the profile in the settings."""

    named: str

    def __new__(cls, profile: str, named: str) -> NotedProfile:
        noted = super().__new__(cls, profile)
        noted.named = named
        return noted


def profile_now(change: Change | None, named: str) -> str | None:
    """Return the profile to log in with, or None while it may be either of two.

    :param named: the profile in the current settings, or in the resource's old state.
    """
    if change is None:
        return named
    if change.phase is Phase.CHANGING:
        return None
    return change.after if named == change.before else named


def candidates(change: Change | None, named: str) -> tuple[str, ...]:
    """List the profiles of which one works."""
    now = profile_now(change, named)
    return (change.before, change.after) if change and now is None else (now or named,)


def next_login(change: Change | None, named: str, wanted: str) -> str | Refuse:
    """Choose the profile for the next login on the way to `wanted`.

    Most BMCs lock an account at the third wrong password, so at most two unconfirmed logins are tried. No profile is
    tried twice, with one exception: the BMC has accepted the new password, and only the login's answer was lost.
    """
    now = profile_now(change, named)
    if now is not None or change is None:
        return now or named
    if wanted not in (change.before, change.after):
        return Refuse(
            f"a change of its password from profile '{change.before}' to '{change.after}' was interrupted. Finish it "
            f"before a change to '{wanted}'",
            f"run `metalswarm bmc password {{host}} --to {change.after}`",
        )
    left = _untried(change)
    if change.kept and change.after not in change.refused:
        left = [change.after]
    if left and len(change.tried) < _MOST_LOGINS:
        return left[0]
    left = _untried(change)
    other = f"; the password of '{left[0]}' was not tried" if left else ""
    each = f"the password of '{left[0]}'" if left else "each once more"
    return Refuse(
        f"neither the password of profile '{change.before}' nor the password of '{change.after}' is confirmed, "
        f"and more logins could lock the account{other}",
        "wait 30 minutes, because the BMC may have locked the account, then run "
        f"`metalswarm bmc password {{host}} --to {wanted} --again`. The command tries {each}. If it fails, set the "
        f"password of '{wanted}' on the BMC's web page, then {AGAIN}",
    )


def once_more(change: Change) -> Change:
    """Allow more logins for an interrupted change.

    A profile that was not tried yet comes first: the tried one may be wrong.
    """
    if change.tried and _untried(change):
        return replace(change, tried=tuple(dict.fromkeys(change.tried)), kept=False)
    return replace(change, tried=(), refused=())


def _untried(change: Change) -> list[str]:
    return [profile for profile in (change.after, change.before) if profile not in change.tried]


def begun(at: str, before: str, after: str, since: str) -> Change:
    return Change(at, before, after, Phase.CHANGING, since=since)


def concluded(at: str, named: str, works: str, since: str) -> Change | None:
    """Return the journal entry after a confirmed login, or None if the settings name the working profile."""
    return None if works == named else Change(at, named, works, Phase.CHANGED, since=since)


def refuse_password(before: BmcLogin, after: BmcLogin, profile: str) -> str:
    """Explain why the login of `profile` cannot replace `before`. Empty if it can. Shows no password."""
    if before.user != after.user:
        return f"profile '{profile}' has the user {after.user}; allowed: {before.user}, the BMC's current user"
    size = len(after.password.encode())
    if not _SHORTEST <= size <= LONGEST_PASSWORD:
        return (
            f"the password of profile '{profile}' is {size} bytes long; allowed: {_SHORTEST} to "
            f"{LONGEST_PASSWORD}, and many BMCs take at most 16"
        )
    if not all("!" <= letter <= "~" for letter in after.password):
        return (
            f"the password of profile '{profile}' has characters that are not allowed: use printable ASCII, no spaces"
        )
    return ""


@dataclass(frozen=True)
class PasswordState:
    """Password state of one BMC.

    :ivar works: the working profile, or the two candidates.
    :ivar settled: the settings name the working profile.
    :ivar todo: the next step if not settled.
    """

    host: str
    named: str
    works: Sequence[str]
    settled: bool
    todo: str


def is_exhausted(change: Change) -> bool:
    """Return True if no further login is safe without `--again`."""
    return isinstance(next_login(change, change.before, change.after), Refuse)


def finish(host: str, change: Change) -> str:
    """Return the command that finishes an interrupted change."""
    return f"metalswarm bmc password {host} --to {change.after}" + (" --again" if is_exhausted(change) else "")


def _progress(change: Change) -> str:
    return f"interrupted after {len(change.tried)} unconfirmed logins" if is_exhausted(change) else "interrupted"


def tried_so_far(change: Change) -> str:
    """Describe the logins of an interrupted change and their results."""
    if not change.tried:
        return "no login was tried: either password may work"
    results = [
        f"'{profile}' " + ("was refused" if profile in change.refused else "got no answer")
        for profile in dict.fromkeys(change.tried)
    ]
    return f"logins tried: {'; '.join(results)}. None is repeated automatically"


def password_state(host: str, named: str, change: Change | None) -> PasswordState:
    works = candidates(change, named)
    if change and len(works) > 1:
        return PasswordState(host, named, works, False, f"{_progress(change)}: {finish(host, change)}")
    settled = works == (named,)
    todo = "" if settled else f"name {works[0]} as bmc.credentials in the inventory"
    return PasswordState(host, named, works, settled, todo)
