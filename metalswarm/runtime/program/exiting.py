"""Exit of the program's process after a refusal or an interruption.

Pulumi's script that runs a Python program has three faults that this module works around:

- It reports a `RunError` and then exits with code 1, which the CLI shows as an unhandled error.
- Before it exits, it waits for every open request. The engine never answers some of them after a failed deletion, so
  `pulumi up` would hang and keep the stack locked.
- It prints a traceback for the SIGINT with which the engine cancels the program.
"""

import asyncio
import atexit
import os
import signal
import sys
from pathlib import Path
from typing import Any, NoReturn

import pulumi

_SCRIPT = "pulumi-language-python-exec"
# Tells the language host that the user has seen the reason.
_REPORTED = 32


def exit_cleanly() -> None:
    """End this process without a traceback if the program fails with a `RunError` or is interrupted.

    Do nothing in a process that the program does not own, as with the Automation API or in a unit test.
    """
    if not owns_process():
        return
    if signal.getsignal(signal.SIGINT) is signal.default_int_handler:
        signal.signal(signal.SIGINT, lambda *_: _exit())
    if program := asyncio.current_task():
        program.remove_done_callback(_exit_if_refused)
        program.add_done_callback(_exit_if_refused)


def refuse_early_exit() -> None:
    """Fail the program if it calls `sys.exit(0)`.

    Hosts are registered after its last line. Pulumi would take the exit for a success, and delete what is missing.
    """
    if owns_process() and (program := asyncio.current_task()):
        atexit.register(_fail_if_exited, program)


def owns_process() -> bool:
    return any(Path(word).name == _SCRIPT for word in sys.orig_argv)


def _fail_if_exited(program: asyncio.Task[Any]) -> None:
    error = program.exception() if program.done() and not program.cancelled() else None
    if isinstance(error, SystemExit) and not error.code:
        pulumi.log.error(
            "the program has called `sys.exit` before its hosts were registered\n"
            "  next: remove that call, so that the program ends after its last line"
        )
        os._exit(_REPORTED)


def _exit_if_refused(program: asyncio.Task[Any]) -> None:
    if not program.cancelled() and isinstance(error := program.exception(), pulumi.RunError):
        pulumi.log.error(str(error))
        _exit()


def _exit() -> NoReturn:
    """Exit as usual, but without waiting for threads."""
    try:
        atexit._run_exitfuncs()
        sys.stdout.flush()
        sys.stderr.flush()
    finally:
        os._exit(_REPORTED)
