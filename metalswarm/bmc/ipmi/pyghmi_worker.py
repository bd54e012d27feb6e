"""Process with one session of pyghmi. It reads and writes one JSON object per line, and logs out at the end of input.

The first line has the BMC and the credentials, each further one a request. This file imports nothing of Metalswarm.
"""

import json
import os
import select
import sys
import time
from collections.abc import Callable
from typing import Any

from pyghmi.ipmi.private.constants import rmcp_codes
from pyghmi.ipmi.private.session import Session

# pyghmi misses an answer that arrives just before it waits, and then waits for its whole timeout.
_SLICE = 0.02
_RESEND = 1.0
_WRONG_PASSWORD, _ROLE_REFUSED = 0x0F, 0x0A


def _tell(**answer: Any) -> None:
    os.write(1, json.dumps(answer).encode() + b"\n")


def _wait(done: Callable[[], object]) -> None:
    """Run pyghmi's event loop until a condition holds. The parent has the deadline.

    :raises EOFError: the parent has given up. It writes nothing else before it has an answer.
    """
    while not done():
        if select.select([sys.stdin], [], [], 0)[0]:
            raise EOFError
        Session.wait_for_rsp(timeout=_SLICE)


def _status(error: str) -> int | None:
    """Return the RMCP+ status for an error of pyghmi, which reports only text."""
    if error.startswith("Incorrect password"):
        return _WRONG_PASSWORD
    if "while requesting priv" in error:
        return _ROLE_REFUSED
    return next((int(status) for status, text in rmcp_codes.items() if error.startswith(text)), None)


def _ask(session: Any, request: dict[str, Any]) -> None:
    """Send a request. With its own retries, pyghmi would repeat a power command, even in a new session."""
    data = bytes.fromhex(request["data"])
    while True:
        session.raw_command(request["netfn"], request["command"], data=data, retry=False, rslun=request["lun"])
        again = time.monotonic() + _RESEND if request["repeatable"] else float("inf")
        _wait(lambda again=again: session.lastresponse or time.monotonic() > again)  # type: ignore[misc]
        if answer := session.lastresponse:
            _tell(code=answer["code"], data=bytes(answer["data"]).hex())
            return


def _serve() -> None:
    given = json.loads(sys.stdin.readline())
    results: list[dict[str, Any]] = []
    # With strings in place of bytes, pyghmi's cache of sessions breaks.
    user, password = given["user"].encode(), given["password"].encode()
    session = Session(given["address"], user, password, given["port"], onlogon=results.append, keepalive=False)
    try:
        _wait(lambda: results)
        if error := results[0].get("error"):
            _tell(error=error, status=_status(error))
            return
        _tell(guid=session.remoteguid.hex())
        while line := sys.stdin.readline():
            _ask(session, json.loads(line))
    finally:
        session.logout()


def main() -> None:
    """Serve the parent until it closes standard input."""
    sys.stdout = sys.stderr  # pyghmi prints some errors
    try:
        _serve()
    except EOFError:
        return
    except Exception as error:
        _tell(error=f"{type(error).__name__}: {error}", status=None)


if __name__ == "__main__":
    main()
    # pyghmi's exit handler waits for its thread.
    os._exit(0)
