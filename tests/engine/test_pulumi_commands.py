"""Each row of the manual's table of Pulumi commands, on the real engine."""

import json
import re
import shlex
import shutil
from collections.abc import Callable
from pathlib import Path

import pytest
import yaml

from tests.engine.operating import Operator
from tests.engine.project import CHECKOUT
from tests.unit.small_fleet import write_inventory
from tests.waiting import wait_for

pytestmark = pytest.mark.engine
COVERS = ("metalswarm/runtime", "providers")

PAGE = (CHECKOUT / "docs/operations/pulumi-commands.md").read_text()
ROWS = re.findall(r"^\| (`.+?) \| (works|refused|needs a step) \|", PAGE, re.MULTILINE)
RESULTS = {commands.split("`")[1]: result for commands, result in ROWS}
"""Result of each row, by its first command."""
SCENARIOS: dict[str, tuple[Callable[[Operator], None], list[pytest.MarkDecorator]]] = {}
_TRIGGER = """
import os, pulumi

def with_trigger(given):
    if given.type_.endswith(":DockerStacks"):
        given.opts.replacement_trigger = os.environ["TRIGGER"]
        return pulumi.ResourceTransformationResult(given.props, given.opts)

pulumi.runtime.register_stack_transformation(with_trigger)
"""


def row(command: str, job: str = ""):
    """Register the proof of a row. With a job, it is a long test."""

    def register(scenario):
        SCENARIOS[command] = scenario, [pytest.mark.full, pytest.mark.job(job)] if job else []
        return scenario

    return register


@pytest.fixture(scope="module")
def built(tmp_path_factory: pytest.TempPathFactory, pulumi_bin: Path) -> Operator:
    return Operator.build(tmp_path_factory.mktemp("built") / "project", pulumi_bin)


@pytest.fixture
def operator(built: Operator, tmp_path: Path) -> Operator:
    return built.copy(tmp_path / "project")


def members(operator: Operator) -> dict[str, str]:
    world = operator.world()
    nodes = [(host["disk"] or {}).get("node") for host in world["hosts"].values()]
    return {world["nodes"][node]["host"]: world["nodes"][node]["role"] for node in nodes if node}


def removals(operator: Operator) -> list[str]:
    return [step for step in operator.steps() if re.search(" ends$|stacks are removed", step)]


def join_spare(operator: Operator) -> None:
    operator.fleet["pools"]["core"]["hosts"].append("n4")
    del operator.fleet["pools"]["spare"]
    operator.save()


def label(operator: Operator, value: str) -> None:
    operator.fleet["pools"]["core"]["labels"] = {"tier": value}
    operator.save()


def labelled(operator: Operator, value: str) -> set[str]:
    nodes = [entry["outputs"] for entry in operator.resources() if entry["type"].endswith(":SwarmNode")]
    return {node["host"] for node in nodes if node.get("labels", {}).get("tier") == value}


def assert_found_again(operator: Operator, before: dict) -> None:
    """Check that an update restores the state without a change of a host."""
    operator.project.up().expect()
    assert operator.world() == before
    assert removals(operator) == []
    operator.assert_settled()


@row("up --refresh", "updates")
def refresh(operator: Operator) -> None:
    world = operator.world()
    world["hosts"]["n4"]["power"] = "on"
    (operator.project.folder / "world.json").write_text(json.dumps(world))
    operator.project.refresh().expect()
    operator.project.up("--refresh").expect()
    assert operator.world()["hosts"]["n4"]["power"] == "off"


def test_a_destroy_with_a_refresh_deletes_what_it_has_read(operator: Operator) -> None:
    operator.project.destroy("--refresh").expect()
    assert members(operator) == {}
    assert operator.world()["hosts"]["n1"]["power"] == "off"


