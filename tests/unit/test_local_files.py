"""Files are written whole or not at all. Records that cannot be used are told before a host is contacted."""

import os
import subprocess
from pathlib import Path

import pytest

from metalswarm.errors import SettingsError
from metalswarm.local.local_files import create_files, needed, write_file
from metalswarm.settings.data_folder import DataFolder
from metalswarm.stored.data_directory import check_data


def test_host_records_need_no_folder_yet_and_a_check_makes_none(tmp_path: Path) -> None:
    data = DataFolder.of(tmp_path, "shop/dev")
    check_data(data, tmp_path)
    assert list(tmp_path.iterdir()) == []
    (data.records / "bmc").mkdir(parents=True)
    check_data(data, tmp_path)


def test_a_file_in_its_place_is_named(tmp_path: Path) -> None:
    data = DataFolder.of(tmp_path, "shop/dev")
    data.records.mkdir(parents=True)
    (data.records / "bmc").write_text("")
    with pytest.raises(SettingsError, match=r"bmc: is not a directory") as caught:
        check_data(data, tmp_path)
    subprocess.run(caught.value.next_step.strip("`"), shell=True, check=True)
    check_data(data, tmp_path)


def test_a_folder_of_somebody_else_is_named_with_what_is_needed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Tests may run as root, who may write everywhere: the kernel's answer to others is put in its place."""
    data = DataFolder.of(tmp_path, "shop/dev")
    closed = data.records / "bmc"
    closed.mkdir(parents=True)
    allowed = os.access

    def access(path: Path, mode: int, **how: bool) -> bool:
        return path != closed and allowed(path, mode)

    monkeypatch.setattr(os, "access", access)
    with pytest.raises(SettingsError) as caught:
        check_data(data, tmp_path)
    assert f"{closed}: cannot be read and written" in str(caught.value)
    assert f"uid {os.geteuid()}" in str(caught.value.next_step)


def test_the_printed_command_opens_a_closed_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A stand-in for sudo, because nobody may be asked for a password."""
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin" / "sudo").write_text('#!/bin/sh\nexec "$@"\n')
    (tmp_path / "bin" / "sudo").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path / 'bin'}:{os.environ['PATH']}")
    closed, missing = tmp_path / ".metalswarm" / "my ledger", tmp_path / "backups" / "blue"
    closed.mkdir(parents=True)
    (closed / "n1.json").touch(mode=0o000)
    closed.chmod(0o500)  # the stand-in has only this user's rights, and has to list the folder
    for folder in (closed, missing):
        subprocess.run(needed(folder).split("`")[1], shell=True, check=True)
        assert folder.stat().st_mode & 0o700 == 0o700
        assert folder.stat().st_uid == os.geteuid()
    assert (closed / "n1.json").stat().st_mode & 0o600 == 0o600


def test_files_are_created_together_or_not_at_all(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    texts = {tmp_path / "inventory" / "a.yaml": "a", tmp_path / "b.yaml": "b"}
    replace = Path.replace

    def interrupted(draft: Path, target: Path) -> None:
        if target.name == "b.yaml":
            raise KeyboardInterrupt
        replace(draft, target)

    with monkeypatch.context() as patch:
        patch.setattr(Path, "replace", interrupted)
        with pytest.raises(KeyboardInterrupt):
            create_files(texts)
    assert [path for path in tmp_path.rglob("*") if path.is_file()] == []
    create_files(texts)
    with pytest.raises(SettingsError, match=r"b\.yaml: exists already"):
        create_files({tmp_path / "c.yaml": "c", tmp_path / "b.yaml": "c"})
    files = {path: path.read_text() for path in tmp_path.rglob("*") if path.is_file()}
    assert files == texts


def test_a_file_that_is_replaced_keeps_its_mode(tmp_path: Path) -> None:
    file = tmp_path / "a.yaml"
    file.touch(mode=0o640)
    write_file(file, "a")
    assert (file.read_text(), file.stat().st_mode & 0o777) == ("a", 0o640)
