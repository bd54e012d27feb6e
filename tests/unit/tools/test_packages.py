"""Settings of pip that reach uv, and the advice after a failure."""

import subprocess
import sys
from pathlib import Path

import pytest

from tools.cache import ToolError
from tools.packages import run, uv_settings


def test_packages_come_from_the_sources_that_pip_is_set_to(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "pip.conf").write_text(
        "[global]\nindex-url = https://mirror.example/simple\ncert = /etc/team ca.pem\n"
        "[install]\nfind-links =\n  /srv/wheels\n  https://mirror.example/wheels\nno-index = yes\n"
    )
    monkeypatch.setenv("PIP_CONFIG_FILE", str(tmp_path / "pip.conf"))
    monkeypatch.setenv("PIP_INDEX_URL", "https://user:it's@mirror.example/simple")
    for name in ("PIP_CERT", "PIP_FIND_LINKS"):
        monkeypatch.delenv(name, raising=False)
    command = [sys.executable, "-m", "pip", "config", "list"]
    variables, options = uv_settings(subprocess.run(command, capture_output=True, text=True, check=True).stdout)
    assert variables == {
        "UV_DEFAULT_INDEX": "https://user:it's@mirror.example/simple",
        "UV_FIND_LINKS": "/srv/wheels,https://mirror.example/wheels",
        "UV_INDEX_STRATEGY": "unsafe-best-match",
        "SSL_CERT_FILE": "/etc/team ca.pem",
    }
    assert options == ["--no-index"]


def test_a_full_disk_is_no_missing_package_of_debian() -> None:
    """In both cases, the last line of Python names `ensurepip`."""
    with pytest.raises(ToolError, match="free disk space"):
        run(["sh", "-c", "echo \"Command '[... -m ensurepip]' returned non-zero exit status 1\"; exit 1"])
    with pytest.raises(ToolError, match=f"apt-get install --yes python3.{sys.version_info.minor}-venv"):
        run(["sh", "-c", "echo 'because ensurepip is not available. You need to install the python3-venv'; exit 1"])
