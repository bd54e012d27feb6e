"""Modules that are copied to hosts are checked and formatted for the Python of Debian 12."""

import io
import subprocess
import sys
import zipfile

from metalswarm.features.https.files import PROGRAM as HTTPS
from metalswarm.features.notify.plan import PROGRAM as NOTIFY
from metalswarm.features.schedules.plan import PROGRAM as SCHEDULES
from metalswarm.netboot.archive import boot_program
from tools.cache import ROOT


def modules_on_hosts():
    installed = [*HTTPS, *NOTIFY.sources, *SCHEDULES.sources]
    names = {path[path.rindex("/metalswarm/") + 1 :] for path in installed if not path.endswith("/__main__.py")}
    # The archive has its own version of these two.
    names |= {*zipfile.ZipFile(io.BytesIO(boot_program())).namelist()} - {"__main__.py", "metalswarm/__init__.py"}
    return {name for name in names if name.endswith(".py")} | {"metalswarm/ssh/udp_relay.py"}


def test_ruff_refuses_newer_syntax_in_every_module_that_runs_on_a_host():
    def accepts_newer_syntax(name):
        command = [sys.executable, "-m", "ruff", "check", "--select=E9", f"--stdin-filename={name}", "-"]
        return not subprocess.run(command, cwd=ROOT, input=b"type Port = int\n", capture_output=True).returncode

    assert accepts_newer_syntax("metalswarm/wait.py")
    assert [name for name in sorted(modules_on_hosts()) if accepts_newer_syntax(name)] == []
