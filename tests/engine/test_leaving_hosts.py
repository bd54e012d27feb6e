"""Each value of `on_destroy` and `on_leave` on the real engine: the preview names what then happens to the hosts."""

import json
import re
from itertools import product
from pathlib import Path
from typing import Any

import pytest
import yaml

from metalswarm.actions import Verb
from metalswarm.cluster.preview import names_in_short
from metalswarm.settings.spec import OnLeave
from tests.engine.fakemetal.stack import create_stack
from tests.engine.project import Outcome, Project
from tests.lab.actions import check_actions, recorded, report_of
from tests.unit.small_fleet import document

pytestmark = pytest.mark.engine
COVERS = ("metalswarm/rollout", "metalswarm/machine", "metalswarm/runtime")

# A host is named after its `on_destroy` and its `on_leave`.
MATRIX = {f"{destroy}-{leave}": (destroy.value, leave.value) for destroy, leave in product(OnLeave, OnLeave)}
HOSTS = MATRIX | dict.fromkeys(("held", "lost"), ("reinstall", "reinstall")) | {"stays": ("keep", "keep")}
SAID = {
    "reinstall": r"(.+): WILL BE REINSTALLED, all data.*",
    "off": r"(.+) leaves? this stack and (?:is|are) switched off",
    "keep": r"(.+) (?:leaves? this stack and keeps? running|(?:is|are) removed from this stack, without a change.*)",
}


def configure(stack: Project, hosts: dict[str, tuple[str, str]], **facts: dict[str, Any]) -> dict[str, Any]:
    entries = {
        name: {"address": f"10.0.1.{at}", "bmc": f"10.9.1.{at}", "blank": True, **facts.get(name, {})}
        for at, name in enumerate(HOSTS, 1)
    }
    defaults = {"ssh": {"user": "root"}, "bmc": {"protocol": "ipmi", "credentials": "default"}}
    (stack.folder / "inventory.yaml").write_text(json.dumps({"defaults": defaults, "hosts": entries}))
    pools = {
        name: {"purpose": "ready", "hosts": [name], "generation": 1, "on_destroy": destroy, "on_leave": leave}
        for name, (destroy, leave) in hosts.items()
    }
    fleet = {"inventory": document()["inventory"], "pools": pools}
    stack.config({"metalswarm:fleet": json.dumps(fleet)})
    return fleet


@pytest.fixture(scope="module")
def built(tmp_path_factory: pytest.TempPathFactory, pulumi_bin: Path) -> Project:
    project = create_stack(tmp_path_factory.mktemp("built") / "project", pulumi_bin)
    configure(project, HOSTS)
    project.up().expect()
    return project


@pytest.fixture
def stack(built: Project, tmp_path: Path) -> Project:
    return built.copy(tmp_path / "project")


def happened(stack: Project) -> dict[str, str]:
    """Return what has become of each host since its first installation, as the host itself shows."""
    hosts = json.loads((stack.folder / "world.json").read_text())["hosts"]
    return {
        name: "reinstall" if host["installs"] > 1 else "off" if host["power"] == "off" else "keep"
        for name, host in hosts.items()
    }


def said(preview: Outcome) -> dict[str, str]:
    """Return what the text of a preview says about each host."""
    lines = report_of(preview).lines
    assert all(line in preview.output for line in lines)
    matches = [(what, match) for what, text in SAID.items() for line in lines if (match := re.fullmatch(text, line))]
    named = [(name, what) for what, match in matches for name in match[1].split(", ")]
    assert len(named) == len(dict(named)), lines
    return dict(named)


def destroy(stack: Project, fleet: dict[str, Any], *arguments: str) -> Outcome:
    """Destroy, compare the hosts with the preview, and return the preview."""
    preview = stack.destroy_preview("--run-program", *arguments).expect()
    with recorded(stack, fleet) as done:
        stack.destroy("--run-program", *arguments).expect()
    check_actions(preview, done, complete=True)
    assert dict.fromkeys(HOSTS, "keep") | said(preview) == happened(stack)
    return preview


def erased(stack: Project) -> list[str]:
    return sorted(name for name, what in happened(stack).items() if what == "reinstall")


