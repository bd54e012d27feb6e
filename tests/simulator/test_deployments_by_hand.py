"""A deployment by hand starts a service without its constraint, while the binding of its volume is out of date."""

import pytest

from tests.simulator.histories import play


def trace_after_deployment(steps: str) -> str:
    result = play(steps.split("; "))
    trace = "\n".join(result.trace)
    assert result.violation is None, trace
    return trace.rpartition("by-hand a")[2]


@pytest.mark.parametrize("update", ["availability n2 pause; up", "up refresh"])
def test_a_restored_service_does_not_start_beside_its_renamed_successor(update):
    restored = "start small 2114; keep-names a; rename-stack a; up; place a n3; up; restore"
    trace = trace_after_deployment(f"{restored}; by-hand a; {update}; up refresh; status")
    assert "n3: shop_db starts" not in trace
    assert "service shop_db is scaled to 0 replicas" in trace
    assert "removing service shop_db" in trace
    assert trace.endswith("status: good"), trace


@pytest.mark.parametrize(
    ("choice", "result"), [(2, "is bound with its present data"), (1, "continues with the older copy on n3")]
)
def test_new_data_does_not_hide_the_complete_copy_of_a_deleted_volume(choice, result):
    deleted = "start small 2378; reinstall @a; up off=27:n1; delete-volume a; repair; revert; up refresh"
    trace = trace_after_deployment(f"{deleted}; by-hand a; up refresh; follow {choice}; forget; up; status")
    assert "error: volume shop_data of service shop_db was deleted on n2, and has other data now" in trace
    assert "n3, directory incoming" in trace
    assert result in trace
    assert trace.endswith("status: good"), trace
