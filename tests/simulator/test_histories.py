"""Histories that have lost or hidden data, and a sample of random ones."""

import pytest

from metalswarm.swarm.membership import join
from metalswarm.volumes.updating.update import ClusterVolumes
from tests.simulator.engine import program
from tests.simulator.histories import play
from tests.simulator.steps import Operator, started
from tests.unit.previewing import registered

# The steps, and words of the trace which show that the situation has come about.
HISTORIES = {
    "a reinstall after a lost state": ("lose-state; reinstall @a; up", "limits.abandon: [n"),
    "a patch after a deployment by hand": ("by-hand a; patch web; up; up refresh", "upgrade packages"),
    "one replica, two, and one again": ("replicas a 2; up; replicas a 1; up; follow 2; forget; up", "status: good"),
    "a host fails after the upgrade from 0.2": (
        "release 0.2; up; die @a; up; repair; up refresh; prune",
        "status: good",
    ),
    "a move after the upgrade from 0.3": ("avoid a; up; release 0.3; up; avoid a; up; prune", "moved here"),
    "a second replica together with a drain": ("replicas a 2; daemon; up", "shop_db may be down while"),
    "start-first": ("start-first a; image a; up", "status: good"),
    "a disk fills up during a move": ("avoid a; up fill=3:others", "No space left"),
    "the host of a database dies": ("avoid a; up; lose @a; up; follow 1; forget; up", "limits.fall_back"),
    "the volume of a host without network is given up": (
        "cut @a; avoid a; up; follow 3; forget; recover",
        "its BMC reports power on",
    ),
    "the volume of a host without network is given up after its fencing": (
        "cut @a; avoid a; up; follow 3; follow; forget; recover",
        "starts empty (limits.abandon)",
    ),
    **{
        f"a swarm from before a dead host was replaced, while the new host is on hold: {restore}": (
            f"backups n1 n3; up; timers; die @a; heal @a; up; repair; hold @a evict; {restore}; recover",
            "bring-back n3",
        )
        for restore in ("restore", "restore by-hand")
    },
    "a renamed stack": ("rename-stack a; up", "`name: shop_data`"),
    "a renamed volume": ("rename-volume a; up", "`name: shop_data`"),
    "a renamed stack with the old volume": ("keep-names a; rename-stack a; up", "shopx_db starts"),
    "a deleted volume": ("replicas a 0; up; delete-volume a; status; replicas a 1; up", "limits.abandon: [n"),
    "a swarm from before a move": ("avoid a; up; restore; follow", "status: good"),
    "pruning in a swarm from before a move": ("avoid a; up; restore; prune; follow", "no copy is proved"),
    "a swarm from before a rename": (
        "abandon @a a; rename-stack a; up; forget; restore; up refresh",
        "is left from an earlier update",
    ),
    "a rename after a lost state": ("lose-state; rename-stack a; up", "or be removed"),
    "a rename after a deployment by hand": ("by-hand a; keep-names a; rename-stack a; up", "removing service shop_db"),
    "an interrupted move from a drained host": ("availability @a drain; up interrupt=12; up", "may move from"),
    "a reinstall that would send an unbound service elsewhere": (
        "release 0.2; die @a; lose-state; reinstall @a; up; follow 3",
        "may be on n2",
    ),
    "the source of a complete copy is given up": (
        "release 0.2; reinstall @a; up off=41:@a; lose-state; up; follow 1",
        "an older copy stays on n3, directory incoming",
    ),
    "the newer host of a volume is lost in a swarm from before the move": (
        "avoid a; up; restore; lose @a; up",
        "error: volume shop_data of service shop_db is no longer on",
    ),
    "a deleted volume on a host that reboots": (
        "replicas a 0; up; delete-volume a; replicas a 1; patch web; up",
        "error: volume shop_data of service shop_db is no longer on",
    ),
    "a drain in a swarm from before a move": (
        "reinstall @a; up; restore; availability @a drain; up refresh",
        "will move from n3",
    ),
    "a stack is removed while its host is dead": ("die @a; remove-stack a; up", "removing network shop_default"),
    "a service from a restored swarm": (
        "remove-stack a; up; remove @a; restore; up refresh",
        "of service shop_db will move",
    ),
    "a removed service": ("remove-stack a; up; remove @a; up", "unused volume shop_data will move"),
    "a service from a lost state": ("lose-state; remove-stack a; up; reinstall @a; up", "of service shop_db will move"),
    "an interrupted move from a relabelled host": ("label @a; up interrupt=4; workstation; up", "may move from"),
    "a service has roamed to a host that is lost": (
        "by-hand a; off @a; repair; lose @a; up",
        "different copies on n2, n3",
    ),
    "a service that has roamed is renamed": (
        "by-hand a; off @a; repair; keep-names a; rename-stack a; up",
        "error: volume shop_data of service",
    ),
    "a host that was never bound fails before its reinstall": (
        "release 0.2; lose-state; reinstall n2; up off=2:n2; up",
        "limits.abandon: [n2/shop_data]",
    ),
    "a label and a placement change together": ("label @a; place a any; up", "status: good"),
    "a stack that was never bound is deployed by hand and removed": (
        "release 0.2; by-hand a; remove-stack a; up; remove @a; up",
        "moved here from n2",
    ),
    "a silent host is reinstalled in a swarm from before the move to it": (
        "reinstall @a; up; avoid a; up cut=3:@a; restore; reinstall @a; up",
        "to which it may have moved",
    ),
    "start-first is deployed by hand before a move": ("start-first a; up; by-hand a; avoid a; up", "moved here"),
    "a rename by hand and a lost state": (
        "by-hand a; lose-state; keep-names a; rename-stack a; up",
        "is still written by",
    ),
    "a host leaves after a stack with two replicas was removed": (
        "replicas a 2; up; remove-stack a; up; remove n2; up; follow 1",
        "preview: blue: volume shop_data on n2 is no longer bound",
    ),
    "the same from another workstation": (
        "replicas a 2; up; remove-stack a; up; workstation; remove n2; up",
        "error: volume shop_data has data on n2 and is no longer bound",
    ),
    "a host leaves with a volume that a restored swarm never had": (
        "abandon @a a; rename-stack a; up; forget; restore; remove @a; up; revert; up refresh; remove @a; up",
        "shopx_data of service shopx_db moved here",
    ),
    "that host is lost": (
        "abandon @a a; rename-stack a; up; forget; restore; lose @a; up; up refresh",
        "limits.abandon: [n3/shopx_data]",
    ),
    "consent for an earlier loss meets a swarm from before it": (
        "lose @a; up; follow 2; avoid a; restore; die @a; up",
        "may be on n3, which does not answer",
    ),
    "a drain in a swarm from before any binding, while the host with the data is lost": (
        "release 0.2; avoid a; up; lose @a; restore by-hand; patch web; up; up",
        "n3: size and last write unknown\n",
    ),
    "a host that is off has a volume that neither swarm nor state knows": (
        "replicas a 2; up; remove-stack a; up; off n2; lose-state; reinstall n2; up",
        "volume shop_data has its data on n2, which an installation would erase",
    ),
    "only the state knows a service whose host is lost": (
        "abandon @a a; rename-stack a; up; forget; restore by-hand; workstation; lose @a; up refresh",
        "n3 is declared lost: undo that",
    ),
    "mount options for a volume that was bound": (
        "replicas a 2; up; nfs a; replicas a 1; up",
        "would ignore them on n2",
    ),
    "an NFS volume replaces a bound one": ("nfs a; rename-volume a; up", "service shop_db would start empty"),
    "the advice of status after a departure whose move has failed": (
        "remove @a; up fill=3:others; repair; status; follow",
        "status: run `pulumi up`, which takes care of the volumes on n2",
    ),
    "a stack that was never bound is removed together with its lost host": (
        "release 0.2; lose @a; remove-stack a; up; up; follow 2",
        "removing service shop_db",
    ),
    "a label is repaired in a swarm from before its change": (
        "label @a; up; avoid a; up; restore; up refresh",
        "status: good",
    ),
    "a restored swarm has the node of a fenced host that runs again": (
        "cut n3; heal n3; up; repair; restore; recover",
        "If it stays on",
    ),
    "a restored swarm runs a removed stack on a deleted volume": (
        "remove-stack b; prune-volume a; up; restore; recover",
        "was deleted, and is bound with its present data",
    ),
}


