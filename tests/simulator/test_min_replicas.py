"""A replicated database on the three workers keeps two healthy replicas, whatever an update does."""

from contextlib import nullcontext

import pytest

from metalswarm.stored.volume_records import Known
from metalswarm.swarm.managers import ReachableManagers
from metalswarm.volumes.updating import last_copies
from metalswarm.volumes.updating.guard import before_erase
from tests.simulator import test_guards
from tests.simulator.histories import play
from tests.simulator.replicated import CLONE_SECONDS, SERVICE, VOLUME, healthy_hosts, replicated

start = test_guards.start
WORKERS = {"n2", "n3", "n4"}


@pytest.fixture
def user(start):
    user = start("small")
    user.succeeds("remove-stack a; replicated node.labels.tier == web; up")
    assert healthy_hosts(user.world) == WORKERS
    return user


def with_replicas(start, replicas, steps="up"):
    """Run the database with a number of replicas, instead of one on each worker."""
    user = start("small")
    user.play("remove-stack a; replicated")
    user.pg["deploy"] |= {"mode": "replicated", "replicas": replicas, "placement": {"max_replicas_per_node": 1}}
    user.succeeds(steps)
    return user


def images(user):
    return {host.name: one.template["ContainerSpec"]["Image"] for host, one in user.world.containers(SERVICE)}


def violation(seed, steps):
    """Play the steps with another order of threads."""
    history = f"start small {seed}; remove-stack a; replicated node.labels.tier == web; up; {steps}"
    return play(history.split("; ")).violation


def preview(user, edits):
    user.play(edits)
    return "\n".join(user.simulation.up(preview=True).report.lines)


@pytest.mark.parametrize(
    "edits",
    ["reboot web", "daemon", "pg-version", "reinstall n2; reinstall n3; reinstall n4", "pg-version; reboot web"],
)
@pytest.mark.parametrize("at_once", [1, 3])
def test_a_change_of_all_replicas_waits_for_each_one(user, edits, at_once):
    user.simulation.fleet["pools"]["web"]["max_unavailable"] = at_once
    before = {one.task for _, one in user.world.containers(SERVICE)}
    user.succeeds(f"{edits}; up")
    assert healthy_hosts(user.world) == WORKERS
    assert before.isdisjoint(one.task for _, one in user.world.containers(SERVICE))


def test_a_rollout_waits_for_a_replica_that_catches_up_after_a_power_cut(user):
    user.play("off n4")
    user.repair()
    user.succeeds("reboot web; up")
    assert healthy_hosts(user.world) == WORKERS


@pytest.mark.parametrize("election", ["", "elect; "], ids=["starting", "called running"])
@pytest.mark.parametrize("edit", ["daemon", "remove n2", "reinstall n2", "availability n2 drain", "label n2"])
def test_no_healthy_replica_stops_beside_a_broken_one(user, edit, election):
    errors = user.fails(f"stall n4; {election}{edit}; up")
    assert "data_pg has 1 healthy replica on other hosts" in errors
    assert "repair the replica of data_pg on n4" in errors
    assert healthy_hosts(user.world) == {"n2", "n3"}


def test_a_demotion_waits_like_a_drain(start):
    user = start("large")
    user.succeeds("replicated node.role == manager; up; stall n3")
    user.simulation.fleet["clusters"]["blue"]["managers"] = ["n1", "n3", "n4"]
    user.fail("replica", "n4")
    assert "data_pg has 1 healthy replica on other hosts (n1)" in user.fails("up")
    assert healthy_hosts(user.world) == {"n1", "n2"}


def test_two_hosts_do_not_count_on_each_other(user):
    assert "add a host that can run data_pg" in user.fails("label n2; label n3; up")
    assert len(healthy_hosts(user.world)) == 2


def test_a_label_that_the_service_does_not_need_changes_at_once(user):
    user.simulation.fleet["hosts"]["n2"] = {"labels": {"tier": "web", "rack": "a"}}
    user.succeeds("stall n4; up")


