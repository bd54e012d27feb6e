"""`init --setup` with the names under which Pulumi Cloud lists stacks."""

import subprocess
import sys

import pytest

from metalswarm.errors import SettingsError
from metalswarm.project.setup.backend import find_stack


@pytest.mark.parametrize(
    ("name", "listed", "has_seed", "expected"),
    [
        ("prod", ["acme/prod", "acme/preprod"], True, "acme/prod"),
        ("prod", ["acme/prod", "prod"], True, "prod"),
        ("prod", ["acme/prod"], False, None),
        ("acme/prod", ["me/shop/prod", "acme/shop/prod"], False, "acme/shop/prod"),
        ("acme/prod", ["me/shop/prod"], True, None),
    ],
)
def test_the_stack_of_a_team_is_found(name, listed, has_seed, expected):
    assert find_stack(name, listed, has_seed=has_seed) == expected


def test_the_user_chooses_between_organisations():
    with pytest.raises(SettingsError, match="allowed: acme/prod, other/prod"):
        find_stack("prod", ["acme/prod", "other/prod"], has_seed=True)


def test_the_organisation_is_in_commands_but_not_in_file_names(tmp_path):
    command = [sys.executable, "-m", "metalswarm.cli.main", "init", "--stack", "acme/prod", "root@127.0.9.1"]
    assert "pulumi stack init acme/prod" in subprocess.check_output(command, cwd=tmp_path, text=True)
    assert (tmp_path / "Pulumi.prod.yaml").exists()