@pytest.mark.parametrize(("steps", "words"), HISTORIES.values(), ids=HISTORIES)
def test_no_invariant_breaks(steps, words):
    result = play(f"start small 0; {steps}; status; ls".split("; "))
    trace = "\n".join(result.trace)
    assert result.violation is None, trace
    assert words in trace, trace


@pytest.mark.parametrize(("choice", "words"), [(1, "moved here from n2"), (2, "the older copy on n3")])
def test_a_complete_copy_outlives_its_deleted_source_in_a_swarm_from_release_0_3(choice, words):
    steps = f"start small 121; release 0.3; up; avoid a; up kill=28; restore; prune-volume a; follow {choice}; status"
    result = play(steps.split("; "))
    last = "\n".join(result.trace).rpartition("the update is killed")[2]
    assert result.violation is None, last
    assert "compare the copies" in last
    assert words in last, last


def test_an_unfinished_copy_of_a_deleted_source_is_overwritten_only_with_consent_in_a_swarm_from_release_0_3():
    steps = "start small 121; release 0.3; up; avoid a; up kill=21; restore; prune-volume a; up; follow 1; status"
    result = play(steps.split("; "))
    last = "\n".join(result.trace).rpartition("the update is killed")[2]
    assert result.violation is None, last
    assert "was deleted on n2, and has other data now" in last
    assert "`limits.abandon: [n2/shop_data, n3/shop_data]`" in last
    assert "status: good" in last


