"""The Python for tests of programs that run on hosts, which have an older one than the workstation."""

import os
import shutil
import sys

HOST_PYTHON = shutil.which("python3.11", path=os.defpath) or sys.executable
"""Debian 12's Python, the oldest on a host. A machine without it uses the Python of the tests."""
