"""State and settings of released versions, with today's code.

Each folder of tests/released is a release: the demo's stack as `pulumi stack export` gave it, and its settings.
tests/golden/upgrades has the previews. After a change, rewrite them with `UPDATE_GOLDEN=1`, and read the diff.
"""

import os
import re
import shutil
from pathlib import Path

import pytest

from tests.engine.project import CHECKOUT, Outcome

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
    project.create((CHECKOUT / "__main__.py").read_text())
    copy_settings(release, project.folder)
    if (release / "Pulumi.yaml").exists():
        shutil.copy(release / "Pulumi.yaml", project.folder)
        for name in (".venv", "providers"):
            (project.folder / name).symlink_to(CHECKOUT / name)
    project.run("stack", "import", "--stack", "dev", "--file", str(release / "dev.json")).expect()
    return project


def announced(shown: Outcome) -> str:
    """Return the summary of a preview, without the digests of scripts."""
    text = "".join(f"{event['message'].rstrip()}\n" for event in shown.diagnostics("info"))
    return re.sub(r"revision \w+", "revision ...", re.sub("<{%.*?%}>", "", text))


def assert_upgrade(shown: Outcome, name: str) -> None:
    """Check that the first preview after an upgrade replaces and deletes nothing, and has the expected summary."""
    assert set(shown.changes) <= {"create", "same", "update"}, shown.output
    # Pulumi adds its own built-in provider to the state of 0.1, and counts that as no change.
    created = [urn for operation, urn in shown.steps() if operation == "create" and ":providers:pulumi::" not in urn]
    assert [urn for urn in created if not urn.endswith(":UsedConsents::consents")] == []
    assert_announced(shown, name)


def assert_announced(shown: Outcome, name: str) -> None:
    file = CHECKOUT / "tests/golden/upgrades" / f"{name}.txt"
    if os.environ.get("UPDATE_GOLDEN"):
        file.write_text(announced(shown))
    assert announced(shown) == file.read_text(), "UPDATE_GOLDEN=1 rewrites the previews"


def test_a_preview_of_a_released_state_announces_the_upgrade_with_its_program_and_with_todays(stack, release) -> None:
    shown = stack.preview().expect()
    assert_upgrade(shown, release.name)
    assert sum(shown.changes.values()) >= 58

    stack.write((CHECKOUT / "__main__.py").read_text())
    assert stack.preview().expect().changes == shown.changes
