"""Change of a BMC's password from one credential profile to another. An interrupted change can be resumed.

The new password must be in the stack's secrets or the environment first, so the journal needs only profile names.
The journal is written before the change, and again when a login has confirmed one of the two passwords.
Most BMCs lock an account after three wrong passwords, so at most two unconfirmed logins are tried.
"""

from dataclasses import replace
from datetime import UTC, datetime

from metalswarm.bmc.errors import Unlicensed, failure
from metalswarm.bmc.interface import Account, PasswordLogin
from metalswarm.bmc.password_journal import (
    Records,
    begun,
    candidates,
    concluded,
    next_login,
    once_more,
    refuse_password,
)
from metalswarm.bmc.pool import BmcCredentials, BmcPool
from metalswarm.cluster.verdict import Refuse
from metalswarm.errors import BmcError, BmcFault, SettingsError
from metalswarm.settings.access import BmcAddress
from metalswarm.settings.secrets.credentials import BmcLogin
from metalswarm.stored.bmc_passwords import Change, Phase, spell
from metalswarm.wait import Deadline

# Seconds a BMC may need to apply an accepted password. An earlier login would count as a wrong password.
_APPLY_SECONDS = 3.0
_POLL_SECONDS = 0.5
# Some BMCs apply an accepted password later still. Wait this long before testing the old password.
_LATE_SECONDS = 6.0
# Limit for a login while the first session is open: some BMCs allow one session only.
_SECOND_LOGIN_SECONDS = 6.0


def ensure_password(
    pool: BmcPool,
    credentials: BmcCredentials,
    address: BmcAddress,
    wanted: str,
    *,
    deadline: Deadline,
    again: bool = False,
) -> bool:
    """Set the BMC's password to that of profile `wanted` and confirm it by a login. Return False if it was set already.

    :param address: its `credentials` are the profile named in the settings.
    :param again: try passwords again that were tried before.
    :raises BmcError: by fault. The journal then names the working profile, or the two candidates.
    :raises SettingsError: a profile is missing or its password is not allowed. The BMC was not contacted.
    """
    with pool.alone(address, deadline=deadline) as (bmc, records):
        change = records.read(address)
        if change and again:
            change = once_more(change)
        logins = {profile: credentials.bmc(profile) for profile in {*candidates(change, address.credentials), wanted}}
        for login in logins.values():
            problem = refuse_password(login, logins[wanted], wanted)
            if problem:
                raise SettingsError([f"metalswarm:bmc-{wanted}: {problem}"])
        try:
            return _PasswordChange(bmc, records, logins, wanted).run(change)
        except Unlicensed as refusal:  # at the login or the list of users, so no password was set
            ipmi = pool.password_over_ipmi(address, refusal, deadline=deadline)
        return _PasswordChange(ipmi, records, logins, wanted).run(change)


