"""Writes Metalswarm's log of round trips to the file in BENCH_TRACE. Python imports this at its start."""

import logging
import os

_file = logging.FileHandler(os.environ["BENCH_TRACE"], delay=True)
_file.setFormatter(logging.Formatter("%(created).3f\t%(message)s"))
_log = logging.getLogger("metal.ssh.trace")
_log.addHandler(_file)
_log.setLevel(logging.DEBUG)
_log.propagate = False
