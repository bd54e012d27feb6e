"""The policy pack in examples/policies, as the engine runs it in a preview and in an update."""

import json
import shutil
import sys
from datetime import date, timedelta
from pathlib import Path
from typing import Any

import pytest
import yaml

from metalswarm.commands.review.events import read_preview
from tests.engine.fakemetal.stack import create_stack
from tests.engine.project import CHECKOUT, Project
from tests.unit.small_fleet import document

pytestmark = pytest.mark.engine

TODAY, TOMORROW = (f"{date.today() + timedelta(days=days):%A}" for days in (0, 1))
MANAGERS = ["n1", "n2", "n3"]
RACKS = {"n1": "r1", "n2": "r2", "n3": "r3", "n4": "r1"}


def write(project: Project, wanted: dict[str, Any], *, racks: dict[str, str] = RACKS, protected: bool = True) -> None:
    """Write the settings and the inventory."""
    hosts = {
        name: {"address": f"10.0.0.{name[1:]}", "bmc": f"10.9.0.{name[1:]}", "rack": rack, "protected": protected}
        for name, rack in racks.items()
    }
    inventory = {"defaults": {"bmc": {"credentials": "default"}, "blank": True}, "hosts": hosts}
    (project.folder / "inventory.yaml").write_text(yaml.safe_dump(inventory))
    project.config({"metalswarm:fleet": json.dumps(wanted)})


def wanted(generation: int = 1) -> dict[str, Any]:
    """The settings of three managers, and of one worker with this generation."""
    fleet = document()
    fleet["clusters"]["blue"]["managers"] = MANAGERS
    del fleet["clusters"]["blue"]["manager"]
    fleet["pools"] = {
        "core": {"cluster": "blue", "hosts": MANAGERS, "generation": 1},
        "web": {"cluster": "blue", "hosts": ["n4"], "generation": generation},
    }
    return fleet


def stack(pulumi_bin: Path, folder: Path, name: str) -> Project:
    """Give an updated stack whose runs follow the rules."""
    project = create_stack(folder, pulumi_bin, name)
    shutil.copytree(CHECKOUT / "examples" / "policies", project.folder / "policies")
    (project.folder / ".venv").symlink_to(sys.prefix)
    project.environment["PULUMI_OPTION_POLICY_PACK"] = "policies"
    write(project, wanted(), protected=name == "prod")
    project.up().expect()
    return project


@pytest.fixture(scope="module")
def production(pulumi_bin: Path, tmp_path_factory: pytest.TempPathFactory) -> Project:
    return stack(pulumi_bin, tmp_path_factory.mktemp("policies") / "project", "prod")


def forbid(project: Project, day: str) -> None:
    rules = project.folder / "policies" / "__main__.py"
    text = (CHECKOUT / "examples" / "policies" / "__main__.py").read_text()
    rules.write_text(text.replace('"Friday"', f'"{day}"'))


def test_two_managers_in_one_rack_are_refused(production: Project) -> None:
    write(production, wanted(), racks={**RACKS, "n2": "r1"})
    refused = production.preview().expect(ok=False)
    assert "cluster blue: n1 in r1, n2 in r1, n3 in r3" in refused.output


def test_a_reinstallation_is_refused_on_the_named_day_only(pulumi_bin: Path, tmp_path: Path) -> None:
    staging = stack(pulumi_bin, tmp_path / "project", "staging")
    write(staging, wanted(generation=2), protected=False)
    forbid(staging, TODAY)
    refused = staging.up().expect(ok=False)
    assert f"today is {TODAY}, and this reinstalls n4" in refused.output
    forbid(staging, TOMORROW)
    staging.up().expect()
    assert staging.preview().expect().changes.keys() == {"same"}


def test_production_needs_protected_hosts(production: Project) -> None:
    write(production, wanted(), protected=False)
    refused = production.preview().expect(ok=False)
    found = read_preview(refused.events)
    # `metalswarm plan` and the comment of a pull request show it in this form.
    assert found is not None
    assert found.refusals == (
        "policy production-is-protected: set `protected: true` in the inventory for n1, n2, n3, n4",
    )
