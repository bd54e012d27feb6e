"""Typed actions of a preview, also after updates that did not finish, and their comparison with an update."""

import json
from dataclasses import replace
from typing import Any

import pytest

from metalswarm.actions import Action, Verb
from metalswarm.cluster.fleet_plan import FleetPlan
from metalswarm.commands.review.report import Report
from metalswarm.compose.previews.changes import StacksUpdate
from metalswarm.machine.spec import MachineSpec
from metalswarm.providers.docker_stacks import DockerStacksProvider
from metalswarm.rollout.unfinished import Built, Resource
from metalswarm.runtime.provider import stack_state
from metalswarm.runtime.provider.preview import Preview
from metalswarm.runtime.provider.process import process
from metalswarm.settings.spec import Fleet
from metalswarm.stored.state import State
from metalswarm.stored.update_logs import UpdateLog, read_log, read_logs
from tests.lab.actions import differences
from tests.lab.scenario import patched
from tests.unit.previewing import preview_of, registered
from tests.unit.rollout.test_summary import plan_of, three_managers
from tests.unit.small_fleet import small_fleet

pytestmark = pytest.mark.usefixtures("registered_once")

JOIN = {"pools": {"web": {"hosts": ["n4", "n5"]}, "spare": {"hosts": []}}}
HOOK = {"pools": {"web": {"hooks": {"agent": {"after": "join", "run": "install", "delete": "remove"}}}}}


