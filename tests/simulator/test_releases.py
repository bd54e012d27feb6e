"""Releases of an application: their order, their scope, and what a failed one leaves."""

import copy
from dataclasses import replace

import pytest

from metalswarm.deployment import drift, stack_steps
from metalswarm.masking import keep_secrets
from metalswarm.providers.docker_engine import DockerEngineProvider
from metalswarm.providers.swarm_node import SwarmNodeProvider
from tests.simulator import docker, test_guards
from tests.simulator.site import MIGRATE, WEB, image_in, site
from tests.simulator.test_guards import Start, User

start = test_guards.start
STACKS = "DockerStacks blue"


@pytest.fixture
def user(start: Start) -> User:
    user = start("small")
    user.succeeds("version; up")
    return user


def running(user: User, service: str = WEB) -> list[str]:
    return [image_in(container.template) for _, container in user.world.containers(service)]


def containers(user: User) -> set[str]:
    return {task for host in user.world.hosts.values() for task in host.containers}


def last_run(user: User, job: str = MIGRATE) -> str:
    return user.world.swarm.service(job)["ID"]


def states(user: User) -> dict[str, str]:
    return {stack.name: stack.settings.state for stack in user.simulation.status().stacks}


def record_live_services(user: User) -> None:
    """Store the services as correct, as releases up to 0.4 did after each deployment."""
    state, seed = user.simulation.engine.state, user.simulation.open_stack()[1].seed()
    specs = [entry["Spec"] for entry in user.world.swarm.services.values()]
    digests = {spec["Name"]: drift.digest_with(seed, drift._settings(spec)) for spec in specs}
    state[STACKS] = replace(state[STACKS], outputs={**state[STACKS].outputs, "deployed": digests, "services": digests})


def test_a_failed_migration_changes_no_service_and_its_revert_names_the_images(user: User) -> None:
    before = containers(user)
    error = user.fails("version unmigratable; up")
    assert "the release of stack site waits for job site_migrate" in user.outcome.output
    assert "site_web now serves app:1 (2 tasks); it was not updated" in error
    assert states(user) == {"shop": "applied", "site": "not finished"}
    assert "image app:2-unmigratable to app:1" in user.succeeds("revert; up").output
    assert containers(user) == before
    assert user.simulation.status().good


def test_a_renamed_service_serves_until_the_migration_has_passed(user: User) -> None:
    for flaw, left in (("unmigratable", ["app:1"] * 2), ("", [])):
        user.version(flaw)
        services = user.simulation.stacks["site"]["services"]
        services["front"] = services.pop("web")
        user.play("up")
        assert running(user) == left
    assert running(user, "site_front") == ["app:3"] * 2


def test_no_migration_runs_for_an_image_that_is_missing(user: User) -> None:
    before = last_run(user)
    user.simulation.stacks["site"]["services"]["web"]["image"] = "web:2"
    assert "nothing was deployed" in user.fails("registry-fails; up")
    assert last_run(user) == before


def test_a_version_that_crashes_stops_no_old_task(user: User) -> None:
    before = containers(user)
    error = user.fails("version crashing; up")
    assert "site_web now serves app:1 (2 tasks); it was rolled back" in error
    assert "To go back, revert the edit of stack site and run `pulumi up`" in error
    assert containers(user) == before


def test_a_database_is_not_rolled_back_and_other_stacks_are_not_released_twice(user: User) -> None:
    database = user.simulation.stacks["shop"]["services"]["db"]
    database["image"] = "db:2-crashing"
    error = user.fails("version; up")
    assert "shop_db has no running task" in error
    assert "check that db:1 can read it" in error
    assert states(user) == {"shop": "not finished", "site": "applied"}
    database["image"], before = "db:3", last_run(user)
    assert "site" not in user.succeeds("up").output
    assert (last_run(user), running(user)) == (before, ["app:2"] * 2)


def test_a_rollback_by_hand_outlasts_edits_of_another_stack(user: User) -> None:
    user.succeeds("version; up; roll-back")
    for _ in range(2):
        assert "left alone: site_web" in user.succeeds("image a; up").output
        assert running(user) == ["app:1"] * 2
    assert states(user)["site"] == "changed by hand"


def test_an_edit_that_changes_no_service_still_names_its_stack(user: User) -> None:
    user.simulation.stacks["shop"]["x-owner"] = "sales"
    assert "stack shop is deployed again, which undoes changes by hand" in user.succeeds("hotfix shop_db; up").output


@pytest.mark.parametrize("recorded_by_0_4", [False, True])
def test_a_refresh_replaces_an_image_that_was_set_by_hand_and_runs_no_job(user: User, recorded_by_0_4: bool) -> None:
    before = last_run(user)
    user.play("hotfix")
    if recorded_by_0_4:
        record_live_services(user)
    assert states(user)["site"] == "changed by hand"
    user.succeeds("up refresh; status")
    assert (last_run(user), running(user), states(user)["site"]) == (before, ["app:1"] * 2, "applied")


