"""The debug log: a line for each SSH command, API call and BMC request, with its duration and result.

Secrets travel in standard input and output, in HTTP headers and bodies, and in the data of IPMI requests. None of
these is logged, and of an exception only its type.
"""

import logging
import os
import re
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from metalswarm.errors import InputError
from metalswarm.masking import masked

_LEVEL, _FILE = "METALSWARM_LOG", "METALSWARM_LOG_FILE"
_DEFAULT_FILE = ".metalswarm/debug.log"
_LONGEST = 400
# A URL's login and query, and the ID of a Redfish session, which some BMCs derive from its token.
_PRIVATE_PARTS = re.compile(r"(?<=//)[^/ ]*(?=@)|(?<=\w\?)[^ ']+|(?<=/Sessions/)\S+", re.IGNORECASE)
_TRANSPORTS = ("metalswarm.logs.debug_log", "metalswarm.ssh.", "metalswarm.logs.logged_http", "metalswarm.host.script")

_logger = logging.getLogger("metalswarm.calls")
_has_secret_settings = threading.Event()


@dataclass
class Call:
    """The block of :func:`logged` sets `result`: an exit status, an HTTP status or a completion code."""

    result: str = ""


def start_debug_log() -> Path | None:
    """Append to the log file if the environment asks for it, and return its path.

    :raises InputError: the level is unknown, or the file cannot be written.
    """
    level = os.environ.get(_LEVEL, "")
    if not level:
        return None
    if level.lower() != "debug":
        raise InputError([f"{_LEVEL} = {level}: is not a log level; allowed: debug, or unset"])
    path = Path(os.environ.get(_FILE) or _DEFAULT_FILE).absolute()
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch(0o600)
        handler = logging.FileHandler(path, encoding="utf-8", errors="backslashreplace")
    except OSError as error:
        raise InputError([f"{_FILE} = {path}: {error.strerror}; allowed: a writable file"]) from error
    handler.setFormatter(logging.Formatter("%(asctime)s [%(process)d] %(message)s"))
    _logger.addHandler(handler)
    _logger.setLevel(logging.DEBUG)
    _logger.propagate = False
    return path


def hide_arguments() -> None:
    """Log only the first word of each request from now on, because any argument may come from a secret setting."""
    _has_secret_settings.set()


@contextmanager
def logged(protocol: str, host: str, request: str) -> Iterator[Call]:
    """Log the block as one call when it ends."""
    call, started = Call(), time.perf_counter()
    try:
        yield call
        call.result = call.result or "done"
    except BaseException as error:
        call.result = call.result or type(error).__name__
        raise
    finally:
        if _logger.isEnabledFor(logging.DEBUG):
            seconds = time.perf_counter() - started
            _logger.debug("%s %s %.3f s, %s: %s%s", host, protocol, seconds, call.result, _shown(request), _caller())


def _shown(request: str) -> str:
    words = masked(request).split()
    if _has_secret_settings.is_set():
        return " ".join(words[:1])
    return _PRIVATE_PARTS.sub("[hidden]", " ".join(words))[:_LONGEST]


def _caller() -> str:
    """Name the function that has made the call, because the first line of a script says little."""
    frame = sys._getframe().f_back
    while frame:
        module = frame.f_globals.get("__name__", "")
        if module.startswith("metalswarm.") and not module.startswith(_TRANSPORTS):
            return f" ({module.removeprefix('metalswarm.')}.{frame.f_code.co_name})"
        frame = frame.f_back
    return ""
