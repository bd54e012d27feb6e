import json

import pytest

from metalswarm.cluster.parallel import advice, hosts_at_once, needed_operations, order_of_hosts
from metalswarm.errors import PlanRefused
from metalswarm.settings.load import load_fleet
from tests.unit.small_fleet import OWNER, document, small_fleet

WELL = {"PULUMI_PARALLEL": "64", "PULUMI_CONTINUE_ON_ERROR": "true"}


@pytest.fixture
def fleet(tmp_path):
    wanted = document()
    wanted["clusters"]["blue"].update(managers=["n1", "n2", "n3"])
    wanted["pools"]["core"]["hosts"] = ["n1", "n2", "n3", "n5"]
    wanted["pools"]["engines"]["hosts"] = []
    return small_fleet(tmp_path, wanted)


def test_managers_and_barriers_may_all_wait_together(fleet, tmp_path) -> None:
    assert needed_operations(fleet) == 3 + 3 + 1 + 3
    ready = document()
    del ready["clusters"], ready["pools"]["core"], ready["consul"]
    assert needed_operations(small_fleet(tmp_path, ready)) == 1


def test_the_stacks_of_a_cluster_may_wait_for_workers(tmp_path) -> None:
    wanted = document()
    before = needed_operations(small_fleet(tmp_path, wanted))
    wanted["clusters"]["blue"]["workloads"] = {"services": {name: {"image": "web:1"} for name in ("a", "b")}}
    assert needed_operations(small_fleet(tmp_path, wanted)) == before + 1


def test_consul_servers_and_ring_members_elsewhere_count_too(tmp_path) -> None:
    wanted = document()
    wanted["clusters"]["blue"]["consul"]["servers"] = ["n2"]
    assert needed_operations(small_fleet(tmp_path, wanted)) == 2 + 3 + 1 + 1


def test_hosts_that_wait_in_a_wave_leave_room_for_the_one_that_is_reinstalled(tmp_path) -> None:
    """A wait is an operation under way; a new incarnation is many, in turn."""
    wanted = document()
    wanted["pools"]["core"]["hosts"] = ["n1", "n2", "n5"]
    wanted["pools"]["engines"]["hosts"] = []
    assert needed_operations(small_fleet(tmp_path, wanted)) == 1 + 3 + 1 + 2
    wanted["pools"]["core"]["max_unavailable"] = 2
    assert needed_operations(small_fleet(tmp_path, wanted)) == 1 + 3 + 1 + 2, "all pools wait for the first host"


def test_an_environment_that_says_enough_needs_no_advice(fleet) -> None:
    assert advice(fleet, WELL) == []
    assert advice(fleet, {**WELL, "PULUMI_PARALLEL": "13", "PULUMI_CONTINUE_ON_ERROR": "1"}) == []


def test_an_engine_without_a_place_for_each_manager_is_refused_with_the_number_to_set(fleet) -> None:
    for given in ("1", "2"):
        with pytest.raises(PlanRefused, match=f"only {given} operations at a time") as caught:
            advice(fleet, {**WELL, "PULUMI_PARALLEL": given})
        assert "`export PULUMI_PARALLEL=64`" in str(caught.value)


@pytest.mark.parametrize("given", [{}, {"PULUMI_PARALLEL": ""}, {"PULUMI_PARALLEL": "0"}, {"PULUMI_PARALLEL": "8"}])
def test_the_default_of_a_small_machine_is_enough_for_a_small_cluster(fleet, given) -> None:
    """Pulumi reads nothing and 0 as 4 operations a processor."""
    assert advice(fleet, {"PULUMI_CONTINUE_ON_ERROR": "true", **given}, 8) == []


def test_a_fleet_that_is_changed_part_by_part_is_told_so(fleet) -> None:
    (line,) = advice(fleet, {"PULUMI_CONTINUE_ON_ERROR": "true"}, 3)
    assert "3 of 5 hosts" in line
    assert "PULUMI_PARALLEL=64" in line


def test_managers_begin_first_and_services_keep_a_place(tmp_path) -> None:
    wanted = document()
    wanted["clusters"]["blue"].update(managers=["n2"])
    fleet = small_fleet(tmp_path, wanted)
    assert order_of_hosts(fleet) == ["n2", "n1", "n3", "n4"]
    assert hosts_at_once(fleet, 8) == 8
    wanted["clusters"]["blue"]["workloads"] = {"services": {"a": {"image": "web:1"}}}
    assert hosts_at_once(small_fleet(tmp_path, wanted), 8) == 7


def test_checkpoints_of_a_large_stack_are_a_choice(tmp_path) -> None:
    wanted = document()
    names = [f"h{number}" for number in range(1, 101)]
    del wanted["clusters"], wanted["consul"]
    wanted["pools"] = {"engines": {"purpose": "docker", "hosts": names}}
    hosts = {name: {"address": f"10.0.1.{name[1:]}", "bmc": "none"} for name in names}
    (tmp_path / "inventory.yaml").write_text(json.dumps({"defaults": {"ssh": {"user": "root"}}, "hosts": hosts}))
    fleet = load_fleet(wanted, root=tmp_path, owner=OWNER)
    (line,) = advice(fleet, WELL)
    assert "PULUMI_SKIP_CHECKPOINTS=true" in line
    assert advice(fleet, {**WELL, "PULUMI_SKIP_CHECKPOINTS": "false"}) == []


def test_a_single_host_needs_no_variable(tmp_path) -> None:
    wanted = document()
    wanted["pools"] = {"core": {**wanted["pools"]["core"], "hosts": ["n1"]}}
    assert advice(small_fleet(tmp_path, wanted), {}, 4) == []


@pytest.mark.parametrize("given", [{}, {"PULUMI_CONTINUE_ON_ERROR": "false"}])
def test_a_run_that_would_stop_at_the_first_failure_is_told(fleet, given) -> None:
    (line,) = advice(fleet, {"PULUMI_PARALLEL": "64", **given})
    assert "PULUMI_CONTINUE_ON_ERROR=true" in line


def test_a_project_with_the_variables_in_its_envrc_is_told_to_load_it(fleet) -> None:
    (line,) = advice(fleet, {"PULUMI_PARALLEL": "64"}, envrc="export PULUMI_CONTINUE_ON_ERROR=true\n")
    assert line.endswith("Type `. ./.envrc`.")
