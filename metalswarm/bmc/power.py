"""Chassis power: read the state, send one command, and confirm the result."""

from dataclasses import dataclass
from enum import IntEnum
from typing import Protocol

from metalswarm.bmc.errors import AGAIN, RESTART, advice, failure
from metalswarm.bmc.interface import Power
from metalswarm.errors import BmcError, BmcFault
from metalswarm.settings.access import BmcAddress
from metalswarm.wait import Deadline, Pending, wait_until

# A BMC that accepts a command and does not carry it out gets this many.
_ATTEMPTS = 3
# Seconds until an accepted command must show an effect. Power supplies are slow, and BMCs poll them.
_SETTLE = 20.0
_POLL = 1.0
# Reserved from the time of a soft shutdown, to confirm the hard power off after it.
_HARD_OFF_RESERVE = 15.0
# Seconds for which a soft shutdown that is refused for the moment is sent again: the power can be cut without it.
_COURTESY = 15.0

RETRY = 5.0
"""Seconds until a command is sent again that was refused for the moment, or whose answer was lost."""

_REFUSED_NOW = f"{AGAIN}, because the BMC refuses power commands only for now. If it still does, {RESTART}"
_STUCK = f"{AGAIN}. The BMC accepts power commands without carrying them out: {RESTART}"


class ChassisControl(IntEnum):
    """A power command, with its number in IPMI."""

    OFF = 0
    ON = 1
    CYCLE = 2
    RESET = 3
    DIAGNOSTIC_INTERRUPT = 4
    SOFT_SHUTDOWN = 5

    def __str__(self) -> str:
        return f"chassis control {self.name.lower().replace('_', ' ')}"


@dataclass(frozen=True)
class Outcome:
    """Result of one power command.

    :ivar seen: the answer as text.
    :ivar code: completion code; 0 if accepted, None without an answer: the command may have been carried out.
    :ivar retry_after: seconds until the command may be sent again; None if it was accepted, or refused for good.
    :ivar unspecified: refused without a reason, so that nothing tells if it is for the moment or for good.
    """

    seen: str
    code: int | None
    retry_after: float | None = None
    unspecified: bool = False


@dataclass(frozen=True)
class Between:
    """Power state that is neither on nor off.

    :ivar seen: the BMC's name for the state.
    :ivar towards: the expected next state; None if unknown.
    """

    seen: str
    towards: Power | None = None

    def __str__(self) -> str:
        return self.seen


class PowerSwitch(Protocol):
    address: BmcAddress

    def read(self) -> Power | Between:
        """Read the power state."""

    def send(self, action: ChassisControl) -> Outcome:
        """Send one command, at most once if a repetition could do harm. Refusals and lost answers are results."""


def switch_on(switch: PowerSwitch, deadline: Deadline) -> None:
    """Switch on. Sends nothing if the power is on already.

    :raises BmcError: COMMAND: refused each time. NOT_APPLIED: still not on.
    """
    # Firmware ignores "on" between the two states, and a restart could destroy a paused system. A person must decide.
    now = settled_power(switch, deadline)
    _reach(switch, Power.ON, ChassisControl.ON, deadline, [], now=now)


def settled_power(switch: PowerSwitch, deadline: Deadline) -> Power:
    """Read the power state. Wait some seconds if it is changing.

    :raises BmcError: NOT_APPLIED: the state stays neither on nor off.
    """
    now = _settle(switch, deadline)
    if not isinstance(now, Between):
        return now
    raise failure(
        switch.address,
        BmcFault.NOT_APPLIED,
        f"power state is {now.seen}, neither on nor off",
        seen=f"power {now.seen}",
        next_step="look at the machine's console: firmware that waits there (a UEFI shell, a paused boot) ignores "
        f"`on`. If it can be stopped safely, switch the machine off by its power button, then {AGAIN}. "
        f"`metalswarm console {switch.address.host}` opens its console",
    )


def switch_off(switch: PowerSwitch, deadline: Deadline, *, soft: float) -> None:
    """Switch off. Sends nothing if the power is off already.

    :param soft: seconds for the system to shut down, once the BMC has accepted the soft shutdown; 0 cuts power at once.
        Some time is reserved for the hard power off.
    :raises BmcError: COMMAND: refused each time. NOT_APPLIED: still not off.
    """
    tried: list[str] = []
    limit = deadline.within(deadline.remaining - min(_HARD_OFF_RESERVE, deadline.remaining / 2))
    timeout = min(soft, limit.remaining)
    now = switch.read() if timeout > 0 else None
    if isinstance(now, Between) and now.towards is Power.OFF:
        if _settled(switch, Power.OFF, limit, timeout):
            return
        tried.append(f"waited {timeout:.0f} s: still {now}")
    elif now is Power.ON:
        shutdown = _Command(switch, ChassisControl.SOFT_SHUTDOWN, Power.OFF, limit, tried)
        try:
            if shutdown.reach(attempts=1, settle=soft, courtesy=_COURTESY):
                return
        except BmcError as error:
            # A user who lacks the privilege for the hard power off too gets the error of that.
            if error.fault is not BmcFault.PRIVILEGE:
                raise
            tried.append(f"{ChassisControl.SOFT_SHUTDOWN}: {error.seen}")
    _reach(switch, Power.OFF, ChassisControl.OFF, deadline, tried)


