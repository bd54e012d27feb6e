"""Access to the BMC of one host, for commands that must also work in an emergency."""

import signal
from collections.abc import Iterator
from contextlib import contextmanager

from metalswarm.cli.interrupt import begin_run
from metalswarm.context import Context
from metalswarm.errors import InputError, SettingsError
from metalswarm.project import stack as stacks
from metalswarm.settings.access import BmcAddress
from metalswarm.settings.validate import named_hosts


@contextmanager
def bmc_of(stack: str | None, host: str) -> Iterator[tuple[Context, BmcAddress]]:
    """Open the context of a stack, and return it with the BMC of any host in the inventory. Signals cancel its run.

    :raises InputError: the host is unknown, or has no BMC.
    """
    run = begin_run()
    for number in (signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT):
        signal.signal(number, signal.getsignal(signal.SIGINT))
    try:
        fleet, credentials = stacks.open_stack(stack)
    except SettingsError:
        # This reads the stack file without the backend. If the backend was not the cause, it raises the error again.
        last = stacks.open_last_update(stack)
        fleet, credentials = last.fleet, last.credentials
    (facts,) = named_hosts(fleet, [host])
    if facts.bmc is None:
        raise InputError([f"HOST = {host}: has no BMC; allowed: a host with a BMC"])
    with stacks.open_context(fleet, credentials, run, stacks.Stack(stack)) as ctx:
        yield ctx, facts.bmc
