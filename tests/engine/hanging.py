"""The stack traces of a Pulumi command that does not end."""

import signal
import subprocess
from contextlib import suppress

import psutil

_SECONDS = 10


def end_with_traces(command: subprocess.Popen[str]) -> str:
    """End a command and its processes, and return their list with all output.

    With PYTHONFAULTHANDLER, Python prints its threads at SIGABRT. Go prints them at SIGQUIT.
    """
    lines = []
    for child in psutil.Process(command.pid).children(recursive=True):
        with suppress(psutil.Error):
            words = child.cmdline()
            lines.append(f"{child.pid} {child.status()} {' '.join(words)}")
            if words and "python" in words[0]:
                child.send_signal(signal.SIGABRT)
    output = ""
    for next_signal in (signal.SIGQUIT, signal.SIGKILL):
        try:
            output = command.communicate(timeout=_SECONDS)[0]
            break
        except subprocess.TimeoutExpired as late:
            output = (late.output or b"").decode(errors="replace")
            command.send_signal(next_signal)
    return "\n".join([*lines, output])
