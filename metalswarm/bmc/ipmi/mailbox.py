"""Boot initiator mailbox: 16 bytes that the machine reads from inside (IPMI 2.0, table 28-14, parameter 7)."""

from metalswarm.bmc.ipmi.connection import IpmiConnection
from metalswarm.bmc.rmcp.packets import Request

_SET_OPTIONS, _GET_OPTIONS = 0x08, 0x09
_MAILBOX = 7
# Block 0 begins with the number of a manufacturer. The RAM system reads the same block: netboot/ram/init.sh.
_BLOCK = 1
_HEADER = 3  # parameter version, parameter number, block number


def read_mailbox(connection: IpmiConnection) -> bytes | None:
    """Read the mailbox. None if the BMC has none.

    :raises BmcError: the BMC does not answer.
    """
    request = Request(0x00, _GET_OPTIONS, bytes((_MAILBOX, _BLOCK, 0)))
    reply = connection.request(request, "Get System Boot Options (boot initiator mailbox)")
    return None if reply.code or len(reply.data) < _HEADER + 1 else reply.data[_HEADER:]


def write_mailbox(connection: IpmiConnection, content: bytes) -> bool:
    """Write the mailbox and read it back. Return False if the BMC has none, or does not keep the content.

    :raises BmcError: the BMC does not answer.
    """
    request = Request(0x00, _SET_OPTIONS, bytes((_MAILBOX, _BLOCK)) + content)
    reply = connection.request(request, "Set System Boot Options (boot initiator mailbox)")
    return reply.code == 0 and read_mailbox(connection) == content
