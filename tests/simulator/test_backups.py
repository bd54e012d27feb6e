"""Histories with volume backups. The database is on n2, and n1 and n2 keep the backups."""

import itertools

import pytest

from tests.simulator.histories import play

RESTORED = "later writes are lost"
# The steps, words of the trace, and the number of restores by updates.
HISTORIES = {
    "the host dies": ("timers; die n2; heal n2; up", "status: good", 1),
    "the nightly job gives no consent": ("timers; die n2; heal; up", "run `metalswarm heal n2`", 0),
    "there is no backup": ("die n2; heal n2; up", "so it stays", 0),
    "an eviction alone is no consent": ("timers; hold n2 evict; up", "To restore a backup instead", 0),
    "consent after a refused eviction": ("timers; cut n2; hold n2 evict; up; heal n2; up", "status: good", 1),
    "a host on hold still runs": ("timers; hold n2; up; heal n2; up", "error: n2", 0),
    "a backup from before a move": ("timers; place a n3; up; place a web; up; lose n3; up; heal n3; up", "", 1),
    "no host fits": ("timers; place a n2; up; die n2; heal n2; up", "error:", 0),
    "the disks are full": ("timers; die n2; heal n2; fill others; up", "are free", 0),
    "the next host dies before a backup": ("timers; die n2; heal n2; up; die n3; heal n3; up", "status: good", 2),
    "the dead host returns and backs up": (
        "timers; die n2; heal n2; up; timers; die n3; repair; die n3; timers; heal n3; up; off n2",
        "status: good",
        2,
    ),
    "its copy is kept": ("timers; die n2; heal n2; up; repair; unhold; forget; up", "is set aside on n2", 1),
    "a dropped table": ("volume-backup; volume-restore a", "n2: restored shop_data", 0),
    "the latest backup is unknown without a keeper": (
        "timers; place a n3; up; timers; die n2; volume-restore a",
        "in the other repositories, use `--time 2026-",
        0,
    ),
    "a deleted volume": (
        "timers; replicas a 0; up; delete-volume a; volume-restore a; replicas a 1; up",
        "status: good",
        0,
    ),
    "one keeper is reinstalled": ("timers; reinstall n2; up", "backups on n2 WILL BE ERASED", 0),
    "all keepers are reinstalled": ("backups n3 n4; up; reinstall n3; reinstall n4; up", "would erase all", 0),
}


def trace_of(steps, shape="small"):
    result = play(f"start {shape} 0; backups n1 n2; up; {steps}; ls; status".split("; "))
    trace = "\n".join(result.trace)
    assert result.violation is None, trace
    return trace


@pytest.mark.parametrize(("steps", "words", "restores"), HISTORIES.values(), ids=HISTORIES)
def test_no_invariant_breaks(steps, words, restores):
    trace = trace_of(steps)
    assert (words in trace, trace.count(RESTORED)) == (True, restores), trace


@pytest.mark.parametrize("steps", ["die n2; heal n2; up kill={}; up", "volume-restore a {}; follow"])
@pytest.mark.integration
def test_a_restore_is_finished_or_undone_after_a_kill(steps):
    for at in itertools.count(1, 2):
        trace = trace_of(f"timers; {steps.format(at)}")
        assert trace.endswith("status: good"), trace
        if "is killed" not in trace:
            break
    assert at > 15


@pytest.mark.parametrize("later", ["", "; repair; unhold; forget; up"])
def test_the_database_of_a_dead_manager_returns_although_no_host_can_replace_it(later):
    trace = trace_of(f"place a n2; up; place a any; up; timers; die n2; heal n2; up{later}", "managers")
    assert (trace.count(RESTORED), trace.endswith("status: good")) == (1, True), trace


def test_the_next_host_dies_during_the_restore():
    """It dies later and later, until it has got the volume."""
    for at in range(20, 80, 4):
        trace = trace_of(f"timers; die n2; heal n2; up die={at}:n3; heal n3; up")
        assert "n4: shop_db" in trace, trace
        if trace.count(RESTORED) == 2:
            return
    pytest.fail(trace)
