"""Previews of the settings of every environment, on the real engine."""

import shutil

import pytest
from typer.testing import CliRunner

from metalswarm.cli.init import app as init
from tests.engine.project import CHECKOUT

pytestmark = pytest.mark.engine
UNLESS = ", unless a system of this stack is already running"
EXAMPLES = CHECKOUT / "examples"


@pytest.mark.parametrize(
    ("stack", "folder", "told"),
    [
        ("dev", CHECKOUT, "blue: n1, n2, n3 join as manager"),
        (
            "staging",
            EXAMPLES,
            "s1-01, s1-02, s1-03: WILL BE INSTALLED, the disks are erased" + UNLESS,
        ),
        ("prod", EXAMPLES, "blue: r2-02 is on hold and not changed"),
    ],
    ids=["dev", "staging", "prod"],
)
def test_an_environment_has_a_preview_without_warnings(stack, folder, told, project) -> None:
    for each in (*folder.glob("inventory"), *folder.glob("stacks")):
        shutil.copytree(each, project.folder / each.name)
    for file in (f"Pulumi.{stack}.yaml", *(["defaults.yaml"] if folder == EXAMPLES else [])):
        shutil.copy(folder / file, project.folder)
    project.name, project.stack = "metalswarm", stack
    project.environment |= {"PULUMI_CONTINUE_ON_ERROR": "true", "PULUMI_RUN_PROGRAM": "true"}
    shown = project.create((CHECKOUT / "__main__.py").read_text()).preview().expect()
    assert shown.diagnostics("warning") == []
    assert told in shown.output


def test_the_settings_that_init_writes_have_a_preview(project, monkeypatch) -> None:
    project.name, project.stack = "metalswarm", "prod"
    project.environment |= {"PULUMI_CONTINUE_ON_ERROR": "true", "PULUMI_RUN_PROGRAM": "true"}
    project.folder.mkdir()
    (project.folder / "Pulumi.yaml").touch()
    monkeypatch.chdir(project.folder)
    hosts = [f"r{n}-01=10.77.{n}.11,bmc=10.9.{n}.11" for n in range(1, 5)]
    CliRunner().invoke(init, [*hosts, "--cluster=blue"], catch_exceptions=False)
    shown = project.create((CHECKOUT / "__main__.py").read_text()).preview().expect()
    assert shown.diagnostics("warning") == []
    assert "blue: r1-01, r2-01, r3-01 join as manager (3 voters, 2 needed, 1 may fail)" in shown.output
    assert "erased" not in shown.output

    with (project.folder / "Pulumi.prod.yaml").open("a") as file:
        file.write("firewall: {admins: [10.77.0.1]}\n")
    assert "Pulumi.prod.yaml: firewall: would be ignored by Pulumi" in project.preview().expect(ok=False).output
