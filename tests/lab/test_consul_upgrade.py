"""Upgrade of a running cluster to a Consul with the WAL log store, and a hand-over between servers after it.

METALSWARM_LAB_CONSUL names the binary to upgrade to.
"""

from collections.abc import Iterator

import pytest

from lab.api import Lab
from lab.mirror import CONSUL_VERSION, ensure_program, offer, supplied_consul
from metalswarm.consul import spec as paths
from metalswarm.consul.connect import leader_api
from metalswarm.consul.formed import wait_formed
from metalswarm.consul.join import ensure_member
from metalswarm.consul.register import line_key, old_line_key, session_body
from metalswarm.consul.state import observe_files, raft_id
from tests.lab.fleets import Members, reinstall_all

pytestmark = [pytest.mark.lab, pytest.mark.full]
COVERS = ("metalswarm/consul", "tools/go/consul")

SERVERS = ["n1", "n2", "n3"]
ALL = [*SERVERS, "n4"]
SUPPLIED = supplied_consul()
NEXT = SUPPLIED[0] if SUPPLIED else f"{CONSUL_VERSION}+1"


@pytest.fixture(scope="module")
def members(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Members]:
    if not SUPPLIED:
        # The same program with another digest, so that hosts replace it.
        binary = tmp_path_factory.mktemp("next") / "consul"
        binary.write_bytes(ensure_program("consul").read_bytes() + b"\0")
        offer(binary, lab.spec.directory / "mirror" / "www" / "consul" / NEXT / "consul")
    reinstall_all(lab, ALL)
    members = Members(lab, tmp_path_factory.mktemp("consul"), SERVERS, ["n4"])
    yield members
    members.ctx.close()
    for name in ALL:
        lab.host(name).kill()


def ensure(members: Members) -> dict[str, str]:
    """Install all members at the same time, and return their versions."""
    reports = members.together(lambda ctx, name: ensure_member(ctx, members.consul(name)), ALL)
    return {report.host: report.version for report in reports}


def raft_files(members: Members, name: str) -> list[str]:
    return members.ssh(name).run(["ls", f"{paths.DATA}/raft"]).stdout.split()


def test_an_upgrade_keeps_the_data_and_replaces_old_entries_of_the_node_list(members: Members) -> None:
    members.consul_version = CONSUL_VERSION
    members.want(SERVERS, ["n4"])
    assert ensure(members) == dict.fromkeys(ALL, CONSUL_VERSION)
    address = members.ctx.access("n4").address
    members.ssh("n4").run(["systemctl", "stop", paths.ENTRY_TIMER])
    with leader_api(members.ctx, members.consul("n1"), deadline=members.run.deadline(30)) as api:
        api.put("kv/tests/before", b"kept")
        session = api.put("session/create", {**session_body(), "Node": "n4"})["ID"]
        assert api.put(f"kv/{old_line_key(address)}", f"{address}:2376".encode(), acquire=session)
        api.delete(f"kv/{line_key(address)}")
    with members.catalog("n1") as read:
        assert all(member.listed for member in read().values())

    for name in ALL:
        members.prefer_wal(name)
    before = {members.main_pid(name, "consul.service") + name for name in ALL}
    members.consul_version = NEXT
    members.want(SERVERS, ["n4"])
    assert ensure(members) == dict.fromkeys(ALL, NEXT if SUPPLIED else CONSUL_VERSION)
    assert not before & {members.main_pid(name, "consul.service") + name for name in ALL}
    with leader_api(members.ctx, members.consul("n1"), deadline=members.run.deadline(30)) as api:
        assert api.get("kv/tests/before", raw="") == "kept"
        listed = api.get(f"kv/{paths.NODE_PREFIX}/", keys="")
    assert sorted(listed) == sorted(line_key(members.ctx.access(name).address) for name in ALL)
    assert "raft.db" in raft_files(members, "n1")


def test_a_new_server_takes_over_from_another_and_gives_back(members: Members) -> None:
    for servers, client in ((["n1", "n2", "n4"], "n3"), (SERVERS, "n4")):
        members.want(servers, [client])
        ensure(members)
        assert wait_formed(members.ctx, "blue") == tuple(servers)
        with leader_api(members.ctx, members.consul("n1"), deadline=members.run.deadline(30)) as api:
            assert raft_id(api, client) is None
        assert not observe_files(members.ssh(client)).raft
        assert observe_files(members.ssh(servers[-1])).formed
        assert "wal" in raft_files(members, servers[-1])
