"""The whole graph: edges by `.id` alone, one URN a host and link for every purpose, and the dev stack's wiring."""

import base64
from pathlib import Path

import pytest

from metalswarm.settings.load import load_fleet
from tests.demo import demo_fleet
from tests.unit.components.registration import Registered, register
from tests.unit.small_fleet import document, small_fleet

CHECKOUT = Path(__file__).resolve().parents[3]
WIRING = CHECKOUT / "tests" / "golden" / "components" / "dev-wiring.txt"

CHAIN = {
    "Power": {"parent_id": "BootDevice"},
    "HostReady": {"parent_id": "Power"},
    "DockerEngine": {"parent_id": "HostReady"},
    "ConsulMember": {"parent_id": "HostReady", "engine": "DockerEngine"},
    "SwarmNode": {"parent_id": "DockerEngine", "consul": "ConsulMember"},
    "ManagerNode": {"parent_id": "SwarmNode"},
}


def wiring(told: dict[str, Registered]) -> str:
    """One line a resource: what its inputs come from, and what it waits for besides."""
    lines = []
    for name, resource in told.items():
        edges = {key: sources[0] for key, sources in sorted(resource.edges.items())}
        bare = [source for source in resource.after if source not in edges.values()]
        lines.append(
            f"{name} in {resource.parent}:"
            + "".join(f" {key}={source};" for key, source in edges.items())
            + "".join(f" after {source};" for source in bare)
        )
    return "\n".join(line.rstrip(":;") for line in lines) + "\n"


def test_the_wiring_of_the_dev_stack(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("METALSWARM_SEED", base64.b64encode(bytes(32)).decode())
    monkeypatch.chdir(CHECKOUT)
    fleet = load_fleet(demo_fleet(), root=CHECKOUT, owner="metalswarm/dev")
    assert wiring(register(fleet)) == WIRING.read_text(encoding="utf-8")


def test_edges_within_a_host_are_ids_and_nothing_but_ids(told) -> None:
    for name, resource in told.items():
        link, _, host = name.partition(" ")
        expected = {key: f"{source} {host}" for key, source in CHAIN.get(link, {}).items()}
        for key, source in expected.items():
            assert resource.edges[key] == [source]
            assert resource.inputs[key] == source, "the id, which the registration names after its resource"
        if link in CHAIN:
            # The pinned key is no edge: its link compares it quietly.
            assert set(resource.edges) - {"host_key"} == set(expected), name


def test_no_cluster_resource_has_an_edge_to_a_host(told) -> None:
    for link in ("ClusterIdentity", "ConsulFormed", "SwarmFormed", "RingFormed"):
        resource = told[f"{link} blue"]
        assert not [name for name in resource.after if name.endswith((" n1", " n2"))], link


def test_every_link_but_the_plan_has_a_component_as_its_parent(told) -> None:
    for name, resource in told.items():
        if not resource.custom or name.startswith("FleetPlan"):
            assert resource.parent == "Stack shop-prod", name
        else:
            assert told[resource.parent].custom is False, name


def test_nothing_begins_before_the_plan(told) -> None:
    """A refused plan leaves nothing behind: every resource waits for it, directly or through another one."""
    waiting = {"FleetPlan prod"}
    for _ in told:
        waiting |= {name for name, resource in told.items() if waiting & {*resource.after, resource.parent}}
    assert set(told) == waiting
    assert not [name for name, resource in told.items() if "FleetPlan" in str(resource.edges)]


def test_a_host_that_moves_between_clusters_keeps_its_names(tmp_path) -> None:
    both = document()
    both["clusters"]["green"] = {**both["clusters"]["blue"], "managers": ["n3"]}
    both["pools"]["green"] = {**both["pools"]["core"], "cluster": "green", "hosts": ["n3"]}
    both["pools"]["engines"]["hosts"] = []
    before = register(small_fleet(tmp_path, both))
    both["pools"]["core"]["hosts"] = ["n1"]
    both["pools"]["green"]["hosts"] = ["n3", "n2"]
    after = register(small_fleet(tmp_path, both))
    assert set(before) == set(after)
    assert before["SwarmNode n2"].parent == "SwarmCluster blue"
    assert after["SwarmNode n2"].parent == "SwarmCluster green"


def test_a_host_waits_for_the_boot_service_of_its_network(tmp_path) -> None:
    wanted = document()
    wanted["boot"] = [
        {"host": "here", "interface": "eno2", "subnet": "10.99.0.0/24"},
        {"host": "here", "interface": "eno3", "subnet": "10.0.0.0/16"},
    ]
    for pool in wanted["pools"].values():
        pool |= {"generation": 1, "system": "debian-13"}
    wanted["pools"]["engines"]["generation"] = 0
    wanted["boot"][1]["host"] = "n3"
    told = register(small_fleet(tmp_path, wanted))
    assert "HostReady n3" in told["BootService 10.0.0.0/16"].after, "the boot host is ready first"
    assert "BootService 10.0.0.0/16" in told["ReadyHost n1"].after
    assert "BootService 10.99.0.0/24" not in told["ReadyHost n1"].after
    assert [len(told[f"BootService {net}"].inputs["images"]) for net in ("10.99.0.0/24", "10.0.0.0/16")] == [0, 1]


@pytest.mark.parametrize("driver", ["none", "stackengine"])
def test_a_cluster_without_a_container_manager_has_no_links_of_one(tmp_path, driver) -> None:
    wanted = document()
    wanted["clusters"]["blue"]["manager"]["driver"] = driver
    if driver == "none":
        wanted["clusters"]["blue"]["manager"] = {"driver": "none"}
    told = register(small_fleet(tmp_path, wanted))
    assert ("ManagerNode n1" in told, "RingFormed blue" in told) == (driver != "none", driver != "none")