@pytest.mark.full
@pytest.mark.job("updates")
def test_an_included_file_can_rename_the_stack_and_remove_a_host_after_a_refresh(operator: Operator) -> None:
    """The stack file stays the same, so the refresh and the update share one provider process."""
    included, fleet = operator.project.folder / "common.yaml", operator.fleet
    operator.type("pulumi stack rename live")
    operator.project.stack, operator.fleet = "live", {"include": "common.yaml"}
    operator.save()
    operator.project.environment["PULUMI_RUN_PROGRAM"] = ""
    included.write_text(json.dumps(fleet | {"renamed": {"old": "dev", "new": "live"}}))
    operator.project.up().expect()
    fleet["pools"]["core"]["hosts"] = ["n1"]
    included.write_text(json.dumps(fleet | {"renamed": {"old": "dev", "new": "live"}}))
    operator.project.up("--refresh").expect()
    assert members(operator) == {"n1": "manager"}


def apply_saved_plan(operator: Operator) -> None:
    operator.save()
    operator.project.preview("--save-plan", "plan.json").expect()
    operator.project.up("--plan", "plan.json").expect()


@row("preview --save-plan")
def saved_plan(operator: Operator) -> None:
    join_spare(operator)
    apply_saved_plan(operator)
    assert members(operator) == {"n1": "manager", "n2": "worker", "n4": "worker"}
    operator.assert_settled()


@pytest.mark.full
@pytest.mark.job("plans")
def test_saved_plans_apply_for_scaling_and_repurposing(operator: Operator) -> None:
    pools, blue = operator.fleet["pools"], operator.fleet["clusters"]["blue"]
    pools["core"]["hosts"] += ["n3", "n5"]
    blue["managers"] = ["n1", "n2", "n3"]
    apply_saved_plan(operator)
    assert members(operator) == {"n1": "manager", "n2": "manager", "n3": "manager", "n5": "worker"}

    operator.fleet["hosts"] = {"n5": {"generation": 2, "labels": {"disk": "ssd"}}}
    apply_saved_plan(operator)
    assert operator.world()["hosts"]["n5"]["installs"] == 2

    operator.fleet["hosts"] = {"n5": {"generation": 2}}
    operator.fleet["clusters"]["green"] = {"managers": ["n5"], "backup": blue["backup"], "swarm": blue["swarm"]}
    pools["core"]["hosts"].remove("n5")
    pools["other"] = {"purpose": "swarm", "cluster": "green", "hosts": ["n5"], "generation": 1}
    apply_saved_plan(operator)
    assert {node["host"] for node in operator.world()["nodes"].values() if node["cluster"] == "green"} == {"n5"}

    blue["managers"] = ["n1"]
    blue["override"] = ["tolerance"]
    pools["core"]["hosts"] = ["n1"]
    pools["spare"]["hosts"].append("n2")
    apply_saved_plan(operator)
    assert members(operator) == {"n1": "manager", "n5": "manager"}
    assert operator.world()["hosts"]["n2"]["power"] == "off"
    operator.assert_settled()


@row("up --strict", "plans")
def strict(operator: Operator) -> None:
    join_spare(operator)
    operator.type("pulumi up --strict")
    assert members(operator)["n4"] == "worker"


@row("up --continue-on-error", "updates")
def continue_on_error(operator: Operator) -> None:
    environment = operator.project.environment
    environment |= {"PULUMI_CONTINUE_ON_ERROR": "", "BROKEN_RELEASE": "n2"}
    operator.fleet["pools"]["core"]["hosts"] = ["n1", "n3"]
    operator.fleet["pools"]["spare"]["hosts"].append("n2")
    operator.save()
    assert "its disk is read-only" in operator.project.up("--continue-on-error").expect(ok=False).output
    assert members(operator) == {"n1": "manager", "n3": "worker"}
    del environment["BROKEN_RELEASE"]
    operator.project.up("--continue-on-error").expect()
    operator.assert_settled()


@row("up --skip-preview", "updates")
def skip_preview(operator: Operator) -> None:
    operator.fleet["hosts"] = {"n1": {"generation": 2}}
    operator.save()
    assert "all Swarm managers would be removed" in operator.type("pulumi up --skip-preview", ok=False)
    assert operator.steps() == []
    del operator.fleet["hosts"]
    join_spare(operator)
    operator.type("pulumi up --skip-preview --parallel 4")
    assert members(operator)["n4"] == "worker"


