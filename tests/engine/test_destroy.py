"""What `pulumi destroy` says on the real engine: before the question, and again after a destroy that did not end."""

import json
from pathlib import Path

import pytest

from tests.engine.fakemetal.stack import create_stack
from tests.engine.project import Outcome, Project
from tests.unit.small_fleet import document, write_inventory

pytestmark = pytest.mark.engine


@pytest.fixture
def stack(built: Project, tmp_path: Path) -> Project:
    return built.copy(tmp_path / "project")


@pytest.fixture(scope="module")
def built(tmp_path_factory: pytest.TempPathFactory, pulumi_bin: Path) -> Project:
    project = create_stack(tmp_path_factory.mktemp("built") / "project", pulumi_bin)
    project.environment |= {"PULUMI_RUN_PROGRAM": "true"}
    write_inventory(project.folder, n1={"blank": True}, n2={"blank": True}, n4={"blank": True})
    wanted = document()
    wanted["clusters"]["blue"]["backup"] = {"automatic": False}
    del wanted["pools"]["engines"]
    project.config({"metalswarm:fleet": json.dumps(wanted)})
    project.up().expect()
    return project


def said(outcome: Outcome) -> list[str]:
    """Return the lines of the summary."""
    messages = [each["message"] for each in outcome.diagnostics("info") if "stay on the disks" in each["message"]]
    return messages[0].strip().splitlines() if messages else []


@pytest.mark.quick
def test_a_destroy_names_clusters_hosts_and_what_is_erased(stack: Project) -> None:
    preview = stack.destroy_preview().expect()
    assert said(preview) == [
        "blue: WILL BE DELETED with its services, secrets and configs; n1, n2 leave",
        "blue had 1 service (web) on 2026-01-02 03:04 UTC",
        "n4 leaves this stack without a change of power",
        "n1, n2 leave this stack and are switched off",
        "n1, n2: Docker Engine is stopped, its data stays",
        "systems, volumes and images stay on the disks of n1, n2, n4",
    ]
    assert not said(stack.refresh().expect()), "a refresh deletes nothing"
    assert not said(stack.preview().expect())
    done = stack.destroy().expect()
    assert said(done) == said(preview)
    assert any("blue: deletes 1 service (web)" in each["message"] for each in done.diagnostics("warning"))
    assert stack.resources() == {}


@pytest.mark.quick
def test_an_update_without_the_hosts_of_the_program_touches_none(stack: Project) -> None:
    world = (stack.folder / "world.json").read_text()
    program = (stack.folder / "__main__.py").read_text()
    stack.write("import pulumi\n\npulumi.export('x', 1)\n")
    refused = stack.up().expect(ok=False)
    assert "this update would delete all of metalswarm/dev; nothing was touched" in refused.output
    assert (stack.folder / "world.json").read_text() == world
    stack.write(program)
    assert set(stack.up().expect().changes) == {"same"}


def test_an_empty_program_deletes_nothing_whatever_the_cli_is_called(stack: Project, tmp_path: Path) -> None:
    (tmp_path / "pulumi-3.259").symlink_to(stack.pulumi)
    stack.environment["PATH"] = stack.variables["PATH"]
    stack.pulumi = tmp_path / "pulumi-3.259"
    program = (stack.folder / "__main__.py").read_text()
    stack.write("import pulumi\n")
    assert "this update would delete all of metalswarm/dev" in stack.up().expect(ok=False).output
    stack.write(program)
    stack.destroy().expect()
    assert stack.resources() == {}


def test_services_deployed_by_hand_are_named_before_the_question(stack: Project) -> None:
    by_hand = stack.folder / "services"
    for services, run in (("cache web", stack.up), ("cache db web", stack.refresh)):
        by_hand.write_text(services)
        assert set(run().expect().changes) == {"same"}, "a service is no change of the stack"
        by_hand.unlink()  # a preview looks at no cluster
        names = ", ".join(services.split())
        count = len(services.split())
        assert (
            said(stack.destroy_preview().expect())[1] == f"blue had {count} services ({names}) on 2026-01-02 03:04 UTC"
        )
        assert set(stack.preview().expect().changes) == {"same"}


def test_a_destroy_after_a_killed_one_names_the_hosts_that_it_had_begun_with(stack: Project) -> None:
    stack.environment |= {"KILL": "engine", "KILL_AT": "n2 marker is released"}
    stack.destroy()
    stack.environment |= {"KILL_AT": ""}
    stack.run("cancel", "--yes", "--stack", stack.stack).expect()
    again = said(stack.destroy().expect())
    assert "partly deleted by a killed run; this one deletes the rest" in again[0], again
    assert "n2" in again[0]
    assert stack.resources() == {}


def test_a_second_destroy_says_what_is_left(stack: Project) -> None:
    stack.environment["BROKEN_RELEASE"] = "n2"
    stack.destroy().expect(ok=False)
    del stack.environment["BROKEN_RELEASE"]
    again = said(stack.destroy().expect())
    assert again[0] == "n1, n4 have left this stack already, in an earlier destroy", again
    assert again[-1] == "systems, volumes and images stay on the disks of n2"
    assert stack.resources() == {}