def test_a_dead_replica_counts_for_nothing(user):
    assert "data_pg has 1 healthy replica" in user.fails("die n4; remove n2; up")


@pytest.mark.parametrize("edits", ["reinstall n4", "reinstall n2; reinstall n3; reinstall n4"])
def test_the_host_of_the_broken_replica_is_repaired_first(user, edits):
    user.succeeds(f"stall n4; {edits}; up")
    assert healthy_hosts(user.world) == WORKERS


def test_a_broken_replica_is_drained_although_the_minimum_is_missed(user):
    user.succeeds("stall n3; stall n4; availability n4 drain; up")


@pytest.mark.parametrize(
    ("before", "host"), [("stall n3; stall n4", "n4"), ("stall n4; force n2", "n2"), ("stall n3; off n4", "n4")]
)
def test_one_of_the_last_copies_is_erased_only_with_consent(user, before, host):
    errors = user.is_refused(f"{before}; reinstall {host}; up")
    assert f"one of its last copies on {host}" in errors
    assert f"`limits.abandon: [{host}/{VOLUME}]`" in errors
    assert user.world.hosts[host].system == 1
    user.succeeds("follow 1")
    assert user.world.hosts[host].system == 2


def test_a_copy_stays_if_the_others_break_after_its_host_has_left(user):
    def break_another(change):
        if not user.world.hosts["n2"].swarm:
            user.world.on_change = None
            user.stall("n4")

    user.world.on_change = break_another
    assert "one of its last copies on n2" in user.is_refused("reinstall n2; up")
    assert user.world.hosts["n2"].rows(VOLUME)


def test_force_stops_a_needed_replica(user):
    user.succeeds("stall n4; force n2; availability n2 drain; up")
    assert healthy_hosts(user.world) == {"n3"}


def test_a_release_needs_a_spare_replica_or_a_lower_minimum(user):
    errors = user.fails("stall n4; pg-version; up")
    assert "data_pg was not released" in errors
    assert "data_pg has 2 healthy replicas (n2, n3), and its minimum is 2; the replica on n4 is starting" in errors
    assert set(images(user).values()) == {"pg:1"}
    user.play("minimum 1; up")
    assert "pg:2" in images(user).values()


def test_a_new_placement_leaves_the_minimum(user):
    constraints = user.pg["deploy"]["placement"]["constraints"]
    constraints += ["node.hostname != n2", "node.hostname != n3"]
    assert "data_pg must leave 2 healthy replicas" in preview(user, "workstation")
    assert "change `placement` of data_pg in several updates" in user.fails("up")
    constraints.pop()
    user.succeeds("up")
    assert healthy_hosts(user.world) == {"n3", "n4"}


def test_the_repair_of_a_change_by_hand_is_a_release_too(user):
    user.play(f"hotfix {SERVICE}; catch-up; stall n4")
    assert "data_pg was not released" in user.fails("up refresh")


def test_a_failed_release_can_be_taken_back_but_not_followed_by_another(user):
    user.fails("pg-version crashing; up")
    assert len(healthy_hosts(user.world)) == 2
    assert "first go back to the files" in user.fails("pg-version; up")
    assert "data_pg must leave 2 healthy replicas" in preview(user, "revert")
    user.succeeds("up")
    assert images(user) == dict.fromkeys(WORKERS, "pg:1")


def test_another_service_of_the_stack_is_released_beside_a_broken_replica(user):
    user.simulation.stacks["data"]["services"]["web"] = {"image": "web:1", "deploy": {"replicas": 1}}
    began = user.world.clock.now
    assert "data_pg has no healthy replica on n4" in user.succeeds("stall n4; up").output
    assert user.world.containers("data_web")
    assert user.world.clock.now - began < 120


def test_an_update_that_adds_a_host_waits_for_its_replica(user):
    user.succeeds("remove n4; up")
    user.simulation.stacks["data"]["services"]["web"] = {"image": "web:1", "deploy": {"replicas": 1}}
    user.succeeds("add; up")
    assert len(healthy_hosts(user.world)) == 3