@pytest.fixture
def fleet(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def make(*edits: dict[str, Any]) -> Fleet:
        document = three_managers()
        for edit in edits:
            document = patched(document, edit)
        return small_fleet(tmp_path, document, n5={"blank": True})

    return make


def built(fleet: Fleet) -> Built:
    resources = [(name.split()[0], one.inputs) for name, one in registered(fleet).items() if "host" in one.inputs]
    ids = {name: {"parent_id": f"{name}/{MachineSpec.of(fleet, name).incarnation}"} for name in fleet.hosts}
    return Built(tuple(Resource(props["host"], kind, props | ids[props["host"]]) for kind, props in resources))


def report(last: Fleet, now: Fleet, state: Built | None = None) -> Report:
    preview_of(last, now)
    return process.preview.report(state or built(last))


def texts(actions) -> set[str]:
    return {str(action) for action in actions}


@pytest.mark.parametrize(
    ("edit", "will"),
    [
        ({}, set()),
        (JOIN, {"n5: power on", "n5: join"}),
        ({"pools": {"web": {"reboot": "k2"}}}, {"n4: reboot"}),
        ({"pools": {"web": {"generation": 2}}}, {"n4: install", "n4: leave", "n4: join"}),
        ({"pools": {"web": {"hosts": []}, "spare": {"hosts": ["n4", "n5"]}}}, {"n4: leave", "n4: power off"}),
        (HOOK, {"n4: run hook agent"}),
        ({"docker": {"daemon": {"mtu": 1400}}}, {f"n{number}: restart engine" for number in range(1, 5)}),
        (
            {"clusters": {"blue": {"managers": ["n1", "n2", "n4"]}}},
            {"n4: promote", "n4: restart consul", "n3: demote", "n3: restart consul"},
        ),
    ],
)
def test_an_edit_promises_these_actions(fleet, edit, will) -> None:
    found = report(fleet(), fleet(edit))
    assert texts(found.will) == will
    assert Report.read(found.message()) == found


def test_a_removal_that_a_failed_update_has_put_off_still_counts_as_erasing(fleet) -> None:
    wiped = {"pools": {"web": {"on_leave": "reinstall"}}}
    without = fleet({"pools": {"web": None}})
    found = report(without, without, built(fleet(wiped, HOOK)))
    assert found.lines == (
        "n4: WILL BE REINSTALLED, all data is lost",
        "blue: n4 may still have to leave, because the last update did not finish",
        "hook agent runs before leave: n4 (skipped if a host is unreachable)",
        "4 other hosts are not touched",
    )
    assert found.erased == ("n4",)
    assert texts(found.will) == {"n4: install"}
    assert "n4: end hook agent" in texts(found.may)


def test_a_hook_and_a_member_that_a_failed_update_has_not_made_are_not_removed(fleet) -> None:
    found = report(fleet(JOIN, HOOK), fleet(), built(fleet()))
    assert not {Verb.END_HOOK, Verb.LEAVE} & {action.verb for action in found.will}


def test_a_change_of_roles_that_a_failed_update_has_not_made_is_named_again(fleet) -> None:
    swapped = fleet({"clusters": {"blue": {"managers": ["n1", "n2", "n4"]}}})
    assert {"n4: promote", "n3: demote"} <= texts(report(swapped, swapped, built(fleet())).will)


def test_after_a_kill_the_same_steps_may_be_done_already_but_nothing_more_may_be_erased(fleet) -> None:
    killed = replace(built(fleet()), killed=(Resource("n4", "DockerEngine", {}), Resource("n4", "Power", {})))
    found = report(fleet(), fleet({"docker": {"daemon": {"mtu": 1400}}}), killed)
    assert "n4: the last update did not finish, so the power may be switched; Docker Engine may restart" in found.lines
    assert texts(found.will) == {f"n{number}: restart engine" for number in range(1, 4)}
    assert differences(found, [Action(Verb.RESTART_ENGINE, "n4"), Action(Verb.INSTALL, "n4")], complete=False) == {
        "not announced: n4: install"
    }


def test_services_of_a_failed_deployment_are_named_after_its_revert() -> None:
    plan = plan_of("shop:1", "1")
    (line,) = StacksUpdate(plan, plan, tried=("shop_migrate", "shop_web")).losses()
    assert line == "service shop_migrate may be left from the last update, and will then be removed"
    assert line.may == {Action(Verb.REMOVE_SERVICE, name="shop_migrate")}


def test_an_update_differs_by_what_it_adds_and_by_what_it_leaves_out() -> None:
    reboot, drain, web = Action(Verb.REBOOT, "n4"), Action(Verb.DRAIN, "n4"), Action(Verb.REBALANCE, "blue", "web")
    foreseen = Report(will=(reboot,), may=(drain, replace(web, name="*")))
    assert differences(foreseen, [reboot, web], complete=True) == set()
    assert differences(foreseen, [drain], complete=False) == set()
    assert differences(foreseen, [replace(reboot, subject="n3")], complete=True) == {
        "not announced: n3: reboot",
        "not done: n4: reboot",
    }


def test_the_log_of_an_update_has_its_actions(tmp_path) -> None:
    log, actions = UpdateLog(), (Action(Verb.DRAIN, "n4"), Action(Verb.RUN_HOOK, "n4", "agent"))
    with log.operation(tmp_path, "urn", "n4", "update"):
        for action in actions:
            log.record("urn", action)
    ((operation,),) = read_logs(tmp_path)
    assert operation.actions == actions


def test_the_revert_of_a_failed_hook_with_drain_does_not_promise_its_delete_command(fleet) -> None:
    tried = fleet(HOOK, {"pools": {"web": {"hooks": {"agent": {"drain": True}}}}})
    assert texts(report(tried, fleet()).will) == {"n4: end hook agent"}
    failed = [replace(one, props={**one.props, "begun": one.kind == "Hook"}) for one in built(tried).stored]
    found = report(tried, fleet(), Built(tuple(failed)))
    assert found.lines[0] == "hook agent runs its delete command, if it has ever succeeded: n4"
    assert (texts(found.will), texts(found.may)) == (set(), {"n4: end hook agent"})


@pytest.mark.parametrize(("logins", "runs"), [({"logins": "old"}, False), ({}, False), ({"logins": "new"}, True)])
def test_a_new_login_of_a_registry_names_the_jobs_that_run_again(fleet, logins, runs) -> None:
    plan, now = plan_of("shop:1", "1"), fleet()
    plan["shop"]["services"]["shop_web"]["deploy.mode"] = "replicated-job"
    inputs = {"owner": now.owner, "cluster": "blue", "stacks": {"shop": "1"}, "plan": json.dumps(plan), "findings": []}
    preview_of(now, now)
    DockerStacksProvider().check({**inputs, "logins": "old"}, {**inputs, **logins})
    DockerStacksProvider().diff("id", {**inputs, "logins": "old"}, {**inputs, **logins})
    assert texts(process.preview.report().will) == ({"blue: update service shop_web"} if runs else set())


def test_the_last_stack_that_a_failed_update_has_not_removed_is_named_again(fleet, monkeypatch) -> None:
    outputs = {"cluster": "blue", "stacks": {"shop": "1"}}
    stacks = {"type": "pulumi-python:dynamic/metalswarm:DockerStacks", "outputs": outputs}
    monkeypatch.setattr(
        stack_state, "load_revealed_state", lambda owner: State({"deployment": {"resources": [stacks]}})
    )
    now = fleet()
    found = report(now, now, replace(stack_state.read_built(now.owner), stored=built(now).stored))
    assert found.lines == ("blue: stack shop is removed with its services; the hosts keep the volumes",)
    assert texts(found.may) == {"blue: remove service shop_*"}


def test_a_cluster_that_a_failed_update_has_not_deleted_is_named_again(fleet) -> None:
    without = fleet({"clusters": {"blue": None}, "pools": {"core": None, "web": None}})
    found = report(without, without, built(fleet()))
    assert found.lines[0].startswith("blue: WILL BE DELETED with its services")
    assert "blue: outage *" in texts(found.may)


def test_a_preview_with_a_target_and_without_the_settings_removes_nothing(fleet) -> None:
    process.preview = Preview()
    process.preview.note_plan(FleetPlan(), FleetPlan())
    state = built(fleet(HOOK, {"pools": {"web": {"on_leave": "reinstall"}}}))
    assert not process.preview.report(state).lines
    found = process.preview.report(state, is_update=True)
    assert found.lines == ("this summary may be incomplete, because `--target` leaves out the configuration",)
    assert not found.erased


def test_an_installation_that_may_be_done_already_is_announced_and_not_promised(fleet) -> None:
    first = report(fleet(), fleet(JOIN))
    assert first.lines[0].endswith("the disks are erased, unless a system of this stack is already running")
    assert ("n5: install" in texts(first.may), first.erased) == (True, ("n5",))
    killed = replace(built(fleet()), killed=(Resource("n4", "BootDevice", {}),))
    again = report(fleet(), fleet({"pools": {"web": {"generation": 2}}}), killed)
    assert again.lines[0] == "n4: WILL BE REINSTALLED, all data is lost, unless the killed update has done so"
    assert ("n4: install" in texts(again.may), again.erased) == (True, ("n4",))


def test_the_reinstall_of_the_only_manager_names_the_workers_and_the_services(fleet) -> None:
    alone = {"clusters": {"blue": {"managers": ["n1"]}}, "pools": {"core": {"hosts": ["n1"]}}}
    last = fleet(alone)
    preview_of(last, fleet(alone, {"clusters": {"blue": {"override": ["last"]}}, "pools": {"core": {"generation": 2}}}))
    process.preview.note_cluster_change("blue", "DockerStacks", ["rejoin"])
    expected = {"n4: leave", "n4: join", "n4: restart consul", "blue: create service *", "blue: outage *"}
    assert expected <= texts(process.preview.report(built(last)).may)


def test_a_log_with_lines_of_an_operation_without_a_beginning_can_be_read() -> None:
    assert read_log(['{"at": 1, "urn": "settings", "says": "n5: removed"}']) == ()
