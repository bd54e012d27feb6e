"""Process with one serial console (SOL) of pyghmi. It ends the session at the end of its input.

Its first line of input is a JSON object with the BMC and the credentials; all further bytes are keys. It writes one
JSON object per line: `open`, then `data` for each output, and at last `error`. This file imports nothing of Metalswarm.
"""

import json
import os
import select
import sys
import time
from typing import Any

from pyghmi.ipmi.console import Console

# pyghmi misses a datagram that arrives just before it waits, and then waits for its whole timeout.
_SLICE = 0.05
_CHECK_SECONDS = 5.0
_APP, _PAYLOAD_INFO, _SOL = 0x06, 0x4B, (1, 1)


def _tell(**answer: Any) -> None:
    os.write(1, json.dumps(answer).encode() + b"\n")


def _show(output: bytes | dict[str, Any]) -> None:
    if not isinstance(output, dict):
        _tell(data=output.hex())
    elif "error" in output:
        _tell(error=str(output["error"]))


class _Console(Console):  # type: ignore[misc]
    myseq: int

    def __init__(self, given: dict[str, Any]) -> None:
        self._own_port = given["own_port"]
        # With strings in place of bytes, pyghmi's cache of sessions breaks.
        user, password = given["user"].encode(), given["password"].encode()
        super().__init__(given["address"], user, password, _show, given["port"], force=given["force"])

    def _got_session(self, response: dict[str, Any]) -> None:
        # pyghmi compares this with the port that the BMC names, which is not that of a relay.
        self.port = self._own_port
        super()._got_session(response)

    def type(self, keys: bytes) -> None:
        if not self.myseq:
            # OpenIPMI drops a first packet that has the number of the last one of the session before.
            self.myseq = 1
            self.lastpayload = bytearray((self.myseq, 0, 0, 0))
            self.send_payload(self.lastpayload, retry=False)
        self.send_data(keys)

    def is_taken(self) -> bool:
        """Return True if the BMC says that this session no longer has the console."""
        answer = self.ipmi_session.raw_command(_APP, _PAYLOAD_INFO, data=_SOL)
        owner = bytes(answer.get("data", b""))[:4]
        return len(owner) == 4 and int.from_bytes(owner, "little") != self.ipmi_session.sessionid


def _serve(console: _Console) -> None:
    due = None
    while not console.broken:
        if console.connected and due is None:
            _tell(open=True)
            due = time.monotonic() + _CHECK_SECONDS
        if select.select([0], [], [], 0)[0]:
            keys = os.read(0, 4096)
            if not keys:
                return
            console.type(keys)
        if due is not None and time.monotonic() > due and not console.broken:
            if console.is_taken():
                _tell(error="SOL deactivated")
                return
            due = time.monotonic() + _CHECK_SECONDS
        Console.wait_for_rsp(_SLICE)


def main() -> None:
    """Serve the parent until it closes standard input."""
    sys.stdout = sys.stderr  # pyghmi prints some errors
    try:
        # The parent sends no keys before it has read `open`.
        console = _Console(json.loads(sys.stdin.readline()))
        session = console.ipmi_session
        try:
            _serve(console)
        finally:
            if session:
                # With a handler, the logout closes the console, even for somebody who has taken it over.
                if console.connected and not console.broken and console.is_taken():
                    session.sol_handler = None
                session.logout()
    except Exception as error:
        _tell(error=f"{type(error).__name__}: {error}")


if __name__ == "__main__":
    main()
    # pyghmi's exit handler waits for its thread.
    os._exit(0)