class _PasswordChange:
    def __init__(self, bmc: PasswordLogin, records: Records, logins: dict[str, BmcLogin], wanted: str) -> None:
        self._bmc = bmc
        self._records = records
        self._logins = logins
        self._wanted = wanted
        self._named = bmc.address.credentials
        self._at = spell(bmc.address)
        self._since = datetime.now(UTC).isoformat(timespec="seconds")
        self._tried: list[str] = []

    def run(self, change: Change | None) -> bool:
        cut = change is not None and change.phase is Phase.CHANGING
        works, session = self._settle(change)
        try:
            if works == self._wanted:
                self._conclude(works)
                return cut
            self._change(works, session)
            return True
        finally:
            session.close()

    def _settle(self, change: Change | None) -> tuple[str, Account]:
        """Log in with the working profile. Return its name and the open session."""
        while True:
            profile = next_login(change, self._named, self._wanted)
            if isinstance(profile, Refuse):
                raise failure(
                    self._bmc.address,
                    BmcFault.AUTH,
                    profile.reason,
                    tried=self._tried,
                    next_step=profile.next_step.format(host=self._bmc.address.host),
                )
            if change is None or change.phase is not Phase.CHANGING:
                return profile, self._bmc.login(profile, self._logins[profile])
            change, session = self._try(change, profile)
            if session:
                return profile, session

    def _try(self, change: Change, profile: str, *, timeout: float | None = None) -> tuple[Change, Account | None]:
        """Record one login, then try it. Return no session if the BMC refuses the password."""
        noted = replace(change, tried=(*change.tried, profile))
        self._records.write(self._bmc.address, noted)
        try:
            session = self._bmc.login(profile, self._logins[profile], timeout=timeout)
        except BmcError as error:
            if error.fault is BmcFault.AUTH:
                self._tried.append(f"login with profile '{profile}': {error.seen}")
                noted = replace(noted, refused=(*noted.refused, profile))
                self._records.write(self._bmc.address, noted)
                return noted, None
            self._records.write(self._bmc.address, change)  # the error does not tell if the password is right
            raise
        self._tried.append(f"login with profile '{profile}': accepted")
        return noted, session

    def _change(self, before: str, session: Account) -> None:
        """Set the wanted password in a session opened with `before`, and confirm it by a login."""
        session.find()
        change = begun(self._at, before, self._wanted, self._since)
        self._records.write(self._bmc.address, change)
        accepted = self._set_password(session, self._wanted)
        kept = accepted is not False and self._is_stored(session)
        if kept and accepted:
            change = replace(change, kept=True)
            self._records.write(self._bmc.address, change)
        if not kept:
            self._set_password(session, before)
        for profile in (self._wanted, before) if kept else (before, self._wanted):
            change, fresh = self._verify(change, profile, session)
            if fresh:
                fresh.close()
                self._conclude(profile)
                break
            if profile == self._wanted:
                change = replace(change, kept=False)
                self._records.write(self._bmc.address, change)
                self._set_password(session, before)
                if accepted:
                    self._bmc.deadline.run.pause(_LATE_SECONDS, host=self._bmc.address.host)
        else:
            self._settle(change)  # raises: both were tried
            return
        if profile != self._wanted:
            raise failure(
                self._bmc.address,
                BmcFault.NOT_APPLIED,
                f"did not keep the password of profile '{self._wanted}'; the password of '{before}' still works",
                tried=self._tried,
                seen=self._tried[-1],
                next_step=f"store another password with `pulumi config set --secret metalswarm:bmc-{self._wanted}`. "
                "Many BMCs allow at most 16 bytes, demand three kinds of characters, and refuse old passwords",
            )

    def _verify(self, change: Change, profile: str, session: Account) -> tuple[Change, Account | None]:
        """Log in beside the open session, which can still restore the old password. If that fails, close it first."""
        try:
            return self._try(change, profile, timeout=_SECOND_LOGIN_SECONDS)
        except BmcError as error:
            self._tried.append(f"a second session: {error.what}")
            session.close()
        return self._try(change, profile)

    def _set_password(self, session: Account, profile: str) -> bool | None:
        """Set a password. Return None if the BMC did not answer."""
        result = session.put(self._logins[profile].password)
        self._tried.append(f"set the password of profile '{profile}': {result.seen}")
        return result.accepted

    def _is_stored(self, session: Account) -> bool:
        """Ask the BMC if it stores the new password. Assume True if it cannot tell, after a short wait."""
        limit = self._bmc.deadline.within(_APPLY_SECONDS)
        while True:
            result = session.keeps(self._logins[self._wanted].password)
            if result:
                return True
            if limit.remaining <= _POLL_SECONDS:
                break
            self._bmc.deadline.run.pause(_POLL_SECONDS, host=self._bmc.address.host)
        if result is None:
            return True
        self._tried.append("password test: the BMC stores another password")
        return False

    def _conclude(self, works: str) -> None:
        kept = concluded(self._at, self._named, works, self._since)
        if kept:
            self._records.write(self._bmc.address, kept)
        else:
            self._records.forget(self._bmc.address.host)