@pytest.mark.parametrize("fault", ["stall n3; stall n4; elect", "stall n4; elect; pg-version"])
def test_fewer_replicas_leave_the_minimum_if_swarm_calls_a_broken_one_running(start, fault):
    user = with_replicas(start, 4)
    user.pg["deploy"]["replicas"] = 3
    assert "data_pg must leave 2 healthy replicas" in preview(user, "workstation")
    assert "repair the replica of data_pg" in user.fails(f"{fault}; up")
    assert {"n1", "n2"} <= healthy_hosts(user.world)


def test_fewer_replicas_and_new_constraints_do_not_each_stop_other_replicas(start):
    user = with_replicas(start, 4, "minimum 2; up")
    user.pg["deploy"]["replicas"] = 3
    user.pg["deploy"]["placement"]["constraints"] = ["node.hostname != n4"]
    assert "in several updates" in user.fails("pg-version; up")
    assert len(healthy_hosts(user.world)) == 4


def test_a_service_is_not_created_again_with_its_minimum(user):
    user.pg["deploy"] |= {"mode": "replicated", "replicas": 3}
    user.pg["deploy"]["placement"]["max_replicas_per_node"] = 1
    assert "data_pg would lose all replicas at once, so the update will refuse" in preview(user, "workstation")
    assert "remove the label metalswarm.min-replicas" in user.is_refused("up")
    assert healthy_hosts(user.world) == WORKERS


@pytest.mark.parametrize("edit", ["reboot web", "remove n2", "reinstall n2", "label n2", "availability n2 drain"])
def test_the_preview_names_the_wait_of_a_host(user, edit):
    assert "service data_pg must have 2 healthy replicas on other hosts" in preview(user, edit)


def test_the_preview_names_the_wait_of_a_release_only(user):
    assert "healthy" not in preview(user, "add")
    assert "the release of service data_pg must leave 2 healthy replicas" in preview(user, "pg-version")


@pytest.mark.parametrize("fault", ["stall n4", "stall n4; elect"])
def test_status_reports_the_lost_redundancy(user, fault):
    assert user.simulation.status().good
    user.play(fault)
    status = user.simulation.status()
    (problem,) = status.stacks[0].faults()
    assert not status.good
    assert "no replica to spare: 2 healthy replicas (n2, n3)" in problem.text
    assert "the replica on n4 is starting" in problem.text


@pytest.mark.parametrize("loss", ["restore", f"remove-service {SERVICE}", f"remove-service {SERVICE}; off n4"])
def test_the_copies_of_a_service_that_the_swarm_has_lost_are_kept(user, loss):
    assert "the swarm has no replica of data_pg" in user.is_refused(f"{loss}; reinstall n4; up")
    assert user.world.hosts["n4"].rows(VOLUME)


@pytest.mark.parametrize("loss", ["restore", f"remove-service {SERVICE}"])
def test_the_copies_are_kept_until_the_same_update_has_deployed_their_service_again(loss):
    assert not violation(1, f"{loss}; reinstall n2; reinstall n3; reinstall n4; up refresh")


@pytest.mark.parametrize("evidence", ["files", "data directory"])
def test_without_a_manager_each_copy_needs_consent(start, evidence, monkeypatch):
    user, hosts = start("managers"), ("n1", "n2", "n3")
    user.succeeds("remove-stack a; replicated; up")
    if evidence == "files":
        monkeypatch.setattr(last_copies, "read_known", lambda *_: Known())
    else:
        del user.simulation.stacks["data"]
    errors = user.is_refused("off n1; off n2; off n3; lose-state; reinstall n1; reinstall n2; reinstall n3; up")
    assert "no manager of blue answers, so the other replicas cannot be counted" in errors
    assert all(user.world.hosts[host].rows(VOLUME) for host in hosts)
    user.simulation.fleet["limits"]["abandon"] = [f"{host}/{name}" for host in hosts for name in (VOLUME, "shop_data")]
    user.play("up")
    assert [user.world.hosts[host].system for host in hosts] == [2, 2, 2]


