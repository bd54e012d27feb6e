"""Docker stacks on the real engine: what is compared, what the state keeps, and when a manager is asked."""

import json
import re
from pathlib import Path
from typing import Any

import pytest
import yaml

from metalswarm.compose.normal_form import has_docker
from tests.engine.fakemetal.stack import create_stack
from tests.engine.project import Project
from tests.unit.small_fleet import document, write_inventory

pytestmark = pytest.mark.engine

WEB: dict[str, Any] = {"image": "nginx:1.26", "environment": {"GREETING": "${GREETING}"}, "secrets": ["password"]}
SHOP: dict[str, Any] = {"services": {"web": WEB}, "secrets": {"password": {"file": "./password.txt"}}}
DEPLOYED = "blue stacks are deployed: shop"


@pytest.fixture
def stack(tmp_path: Path, pulumi_bin: Path) -> Project:
    project = create_stack(tmp_path / "project", pulumi_bin)
    write_inventory(project.folder, n1={"blank": True}, n2={"blank": True})
    project.environment |= {"PULUMI_RUN_PROGRAM": "true"}
    (project.folder / "stacks").mkdir()
    (project.folder / "stacks/password.txt").write_text("hunter2")
    write(project, SHOP)
    return project


def write(stack: Project, content: dict[str, Any]) -> None:
    (stack.folder / "stacks/shop.yml").write_text(yaml.safe_dump(content))


def want(stack: Project, *, cluster: bool = True, stacks: bool = True, **more: Any) -> None:
    fleet = document() | more
    fleet["clusters"]["blue"] |= {"backup": {"automatic": False, "volumes": "none"}}
    if stacks:
        shop = {"files": ["stacks/shop.yml"], "environment": {"GREETING": "good morning"}}
        fleet["clusters"]["blue"]["stacks"] = {"shop": shop}
    fleet["pools"] = {"core": fleet["pools"]["core"]}
    if not cluster:
        fleet |= {"clusters": {}, "limits": {"dissolve": ["blue"]}}
        fleet["pools"] = {"core": {"purpose": "ready", "hosts": ["n1", "n2"], "generation": 1}}
    stack.config({"metalswarm:fleet": json.dumps(fleet)})


def asked(stack: Project) -> list[str]:
    """Return what managers had to do with stacks since the last call."""
    log = stack.folder / "steps"
    lines = [line for line in log.read_text().splitlines() if "stacks are" in line] if log.exists() else []
    log.unlink(missing_ok=True)
    return lines


def test_managers_are_asked_only_for_changes(stack: Project) -> None:
    stack.environment["FAKE_PLAN"] = "true"
    want(stack)
    stack.preview().expect()
    assert asked(stack) == []
    stack.up().expect()
    assert asked(stack) == [DEPLOYED]
    assert "hunter2" not in stack.state_text()
    (kept,) = (one for one in stack.export()["resources"] if one["type"].endswith("DockerStacks"))
    assert "good morning" not in json.dumps(kept), "an environment may hold a password"
    assert set(stack.up().expect().changes) == {"same"}
    assert asked(stack) == []

    (stack.folder / "stacks/password.txt").write_text("hunter3")
    stack.preview().expect()
    assert asked(stack) == []
    stack.up().expect()
    assert asked(stack) == [DEPLOYED]

    want(stack, cluster=False)
    stack.up().expect()
    assert asked(stack) == [], "the cluster took them along"


def test_a_failed_change_can_be_taken_back(stack: Project) -> None:
    want(stack)
    stack.up().expect()
    (stack.folder / "no-image").touch()
    write(stack, {**SHOP, "services": {"web": {**WEB, "image": "nginx:9"}}})
    during, _, summary = stack.up().expect(ok=False).output.partition("Diagnostics:")
    assert "service shop_web: No such image" in during
    assert "service shop_web: No such image" in summary
    asked(stack)
    (stack.folder / "no-image").unlink()
    write(stack, SHOP)
    stack.up().expect()
    assert asked(stack) == [DEPLOYED], "the failed update has changed something"
    assert set(stack.up().expect().changes) == {"same"}


def test_stacks_that_never_ran_are_removed_too(stack: Project) -> None:
    want(stack)
    (stack.folder / "no-image").touch()
    stack.up().expect(ok=False)
    want(stack, stacks=False)
    asked(stack)
    stack.up().expect()
    assert asked(stack) == ["blue stacks are removed"]


@pytest.mark.skipif(not has_docker(), reason="needs the docker command, version 23 or newer")
def test_a_mistake_in_a_file_registers_nothing(stack: Project) -> None:
    want(stack)
    write(stack, {"services": {"web": {"imag": "nginx", "image": "nginx"}}})
    failed = stack.up().expect(ok=False)
    assert "services.web Additional property imag is not allowed" in failed.output
    assert "Traceback" not in failed.output
    assert not stack.folder.joinpath("steps").exists()


@pytest.mark.skipif(not has_docker(), reason="needs the docker command, version 23 or newer")
def test_a_harmful_file_stops_an_update_but_no_refresh_or_destroy(stack: Project) -> None:
    def database(password: str, **more: Any) -> None:
        write(
            stack,
            {"services": {"db": {"image": "postgres:17", "environment": {"POSTGRES_PASSWORD": password}, **more}}},
        )

    stack.environment["FAKE_PLAN"] = "true"
    want(stack)
    database("old")
    stack.up().expect()
    asked(stack)

    database("new", deploy={"labels": {"metalswarm.min_replicas": "2"}})
    assert "metalswarm.min_replicas: is unknown" in stack.up().expect(ok=False).output
    stack.run("refresh", "--yes", "--stack", stack.stack).expect()
    database("new")
    refused = stack.up().expect(ok=False)
    assert not [urn for _, urn in refused.steps() if "HostReady" in urn], "without a preview, too, no host has its turn"
    consent = re.search(r"blue/shop_db@\w+", refused.output)
    assert consent
    assert asked(stack) == []
    want(stack, limits={"new_passwords": [consent[0]]})
    stack.up().expect()
    assert asked(stack) == [DEPLOYED]

    database("newer")
    assert "would ignore its new password" in stack.preview().expect(ok=False).output
    database("newer", deploy={"labels": {"metalswarm.min_replicas": "2"}})
    stack.run("destroy", "--yes", "--stack", stack.stack).expect()