@row("up --config", "updates")
def other_configuration(operator: Operator) -> None:
    folder = operator.project.folder
    unsafe = shlex.quote(f"metalswarm:fleet={json.dumps({**operator.fleet, 'hosts': {'n1': {'generation': 2}}})}")
    assert "all Swarm managers would be removed" in operator.type(f"pulumi up --config {unsafe}", ok=False)
    label(operator, "other file")
    shutil.move(folder / "Pulumi.dev.yaml", folder / "other.yaml")
    operator.type("pulumi up --skip-preview --config-file other.yaml")
    assert labelled(operator, "other file") == {"n1", "n2"}
    operator.type("pulumi config refresh --force")
    operator.assert_settled()
    staging = operator.other_stack("staging", "n5")
    staging.type("pulumi config copy --dest dev")
    assert "limits.dissolve" in operator.project.preview().expect(ok=False).output


@row("up --target", "updates")
def targets(operator: Operator) -> None:
    label(operator, "a")
    operator.project.up("--target", operator.urn("DockerEngine", "n2"), "--target-dependents").expect()
    assert labelled(operator, "a") == {"n2"}
    label(operator, "b")
    operator.project.up("--exclude", operator.urn("DockerEngine", "n2"), "--exclude-dependents").expect()
    assert labelled(operator, "b") == {"n1"}
    operator.fleet["pools"]["core"]["hosts"] = ["n1"]
    operator.save()
    half = operator.project.up("--target", operator.urn("DockerEngine", "n2"), "--target-dependents")
    assert "run `pulumi up` without `--target`" in half.expect(ok=False).output
    assert removals(operator) == []


@row("up --replace")
def forced(operator: Operator) -> None:
    operator.fleet["hosts"] = {"n2": {"generation": 2}}  # not even this begins
    operator.save()
    refusal = operator.project.up("--replace", operator.urn("DockerStacks", "blue"))
    assert "pulumi up --refresh" in operator.refused(refusal, "DockerStacks blue cannot be replaced by force")
    refusal = operator.project.preview("--target-replace", operator.urn("HostReady", "n2"))
    assert "`hosts.n2.generation`" in operator.refused(refusal, "HostReady n2 cannot be replaced by force")
    assert "WILL BE INSTALLED" not in refusal.output
    assert operator.steps() == []


@pytest.mark.full
@pytest.mark.job("replacements")
def test_no_type_of_resource_is_harmed_by_a_forced_replacement(operator: Operator) -> None:
    by_type = {entry["type"]: entry["urn"] for entry in operator.resources()}
    ours = [urn for kind, urn in by_type.items() if kind.startswith("pulumi-python:dynamic")]
    assert len(ours) == 14
    for urn in ours:
        operator.refused(operator.project.up("--replace", urn), "cannot be replaced by force")
    # Components and the provider stand for nothing on a host.
    others = [word for urn in {*by_type.values()} - {*ours} if ":Stack::" not in urn for word in ("--replace", urn)]
    operator.project.up(*others).expect()
    assert operator.steps() == []
    operator.assert_settled()


@pytest.mark.full
@pytest.mark.job("replacements")
def test_a_deletion_that_a_forced_replacement_of_an_earlier_release_has_left_removes_nothing(
    operator: Operator,
) -> None:
    checkpoint = json.loads(operator.project.checkpoint.read_text())
    resources = checkpoint["checkpoint"]["latest"]["resources"]
    resources += [{**entry, "delete": True} for entry in resources if re.search(":(Swarm|Docker)", entry["type"])]
    operator.project.checkpoint.write_text(json.dumps(checkpoint))
    operator.project.up().expect()
    assert operator.steps() == []
    assert not any(entry.get("delete") for entry in operator.resources())


@pytest.mark.full
@pytest.mark.job("replacements")
def test_a_forced_replacement_that_nothing_can_notice_leaves_the_resources_working(operator: Operator) -> None:
    """The provider's `pulumi` cannot export the state."""
    blind = operator.project.folder / "blind"
    blind.mkdir()
    (blind / "pulumi").write_text("#!/bin/sh\necho 'access denied' >&2; exit 1\n")
    (blind / "pulumi").chmod(0o755)
    operator.project.environment["PATH"] = f"{blind}:{operator.project.variables['PATH']}"
    before = operator.world()
    forced = [
        ("HostReady", "n2"),
        ("DockerEngine", "n1"),
        ("SwarmNode", "n1"),
        ("DockerStacks", "blue"),
    ]
    done = operator.project.up(*(word for resource in forced for word in ("--replace", operator.urn(*resource))))
    assert done.expect().changes["replace"] == len(forced)
    assert removals(operator) == []
    assert operator.world() == before


