"""A path that cannot be looked at is not taken for a missing one."""

import errno
import re
from pathlib import Path

import pytest

from metalswarm.paths import is_dir, is_file, path_exists
from metalswarm.settings.data_folder import DataFolder
from metalswarm.stored.data_directory import left_behind
from tests.unit.test_host_python import modules_on_hosts
from tools.cache import ROOT


@pytest.mark.parametrize(
    ("name", "answers"),
    [
        ("file", (True, True, False)),
        ("link", (True, True, False)),
        (".", (True, False, True)),
        *((name, (False, False, False)) for name in ("missing", "file/below", "loop", "nul\0")),
    ],
)
def test_what_a_path_leads_to(tmp_path, name, answers):
    (tmp_path / "file").touch()
    (tmp_path / "link").symlink_to("file")
    (tmp_path / "loop").symlink_to("loop")
    assert tuple(check(tmp_path / name) for check in (path_exists, is_file, is_dir)) == answers


@pytest.mark.parametrize("check", [path_exists, is_file, is_dir])
def test_another_error_is_raised(tmp_path, check):
    with pytest.raises(OSError, match="too long"):
        check(tmp_path / ("x" * 300))


def test_records_in_a_forbidden_directory_do_not_count_as_moved(tmp_path, monkeypatch):
    old, stat = DataFolder.of(tmp_path, "shop/dev").path, Path.stat

    def forbidden(path, **options):
        """No directory is forbidden to root, who often runs the tests."""
        if old in path.parents:
            raise PermissionError(errno.EACCES, "Permission denied", str(path))
        return stat(path, **options)

    monkeypatch.setattr(Path, "stat", forbidden)
    with pytest.raises(PermissionError):
        left_behind(DataFolder.of(tmp_path, "shop/dev", "shared"), tmp_path)


def test_code_for_the_workstation_avoids_the_methods_that_hide_errors():
    files = [path for folder in ("metalswarm", "components", "providers") for path in (ROOT / folder).rglob("*.py")]
    hiding = {
        str(path.relative_to(ROOT))
        for path in files
        # An `entry` comes from os.scandir, and its methods raise errors.
        if re.search(r"(?<!\bentry)\.(exists|is_file|is_dir)\(\)", path.read_text(encoding="utf-8"))
    }
    assert hiding - modules_on_hosts() == set()
