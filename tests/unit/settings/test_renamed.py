"""The setting with which a renamed stack keeps its hosts."""

from pathlib import Path

import pytest

from metalswarm.errors import SettingsError
from metalswarm.settings.load import load_fleet
from tests.unit.small_fleet import document, write_inventory


def load(folder: Path, stack: str, old: str, new: str):
    write_inventory(folder)
    return load_fleet({**document(), "renamed": {"old": old, "new": new}}, root=folder, owner=f"shop/{stack}")


@pytest.mark.parametrize(("old", "owner"), [("prod", "shop/prod"), ("store/prod", "store/prod")])
def test_a_renamed_stack_keeps_its_owner_and_its_data_directory(tmp_path: Path, old: str, owner: str) -> None:
    fleet = load(tmp_path, "production", old, "production")
    assert (fleet.owner, fleet.stack) == (owner, "production")
    assert fleet.data(tmp_path).backups.name == owner.replace("/", ".")


def test_a_copy_of_its_configuration_cannot_claim_its_hosts(tmp_path: Path) -> None:
    with pytest.raises(SettingsError) as refused:
        load(tmp_path, "staging", "prod", "production")
    assert "is not the name of this stack; allowed: staging" in str(refused.value)
    assert refused.value.next_step == (
        "remove `renamed` from the stack file. If you have renamed production to staging, set `renamed.new: staging` "
        "in the stack file instead"
    )


def test_a_stack_that_has_its_first_name_back_needs_no_setting(tmp_path: Path) -> None:
    with pytest.raises(SettingsError) as refused:
        load(tmp_path, "prod", "prod", "production")
    assert refused.value.next_step == "remove `renamed` from the stack file"


def test_a_name_with_an_organisation_is_refused(tmp_path: Path) -> None:
    with pytest.raises(SettingsError, match=r"renamed\.old = .*acme/shop/prod.*: is not the name of a stack"):
        load(tmp_path, "production", "acme/shop/prod", "production")
