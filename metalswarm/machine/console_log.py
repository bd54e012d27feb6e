"""Last lines of a server's serial console, for the error of a boot that times out.

Serial over LAN has no history, so a thread listens during the wait.
"""

import re
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from metalswarm.context import Context
from metalswarm.errors import SILENT, HostError, MetalError
from metalswarm.host.escape_codes import strip_escape_codes
from metalswarm.settings.access import BmcAddress, BmcProtocol
from metalswarm.wait import Run

# A host that runs answers sooner, and firmware prints nothing of interest before.
_BEGIN_SECONDS = 10.0
_SLICE = 0.2
_KEPT_BYTES = 16384
_LINES, _WIDTH = 10, 160
# Firmware places the cursor instead of ending a line.
_NEW_LINE = re.compile(r"\x1b\[[0-9;]*[Hf]|[\r\n]")


def last_lines(output: bytes) -> list[str]:
    """Return the last lines that have text, without control characters."""
    lines = (strip_escape_codes(line).expandtabs() for line in _NEW_LINE.split(output.decode(errors="replace")))
    texts = ("".join(filter(str.isprintable, line)).strip()[:_WIDTH] for line in lines)
    return [text for text in texts if text][-_LINES:]


@contextmanager
def showing_console(ctx: Context, bmc: BmcAddress | None) -> Iterator[None]:
    """Listen to the console during a wait for a boot, and add its last lines to a timeout.

    The error stays as it is if the console is in use or prints nothing, or if the BMC has no free session or no IPMI.
    """
    if bmc is None or bmc.protocol is BmcProtocol.REDFISH:
        yield
        return
    listener, heard = Run(), bytearray()
    thread = threading.Thread(target=_listen, args=(ctx, bmc, listener, heard), name=f"console {bmc.host}", daemon=True)
    thread.start()
    try:
        try:
            yield
        finally:
            listener.cancel.set()
            thread.join()  # each of its waits ends with its run
    except HostError as error:
        if error.fault in SILENT and (lines := last_lines(bytes(heard))):
            shown = "".join(f"\n    | {line}" for line in lines)
            error.seen = f"{error.seen or 'no answer'}\n  last lines of its console:{shown}"
        raise


def _listen(ctx: Context, bmc: BmcAddress, run: Run, heard: bytearray) -> None:
    """Open the console once, so that a person who takes it over keeps it."""
    with suppress(MetalError):
        run.pause(_BEGIN_SECONDS)
        with (
            ctx.bmcs.spare_session(bmc, run),
            ctx.bmcs.console(bmc, deadline=run.deadline(ctx.fleet.deadlines.bmc)) as console,
        ):
            while not run.cancel.is_set():
                heard += console.read(_SLICE)
                del heard[:-_KEPT_BYTES]