def test_a_new_swarm_does_not_forget_the_copies_of_hosts_that_have_not_joined_it(user):
    fleet = user.simulation.fleet
    user.play("off n1; off n2; off n3; off n4; lose-state; hold n4")
    fleet["hosts"]["n1"] = {"generation": 2}
    user.play("up; unhold; reinstall n4; stall n2")
    assert user.world.hosts["n1"].system == 2
    assert user.world.hosts["n1"].swarm
    user.simulation.inventory["hosts"]["n4"]["blank"] = True
    user.pg["deploy"]["placement"]["constraints"] += ["node.hostname != n4"]
    assert "one of its last copies on n4" in user.is_refused("up")
    assert user.world.hosts["n4"].rows(VOLUME)


def test_files_that_cannot_be_read_without_a_manager_stop_the_erasure(start, monkeypatch):
    user = start("managers")
    user.succeeds("remove-stack a; replicated; up")
    monkeypatch.setattr(last_copies, "read_known", lambda *_: Known())
    monkeypatch.setattr(last_copies, "has_docker", lambda: False)
    user.simulation.fleet["limits"]["abandon"] = [f"n{number}/shop_data" for number in (1, 2, 3)]
    errors = user.is_refused("off n1; off n2; off n3; lose-state; reinstall n1; reinstall n2; reinstall n3; up")
    assert "install Docker's command line" in errors
    assert all(user.world.hosts[host].rows(VOLUME) for host in ("n1", "n2", "n3"))


def test_an_election_after_a_host_has_left_does_not_refuse_its_installation(user, monkeypatch):
    look, world, silence = ReachableManagers.open, user.world, []

    def elect_before_erase(*given):
        silence.append(world.clock.now + 20)
        before_erase(*given)

    def open_manager(managers, *given, **named):
        return nullcontext() if silence and world.clock.now < silence[0] else look(managers, *given, **named)

    monkeypatch.setattr("metalswarm.volumes.updating.guard.before_erase", elect_before_erase)
    monkeypatch.setattr(ReachableManagers, "open", open_manager)
    user.succeeds("reinstall n2; up")
    assert silence
    assert healthy_hosts(world) == WORKERS


def test_a_host_does_not_wait_for_a_broken_global_replica_on_another_host(start):
    user = start("small")
    user.succeeds("remove-stack a; replicated; up")
    began = user.world.clock.now
    user.succeeds("stall n1; reboot web; up")
    assert user.world.clock.now - began < 3600


@pytest.mark.parametrize("seed", range(4))
def test_two_hosts_that_are_needed_do_not_wait_for_each_others_return(start, seed):
    user = start("small")
    user.world.clock.random.seed(seed)
    user.play("remove-stack a")
    user.simulation.stacks["data"] = {"services": {}}
    for name, hosts in (("left", ("n1", "n2")), ("right", ("n3", "n4"))):
        pg = replicated(f"node.labels.side == {name}")["services"]["pg"]
        queue = {"image": "queue:1", "healthcheck": pg["healthcheck"], "deploy": pg["deploy"]}
        user.simulation.stacks["data"]["services"][name] = queue
        user.simulation.fleet["hosts"] |= {host: {"labels": {"side": name}} for host in hosts}
    user.succeeds("up")
    began = user.world.clock.now
    # The other replicas fail their checks for a while, so that both hosts have begun to wait when these recover.
    for name in ("n1", "n3"):
        for container in user.world.hosts[name].containers.values():
            container.healthy_at = user.world.clock.alarm(60)
    user.simulation.fleet["hosts"] |= {"n2": {"labels": {"side": "none"}}, "n4": {"labels": {"side": "none"}}}
    assert "its node is not changed" in user.fails("up")
    assert user.world.clock.now - began < 3600


@pytest.mark.parametrize("seed", range(4))
def test_a_label_of_the_same_update_protects_the_copies(user, seed):
    user.play("minimum 0; up; stall n2; stall n4")
    user.world.clock.random.seed(seed)
    errors = user.is_refused("minimum 2; force n3; reinstall n3; up")
    assert "one of its last copies on n3" in errors


