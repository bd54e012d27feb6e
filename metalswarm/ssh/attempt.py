"""Failed attempts to connect, and whether another one makes sense."""

import asyncio
import os
import re
import socket
from enum import Enum

import asyncssh

NO_ANSWER = "no answer in time"


class Verdict(Enum):
    NOT_YET = "the host may still be starting"
    REFUSED = "the login was refused; retry, because a first boot may install keys late"
    JUMP = "the jump host failed; retry"
    UNRESOLVED = "the DNS name has no address; retry"
    FATAL = "another attempt cannot help"


# Messages of pam_nologin and systemd-user-sessions while a system starts or shuts down.
_STARTING = re.compile(r"system is (booting up|going down)|not permitted to log in|pam_nologin|nologin", re.IGNORECASE)


def judge(error: BaseException, banner: str) -> Verdict:
    """Classify a failed connection attempt.

    :param banner: what the server printed during authentication.
    """
    if isinstance(error, asyncssh.HostKeyNotVerifiable):
        return Verdict.FATAL
    if _STARTING.search(banner) or _STARTING.search(str(error)):
        return Verdict.NOT_YET
    if isinstance(error, asyncssh.PermissionDenied):
        return Verdict.REFUSED
    if isinstance(error, (asyncssh.KeyExchangeFailed, asyncssh.IllegalUserName, asyncssh.KeyImportError)):
        return Verdict.FATAL
    return Verdict.UNRESOLVED if isinstance(error, socket.gaierror) else Verdict.NOT_YET


def describe(error: BaseException) -> str:
    """Describe the answer of the network or the server in one line."""
    if isinstance(error, asyncssh.PermissionDenied):
        return f"login refused: {error.reason}"
    if isinstance(error, asyncssh.ConnectionLost):
        return "connection closed before the login was done"
    if isinstance(error, asyncssh.ChannelOpenError):
        return f"the jump host could not connect: {error.reason}"
    if isinstance(error, asyncssh.DisconnectError):
        return f"server disconnected: {error.reason}"
    if isinstance(error, ConnectionRefusedError):
        return "connection refused"
    if isinstance(error, (asyncio.TimeoutError, TimeoutError)):
        return NO_ANSWER
    if isinstance(error, OSError):
        if error.errno and error.errno > 0:  # asyncio's own text does not tell the cause
            return os.strerror(error.errno).lower()
        return error.strerror or str(error) or type(error).__name__
    return str(error) or type(error).__name__


class Attempt(Exception):
    """Failed connection attempt. `verdict` shows if another one makes sense.

    :ivar next_step: advice, if the cause is on this workstation.
    """

    def __init__(self, verdict: Verdict, seen: str, next_step: str = "") -> None:
        self.verdict = verdict
        self.next_step = next_step
        self.seen = seen
        super().__init__(seen)
