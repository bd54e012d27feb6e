"""Hosts that die or are only cut off: fencing, their return, and the advice. The database starts on n2."""

import pytest

from tests.simulator.histories import play

RESTORED = "later writes are lost"
GREEN = "status: good"


def trace_of(steps: str, keepers: str = "n1 n4", shape: str = "small") -> str:
    result = play(f"start {shape} 0; backups {keepers}; up; timers; {steps}".split("; "))
    trace = "\n".join(result.trace)
    assert result.violation is None, trace
    return trace.partition("\ntimers\n")[2]


def assert_order(trace: str, *events: str) -> None:
    rest = trace
    for event in events:
        assert event in rest, f"{event!r} is missing or too early:\n{trace}"
        rest = rest.partition(event)[2]


def test_a_host_that_is_cut_off_is_powered_off_before_its_database_is_restored():
    trace = trace_of("cut n2; status; heal n2; up; reconnect; status")
    proposal, preview = "BMC before it is replaced", "n2: WILL BE POWERED OFF"
    assert_order(trace, "`metalswarm heal n2`", proposal, preview, "n2: power off", "incoming-restore", GREEN)


def test_an_evicted_host_that_runs_is_a_fault_but_its_repair_is_not_interrupted():
    trace = trace_of("cut n2; heal n2; up; repair; image a; up refresh; status")
    assert "status: run `metalswarm power n2 off`" in trace
    assert "power off" not in trace.partition("\nrepair\n")[2]


@pytest.mark.parametrize("edit", ["hold n3", "hold n3 evict"])
def test_only_fence_cuts_the_power(edit):
    trace = trace_of(f"cut n3; {edit}; up")
    assert "power off" not in trace
    assert "error:" not in trace


@pytest.mark.parametrize(
    ("steps", "cure"),
    [
        ("die n2; heal n2 unseen", "disconnect the power of n2, then set `hosts.n2.fence: confirmed`"),
        ("cut n2; heal n2; die n2", "disconnect the power of n2, then set `hosts.n2.fence: confirmed`"),
        ("die n2; heal n2 unseen; repair; cut n2", "set `hosts.n2.fence: bmc`"),
        ("die n2; heal n2; repair; cut n2", "set `hosts.n2.fence: bmc`"),
        ("die n2; remove n2; heal n2", "disconnect the power of n2, then set `hosts.n2.lost: true`"),
    ],
    ids=["no word", "the BMC dies too", "no fence", "the BMC contradicts the word", "removed from its pool"],
)
def test_no_restore_starts_until_the_host_is_known_to_be_off(steps, cure):
    refused, _, cured = trace_of(f"{steps}; up; follow; status").partition("\nfollow\n")
    assert "incoming-restore" not in refused
    assert_order(cured, cure, RESTORED, GREEN)


def test_the_last_line_of_heal_begins_with_the_power_if_the_bmc_is_silent():
    trace = trace_of("die n2; heal n2 unseen; heal n2; up; status")
    first = "after heal: disconnect the power of n2, and run `metalswarm heal n2 --powered-off`, then review the diff"
    assert_order(trace, first, "after heal: review the diff", RESTORED, GREEN)
    assert "error:" not in trace


def test_an_eviction_without_fence_restores_if_the_bmc_reports_power_off():
    assert_order(trace_of("die n2; heal n2 unseen; repair; off n2; up; status"), RESTORED, GREEN)


def test_a_host_that_is_cut_off_and_leaves_its_pool_is_fenced_too():
    assert_order(trace_of("cut n2; remove n2; heal n2; up; status"), "n2: power off", "incoming-restore", GREEN)


def test_a_removed_node_stops_its_tasks_and_returns_with_one_update():
    trace = trace_of("stateless n3; cut n3; hold n3 evict; up; reconnect; unhold; up; status")
    assert_order(trace, "\nreconnect\n", "n3: front_api has stopped", "\nunhold\n", GREEN)


def test_no_empty_volume_replaces_that_of_an_evicted_host_which_runs():
    trace = trace_of("cut n2; hold n2 evict; abandon n2 a; up; follow")
    assert_order(trace, "its BMC reports power on", "n2: power off", "starts empty")


def test_the_return_takes_one_update_and_no_reinstall_erases_the_later_writes():
    trace = trace_of("cut n2; heal n2; up; reconnect; unhold; forget; up; status; reinstall n2; up")
    assert_order(trace, "n2: power on", "written after the backup", GREEN, "so n2 is not installed")


