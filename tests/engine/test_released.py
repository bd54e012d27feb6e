"""State, settings and program of released versions, with today's code.

Each folder of tests/released is a release: the demo's stack as `pulumi stack export` gave it, and its settings.
"""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from tests.engine.project import CHECKOUT

RELEASES = sorted((CHECKOUT / "tests" / "released").iterdir())

pytestmark = [
    pytest.mark.engine,
    pytest.mark.quick,
    pytest.mark.parametrize("release", RELEASES, ids=lambda path: path.name),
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


def test_a_preview_of_a_released_state_shows_no_change_with_its_program_and_with_todays(stack) -> None:
    shown = stack.preview().expect()
    assert set(shown.changes) == {"same"}, shown.output
    assert shown.changes["same"] >= 58

    stack.write((CHECKOUT / "__main__.py").read_text())
    assert set(stack.preview().expect().changes) == {"same"}
