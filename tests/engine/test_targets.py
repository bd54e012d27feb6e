"""`--target` and `--exclude` on the real engine: they work, unless they would skip a check or break a cluster."""

import json
from pathlib import Path

import pytest

from tests.engine.fakemetal.stack import create_stack
from tests.engine.project import Outcome, Project
from tests.unit.small_fleet import document, write_inventory

pytestmark = pytest.mark.engine


@pytest.fixture(scope="module")
def built(tmp_path_factory: pytest.TempPathFactory, pulumi_bin: Path) -> Project:
    project = create_stack(tmp_path_factory.mktemp("built") / "project", pulumi_bin)
    write_inventory(project.folder, n1={"blank": True}, n2={"blank": True}, n4={"blank": True})
    configure(project)
    project.up().expect()
    return project


@pytest.fixture
def stack(built: Project, tmp_path: Path) -> Project:
    return built.copy(tmp_path / "project")


def configure(stack: Project, **hosts: dict) -> None:
    wanted = document() | {"hosts": hosts}
    wanted["clusters"]["blue"]["backup"] = {"automatic": False}
    del wanted["pools"]["engines"]
    stack.config({"metalswarm:fleet": json.dumps(wanted)})


def changed(outcome: Outcome) -> set[str]:
    """Return the names of the changed resources, without the provider, which holds the settings."""
    return {urn.rpartition("::")[2] for operation, urn in outcome.expect().steps() if operation != "same"} - {"default"}


def test_a_destroy_takes_a_single_server_but_no_member_of_a_cluster(stack: Project) -> None:
    world = (stack.folder / "world.json").read_text()
    for refused in (stack.destroy("-t", "**::n2"), stack.destroy_preview("--run-program", "--exclude=**::n1")):
        assert "would take n2 out of a running cluster" in refused.expect(ok=False).output
    assert (stack.folder / "world.json").read_text() == world
    done = stack.destroy("--run-program", "--target", "**::n4")
    assert changed(done) == {"n4"}
    assert "WILL BE DELETED" not in done.output
    assert "blue: deletes" not in done.output


def test_an_update_of_some_resources_skips_no_rule(stack: Project) -> None:
    world = (stack.folder / "world.json").read_text()
    configure(stack, n1={"generation": 2})
    assert "all Swarm managers would be removed or reinstalled" in stack.up("-t", "**::n1").expect(ok=False).output
    assert "WILL BE DELETED" not in stack.up("--target", "**:Stack::*").expect().output
    assert (stack.folder / "world.json").read_text() == world
    configure(stack, n1={"labels": {"tier": "db"}}, n2={"generation": 2})
    assert changed(stack.up("--target", "**::n1")) == {"n1"}
    half = stack.up("--target", "**:FleetPlan::*", "--target", "**:BootDevice::n2").expect(ok=False)
    assert "the configuration changes the system, role or keys of n2" in half.output
    assert changed(stack.up("--exclude", "**::n4")) == {"dev", "n2"}
