"""The command line. This module imports little, so that Ctrl-C works while the rest is loaded."""

import signal

from metalswarm.local.workstation import refuse_windows


def start() -> None:
    """Run the command `metalswarm`. Ctrl-C during its imports ends it without a traceback."""
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    refuse_windows()
    from metalswarm.cli.main import main

    signal.signal(signal.SIGINT, signal.default_int_handler)
    main()