def test_a_host_that_served_after_a_kill_serves_again_if_its_upgrade_cannot_begin():
    result = play(["start small 606", "fail upgrade @a", "patch web", "up", "up kill=8", "up"])
    last = "\n".join(result.trace).rpartition("the update is killed")[2]
    assert result.violation is None, last
    assert "n2: not changed, and in service again" in last
    assert "n2: remove /var/lib/metalswarm/drained.json" not in last


def test_the_death_of_a_host_does_not_decide_between_different_copies():
    steps = "start small 702; by-hand a; off @a; repair; avoid a; up; restore; lose n3; up; follow 1; forget; up"
    result = play([*steps.split("; "), "status"])
    last = "\n".join(result.trace).rpartition("lose n3")[2]
    assert result.violation is None, last
    assert "error: volume shop_data of service shop_db has different copies on n2, n3" in last
    assert last.endswith("status: good"), last


@pytest.mark.parametrize("at", range(9, 19, 2))
def test_a_dead_host_that_returns_during_a_restore_takes_no_writes_that_get_lost(at):
    steps = f"start small 2178; backups n1 n3; up; timers; die @a; heal @a; up kill={at}; repair; up"
    result = play(steps.split("; "))
    assert result.violation is None, "\n".join(result.trace)


@pytest.mark.parametrize(("choice", "host"), [(1, "n2"), (2, "n3")])
def test_a_restored_swarm_asks_about_the_data_of_a_move_that_it_does_not_know(choice, host):
    steps = "start small 2521; backups n1 n3; up; timers; die @b; heal @b; up; repair; avoid a; up kill=25; restore"
    result = play(f"{steps}; status; unhold; up refresh; follow {choice}; forget; up; status".split("; "))
    trace = "\n".join(result.trace)
    assert result.violation is None, trace
    assert "has different copies on n2, n3" in trace
    assert ("continues with the older copy on n3" in trace) == (host == "n3"), trace
    assert trace.endswith("status: good"), trace


def test_the_preview_warns_of_the_outage_of_a_removed_stack_that_a_restored_swarm_runs():
    result = play(["start small 1895", "remove-stack a", "up", "restore", "up refresh", "label @a", "up"])
    assert result.violation is None, "\n".join(result.trace)
    assert "shop_db may stop or move if the new labels of n2" in "\n".join(result.trace)


def test_the_preview_names_the_move_from_a_host_whose_replacement_has_failed():
    healed = "backups n1 n3; up; timers; die @a; heal @a; up; die n3; heal n3; up fill=10:others; repair"
    result = play(f"start small 63722913716; {healed}; reinstall n3; up refresh; follow 3".split("; "))
    assert result.violation is None, "\n".join(result.trace)
    assert "shop_db may move from n3" in "\n".join(result.trace)


def test_a_service_from_before_a_rename_stops_before_its_successor_starts_on_its_volume():
    steps = "start large 63722914263; keep-names b; rename-stack b; up; restore; by-hand b; add; follow 2"
    result = play(steps.split("; "))
    assert result.violation is None, "\n".join(result.trace)
    assert "service blog_db is scaled to 0 replicas" in "\n".join(result.trace)


def test_a_service_from_before_a_rename_gets_its_stop_grace_period(monkeypatch):
    simulation = started("large")
    simulation.world.clock.random.seed(63722914263)
    with simulation.running():
        operator = Operator(simulation)
        for step in ("keep-names b", "rename-stack b", "up", "restore", "by-hand b", "add"):
            operator.do(step)
        former = simulation.world.swarm.service("blog_db")
        former["Spec"]["TaskTemplate"]["ContainerSpec"]["StopGracePeriod"] = 600 * 10**9
        monkeypatch.setattr("tests.simulator.swarm._STOP_SECONDS", 500)
        operator.do("follow 2")
    trace = "\n".join(simulation.world.trace)
    assert "the former services of blog_data have stopped, after 500 s" in trace, trace


def test_a_refused_release_that_is_reverted_is_applied_also_if_a_host_fails_the_update():
    steps = "start large 442037352160; backups n2 n5; die n5; avoid b; image b; up; revert; up; status"
    result = play(steps.split("; "))
    assert result.violation is None, "\n".join(result.trace)
    assert "cannot move from n5" in "\n".join(result.trace)