def test_a_destroy_does_what_its_preview_says(stack: Project) -> None:
    preview = destroy(stack, configure(stack, HOSTS, held={"hold": "RMA 4711"}, lost={"lost": True}))
    wanted = {name: on_destroy for name, (on_destroy, _) in HOSTS.items()} | {"held": "keep", "lost": "keep"}
    assert said(preview) == happened(stack) == wanted
    report = report_of(preview)
    assert report.lines[0] == f"{', '.join(erased(stack))}: WILL BE REINSTALLED, all data there is lost"
    assert [*report.erased] == [action.subject for action in report.will if action.verb is Verb.INSTALL]
    kept = sorted(HOSTS.keys() - erased(stack))
    assert report.lines[-1] == f"systems, volumes and images stay on the disks of {names_in_short(kept)}"


def test_a_removal_does_what_its_preview_says(stack: Project) -> None:
    fleet = configure(stack, {"stays": HOSTS["stays"]}, held={"hold": "RMA 4711"}, lost={"lost": True})
    preview = stack.preview().expect()
    with recorded(stack, fleet) as done:
        stack.up().expect()
    check_actions(preview, done, complete=True)
    wanted = {name: on_leave for name, (_, on_leave) in HOSTS.items()} | {"held": "keep", "lost": "keep"}
    assert said(preview) | {"stays": "keep"} == happened(stack) == wanted
    assert report_of(preview).lines[0].startswith(f"{', '.join(erased(stack))}: WILL BE REINSTALLED")


@pytest.mark.full
def test_edits_without_an_update_change_neither_a_destroy_nor_its_preview(stack: Project) -> None:
    edited = HOSTS | {"reinstall-keep": ("keep", "keep"), "keep-keep": ("reinstall", "keep")}
    del edited["reinstall-off"]
    preview = destroy(stack, configure(stack, edited))
    assert {"reinstall-keep", "reinstall-off"} <= {*erased(stack)}
    assert "keep-keep" not in erased(stack)
    assert "reinstall-keep: `on_destroy: reinstall` applies until `pulumi up` has stored `keep`" in preview.output


@pytest.mark.full
def test_a_host_leaves_with_the_setting_from_before_its_hold(stack: Project) -> None:
    configure(stack, HOSTS | {"held": ("keep", "keep")}, held={"hold": "RMA 4711"})
    stack.up().expect()
    configure(stack, {name: values for name, values in HOSTS.items() if name != "held"})
    preview = stack.preview().expect()
    stack.up().expect()
    assert (said(preview), erased(stack)) == ({"held": "reinstall"}, ["held"])


@pytest.mark.full
def test_a_partial_destroy_names_only_its_hosts(stack: Project) -> None:
    preview = destroy(stack, configure(stack, HOSTS), "--target", "**::reinstall-off", "--target", "**::off-off")
    assert said(preview) == {"reinstall-off": "reinstall", "off-off": "off"}


@pytest.mark.parametrize("arguments", [(), pytest.param(("--refresh",), marks=pytest.mark.full)])
def test_a_destroy_without_the_program_erases_nothing(stack: Project, arguments: tuple[str, ...]) -> None:
    assert "REINSTALLED" not in stack.destroy_preview().expect().output, "Pulumi runs no program"
    world = (stack.folder / "world.json").read_text()
    refused = stack.destroy(*arguments).expect(ok=False).output
    assert "this destroy would erase held, lost, reinstall-keep, reinstall-off, reinstall-reinstall" in refused
    assert "next: run `pulumi destroy --run-program`" in refused
    assert (stack.folder / "world.json").read_text() == world
    assert len(said(stack.destroy("--run-program", *arguments).expect())) == len(HOSTS)
    assert len(erased(stack)) == 5


@pytest.mark.full
def test_a_host_in_the_file_of_another_stack_is_not_promised_to_be_installed(stack: Project) -> None:
    fleet = configure(stack, HOSTS)
    other = create_stack(stack.folder.with_name("other"), stack.pulumi, "staging")
    other.environment["FAKE_METAL"] = str(stack.folder)
    configure(other, {"stays": HOSTS["stays"]})
    (other.folder / "Pulumi.dev.yaml").write_text(yaml.safe_dump({"config": {"metalswarm:fleet": fleet}}))
    assert report_of(other.preview().expect()).lines[:2] == (
        "stays: also claimed by Pulumi.dev.yaml; the update REFUSES a host that runs a system of that stack",
        "stays: otherwise WILL BE INSTALLED, also if that stack has only switched it off; all data there is lost",
    )
    assert "belongs to metalswarm/dev" in other.up().expect(ok=False).output
    assert not erased(stack)
