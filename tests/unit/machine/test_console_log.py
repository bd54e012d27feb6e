"""Listening to a console during a boot: what is shown, and the sessions that it takes."""

from contextlib import ExitStack

import pytest

from metalswarm.bmc.limits import SessionLimits
from metalswarm.bmc.rmcp.udp import resolve
from metalswarm.errors import BmcError, Cancelled
from metalswarm.machine.console_log import last_lines
from metalswarm.settings.access import BmcAddress, BmcProtocol
from metalswarm.wait import Run


def test_the_screen_of_a_firmware_becomes_plain_lines() -> None:
    screen = b"\x1b[2J\x1b[1;1HBooting\x1b[3;1H\x1b[1;37mPXE-E61:\x1b(B no media\x07\r\n\r\n\xff" + b"x" * 500
    assert last_lines(screen) == ["Booting", "PXE-E61: no media", "\ufffd" + "x" * 159]


@pytest.mark.parametrize(("sessions", "per_subnet"), [(2, 16), (64, 2)])
def test_listeners_count_towards_the_limits_and_leave_half_of_them(sessions: int, per_subnet: int) -> None:
    limits = SessionLimits(sessions=sessions, per_subnet=per_subnet)
    first, second = (resolve(f"127.0.0.{number}", 623) for number in (1, 2))
    address = BmcAddress("n1", "127.0.0.1", 623, BmcProtocol.IPMI, "default")
    impatient = Run()
    impatient.cancel.set()
    with ExitStack() as listener, ExitStack() as others:
        listener.enter_context(limits.spare(first, impatient))
        with pytest.raises(Cancelled):
            others.enter_context(limits.spare(second, impatient))
        others.enter_context(limits.hold(first, address, Run().deadline(0)))
        with pytest.raises(BmcError, match="no free session"):
            others.enter_context(limits.hold(second, address, Run().deadline(0)))
        listener.close()
        others.enter_context(limits.hold(second, address, Run().deadline(0)))