@row("state taint", "replacements")
def taint(operator: Operator) -> None:
    operator.type(shlex.join(["pulumi", "state", "taint", operator.urn("DockerStacks", "blue")]))
    operator.type(shlex.join(["pulumi", "state", "taint", operator.urn("SwarmNode", "n1")]))
    join_spare(operator)
    advice = operator.refused(operator.project.up(), "`pulumi state taint` has marked")
    assert operator.steps() == []
    operator.follow(advice)
    assert members(operator) == {"n1": "manager", "n2": "worker", "n4": "worker"}
    assert all(step.startswith("n4 ") for step in removals(operator))


@pytest.mark.full
@pytest.mark.job("replacements")
def test_a_replacement_is_refused_although_the_command_line_does_not_show_it(operator: Operator) -> None:
    program = operator.project.folder / "__main__.py"
    program.write_text(_TRIGGER + program.read_text())
    for trigger, is_first in (("one", True), ("two", False)):
        operator.project.environment["TRIGGER"] = trigger
        outcome = operator.project.up().expect(ok=is_first)
    operator.refused(outcome, "DockerStacks blue cannot be replaced by force")
    assert operator.steps() == []


@row("watch", "updates")
def watch(operator: Operator) -> None:
    watcher = operator.project.folder / "watcher"
    watcher.mkdir()
    (watcher / "pulumi-watch").write_text("#!/bin/sh\necho saved\n")
    (watcher / "pulumi-watch").chmod(0o755)
    join_spare(operator)
    operator.type(f"PATH={watcher}:$PATH pulumi watch >watched 2>&1 &")
    output = operator.project.folder / "watched"
    try:
        wait_for(
            "the end of the update", lambda: re.search("Update (failed|complete)", output.read_text()), seconds=200
        )
    finally:
        operator.project.end_processes()
    operator.refused(output.read_text(), "`pulumi watch` would apply each saved file without a preview")
    assert operator.steps() == []


@row("destroy", "destroys")
def destroy(operator: Operator) -> None:
    stored = [entry["urn"] for entry in operator.resources()]
    operator.fleet["limits"] = {"destroy": "refuse"}
    operator.save()
    for forbidden in (operator.project.destroy_preview(), operator.project.destroy()):
        assert "limits.destroy: refuse forbids destroying" in forbidden.expect(ok=False).output
    assert sorted(entry["urn"] for entry in operator.resources()) == sorted(stored)
    del operator.fleet["limits"]
    operator.save()
    operator.type("pulumi destroy --remove")
    assert members(operator) == {}
    assert not operator.project.checkpoint.exists()


@row("destroy --target", "destroys")
def partial_destroy(operator: Operator) -> None:
    operator.type(shlex.join(["pulumi", "state", "protect", operator.urn("SwarmNode", "n1")]))
    for flags in (
        ("--target", operator.urn("ReadyHost", "n2"), "--target-dependents"),
        ("--exclude", operator.urn("SwarmNode", "n1")),
        ("--exclude-protected",),
    ):
        operator.refused(operator.project.destroy_preview(*flags), "would take n2 out of a running cluster")
    assert operator.steps() == []
    operator.project.destroy("--target", operator.urn("ReadyHost", "n4"), "--target-dependents").expect()
    assert {step.split()[0] for step in operator.steps()} == {"n4"}


@row("--ignore-protect", "destroys")
def ignore_protect(operator: Operator) -> None:
    write_inventory(operator.project.folder, n2={"protected": True})
    operator.project.up().expect()
    operator.fleet["pools"]["core"]["hosts"] = ["n1"]
    operator.save()
    operator.project.preview().expect(ok=False)
    operator.type("pulumi up --ignore-protect")
    assert members(operator) == {"n1": "manager"}


