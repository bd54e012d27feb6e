"""State, settings and program of released versions, with today's code.

Each folder of tests/released is a release: the demo's stack as `pulumi stack export` gave it, and its settings.
"""

from __future__ import annotations

import re
import shutil
from pathlib import Path

import pytest

from metalswarm.features.plan import FEATURES
from tests.engine.project import CHECKOUT

RELEASES = sorted((CHECKOUT / "tests" / "released").iterdir())
# The directories of the first releases are named after their commits.
NEWEST = max((path for path in RELEASES if "." in path.name), key=lambda path: [*map(int, path.name.split("."))])

pytestmark = [
    pytest.mark.engine,
    pytest.mark.parametrize(
        "release", [pytest.param(path, id=path.name, marks=[pytest.mark.quick] * (path == NEWEST)) for path in RELEASES]
    ),
]


def secrets_of(release: Path) -> dict[str, str]:
    return {"PULUMI_CONFIG_PASSPHRASE": "for the lab only", "METALSWARM_SEED": (release / "seed").read_text().strip()}


def copy_settings(release: Path, folder: Path) -> None:
    shutil.copy(release / "Pulumi.dev.yaml", folder)
    shutil.copy(release / "lab.yaml", folder / "inventory")
    if (release / "stacks").exists():
        shutil.copytree(release / "stacks", folder / "stacks")


@pytest.fixture
def stack(project, release: Path):
    """Give the demo's stack as the release left it."""
    project.name = "metalswarm"
    project.environment |= secrets_of(release)
    (project.folder / "inventory").mkdir(parents=True)
    project.create((release / "main.py.txt").read_text())
    copy_settings(release, project.folder)
    if (release / "Pulumi.yaml").exists():
        shutil.copy(release / "Pulumi.yaml", project.folder)
        for name in (".venv", "providers"):
            (project.folder / name).symlink_to(CHECKOUT / name)
    project.run("stack", "import", "--stack", "dev", "--file", str(release / "dev.json")).expect()
    return project


def assert_only_new_scripts(shown) -> None:
    """Check that a preview has no change but the revisions of host features, each with its line."""
    lines = [
        line for event in shown.diagnostics("info") for line in re.sub("<{%.*?%}>", "", event["message"]).split("\n")
    ]
    revisions = [line for line in lines if "is updated to revision" in line]
    assert all(re.search("^$|not touched|is updated to revision", line) for line in lines), shown.output
    assert set(shown.changes) == ({"same", "update"} if revisions else {"same"}), shown.output
    updated = {urn.split("::")[-2].rpartition(":")[2] for operation, urn in shown.steps() if operation == "update"}
    assert updated <= {feature.resource for feature in FEATURES if f"`{feature.name}`" in "".join(revisions)}


def test_a_preview_of_a_released_state_shows_only_new_scripts_with_its_program_and_with_todays(stack) -> None:
    shown = stack.preview().expect()
    assert_only_new_scripts(shown)
    assert sum(shown.changes.values()) >= 58

    stack.write((CHECKOUT / "__main__.py").read_text())
    assert stack.preview().expect().changes == shown.changes
