"""Settings that a program gives in Python mean the same as those of files."""

import pytest

from metalswarm.errors import SettingsError
from metalswarm.settings.load import load_fleet
from metalswarm.settings.reading.in_code import gives_hosts, swarm_document, whole_document
from tests.unit.small_fleet import OWNER, document, small_fleet

HOSTS = {f"n{i}": {"address": f"10.0.0.{i}", "bmc": f"10.9.0.{i}"} for i in (1, 2)}


def in_code(stack, pools, *, hosts=HOSTS, cluster=None, protected=False):
    """The fleet document of a program with one swarm."""
    cluster = cluster or document()["clusters"]["blue"]
    return whole_document(stack, [swarm_document("blue", hosts, pools, cluster, protected=protected)])


def without_hosts():
    return {name: document()[name] for name in ("docker", "consul")}


def test_the_fleet_is_that_of_the_settings_file(tmp_path) -> None:
    pool = {"hosts": ["n1", "n2"], "generation": 1, "on_destroy": "off"}
    files = document()
    files["pools"] = {"core": {**pool, "cluster": "blue"}}
    written = small_fleet(tmp_path, files, n3=None, n4=None, n5=None)
    assert load_fleet(in_code(without_hosts(), {"core": pool}), root=tmp_path, owner=OWNER) == written


def test_without_pools_all_hosts_form_one(tmp_path) -> None:
    fleet = load_fleet(in_code(without_hosts(), None, protected=True), root=tmp_path, owner=OWNER)
    assert {host.name: (host.pool, host.cluster, host.protected) for host in fleet.hosts.values()} == {
        "n1": ("blue", "blue", True),
        "n2": ("blue", "blue", True),
    }


def refused(tmp_path, wanted) -> str:
    with pytest.raises(SettingsError) as error:
        load_fleet(wanted, root=tmp_path, owner=OWNER)
    return str(error.value)


def test_errors_name_the_setting_and_the_program(tmp_path) -> None:
    hosts = {"n1": {"address": "10.0.0.1", "bmc": "none"}, "n2": {"adress": "10.0.0.2"}}
    assert "the program: hosts.n2.adress" in refused(tmp_path, in_code(without_hosts(), None, hosts=hosts))
    cluster = {"managers": ["n7"]}
    said = refused(tmp_path, in_code(without_hosts(), None, cluster=cluster))
    assert "clusters.blue.managers[0] = n7" in said
    assert "stack file" not in said


def test_hosts_and_pools_of_two_swarms_have_names_of_their_own(tmp_path) -> None:
    cluster = document()["clusters"]["blue"]
    twice = [swarm_document(name, HOSTS, None, cluster, protected=False) for name in ("blue", "green")]
    assert "hosts.n1: is already defined in the program" in refused(tmp_path, whole_document(without_hosts(), twice))
    same = [swarm_document(name, HOSTS, {"core": {"hosts": ["n1"]}}, cluster, protected=False) for name in ("a", "b")]
    with pytest.raises(SettingsError, match=r"pools\.core: is in two swarms"):
        whole_document(None, same)


@pytest.mark.parametrize(
    ("stack", "given"),
    [
        (None, False),
        (without_hosts(), False),
        ({"include": "common.yaml"}, False),
        ({"include": "hosts.yaml"}, True),
        (document(), True),
        ([], True),
    ],
)
def test_settings_with_hosts_leave_the_program_none_to_give(tmp_path, stack, given) -> None:
    (tmp_path / "common.yaml").write_text("docker: {package: docker.io}\n")
    (tmp_path / "hosts.yaml").write_text("inventory: [inventory.yaml]\n")
    assert gives_hosts(stack, tmp_path) is given


def test_what_concerns_all_swarms_is_corrected_in_the_stack_file(tmp_path) -> None:
    """The arguments of a swarm do not have it."""
    with pytest.raises(SettingsError, match="dockr: unknown key") as refused:
        load_fleet(in_code({"dockr": {}}, None), root=tmp_path, owner=OWNER)
    assert refused.value.next_step.endswith("in `metalswarm:fleet` of the stack file")