def switch_cycle(switch: PowerSwitch, deadline: Deadline) -> None:
    """Switch off, confirm it, then switch on. Many machines ignore "on" while they are switching off.

    :raises BmcError: COMMAND: refused each time. NOT_APPLIED: not confirmed; the machine may be off.
    """
    switch_off(switch, deadline, soft=0)
    switch_on(switch, deadline)


def _reach(
    switch: PowerSwitch,
    wanted: Power,
    action: ChassisControl,
    deadline: Deadline,
    tried: list[str],
    *,
    now: Power | None = None,
) -> None:
    """Send `action` until the power state is `wanted`.

    :param now: the state, if just read.
    """
    command = _Command(switch, action, wanted, deadline, tried)
    if command.reach(attempts=_ATTEMPTS, settle=_SETTLE, now=now):
        return
    power = _read_for_error(switch, deadline) or ("off" if wanted is Power.ON else "on")
    if command.last.code:
        raise failure(
            switch.address,
            BmcFault.COMMAND,
            f"refuses {action}, so the power is {power}",
            tried=tried,
            seen=f"{action}: {command.last.seen}",
            code=command.last.code,
            next_step=None if command.last.retry_after is None else advice(_REFUSED_NOW, switch.address),
        )
    raise failure(
        switch.address,
        BmcFault.NOT_APPLIED,
        f"power is not {wanted}",
        tried=tried,
        seen=f"power {power}",
        next_step=advice(f"switch the machine {wanted} by its power button, then {_STUCK}", switch.address),
    )


class _Command:
    """A command that is sent until it takes effect, the BMC refuses it for good, or the limit has passed.

    The state is read before each repetition, because a refused or unanswered command may have been carried out.

    :param tried: receives all attempts.
    :ivar last: result of the last attempt.
    """

    def __init__(
        self, switch: PowerSwitch, action: ChassisControl, wanted: Power, limit: Deadline, tried: list[str]
    ) -> None:
        self.last = Outcome("not sent", 0)
        self._switch = switch
        self._action = action
        self._wanted = wanted
        self._limit = limit
        self._tried = tried

    def reach(
        self,
        *,
        attempts: int,
        settle: float,
        now: Power | Between | None = None,
        courtesy: float | None = None,
    ) -> bool:
        """Send the command until the power is as wanted. Return False if that fails.

        :param attempts: number of commands that may be accepted without an effect.
        :param settle: seconds until an accepted command must show an effect.
        :param now: the state, if just read.
        :param courtesy: seconds for which a command that can be done without is sent again. An unspecified refusal ends
            it. None for a command that is needed: it is sent again until the limit.
        :raises BmcError: TIMEOUT: the BMC stopped answering.
        """
        if (now or self._switch.read()) is self._wanted:
            return True
        patience = self._limit if courtesy is None else self._limit.within(courtesy)
        unanswered = False
        while True:
            self.last = self._switch.send(self._action)
            self._tried.append(f"{self._action}: {self.last.seen}")
            unanswered = unanswered or self.last.code is None
            if self.last.code == 0:
                attempts -= 1
                pause, again = settle, attempts > 0
            else:
                pause = self.last.retry_after or 0.0
                again = 0 < pause < patience.remaining and not (courtesy and self.last.unspecified)
                if not again:
                    # The command without an answer may have been accepted.
                    pause = settle if unanswered else 0.0
            if self._takes_effect(pause):
                return True
            self._tried.append(f"read back: not {self._wanted}")
            if not again or self._limit.remaining <= _POLL:
                return False

    def _takes_effect(self, seconds: float) -> bool:
        try:
            # The last look at the state comes one poll before the end of a wait.
            return _settled(self._switch, self._wanted, self._limit, seconds + _POLL)
        except BmcError as error:
            if error.fault not in (BmcFault.TIMEOUT, BmcFault.UNREACHABLE, BmcFault.NO_SLOT):
                raise
            cause = error.what.partition(": ")[2]
            raise failure(
                self._switch.address,
                BmcFault.TIMEOUT,
                f"stopped answering during a power command, which may have taken effect; {cause}",
                tried=(*self._tried, *error.tried),
                seen=error.seen,
                next_step=f"wait two minutes for the BMC's restart, then {AGAIN}. The power state is read first",
            ) from None


def _read_for_error(switch: PowerSwitch, deadline: Deadline) -> Power | Between | None:
    """Read the power state for an error message. None if no time is left."""
    try:
        return None if deadline.passed else switch.read()
    except BmcError as error:
        if error.fault is BmcFault.TIMEOUT:
            return None
        raise


def _settle(switch: PowerSwitch, deadline: Deadline) -> Power | Between:
    """Wait until the power state stops changing. Return the last state at the limit."""

    def probe() -> Power | Between | Pending:
        now = switch.read()
        moves = isinstance(now, Between) and now.towards is not None
        return Pending(f"power {now}", now) if moves else now

    limit = deadline.within(_SETTLE)
    return wait_until("power has settled", probe, deadline=limit, interval=_POLL, host=switch.address.host)


def _settled(switch: PowerSwitch, wanted: Power, deadline: Deadline, seconds: float) -> bool:
    limit = deadline.within(seconds)

    def probe() -> bool | Pending:
        little = deadline.remaining <= _POLL
        try:
            power = switch.read()
        except BmcError as error:
            # A timeout this close to the deadline says nothing about the BMC.
            if error.fault is BmcFault.TIMEOUT and little:
                return Pending("no time left to ask", False)
            raise
        return power is wanted or Pending(f"power {power}", False)

    return wait_until(f"power is {wanted}", probe, deadline=limit, interval=_POLL, host=switch.address.host)
