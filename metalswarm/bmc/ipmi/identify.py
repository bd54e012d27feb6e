"""Identify LED of a chassis (IPMI 2.0, section 28.5)."""

from __future__ import annotations

from metalswarm.bmc.errors import advice, failure
from metalswarm.bmc.ipmi.commands import describe
from metalswarm.bmc.ipmi.connection import IpmiConnection
from metalswarm.bmc.rmcp.packets import Request
from metalswarm.errors import BmcFault

__all__ = ["set_identify"]

_CHASSIS, _IDENTIFY = 0x00, 0x04
# The longest time that every BMC takes. Lighting the LED without an end is optional.
_SECONDS = 255


def set_identify(connection: IpmiConnection, *, on: bool) -> None:
    """Light the LED for four minutes, or turn it off.

    :raises BmcError: COMMAND: the BMC refuses it.
    """
    what = "Chassis Identify"
    reply = connection.request(Request(_CHASSIS, _IDENTIFY, bytes((_SECONDS if on else 0,))), what)
    if reply.code:
        raise failure(
            connection.address,
            BmcFault.COMMAND,
            "refuses to switch the identify LED",
            tried=[what],
            seen=describe(reply.code),
            code=reply.code,
            next_step=advice("switch the LED on the BMC's web page {page}", connection.address),
        )
