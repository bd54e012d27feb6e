"""Servers that join and leave a pool, and the settings that change."""

from pathlib import Path

import pytest

from metalswarm.commands.proposals.servers import Kind, known_servers
from metalswarm.errors import InputError
from metalswarm.stored.host_records import HostRecord
from metalswarm.stored.state import State
from tests.unit.proposals.drafts import draft_of, settings

GIB = 2**30


def test_new_hosts_are_spread_over_racks_and_keep_their_systems_if_possible(tmp_path: Path) -> None:
    draft = draft_of(tmp_path, known={"n7": {"installed": 2}})
    assert [server.host.name for server in draft.grow("web", 2)] == ["n7", "n6"]
    assert draft.changes == {("pools", "web", "hosts"): ["n4", "n5", "n7", "n6"], ("pools", "spare", "hosts"): ["n8"]}


def test_a_system_counts_only_among_racks_that_are_equally_full(tmp_path: Path) -> None:
    draft = draft_of(tmp_path, known={"n6": {"installed": 2}, "n8": {"installed": 2}})
    assert [server.host.name for server in draft.grow("web", 1)] == ["n7"]


def test_servers_that_do_not_fit_say_why(tmp_path: Path) -> None:
    wanted = settings()
    wanted["pools"]["web"]["ready"] = {"cpus": 8, "memory": "16GiB"}
    small, large = {"cpus": 4, "memory": 64 * GIB}, {"cpus": 32, "memory": 64 * GIB}
    draft = draft_of(tmp_path, wanted, known={"n6": small, "n7": large})
    assert draft.free_servers("web") == {"n6": "it has 4 processors", "n7": "", "n8": ""}
    assert draft.free_servers("web", Kind(memory=128 * GIB)) == {
        "n6": "it has 4 processors",
        "n7": "it has 64 GiB of memory",
        "n8": "its hardware is unknown",
    }
    assert draft.free_servers("web", Kind(cpus=32))["n7"] == ""


def test_servers_on_hold_or_protected_stay_free(tmp_path: Path) -> None:
    draft = draft_of(tmp_path, n6={"hold": "new fan"}, n7={"protected": True}, n8={"lost": True})
    assert [*draft.free_servers("web").values()] == ["it is on hold", "it is protected", "it is lost"]
    assert draft.grow("web", 1) == []
    assert draft.changes == {}


def test_managers_and_protected_hosts_never_leave(tmp_path: Path) -> None:
    draft = draft_of(tmp_path, n5={"protected": True})
    assert [host.name for host in draft.shrink("web", 2)] == ["n4"]
    assert draft.shrink("core", 1) == []


def test_hosts_leave_the_fullest_rack_first_and_those_on_hold_stay(tmp_path: Path) -> None:
    wanted = settings()
    wanted["pools"]["web"]["hosts"] = ["n4", "n5", "n6", "n7"]
    wanted["pools"]["spare"]["hosts"] = ["n8"]
    draft = draft_of(tmp_path, wanted, n7={"hold": "new fan"})
    assert [host.name for host in draft.shrink("web", 2)] == ["n6", "n5"]


def test_a_stack_without_free_hosts_gets_a_pool_for_them(tmp_path: Path) -> None:
    wanted = settings()
    wanted["pools"]["spare"] = {"cluster": "blue", "hosts": ["n6"]}
    draft = draft_of(tmp_path, wanted)
    draft.shrink("web", 1)
    assert draft.changes == {
        ("pools", "web", "hosts"): ["n4"],
        ("pools", "free"): {"purpose": "free", "hosts": ["n5"]},
    }


@pytest.mark.parametrize("name", ["spare", "shop"])
def test_only_pools_in_service_change_their_size(tmp_path: Path, name: str) -> None:
    with pytest.raises(InputError, match="allowed: core, web"):
        draft_of(tmp_path).pool(name)


def test_hardware_of_a_free_server_is_known_from_its_last_system(tmp_path: Path) -> None:
    fleet = draft_of(tmp_path).fleet
    ready = {
        "type": "pulumi-python:dynamic/metalswarm:HostReady",
        "outputs": {"host": "n4", "report": {"hardware": {"cpus": 8, "memory": "32 GiB"}}},
    }
    boot = {"type": "pulumi-python:dynamic/metalswarm:BootDevice", "outputs": {"host": "n4", "installed": 2}}
    state = {"deployment": {"resources": [ready, boot]}}
    found = known_servers(fleet, State(state), {"n6": HostRecord(1, hardware={"cpus": 16, "memory": ""})})
    assert [(one.installed, one.cpus, one.memory) for name, one in found.items() if name in ("n4", "n6", "n7")] == [
        (2, 8, 32 * GIB),
        (1, 16, 0),
        (0, 0, 0),
    ]


@pytest.mark.parametrize(("with_data", "leaves"), [("n4", "n5"), ("n5", "n4")])
def test_a_host_without_data_leaves_first(tmp_path: Path, with_data: str, leaves: str) -> None:
    draft = draft_of(tmp_path)
    draft.data = {with_data: 1}
    assert [host.name for host in draft.shrink("web", 1)] == [leaves]
