"""Downloads and builds of Pulumi, Consul and the Python environment, and the steps of the demo and of the tests."""

import sys

# `make demo` explains on any machine what it lacks, also an old Python.
if sys.version_info < (3, 15) and (sys.version_info < (3, 9) or not {"demo", "demo-metal"} & {*sys.argv}):
    sys.exit(f"Python 3.15 or newer is needed, this is {sys.version.split()[0]}: try `make PYTHON=python3.15 ...`")
