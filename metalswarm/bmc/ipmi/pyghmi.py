"""pyghmi's decoders on Metalswarm's own IPMI session."""

from collections.abc import Sequence
from typing import Any

from pyghmi.exceptions import UnsupportedFunctionality
from pyghmi.ipmi.command import Command
from pyghmi.ipmi.private.util import get_ipmi_error

from metalswarm.bmc.ipmi.connection import IpmiConnection
from metalswarm.bmc.rmcp.packets import Request

_READ_FRU = (0x0A, 0x11)
_TOO_LONG = 0xC8
_CANNOT_RETURN = 0xCA


class _ConnectionSession:
    """Session for pyghmi's `Command` that sends requests through an :class:`IpmiConnection`."""

    ipmiversion = 2.0
    logged = 1
    broken = False
    userid = b""
    password = b""

    def __init__(self, connection: IpmiConnection) -> None:
        self._connection = connection
        self.bmc = connection.address.address

    def raw_command(
        self,
        netfn: int,
        command: int,
        bridge_request: object = None,
        data: Sequence[int] = (),
        retry: bool = True,
        delay_xmit: float | None = None,
        timeout: float | None = None,
        callback: object = None,
        rslun: int = 0,
    ) -> dict[str, Any]:
        # `retry` is ignored: the connection decides which requests may be repeated.
        if bridge_request or callback or rslun:
            raise UnsupportedFunctionality("bridged and asynchronous requests are not supported")
        if delay_xmit:
            self._connection.deadline.run.pause(delay_xmit, host=self._connection.address.host)
        request = Request(netfn, command, bytes(data))
        reply = self._connection.request(request, f"request {netfn:#04x}/{command:#04x}")
        code = reply.code
        # pyghmi reads FRU data in smaller parts on 0xCA; some BMCs answer 0xC8 instead.
        if (netfn, command) == _READ_FRU and code == _TOO_LONG:
            code = _CANNOT_RETURN
        answer = {"netfn": netfn + 1, "command": command, "code": code, "data": bytearray(reply.data)}
        error = get_ipmi_error(answer)
        if error:
            answer["error"] = error
        return answer


class SessionCommand(Command):  # type: ignore[misc]
    """pyghmi `Command` that uses an :class:`IpmiConnection`. The connection's owner closes it."""

    def __init__(self, connection: IpmiConnection) -> None:
        # The parent's constructor would open its own session.
        self.onlogon = None
        self.bmc = connection.address.address
        self._sdrcachedir = None
        self._sdr = None
        self._oem = None
        self._oemknown = False
        self._netchannel = None
        self._ipv6support = None
        self.certverify = None
        self.kwargs: dict[str, object] = {}
        self.ipmi_session = _ConnectionSession(connection)