def test_a_label_of_the_same_update_protects_the_replicas(user):
    user.fails("minimum 1; up; minimum 2; stall n4; reboot web; up")
    assert healthy_hosts(user.world) == {"n2", "n3"}


def test_a_new_service_of_the_same_update_needs_no_consent(start):
    start("small").succeeds("remove-stack a; replicated; reinstall n3; up")


@pytest.mark.parametrize("seed", [13, 15])
def test_a_release_and_a_change_of_labels_take_turns(seed):
    assert not violation(seed, "pg-version; label n4; up")


def test_a_release_lets_a_host_get_the_label_that_it_waits_for(user):
    deploy = {"replicas": 1, "placement": {"constraints": ["node.labels.rack == a"]}}
    user.simulation.stacks["data"]["services"]["web"] = {"image": "web:1", "deploy": deploy}
    user.simulation.fleet["hosts"]["n4"] = {"labels": {"tier": "web", "rack": "a"}}
    user.succeeds("up")


@pytest.mark.parametrize("edit", ["reboot web", "remove {host}"])
def test_a_replica_that_moves_has_time_to_copy_its_data(start, edit, monkeypatch):
    user = with_replicas(start, 3)
    if edit.startswith("remove"):  # also longer than the other steps of a removal may take
        monkeypatch.setattr("tests.simulator.swarm.CLONE_SECONDS", 5000.0)
    user.succeeds(f"{edit.format(host=max(healthy_hosts(user.world)))}; up")
    assert len(healthy_hosts(user.world)) == 3


def test_a_replica_that_moves_beside_a_bound_service_has_time_to_copy_its_data(start, monkeypatch):
    user = with_replicas(start, 3)
    # Simulated services have no networks, from which this would follow.
    dependents = {user.world.swarm.service(SERVICE)["ID"]}
    monkeypatch.setattr("metalswarm.rollout.drain.dependents_of", lambda *_: dependents)
    user.succeeds("reboot web; up")
    assert len(healthy_hosts(user.world)) == 3


def test_without_the_label_a_slow_replica_needs_a_longer_deadline(user):
    user.succeeds("minimum 0; up")
    user.simulation.fleet["limits"]["abandon"] = [f"n4/{VOLUME}"]
    user.fails("reinstall n4; up")
    (error,) = user.outcome.errors
    assert error.seen == f"{SERVICE}: not running yet"
    assert "only needs more time to start, raise `deadlines.swarm`" in error.next_step
    user.simulation.fleet.setdefault("deadlines", {})["swarm"] = CLONE_SECONDS
    user.succeeds("up")
    assert healthy_hosts(user.world) == WORKERS
    assert user.simulation.status().good


def test_a_host_that_a_restored_swarm_does_not_know_joins_again_with_its_copy(user):
    user.succeeds("add; up")
    rows = user.world.hosts["n5"].rows(VOLUME)
    user.play("restore; recover")
    assert healthy_hosts(user.world) == {*WORKERS, "n5"}
    assert rows == user.world.hosts["n5"].rows(VOLUME) & rows != 0


def test_a_last_copy_in_a_bind_mount_is_erased_only_with_consent(start):
    user = start("small")
    user.play("remove-stack a; replicated node.labels.tier == web")
    user.pg["volumes"] = [{"type": "bind", "source": "/srv/pg", "target": "/data"}]
    user.succeeds("up; reinstall n2; up")
    errors = user.fails("stall n3; stall n4; reinstall n4; up")
    assert "the bind-mounted data of data_pg may have one of its last copies on n4" in errors
    assert "`limits.abandon: [n4/data_pg.pinned]`" in errors
    assert user.world.hosts["n4"].system == 1
    user.simulation.fleet["limits"]["abandon"] = ["n4/data_pg.pinned"]
    user.play("up")
    assert user.world.hosts["n4"].system == 2
