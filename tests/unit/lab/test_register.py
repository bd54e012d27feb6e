"""Register of the labs that are up, and the kernel limit that the first one raises and the last one restores."""

from pathlib import Path

import pytest

from lab.register import add_lab, other_lab, remove_lab
from lab.spec import LabError, LabSpec, write_lab


@pytest.fixture
def paths(tmp_path: Path) -> dict[str, Path]:
    setting = tmp_path / "max_user_instances"
    setting.write_text("128\n")
    return {"setting": setting, "register": tmp_path / "limits"}


def lab(name: str, checkout: Path = Path("/one")) -> LabSpec:
    return LabSpec(name, directory=checkout / name)


def value(paths: dict[str, Path]) -> int:
    return int(paths["setting"].read_text())


def test_raised_once_and_restored_with_the_last_lab(paths: dict[str, Path]) -> None:
    assert add_lab(lab("one"), **paths)
    assert value(paths) > 128
    assert not add_lab(lab("two"), **paths)
    assert not add_lab(lab("two"), **paths)
    assert not remove_lab(lab("one"), **paths)
    assert value(paths) > 128
    assert remove_lab(lab("two"), **paths)
    assert value(paths) == 128
    assert not list(paths["register"].parent.glob("limits*"))


def test_restoring_nothing_changes_nothing(paths: dict[str, Path]) -> None:
    assert not remove_lab(lab("one"), **paths)
    assert value(paths) == 128


def test_a_machine_with_room_is_left_alone(paths: dict[str, Path]) -> None:
    paths["setting"].write_text("65536\n")
    assert not add_lab(lab("one"), **paths)
    assert not remove_lab(lab("one"), **paths)
    assert value(paths) == 65536


def test_a_value_that_somebody_set_meanwhile_stays(paths: dict[str, Path]) -> None:
    add_lab(lab("one"), **paths)
    paths["setting"].write_text("999\n")
    assert not remove_lab(lab("one"), **paths)
    assert value(paths) == 999


def test_killed_between_the_record_and_the_change(paths: dict[str, Path]) -> None:
    paths["register"].mkdir()
    (paths["register"] / "previous").write_text("128\n")
    (paths["register"] / "lab-one").touch()
    assert add_lab(lab("one"), **paths)
    assert remove_lab(lab("one"), **paths)
    assert value(paths) == 128


def test_a_lab_of_the_same_name_in_another_checkout_is_refused_until_it_is_down(paths: dict[str, Path]) -> None:
    register = paths["register"]
    ours, theirs = (lab("lab", register.with_name(checkout)) for checkout in ("ours", "theirs"))
    write_lab(theirs)
    add_lab(theirs, **paths)
    assert other_lab(ours, register=register) == theirs.directory
    assert other_lab(theirs, register=register) is None
    with pytest.raises(LabError, match="another lab lab is up") as refused:
        add_lab(ours, **paths)
    assert f"metalswarm lab --name lab --directory {theirs.directory} down" in str(refused.value)
    remove_lab(theirs, **paths)
    add_lab(ours, **paths)


def test_a_lab_whose_folder_was_deleted_blocks_nobody(paths: dict[str, Path]) -> None:
    add_lab(lab("lab", paths["register"].with_name("deleted")), **paths)
    add_lab(lab("lab", paths["register"].with_name("ours")), **paths)