def test_no_volume_moves_to_a_host_that_is_being_erased_after_a_lost_state():
    steps = "start small 0; avoid a; up off=36:@a; lose-state; reinstall n2; avoid b; recover"
    result = play(steps.split("; "))
    assert result.violation is None, "\n".join(result.trace)
    assert "n2: its disks are erased" in "\n".join(result.trace)
    assert "cannot finish the move of a volume here" not in "\n".join(result.trace)


@pytest.mark.integration
def test_a_move_is_finished_after_a_kill_at_any_boundary():
    at, trace = 0, ["the update is killed"]
    while any("the update is killed" in line for line in trace):
        at += 1
        result = play(["start small 0", "avoid a", f"up kill={at}", "up", "status"])
        trace = result.trace
        assert result.violation is None, "\n".join(trace)
        assert trace[-1].endswith("status: good"), "\n".join(trace)
    assert at > 20


def test_a_history_has_the_same_trace_each_time():
    steps = ["start large 3", "patch core", "avoid a", "up kill=30", "up"]
    assert play(steps).trace == play(steps).trace


def test_the_engine_gets_the_resources_of_the_real_program():
    with started("large").running() as simulation:
        simulation.stacks.clear()  # the real program reads the seed from Pulumi
        fleet, credentials = simulation.open_stack()
        ours, real = program(fleet, credentials), registered(fleet)
    plan = real.pop("FleetPlan dev")
    assert ours.pop("FleetPlan dev").inputs == plan.inputs
    assert ours.keys() - real.keys() == {"AppliedSettings settings", "UsedConsents consents"}
    for name, one in real.items():
        assert {key: [source] for key, source in ours[name].edges.items()} == one.edges
        assert ours[name].inputs == {key: value for key, value in one.inputs.items() if key not in one.edges}
        assert ours[name].needs - {"FleetPlan dev"} == {*one.after}


@pytest.mark.parametrize(
    "steps",
    [
        "start large 1356093993676; avoid a; up; patch web; up cut=9:n5; delete-volume a; by-hand a; recover",
        "start small 0; backups n1 n4; up; timers; replicas a 0; up; delete-volume a; by-hand a; recover",
        "start mixed 729479805301; backups n1 n3; up; timers; prune-volume a; hold @b evict; recover",
        "start small 38152523419; remove n2; up interrupt=21; prune-volume b; recover",
        "start small 777001324; backups n1 n4; up; timers; prune-volume b; lose @a; recover",
        "start large 777001563; replicas a 0; up; delete-volume a; reinstall n1; reinstall n2; reinstall n3; recover",
        "start small 888000357; replicated; reinstall @a; up; restore; reinstall n2; up; recover",
        "start mixed 888000532; by-hand a; avoid b; up; patch core; die n3; heal n3; recover",
        "start small 164907266634; version; up; version; up die=2:@a; hold @a evict; lose-state; up; revert; up; "
        "status; recover",
    ],
)
def test_following_the_advice_ends_in_a_green_status(steps):
    result = play(steps.split("; "))
    assert result.violation is None, "\n".join(result.trace)
    assert result.trace[-1].endswith("status: good")


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize(
    "edits",
    ["large; remove n4; up; label n5; place a any; place b any", "small; label @a", "small; availability @a drain"],
)
def test_volumes_are_placed_before_a_node_is_edited_after_a_lost_state(edits, seed):
    shape, *steps = edits.split("; ")
    result = play([f"start {shape} {seed}", *steps, "lose-state", "up", "status"])
    trace = "\n".join(result.trace)
    assert result.violation is None, trace
    assert trace.endswith("status: good")
    assert trace.rpartition("\nup\n")[2].count("shop_db has stopped") == ("place a any" not in steps)


def test_different_copies_are_named_when_their_service_gets_a_second_replica():
    result = play(["start small 888001696", "release 0.2", "cut @a", "reconnect", "replicas a 2", "up"])
    trace = "\n".join(result.trace)
    assert result.violation is None, trace
    assert "volume shop_data of service shop_db has different copies on n2, n3" in trace


def test_a_long_move_after_a_lost_state_leaves_the_node_its_deadline(monkeypatch):
    refit, passes, misses = ClusterVolumes.refit_found, join._Member._passes_consul_check, set()

    def slow_refit(volumes, host, swarm):
        refit(volumes, host, swarm)
        simulation.world.clock.spend(900)
        misses.add(host)

    def misses_once(member):
        is_missed = member.host in misses
        misses.discard(member.host)
        return not is_missed and passes(member)

    monkeypatch.setattr(ClusterVolumes, "refit_found", slow_refit)
    monkeypatch.setattr(join._Member, "_passes_consul_check", misses_once)
    with started("small").running() as simulation:
        operator, before = Operator(simulation), simulation.world.clock.now
        for step in ("label @a", "lose-state", "up"):
            operator.do(step)
        assert operator.outcome.ok, operator.outcome.errors
        assert simulation.world.clock.now > before + 900