@row("state protect", "destroys")
def protect(operator: Operator) -> None:
    write_inventory(operator.project.folder, n2={"protected": True})
    operator.project.up().expect()
    operator.type("pulumi state unprotect --all")
    operator.type(shlex.join(["pulumi", "state", "protect", operator.urn("Power", "n1")]))
    operator.type("pulumi destroy", ok=False)
    operator.project.up().expect()
    assert {entry["urn"].rpartition("::")[2] for entry in operator.resources() if entry.get("protect")} == {"n2"}
    assert operator.steps() == []


@row("import", "state")
def import_resource(operator: Operator) -> None:
    refusal = operator.type("pulumi import pulumi-python:dynamic/metalswarm:Power n5 n5/g1/power", ok=False)
    assert "metalswarm adopt" in operator.refused(refusal, "Metalswarm's resources cannot be imported")
    operator.assert_settled()


@row("state remove", "state")
def forget(operator: Operator) -> None:
    before = operator.world()
    urns = [operator.urn("HostReady", "n2"), operator.urn("DockerStacks", "blue")]
    operator.type(shlex.join(["pulumi", "state", "remove", "--target-dependents", *urns]))
    assert_found_again(operator, before)


@row("state rename", "state")
def rename_resource(operator: Operator) -> None:
    for kind, name in (("DockerEngine", "n1"), ("FleetPlan", "dev")):
        operator.type(shlex.join(["pulumi", "state", "rename", operator.urn(kind, name), "other"]))
        operator.follow(operator.refused(operator.project.up(), f"has {kind} {name} under the name other"))
    # The name of a component is in no other URN.
    operator.type(shlex.join(["pulumi", "state", "rename", operator.urn("SwarmCluster", "blue"), "other"]))
    operator.project.up().expect()
    assert operator.steps() == []
    operator.assert_settled()


@row("state move", "state")
def move(operator: Operator) -> None:
    before = operator.world()
    staging = operator.other_stack("staging", "n5")
    operator.type(shlex.join(["pulumi", "state", "move", "--dest", "staging", operator.urn("ReadyHost", "n2")]))
    words = "the state has resources of metalswarm/dev"
    staging.refused(staging.project.up(), words)
    staging.refused(staging.project.destroy(), words)
    staging.follow(staging.refused(staging.project.preview(), words))
    staging.project.preview().expect()
    assert_found_again(operator, before)


@pytest.mark.full
@pytest.mark.job("state")
def test_a_running_stack_deletes_no_resource_that_was_moved_into_it(operator: Operator) -> None:
    staging = operator.other_stack("staging", "n5")
    staging.project.up().expect()
    exported = json.loads(staging.type("pulumi stack export"))
    resources = exported["deployment"]["resources"]
    # `state move` itself refuses, because the two providers have different configurations.
    assert "provider" in operator.type(
        f"pulumi state move --dest staging '{operator.urn('ReadyHost', 'n4')}'", ok=False
    )
    place = {key: resources[-1][key] for key in ("provider",) if key in resources[-1]} | {"parent": resources[0]["urn"]}
    boot = next(entry for entry in operator.resources() if entry["urn"].endswith(":BootDevice::n4"))
    urn = "urn:pulumi:staging::metalswarm::pulumi-python:dynamic/metalswarm:BootDevice::n4"
    resources.append({**boot, **place, "urn": urn, "dependencies": [], "propertyDependencies": {}})
    (operator.project.folder / "edited.json").write_text(json.dumps(exported))
    staging.type("pulumi stack import --file edited.json")
    for outcome in (staging.project.preview(), staging.project.up()):
        advice = staging.refused(outcome, "the state has resources of metalswarm/dev")
    assert removals(operator) == []
    staging.follow(advice)
    staging.assert_settled()


@row("state repair", "state")
def repair(operator: Operator) -> None:
    for command in ("state repair", "state upgrade", "cancel"):
        operator.type(f"pulumi {command} --yes")
    operator.assert_settled()


