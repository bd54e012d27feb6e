"""Changes of a BMC's settings that are read back."""

from collections.abc import Callable

from metalswarm.bmc.redfish.auth import describe
from metalswarm.bmc.redfish.connection import RedfishConnection
from metalswarm.bmc.redfish.http import Answer, is_sendable
from metalswarm.wait import Pending, wait_until

_ATTEMPTS = 3
_OUTDATED = (412, 428)  # the resource was changed by somebody else meanwhile
_SHOWS_WITHIN = 3.0  # seconds until an accepted change must be visible
_POLL = 0.5


def store[T](
    connection: RedfishConnection,
    name: str,
    wanted: object,
    *,
    look: Callable[[], T],
    fits: Callable[[T], bool],
    write: Callable[[], Answer],
    tried: list[str],
) -> tuple[T, Answer | None]:
    """Write a setting until it reads back. Return its last value, and the last answer; None if nothing was written.

    A BMC that cannot change it now is asked again until the deadline. One that accepts it and shows another value gets
    three attempts.

    :param name: name of the setting, for errors.
    :param fits: returns True for the wanted value.
    :param tried: receives each attempt.
    """
    attempts = _ATTEMPTS
    seen, answer = look(), None
    while not fits(seen):
        answer = write()
        seen = _read_back(connection, name, wanted, look, fits, patient=answer.ok)
        tried.append(f"{name} {wanted}: {describe(answer)}, read back {seen or 'unknown'}")
        pause = connection.retry_after(answer)
        if fits(seen) or (pause is not None and pause >= connection.deadline.remaining):
            break
        if pause is not None:
            connection.deadline.run.pause(pause, host=connection.address.host)
            continue
        attempts -= 1
        if not attempts or not (answer.ok or answer.status in _OUTDATED):
            break
    return seen, answer


def _read_back[T](
    connection: RedfishConnection,
    name: str,
    wanted: object,
    look: Callable[[], T],
    fits: Callable[[T], bool],
    *,
    patient: bool,
) -> T:
    """Read until the value fits or the time is over. Return the last value.

    :param patient: if False, read only once.
    """

    def probe() -> T | Pending:
        found = look()
        return found if fits(found) or not patient else Pending(f"{name} {found}", found)

    return wait_until(
        f"{name} is {wanted}",
        probe,
        deadline=connection.deadline.within(_SHOWS_WITHIN),
        interval=_POLL,
        host=connection.address.host,
    )


def etag_of(answer: Answer) -> str:
    """Return the ETag. Empty if missing or not valid in a header."""
    tag = answer.headers.get("etag") or str(answer.json().get("@odata.etag") or "")
    return tag if is_sendable(tag) else ""