def test_heal_names_the_constraint_that_ties_a_service_to_the_dead_host():
    trace = trace_of("place a n3; up; timers; die n3; heal n3; up; status; place a web; up; status")
    edit = "remove the constraint `node.hostname == n3` of the service `db` in shop.yml"
    assert_order(trace, f"Before `pulumi up`, {edit}", f"after heal: {edit}, then review the diff")
    assert_order(trace, f"Before `pulumi up`, {edit}", f"its backup, {edit}", f"next: {edit}", RESTORED, GREEN)
    assert "abandon" not in trace.partition("\nplace a web\n")[0]


@pytest.mark.parametrize(
    ("steps", "command"),
    [
        ("die @a; image b; up", "heal"),
        ("die @a; image a; up", "heal"),
        ("die @a; hold @a evict; up", "heal"),
        ("lose @a; up", "heal"),
        ("die @a; reinstall @a; up", "heal"),
        ("replicas a 0; up; delete-volume a; replicas a 1; up", "volume restore shop_data --time latest"),
    ],
)
def test_no_advice_gives_up_a_volume_that_has_a_backup(steps, command):
    trace = trace_of(f"{steps}; status", "n1 n2", "large")
    assert f"run `metalswarm {command}" in trace, trace
    assert "limits.abandon" not in trace, trace


def test_a_dead_keeper_is_replaced_without_a_spare():
    trace = trace_of("die n3; heal n3; up; timers; status", "n1 n3")
    assert_order(trace, "one host fewer", "instead of n3", "will be put on hold", GREEN)


@pytest.mark.parametrize("steps", ["die n2; heal n2", "cut n2; heal n2", "cut n3; heal n3"])
def test_a_host_that_returns_before_the_update_keeps_running(steps):
    trace = trace_of(f"{steps}; repair; timers; timers; up; follow; status")
    assert_order(trace, "next: undo the edit of `heal`", GREEN)
    assert RESTORED not in trace
    assert "power off" not in trace


@pytest.mark.parametrize("since", ["timers; timers; ", ""], ids=["newer backups", "the same backup"])
def test_a_used_consent_restores_nothing_until_heal_gives_another(since):
    steps = f"die n2; heal n2; unhold; repair; up; {since}off n2; hold n2 evict; up; heal n2; up; status"
    refused, _, cured = trace_of(steps).rpartition("\nheal n2\n")
    assert_order(refused, "run `metalswarm heal n2`")
    assert RESTORED not in refused
    assert_order(cured, RESTORED, GREEN)


def test_consent_from_an_earlier_failure_restores_no_outdated_backup():
    steps = "die n2; heal n2; repair; timers; unhold; timers; timers; off n2; hold n2 evict; up; follow; status"
    refused, _, cured = trace_of(steps).partition("\nfollow\n")
    newest = refused.partition("its newest backup is from ")[2].split()[0]
    assert RESTORED not in refused
    assert_order(cured, f"is restored to {newest}", GREEN)


def test_no_advice_powers_off_the_only_manager_whose_eviction_was_refused():
    assert "power n1 off" not in trace_of("hold n1 evict; up; status")


def test_a_restored_host_that_a_lost_state_has_left_in_the_swarm_is_taken_back():
    trace = trace_of("lose-state; die n2; heal n2; up; repair; status; follow; status")
    assert_order(trace, RESTORED, "n2 is still a working node", "is set aside on n2", GREEN)


def test_a_host_whose_eviction_has_failed_half_way_can_be_patched_on_its_return():
    trace = trace_of("cut n2; heal n2; fill others; up; repair; unhold; patch web; up; status")
    assert_order(trace, "n2: leave Consul", "error:", "n2: upgrade packages", "n2: join Consul", GREEN)


@pytest.mark.parametrize(
    "steps",
    ["unhold; forget", "forget; up; unhold", "workstation; unhold; forget", "unhold; forget; up; abandon n2 a"],
    ids=["still off", "consent removed", "another workstation", "set aside"],
)
def test_the_preview_of_a_reinstall_names_the_copy_that_a_backup_has_replaced(steps):
    line = "volume shop_data: its old copy on n2 WILL BE ERASED"
    trace = trace_of(f"cut n2; heal n2; up; reconnect; {steps}; reinstall n2; up; reinstall n2; up")
    assert_order(trace, line, "n2: its disks are erased")
    assert trace.count(line) == 1


@pytest.mark.parametrize(
    "steps", ["die n2; cut n4; hold n2 evict", "replicas a 0; up; delete-volume a; cut n4; replicas a 1"]
)
def test_the_offer_to_give_up_a_volume_names_the_silent_keeper_of_its_backups(steps):
    assert_order(trace_of(f"{steps}; up", "n2 n4"), "n4 could not be asked, and MAY HAVE A BACKUP", "limits.abandon")