@row("refresh --clear-pending-creates", "state")
def pending_creates(operator: Operator) -> None:
    before, urn = operator.world(), operator.urn("ManagerNode", "n2")
    for flags in (
        ["--clear-pending-creates"],
        ["--skip-pending-creates"],
        ["--import-pending-creates", urn, "--import-pending-creates", "any-id"],
    ):
        checkpoint = json.loads(operator.project.checkpoint.read_text())
        state = checkpoint["checkpoint"]["latest"]
        (entry,) = [entry for entry in state["resources"] if entry["urn"] == urn]
        state["resources"].remove(entry)
        begun = {key: value for key, value in entry.items() if key not in ("id", "outputs")}
        state["pending_operations"] = [{"resource": begun, "type": "creating"}]
        operator.project.checkpoint.write_text(json.dumps(checkpoint))
        operator.project.refresh(*flags, "--target", "**:Power::*").expect()
        operator.project.up().expect()
        assert operator.urn("ManagerNode", "n2")
    assert operator.world() == before


@row("stack export", "stacks")
def older_state(operator: Operator) -> None:
    operator.type("pulumi stack export --file older.json")
    operator.fleet["hosts"] = {"n2": {"generation": 2}}
    operator.fleet["pools"]["core"]["hosts"].append("n3")
    del operator.fleet["pools"]["spare"]
    operator.save()
    operator.project.up().expect()
    before = operator.world()
    operator.type("pulumi stack import --file older.json")
    operator.project.up().expect()
    assert operator.world() == before
    operator.assert_settled()


@pytest.mark.full
@pytest.mark.job("stacks")
def test_an_older_state_does_not_erase_a_spare_that_another_stack_has_taken(operator: Operator) -> None:
    operator.fleet["pools"]["spare"]["on_leave"] = "reinstall"
    operator.save()
    operator.project.up().expect()
    operator.type("pulumi stack export --file older.json")
    del operator.fleet["pools"]["spare"]
    operator.save()
    operator.project.up().expect()
    staging = operator.other_stack("staging", "n4")
    del staging.fleet["pools"]["spare"]["generation"]
    staging.save()
    staging.project.up().expect()
    before = operator.world()
    operator.type("pulumi stack import --file older.json")
    assert "n4: belongs to metalswarm/staging now" in operator.project.up().expect().output
    assert operator.world() == before


@row("stack import --force", "stacks")
def copied_state(operator: Operator) -> None:
    staging = operator.other_stack("staging", "n5")
    operator.type("pulumi stack export --file dev.json")
    staging.type("pulumi stack import --force --file dev.json")
    words = "the state of metalswarm/staging is a copy of the state of metalswarm/dev"
    staging.refused(staging.project.destroy(), words)
    staging.project.environment = {**staging.project.environment, "PULUMI_RUN_PROGRAM": ""}
    staging.project.destroy().expect(ok=False)
    staging.follow(staging.refused(staging.project.preview(), words))
    assert operator.steps() == []
    staging.project.preview().expect()


@row("stack remove --force", "stacks")
def remove_stack(operator: Operator) -> None:
    before = operator.world()
    operator.type("pulumi stack remove dev --force --preserve-config --yes && pulumi stack new dev")
    assert_found_again(operator, before)


@row("stack rename")
def rename_stack(operator: Operator) -> None:
    operator.type("pulumi stack rename live")
    operator.project.stack = "live"
    advice = operator.refused(operator.project.up(), "this stack was renamed")
    assert advice in operator.type("metalswarm status", ok=False)
    operator.follow(advice)
    assert operator.fleet["renamed"] == {"old": "dev", "new": "live"}
    assert set(operator.project.up().expect().changes) == {"same"}
    assert operator.steps() == []


@pytest.mark.full
@pytest.mark.job("stacks")
def test_a_stack_of_a_renamed_project_is_scaled_renamed_again_and_destroyed(operator: Operator) -> None:
    project = operator.project
    operator.type("pulumi stack rename organization/shop/dev")
    file = project.folder / "Pulumi.yaml"
    file.write_text(yaml.safe_dump({**yaml.safe_load(file.read_text()), "name": "shop"}))
    project.name = "shop"
    operator.refused(project.destroy_preview(), "this stack was renamed")
    operator.follow(operator.refused(project.preview(), "know it as metalswarm/dev"))
    join_spare(operator)
    project.up().expect()
    assert operator.world()["hosts"]["n4"]["disk"]["marker"]["owner"] == "metalswarm/dev"

    operator.type("pulumi stack rename live")
    project.stack = "live"
    advice = operator.refused(project.preview(), "is not the name of this stack")
    operator.follow(advice.partition(". If ")[2])
    operator.assert_settled()
    project.environment["PULUMI_RUN_PROGRAM"] = ""
    project.refresh().expect()
    project.destroy().expect()
    assert members(operator) == {}


