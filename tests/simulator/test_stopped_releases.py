"""No later update replaces a working task with a version that is known to fail."""

import shutil
from dataclasses import replace

import pytest

from metalswarm.deployment.stopped import RETRY
from tests.simulator import test_guards
from tests.simulator.site import WEB, image_in
from tests.simulator.test_guards import Start, User
from tests.simulator.test_releases import STACKS, containers, last_run, running, states

start = test_guards.start


@pytest.fixture
def user(start: Start) -> User:
    """Swarm has paused the update of `site_web`, as it does for a service with a volume. One old task is left."""
    user = start("small")
    user.succeeds("plain-updates; version; up")
    assert f"`{RETRY}=site pulumi up`" in user.fails("version crashing; up")
    assert running(user) == ["app:1"]
    return user


def test_status_names_the_stopped_release_and_both_ways_on(user: User) -> None:
    (site,) = (stack for stack in user.simulation.status().stacks if stack.name == "site")
    *_, problem = site.faults()
    assert problem.text == "stack site in blue: its last release has failed, and stays stopped"
    assert problem.next_step().startswith("correct or revert its files")
    assert f"`{RETRY}=site pulumi up`" in problem.next_step()


def test_an_edit_of_another_stack_leaves_the_failed_release_alone_also_on_another_workstation(user: User) -> None:
    before = last_run(user)
    shutil.rmtree(".metalswarm")
    error = user.fails("image a; up refresh")
    assert "stack site was not deployed, because site_web has failed with these files" in error
    assert "site_web now serves app:1 (1 task)" in error
    lines = [line.partition(",")[0] for line in user.outcome.report.lines if "site" in line]
    assert lines == ["blue: stack site stays as it is"]
    assert (running(user), last_run(user), running(user, "shop_db")) == (["app:1"], before, ["db:2"])
    user.succeeds("version; up")
    assert (running(user), states(user)["site"]) == (["app:3"] * 2, "applied")


@pytest.mark.parametrize("cause", ["another service is edited", "the state has not noted the failure"])
def test_a_paused_update_is_not_resumed_to_the_same_version(user: User, cause: str) -> None:
    if cause == "another service is edited":
        user.simulation.stacks["site"]["services"]["cache"] = {
            "image": "cache:1",
            "depends_on": ["migrate"],
            "deploy": {"replicas": 1},
        }
    else:
        state = user.simulation.engine.state
        outputs = {key: value for key, value in state[STACKS].outputs.items() if key != "stopped"}
        state[STACKS] = replace(state[STACKS], outputs=outputs)
    assert "site_web: its update stays paused" in user.fails("up")
    assert running(user) == ["app:1"]
    assert bool(running(user, "site_cache")) is (cause == "another service is edited")


def test_a_paused_update_resumes_if_another_service_has_cured_it(user: User, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tests.simulator.swarm.CRASHING", "nothing")
    user.world.swarm.hurry()
    user.simulation.stacks["site"]["services"]["queue"]["image"] = "queue:2"
    user.succeeds("up")
    assert running(user) == ["app:2-crashing"] * 2


def test_the_user_can_ask_for_another_attempt(user: User, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tests.simulator.swarm.CRASHING", "nothing")
    user.fails("up")
    monkeypatch.setenv(RETRY, "shop,site")
    assert "the failed release of stack site is tried again" in user.succeeds("up").output
    assert (running(user), states(user)["site"]) == (["app:2-crashing"] * 2, "applied")


def test_the_host_of_the_last_working_task_is_not_drained(user: User) -> None:
    ((host, _),) = user.world.containers(WEB)
    assert "not drained: a working task of service site_web would be replaced" in user.fails("daemon; up")
    assert [other for other, _ in user.world.containers(WEB)] == [host]
    user.succeeds("version; up; up")


def test_a_release_that_a_registry_has_failed_needs_no_edit(start: Start) -> None:
    user = start("small")
    front = user.simulation.stacks["shop"]["services"]["front"] = {"image": "web:1", "deploy": {"replicas": 2}}
    front["deploy"]["labels"] = {"metalswarm.disposable": "true"}  # else its image is fetched before the release
    user.succeeds("plain-updates; up")
    front["image"] = "web:2"
    assert RETRY not in user.fails("registry-fails; up")
    assert "its update stays paused" in user.fails("up")
    assert running(user, "shop_front") == ["web:1"]
    user.succeeds("repair; up")
    assert running(user, "shop_front") == ["web:2"] * 2


@pytest.mark.parametrize(
    "error",
    [
        'exec: "gunicorn": executable file not found in $PATH',
        'exec: "./start.sh": permission denied',
        "unable to find user app: no matching entries in passwd file",
    ],
)
def test_a_version_whose_command_cannot_start_stays_stopped(
    start: Start, monkeypatch: pytest.MonkeyPatch, error: str
) -> None:
    user = start("small")
    deploy = {"replicas": 1, "update_config": {"order": "stop-first"}}
    front = user.simulation.stacks["shop"]["services"]["front"] = {"image": "web:1", "deploy": deploy}
    user.succeeds("up")
    swarm, start_task = user.world.swarm, user.world.swarm._start
    monkeypatch.setattr(
        swarm, "_start", lambda task, host: error if image_in(task.template) == "web:2" else start_task(task, host)
    )
    front["image"] = "web:2"
    user.fails("up")
    before = containers(user)
    assert "stack shop was not deployed" in user.fails("up")
    assert containers(user) == before


def test_another_edit_of_its_stack_does_not_repeat_a_version_that_was_rolled_back(start: Start, monkeypatch) -> None:
    user, update = start("small"), {"order": "stop-first", "failure_action": "rollback"}
    services = {"front": {"image": "front:1", "deploy": {"replicas": 1, "update_config": update}}}
    user.simulation.stacks["edge"] = {"services": services}
    user.succeeds("up")
    services["front"]["image"] = "front:crashing"
    user.fails("up")
    ((_, working),) = user.world.containers("edge_front")
    for version in (1, 2):
        services["cache"] = {"image": f"cache:{version}", "deploy": {"replicas": 1}}
        error = user.fails("up")
        assert "edge_front: not deployed: this version has failed before" in error
        assert f"`{RETRY}=edge pulumi up`" in error
        assert running(user, "edge_cache") == [f"cache:{version}"]
        assert [one for _, one in user.world.containers("edge_front")] == [working]
    monkeypatch.setenv(RETRY, "edge")
    assert "non-zero exit" in user.fails("up")
    monkeypatch.delenv(RETRY)
    services["front"]["image"] = "front:2"
    user.succeeds("up")
