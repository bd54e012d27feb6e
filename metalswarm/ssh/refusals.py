"""Refused logins, which must stay few: by default, fail2ban bans a client for five in ten minutes."""

from metalswarm.ssh.attempt import Attempt

_MOST, _REMEMBERED_SECONDS = 3, 600.0
# The parts of a grace period after which a login is repeated.
_REPEAT_AFTER = (1 / 9, 1 / 3, 1.0)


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
        return len(self.recent(now)) >= _MOST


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