@row("stack migrate", "stacks")
def migrate(operator: Operator) -> None:
    project = operator.project
    former = project.folder / "former"
    project.state.rename(former)
    project.state.mkdir()
    operator.type(f"pulumi stack migrate file://{former} dev --secrets-provider passphrase --yes")
    operator.type(f"PULUMI_BACKEND_URL=file://{former} pulumi stack remove dev --force --preserve-config --yes")
    operator.assert_settled()


@row("stack new --copy-config-from", "stacks")
def copied_configuration(operator: Operator) -> None:
    operator.type("pulumi stack new staging --copy-config-from dev")
    operator.project.stack = "staging"
    operator.fleet["pools"] = {"core": {**operator.fleet["pools"]["core"], "hosts": ["n5"]}}
    operator.fleet["clusters"]["blue"]["managers"] = ["n5"]
    operator.save()
    assert "--new-seed" in operator.refused(operator.project.up(), "is also a seed of dev")
    assert operator.steps() == []


@row("stack change-secrets-provider", "stacks")
def change_secrets_provider(operator: Operator) -> None:
    operator.type("printf 'tests only\\ntests only\\n' | pulumi stack change-secrets-provider passphrase")
    operator.assert_settled()


@pytest.mark.parametrize("command", [pytest.param(name, marks=marks) for name, (_, marks) in SCENARIOS.items()])
def test_a_command_works_or_is_refused_as_the_manual_says(operator: Operator, command: str) -> None:
    SCENARIOS[command][0](operator)
    assert bool(operator.refusals) == (RESULTS[command] != "works")


def test_every_row_is_proved() -> None:
    assert list(RESULTS) == list(SCENARIOS)


HARMLESS = {
    "": "about api completion config console convert deployment do env gen-completion help insights install login "
    "logout logs neo new org package plugin policy preview project schema stack state template up version whoami",
    "config": "env get remove remove-all set-all",
    "stack": "drift get graph history list output schedule select tag unselect webhook",
    "state": "get",
}
"""Commands that change no resource, no state and no identity, that need Pulumi Cloud, or that only contain others."""
HARMLESS_FLAGS = (
    "attach-debugger config-path debug diff expect-no-changes help json message neo override-env policy-pack "
    "policy-pack-config preview-only run-program secrets-provider show-.* skip-config-validation "
    "skip-plugin-pre-install stack suppress-.* urns yes"
)


@pytest.mark.full
@pytest.mark.job("state")
def test_the_table_has_every_command_and_flag_of_pulumis_help(built: Operator) -> None:
    listed = {span for commands, _ in ROWS for span in commands.split("`")[1::2]}
    for group, harmless in HARMLESS.items():
        text = (
            built.type(f"PULUMI_DEBUG_COMMANDS= pulumi {group} --help")
            .partition("Commands:")[2]
            .partition("\nFlags:")[0]
        )
        commands = {
            f"{group} {name}".strip() for name in {*re.findall(r"^  ([a-z-]+) ", text, re.M)} - {*harmless.split()}
        }
        assert commands
        assert commands - {span.partition(" --")[0] for span in listed} == set()
    for command in ("up", "destroy", "refresh"):
        text = (
            built.type(f"PULUMI_DEBUG_COMMANDS= pulumi {command} --help")
            .partition("\nFlags:")[2]
            .partition("\nGlobal Flags:")[0]
        )
        flags = set(re.findall(r"^ +(?:-\w, )?--([a-z-]+)", text, re.M))
        changing = {f"--{flag}" for flag in flags if not re.fullmatch(HARMLESS_FLAGS.replace(" ", "|"), flag)}
        assert changing - {word for span in listed for word in span.split()} == set()
