"""Workstations other than Linux, as far as Linux can show them."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from metalswarm.errors import HostError
from metalswarm.netboot import boot_host

CHECKOUT = Path(__file__).resolve().parents[2]
LINUX_ONLY = re.compile(r"/proc\b|setpriv|CLOCK_BOOTTIME|(?<![.\w])flock |cp .*--(?:parents|preserve)")
WINDOWS = "import platform, sys; platform.system = lambda: 'Windows'; sys.modules['fcntl'] = None; "


@pytest.mark.parametrize("program", ["from metalswarm.cli import start; start()", "from metalswarm import run"])
def test_windows_gets_one_sentence_that_points_to_wsl(program: str) -> None:
    done = subprocess.run([sys.executable, "-c", WINDOWS + program], capture_output=True, text=True, check=False)
    (line,) = done.stderr.splitlines()
    assert (done.returncode, "run it in WSL" in line) == (1, True)


def test_commands_and_pulumi_runs_use_nothing_that_only_linux_has() -> None:
    """The other packages have scripts for the hosts, which run Linux."""
    patterns = ("metalswarm/*.py", "providers/**/*", "components/**/*")
    patterns += tuple(f"metalswarm/{name}/**/*" for name in ("cli", "project", "runtime", "stored"))
    files = [path for pattern in patterns for path in CHECKOUT.glob(pattern) if path.is_file()]
    texts = {path: path.read_text() for path in files if path.suffix != ".pyc"}
    assert CHECKOUT / "metalswarm/project/workflows/ci.sh" in texts
    assert {path: found for path, text in texts.items() if (found := LINUX_ONLY.findall(text))} == {}


def test_a_mac_refuses_to_be_the_boot_host(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("platform.system", lambda: "Darwin")
    with pytest.raises(HostError, match="because it needs Linux"):
        boot_host._script(None, "true")
