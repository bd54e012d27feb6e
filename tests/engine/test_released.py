"""State, settings and program of released versions, with today's code.

Each folder of tests/released is a release: the demo's stack as `pulumi stack export` gave it, and its settings.
"""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from tests.engine.project import CHECKOUT

RELEASES = sorted((CHECKOUT / "tests" / "released").iterdir())
SEED = "7Hh1N9j+yAVn3q8wd5X3dcUi7IZXILJ2WNQhlb8S2tk="

pytestmark = [
    pytest.mark.engine,
    pytest.mark.quick,
    pytest.mark.parametrize("release", RELEASES, ids=lambda path: path.name),
]


@pytest.fixture
def stack(project, release: Path):
    """Give the demo's stack as the release left it."""
    project.name = "metalswarm"
    project.environment |= {"PULUMI_CONFIG_PASSPHRASE": "for the lab only", "METALSWARM_SEED": SEED}
    (project.folder / "inventory").mkdir(parents=True)
    project.create((release / "main.py.txt").read_text())
    shutil.copy(release / "Pulumi.dev.yaml", project.folder)
    shutil.copy(release / "lab.yaml", project.folder / "inventory")
    project.run("stack", "import", "--stack", "dev", "--file", str(release / "dev.json")).expect()
    return project


def test_a_preview_of_a_released_state_shows_no_change(stack) -> None:
    shown = stack.preview().expect()
    assert set(shown.changes) == {"same"}, shown.output
    assert shown.changes["same"] >= 58


def test_the_program_of_today_opens_a_released_state(stack) -> None:
    stack.write((CHECKOUT / "__main__.py").read_text())
    assert set(stack.preview().expect().changes) == {"same"}
