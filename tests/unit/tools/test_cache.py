import os
import shutil
import subprocess
import sys
import threading
from pathlib import Path

import pytest

from tools import cache
from tools.cache import ToolError, made_once


def test_a_folder_is_made_once_also_by_several_at_a_time(tmp_path: Path) -> None:
    made = []

    def make(folder: Path) -> None:
        made.append(folder)
        (folder / "tool").write_text("one")

    threads = [threading.Thread(target=made_once, args=(tmp_path / "tool-1", make)) for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(10)
    assert len(made) == 1
    assert (tmp_path / "tool-1" / "tool").read_text() == "one"


def test_half_a_folder_has_no_name_and_is_swept(tmp_path: Path) -> None:
    def fail(folder: Path) -> None:
        (folder / "half").touch()
        raise RuntimeError("disk full")

    with pytest.raises(RuntimeError):
        made_once(tmp_path / "tool-1", fail)
    assert not (tmp_path / "tool-1").exists()
    made_once(tmp_path / "tool-1", lambda folder: (folder / "tool").touch())
    assert {path.name for path in tmp_path.iterdir()} == {"tool-1", "tool-1.lock"}


def test_another_checkout_finds_what_the_first_one_made(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    made = []

    def make(folder: Path) -> None:
        made.append(folder)
        (folder / "bin").mkdir()
        (folder / "bin" / "tool").write_text("one")

    monkeypatch.setattr(cache, "SHARED", tmp_path / "shared")
    for checkout in ("first", "second"):
        monkeypatch.setattr(cache, "CACHE", tmp_path / checkout)
        assert cache.cached("tool-1", make) == tmp_path / checkout / "tool-1"
        assert (tmp_path / checkout / "tool-1" / "bin" / "tool").read_text() == "one"
        shutil.rmtree(tmp_path / checkout)
    assert len(made) == 1


def shared_by(tmp_path: Path, **variables: str) -> list[str]:
    """Return the folders that the tools and the lab take with these variables."""
    script = "from tools.cache import SHARED; from lab.spec import LabSpec; print(SHARED, LabSpec.cache)"
    copy = tmp_path / "checkout"
    copy.mkdir()
    for name in ("tools", "lab", "metalswarm"):
        (copy / name).mkdir()
        for path in (cache.ROOT / name).iterdir():
            (copy / name / path.name).symlink_to(path)
    for name in ("tools/cache.py", "lab/spec.py"):
        (copy / name).unlink()
        shutil.copy(cache.ROOT / name, copy / name)
    kept = {key: value for key, value in os.environ.items() if key not in ("METALSWARM_CACHE", "XDG_CACHE_HOME")}
    environment = {**kept, "HOME": str(tmp_path / "home"), "PYTHONPATH": str(copy), **variables}
    done = subprocess.run(
        [sys.executable, "-c", script], cwd=copy, env=environment, capture_output=True, text=True, check=True
    )
    return done.stdout.split()


@pytest.mark.parametrize(
    ("variables", "folder"),
    [({}, "home/.cache/metalswarm"), ({"XDG_CACHE_HOME": "/x"}, "/x/metalswarm"), ({"METALSWARM_CACHE": "/y"}, "/y")],
)
def test_all_checkouts_share_the_cache_of_their_user(tmp_path: Path, variables: dict[str, str], folder: str) -> None:
    assert shared_by(tmp_path, **variables) == [str(tmp_path / folder)] * 2


def test_a_home_that_cannot_be_written_is_replaced_as_the_error_says(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(cache, "SHARED", tmp_path / ".cache" / "metalswarm")
    monkeypatch.setattr(os, "access", lambda path, mode: False)
    with pytest.raises(ToolError, match=f"`export METALSWARM_CACHE='{cache.CACHE}'`"):
        cache.usable(cache.SHARED / "python")


@pytest.mark.parametrize(("variable", "folder"), [(".metalswarm/cache", cache.CACHE), ("kept", cache.ROOT / "kept")])
def test_a_relative_cache_has_one_path_in_all_steps(variable: str, folder: Path) -> None:
    """GitLab keeps only folders of the checkout. Under a second path, a tool would wait for its own lock."""
    done = subprocess.run(
        [sys.executable, "-c", "from tools.cache import SHARED; print(SHARED)"],
        cwd=cache.ROOT,
        env={**os.environ, "METALSWARM_CACHE": variable},
        capture_output=True,
        text=True,
        check=True,
    )
    assert done.stdout == f"{folder}\n"


def test_a_folder_of_another_user_is_refused_with_the_command_that_gives_it_back(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "venv" / "bin").mkdir(parents=True)
    monkeypatch.setattr(os, "access", lambda path, mode: Path(path).name != "bin" or mode != os.W_OK)
    with pytest.raises(ToolError, match=rf"sudo chown -R {os.geteuid()} '{tmp_path}/venv'"):
        cache.usable(tmp_path / "venv")


def test_a_cache_of_another_user_is_refused_before_a_build(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "access", lambda path, mode: mode != os.W_OK)
    with pytest.raises(ToolError, match="sudo chown -R"):
        made_once(tmp_path / "tool-1", lambda draft: None)