def test_a_job_with_an_image_set_by_hand_is_restored(user: User) -> None:
    user.succeeds(f"hotfix {MIGRATE}; up refresh; status")
    assert states(user)["site"] == "applied"


def test_an_update_fails_if_docker_keeps_another_image(user: User, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(stack_steps, "forget_hand_image", lambda *given: None)
    assert "site_web: has the image app:hotfix, but its file says app:1" in user.fails("hotfix; up refresh; status")


def test_a_refresh_ends_the_fault_of_an_update_by_hand_that_was_rolled_back(user: User) -> None:
    user.play("hotfix; roll-back")
    assert not user.simulation.status().good
    before = containers(user)
    user.succeeds("follow")
    assert user.simulation.status().good
    assert containers(user) == before


def test_a_database_of_release_0_3_becomes_stop_first_without_its_migration(user: User) -> None:
    services = user.simulation.stacks["shop"]["services"]
    services["migrate"] = {"image": "db:1", "deploy": {"mode": "replicated-job"}}
    user.succeeds("start-first a; up")
    spec = copy.deepcopy(user.world.swarm.service("shop_db")["Spec"])
    spec["UpdateConfig"]["Order"] = "start-first"
    user.world.swarm.put_service(spec)
    record_live_services(user)
    before = containers(user), last_run(user, "shop_migrate")
    user.succeeds("release 0.3; up")
    assert user.world.swarm.service("shop_db")["Spec"]["UpdateConfig"]["Order"] == "stop-first"
    assert (containers(user), last_run(user, "shop_migrate")) == before
    assert user.simulation.status().good


def add_migration(user: User, image: str) -> None:
    services = user.simulation.stacks["shop"]["services"]
    deploy = {"mode": "replicated-job", "restart_policy": {"condition": "none"}}
    services["migrate"] = {"image": image, "volumes": services["db"]["volumes"], "deploy": deploy}


@pytest.mark.parametrize(
    "change",
    ["volume-restore a", "label @a; up", "availability @a drain; up", "reinstall @a; up", "die @a; heal @a; up"],
)
def test_a_completed_job_does_not_run_again_when_its_volume_or_host_changes(start: Start, change: str) -> None:
    user = start("small")
    add_migration(user, "db:1")
    user.succeeds("backups n1 n4; up; timers")
    user.world.swarm.migrated.clear()
    user.succeeds(change)
    assert (user.world.swarm.migrated, states(user)) == (set(), {"shop": "applied"})
    user.succeeds("image a; up")
    assert user.world.swarm.migrated == {"db:1"}


def test_a_completed_job_without_data_does_not_run_again_when_its_node_is_removed(user: User) -> None:
    user.simulation.stacks["site"]["services"]["migrate"]["deploy"]["placement"] = {
        "constraints": ["node.role == worker"]
    }
    user.succeeds("up")
    swarm = user.world.swarm
    *_, task = (task for task in swarm.tasks.values() if task.state == "complete")
    swarm.migrated.clear()
    user.succeeds(f"remove {swarm.nodes[task.node].host}; up")
    assert not swarm.migrated
    assert user.simulation.status().good


def test_a_failed_job_is_still_a_fault_after_a_restore(start: Start) -> None:
    user = start("small")
    user.succeeds("backups n1 n4; up; timers")
    add_migration(user, "db:unmigratable")
    user.fails("up; volume-restore a")
    (shop,) = user.simulation.status().stacks
    assert [service.error for service in shop.services] == ["", "the job has failed"]


def test_turning_safe_updates_off_restarts_nothing_and_does_not_warn(start: Start) -> None:
    user = start("mixed")
    before = containers(user)
    assert "warning" not in user.succeeds("plain-updates; up").output
    assert containers(user) == before


@pytest.mark.parametrize("edit", ["daemon", "patch web", "availability n2 drain"])
@pytest.mark.parametrize("seed", range(2))
def test_no_host_is_drained_during_a_release(user: User, edit: str, seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    swarm, collisions = user.world.swarm, []
    act = swarm.act

    def watch() -> None:
        act()
        if swarm.service(WEB).get("UpdateStatus", {}).get("State") == "updating" or swarm.has_running_job():
            drained = {node.host for node in swarm.nodes.values() if node.spec["Availability"] == "drain"}
            collisions.extend(host for host in drained if user.world.hosts[host].containers)

    monkeypatch.setattr(swarm, "act", watch)
    user.world.clock.random.seed(seed)
    user.succeeds(f"version; image a; {edit}; up")
    assert not collisions
    assert (running(user), running(user, "shop_db")) == (["app:2"] * 2, ["db:2"])


def test_a_release_lets_a_host_go_first_whose_new_label_it_needs(user: User) -> None:
    user.version()
    user.simulation.stacks["site"]["services"]["web"]["deploy"]["placement"] = {
        "constraints": ["node.labels.tier == other"]
    }
    user.succeeds("label n1; daemon; up")
    assert {host.name for host, _ in user.world.containers(WEB)} == {"n1"}


def release_ahead_of_its_label(user: User, edit: str, monkeypatch: pytest.MonkeyPatch) -> int:
    """Let the release be ready before any host asks for its turn. Return the fewest replicas that have run."""
    apply, act, counts = DockerEngineProvider.apply, user.world.swarm.act, set()

    def begin_late(*given):
        user.world.clock.spend(5)
        return apply(*given)

    def count() -> None:
        act()
        counts.add(len(running(user)))

    monkeypatch.setattr(DockerEngineProvider, "apply", begin_late)
    monkeypatch.setattr(user.world.swarm, "act", count)
    user.play(edit)
    user.simulation.stacks["site"]["services"]["web"]["deploy"]["placement"] = {
        "constraints": ["node.labels.tier == other"]
    }
    user.succeeds("label n1; daemon; up")
    assert [host.name for host, _ in user.world.containers(WEB)] == ["n1", "n1"]
    return min(counts)


@pytest.mark.parametrize("edit", ["version", "version; image a"])
def test_a_release_that_starts_first_awaits_its_label_with_all_replicas(
    user: User, edit: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert release_ahead_of_its_label(user, edit, monkeypatch) == 2


def test_a_release_that_stops_first_gives_way_for_its_label(user: User, monkeypatch: pytest.MonkeyPatch) -> None:
    release_ahead_of_its_label(user, "version; plain-updates", monkeypatch)
    assert running(user) == ["app:2"] * 2


@pytest.mark.parametrize("boundary", range(1, 8))
def test_a_killed_release_can_be_reverted(user: User, boundary: int) -> None:
    user.play(f"version; up kill={boundary}; status")
    user.simulation.stacks["site"] = site("app:1")
    user.succeeds("up; status")
    assert (running(user), states(user)["site"]) == (["app:1"] * 2, "applied")


def test_other_stacks_with_volumes_add_no_requests_to_a_release(user: User, monkeypatch: pytest.MonkeyPatch) -> None:
    answer, paths = docker.answer, []

    def counted(world, host, method, path, *request):
        paths.append(path)
        return answer(world, host, method, path, *request)

    def readings_of_the_swarm() -> int:
        paths.clear()
        user.succeeds("version; up")
        return paths.count("/swarm")

    monkeypatch.setattr(docker, "answer", counted)
    few, stacks = readings_of_the_swarm(), user.simulation.stacks
    stacks |= {f"shop{number}": copy.deepcopy(stacks["shop"]) for number in range(4)}
    user.succeeds("up")
    assert readings_of_the_swarm() == few > 0


def test_a_password_like_the_name_of_a_stack_garbles_no_name(user: User) -> None:
    keep_secrets({"postgres://site:site@db": "DATABASE_URL"})
    error = user.fails("version crashing; up")
    assert "service site_web: " in error
    assert "site_web now serves app:1" in error


@pytest.mark.parametrize("seed", range(6))
def test_a_release_awaits_a_label_that_replaces_the_one_of_its_old_tasks(
    user: User, seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    user.world.clock.random.seed(seed)
    user.simulation.stacks["site"]["services"]["web"]["deploy"]["placement"] = {
        "constraints": ["node.labels.tier == web"]
    }
    user.succeeds("remove-stack a; up")
    user.simulation.fleet["pools"]["web"]["labels"] = {"tier": "new"}
    release_ahead_of_its_label(user, "workstation", monkeypatch)


@pytest.mark.parametrize("seconds", [2, 14])
def test_a_host_that_gets_another_purpose_is_not_drained_during_a_release(
    user: User, seconds: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    take_down, states = SwarmNodeProvider.delete_remote, []

    def leave_late(*given):
        user.world.clock.spend(seconds)
        take_down(*given)

    def note_drain(change: str) -> None:
        if "/update drain" in change:
            states.append(user.world.swarm.service(WEB).get("UpdateStatus", {}).get("State"))

    monkeypatch.setattr(SwarmNodeProvider, "delete_remote", leave_late)
    pools, host = user.simulation.fleet["pools"], max(host.name for host, _ in user.world.containers(WEB))
    pools["web"]["hosts"].remove(host)
    pools["alone"] = {"purpose": "docker", "hosts": [host], "generation": 1}
    user.world.on_change = note_drain
    user.succeeds("version; up")
    assert states == ["completed"]
    assert running(user) == ["app:2"] * 2
