"""Consul and the container manager's ring on hosts that really boot: formed, shrunk, evicted, grown again."""

import base64
import json
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace

import pytest

from lab.api import Lab
from lab.bmc.client import PowerAct
from lab.mirror import CONSUL_VERSION
from metalswarm.consul.api import ConsulApi, ConsulSilent
from metalswarm.consul.connect import leader_api, member_api
from metalswarm.consul.formed import wait_formed
from metalswarm.consul.join import ensure_member
from metalswarm.consul.leave import remove_member
from metalswarm.consul.state import observe_member, read_settled_catalog, read_voters
from metalswarm.consul.stopped import start_stopped
from metalswarm.errors import ClusterError, HostError, PlanRefused
from metalswarm.rollout.health import NodeHealth
from metalswarm.stackengine.node import ensure_manager_node, remove_manager_node
from metalswarm.stackengine.ring import observe_manager_node, open_ring_record, read_nodes
from metalswarm.stackengine.ring import wait_formed as ring_formed
from metalswarm.swarm.plan import BirthRecord
from metalswarm.swarm.record import open_record
from metalswarm.swarm.state import View
from metalswarm.wait import Run
from tests.lab.fleets import KEY, Members, advised, reinstall_all, within

pytestmark = pytest.mark.lab
COVERS = (
    "metalswarm/consul",
    "metalswarm/stackengine",
    "lab/stackengine",
    "providers/consul_member.py",
    "providers/manager_node.py",
)

SERVERS = ["n1", "n2", "n3"]


@pytest.fixture(scope="module")
def members(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Members]:
    reinstall_all(lab, [*SERVERS, "n4"])
    members = Members(lab, tmp_path_factory.mktemp("consul"), SERVERS, ["n4"])
    yield members
    members.ctx.close()
    for name in [*SERVERS, "n4"]:
        lab.host(name).kill()


@pytest.fixture(scope="module")
def formed(members: Members) -> Members:
    members.prefer_wal("n3")
    reports = members.together(lambda ctx, name: ensure_member(ctx, members.consul(name)), SERVERS)
    assert [report.version for report in reports] == [CONSUL_VERSION] * 3
    assert wait_formed(members.ctx, "blue") == ("n1", "n2", "n3")
    ensure_member(members.ctx, members.consul("n4"))
    return members


def test_every_member_is_registered_before_any_swarm(formed: Members) -> None:
    with formed.catalog("n1") as catalog:
        seen = catalog()
    assert sorted(seen) == ["n1", "n2", "n3", "n4"]
    for member in seen.values():
        assert member.alive
        assert member.registered
        assert member.listed
        # Nothing listens on the swarm's gossip port yet.
        assert not member.swarm_passing
    assert [name for name, member in seen.items() if member.voter] == SERVERS
    assert sum(member.leader for member in seen.values()) == 1


def test_a_second_look_restarts_nothing_and_the_birth_settings_are_gone(formed: Members) -> None:
    names = [*SERVERS, "n4"]
    before = [formed.main_pid(name, "consul.service") for name in names]
    formed.together(lambda ctx, name: ensure_member(ctx, formed.consul(name)), names)
    assert [formed.main_pid(name, "consul.service") for name in names] == before
    for name in names:
        config = json.loads(formed.ssh(name).read("/etc/consul.d/metalswarm.json") or b"")
        assert "bootstrap_expect" not in config
        assert list(config["acl"]["tokens"]) == ["agent"]


def test_a_stopped_agent_is_started_only_when_it_has_its_configuration(formed):
    ssh, config = formed.ssh("n4"), "/etc/consul.d/metalswarm.json"
    ssh.run(["systemctl", "stop", "consul.service"])
    ssh.run(["mv", config, "/root/config"])
    try:
        assert not start_stopped(formed.ctx, ssh)
    finally:
        ssh.run(["mv", "/root/config", config])
    assert start_stopped(formed.ctx, ssh)
    assert ssh.run(["systemctl", "is-active", "consul.service"]).stdout.strip() == "active"
    ensure_member(formed.ctx, formed.consul("n4"))


def test_secrets_show_in_no_process_list_and_in_no_file_for_others(formed: Members) -> None:
    ssh = formed.ssh("n1")
    secrets = formed.consul("n1").secrets(formed.ctx)
    processes = ssh.run(["ps", "axww", "-o", "args"]).stdout
    open_to_all = ssh.run(["find", "/etc/consul.d", "/etc/metalswarm", "-type", "f", "-perm", "-o=r"]).stdout.split()
    texts = processes + "".join((ssh.read(path) or b"").decode() for path in open_to_all)
    for secret in (secrets.gossip_key, secrets.management_token, secrets.agent_token("n1"), secrets.swarm_token("n1")):
        assert secret not in texts


def test_without_a_token_nothing_is_told_and_the_registration_token_opens_one_key(formed: Members) -> None:
    ssh = formed.ssh("n4")

    def status(path: str, *words: str) -> str:
        base = ["curl", "-s", "-o", "/dev/null", "-w", "%{http_code}", "--cacert", "/etc/consul.d/tls/ca.pem"]
        return ssh.run([*base, *words, f"https://localhost:8501/v1/{path}"]).stdout

    token = ["-H", "@/etc/metalswarm/consul/swarm-token.header"]
    prefix = "kv/docker-swarm/docker/swarm/nodes"
    address = formed.ctx.access("n4").address
    other = formed.ctx.access("n1").address
    assert status(f"{prefix}/{address}") == "403"
    assert status(f"{prefix}/{address}", *token) == "200"
    assert status(f"{prefix}/{other}", *token) == "403"
    assert status("kv/metalswarm/blue/swarm", *token) == "403"
    assert status("acl/tokens", *token) == "403"


def test_the_birth_record_has_one_winner(formed: Members) -> None:
    def claim(ctx: object, name: str) -> bool:
        with open_record(formed.ctx, "blue") as record:
            return record.claim(name, replacing=None)

    assert sorted(formed.together(claim, SERVERS)) == [False, False, True]
    with open_record(formed.ctx, "blue") as record:
        won = record.read()
        assert won is not None
        assert record.complete(won.founder, "swarm-id", replacing=won)
        assert record.read() == BirthRecord(won.founder, "swarm-id")
        assert record.forget(replacing=BirthRecord(won.founder, "swarm-id"))


def test_a_host_that_is_reset_vanishes_by_itself_and_is_then_evicted(formed: Members) -> None:
    # Nobody tells Consul about the reset. The other members remove what is left, and the host joins again as before.
    # Stands in for the swarm's gossip port, so that the service passes.
    listen = "systemd-socket-activate --listen=0.0.0.0:7946 --inetd --accept cat"
    # An agent that has just been restarted can take 30 s to report its checks again.
    with formed.catalog("n1") as catalog:
        formed.ssh("n4").run(["systemd-run", "--unit=first-swarm-port", *listen.split()])
        within(45, lambda: catalog()["n4"].swarm_passing)
        formed.ssh("n4").run(["systemctl", "stop", "first-swarm-port"])
        within(20, lambda: not catalog()["n4"].swarm_passing)
    formed.ssh("n4").run(["systemd-run", "--unit=swarm-port", *listen.split()])
    with leader_api(formed.ctx, formed.consul("n1"), deadline=formed.run.deadline(10)) as api:
        assert read_settled_catalog(api, {"n4"}, deadline=formed.run.deadline(30))["n4"].swarm_passing
    host = formed.lab.host("n4")
    spec = formed.consul("n4")
    with formed.catalog("n1") as catalog:
        within(20, lambda: catalog()["n4"].swarm_passing)
        host.kill()
        took = within(30, lambda: not catalog()["n4"].swarm_passing and not catalog()["n4"].listed)
    assert took < 30
    remove_member(formed.ctx, spec, destroying_cluster=False)
    with leader_api(formed.ctx, formed.consul("n1"), deadline=formed.run.deadline(10)) as api:
        assert api.get("catalog/node/n4") is None
        assert not [token for token in api.get("acl/tokens") if "n4" in token["Description"]]
    host.power(PowerAct.ON)
    host.wait_for_ssh()
    ensure_member(formed.ctx, spec)


def is_healthy(api: ConsulApi, server: str) -> bool:
    """Read the health of a server; True without a leader, which may be the stopped server."""
    with suppress(ConsulSilent):
        return server in read_voters(api, Run()).healthy
    return True


def test_a_server_with_a_full_disk_is_unhealthy_and_no_other_one_may_stop(formed: Members) -> None:
    host = formed.lab.host("n2")
    with leader_api(formed.ctx, formed.consul("n1"), deadline=formed.run.deadline(30)) as api:
        # Consul does notice a leader with a full disk, because it misses the next election.
        if api.leader().startswith(f"{formed.consul('n2').address}:"):
            api.post("operator/raft/transfer-leader")
        within(30, lambda: api.leader() and not api.leader().startswith(f"{formed.consul('n2').address}:"))
        within(30, lambda: len(read_voters(api, formed.run).healthy) == 3)
    host.fault("disk-full")
    try:
        with leader_api(formed.ctx, formed.consul("n1"), deadline=formed.run.deadline(30)) as api:
            within(60, lambda: not is_healthy(api, "n2"))
            assert read_voters(api, formed.run).healthy == {"n1", "n3"}
            told = {server["Name"]: server["Healthy"] for server in api.autopilot()["Servers"]}
        assert told["n2"], "Consul itself does not notice"
        with formed.catalog("n1") as catalog:
            assert [name for name, member in catalog().items() if not member.healthy] == ["n2"]
        gate = NodeHealth(formed.ctx, "n3", formed.ctx.access("n3"))
        with pytest.raises(ClusterError, match="n2: no free space on /var/lib/consul"):
            gate.blocks_quorum(View("", ()))
    finally:
        host.clear_faults()
    assert wait_formed(formed.ctx, "blue") == ("n1", "n2", "n3")


@pytest.mark.parametrize(
    ("name", "file", "cause"),
    [
        ("n2", "raft.db", "invalid database"),
        ("n3", "wal/wal-meta.db", "fail to open write-ahead-log: failed to open wal-meta.db: invalid database"),
    ],
    ids=["BoltDB", "WAL"],
)
def test_a_server_with_a_damaged_log_is_repaired_as_the_error_says(formed: Members, name, file, cause) -> None:
    ssh = formed.ssh(name)
    with leader_api(formed.ctx, formed.consul("n1"), deadline=formed.run.deadline(30)) as api:
        api.put("kv/orders", b"42")
    # A power cut can leave pages without their content.
    ssh.script(f"""
systemctl stop consul
dd if=/dev/zero of=/var/lib/consul/raft/{file} bs=4k count=4 conv=notrunc,nocreat 2>/dev/null
systemctl start consul
""")
    with pytest.raises(HostError, match="because a file is damaged") as refused:
        ensure_member(formed.ctx, replace(formed.consul(name), known=True))
    assert f"Failed to start Raft: {cause}" in str(refused.value.seen)
    # As a failing agent sometimes leaves it.
    ssh.script("systemctl stop consul; truncate --no-create --size 0 /var/lib/consul/server_metadata.json")
    ssh.script(advised(refused.value))
    assert wait_formed(formed.ctx, "blue") == ("n1", "n2", "n3")
    ensure_member(formed.ctx, replace(formed.consul(name), known=True))
    with member_api(formed.ctx, formed.consul(name), name, deadline=formed.run.deadline(30)) as api:
        assert base64.b64decode(api.get("kv/orders", stale="")[0]["Value"]) == b"42"


def test_servers_that_got_fewer_since_the_preview_keep_the_one_that_was_to_go(formed: Members) -> None:
    leaver = formed.consul("n3")
    formed.want(["n1", "n2"], ["n4"], override=["voters"])
    limits = replace(formed.ctx.fleet.deadlines, boot=1, ssh=10, ready=0, packages=0, consul=12)
    short = replace(formed.ctx, fleet=replace(formed.ctx.fleet, deadlines=limits))
    # An agent that is only stopped would be started.
    formed.ssh("n2").run(["systemctl", "disable", "--now", "consul"])
    with leader_api(formed.ctx, formed.consul("n1"), deadline=formed.run.deadline(30)) as api:
        within(30, lambda: not is_healthy(api, "n2"))
    with pytest.raises(ClusterError, match="n3 may leave") as refused:
        remove_member(short, leaver, destroying_cluster=False)
    assert "n2 must be a healthy voter first" in str(refused.value)
    formed.ssh("n2").run(["systemctl", "enable", "--now", "consul"])
    formed.want(SERVERS, ["n4"])
    assert wait_formed(formed.ctx, "blue") == ("n1", "n2", "n3"), "nothing was lost"


def test_servers_leave_one_by_one_never_the_last_and_come_back(formed: Members) -> None:
    old = formed.consul("n3")
    formed.want(["n1"], ["n2", "n3", "n4"])
    # A server that is to be a client steps down in place.
    reports = formed.together(lambda ctx, name: ensure_member(ctx, formed.consul(name)), ["n2", "n3"])
    assert not any(report.server for report in reports)
    within(60, lambda: wait_formed(formed.ctx, "blue") == ("n1",))
    with pytest.raises(PlanRefused, match="no other Consul server can be asked"):
        remove_member(formed.ctx, formed.consul("n1"), destroying_cluster=False)
    formed.want(SERVERS, ["n4"])
    formed.together(lambda ctx, name: ensure_member(ctx, formed.consul(name)), ["n2", "n3"])
    assert wait_formed(formed.ctx, "blue") == ("n1", "n2", "n3")
    assert observe_member(formed.ctx, old).voter


@pytest.fixture(scope="module")
def ring(formed: Members) -> Members:
    formed.together(lambda ctx, name: ensure_manager_node(ctx, formed.manager(name)), SERVERS)
    assert ring_formed(formed.ctx, "blue") == ("n1", "n2", "n3")
    ensure_manager_node(formed.ctx, formed.manager("n4"))
    return formed


def test_one_ring_came_of_three_starts_and_every_node_knows_every_other(ring: Members) -> None:
    nodes = read_nodes(ring.ctx, "blue")
    assert {name: (node.admin, node.active) for name, node in nodes.items()} == {
        "n1": (True, True),
        "n2": (True, True),
        "n3": (True, True),
        "n4": (False, True),
    }
    founders = [name for name, node in nodes.items() if node.registered_with == name]
    assert len(founders) == 1
    for name in [*SERVERS, "n4"]:
        seen = observe_manager_node(ring.ctx, ring.manager(name))
        assert seen.registered
        assert seen.ring == ("n1", "n2", "n3")
        assert seen.admin == (name != "n4")


def test_a_second_look_at_the_ring_restarts_nothing(ring: Members) -> None:
    names = [*SERVERS, "n4"]
    before = [ring.main_pid(name, "stackengine.service") for name in names]
    ring.together(lambda ctx, name: ensure_manager_node(ctx, ring.manager(name)), names)
    assert [ring.main_pid(name, "stackengine.service") for name in names] == before


def test_the_daemon_is_unprivileged_and_the_key_is_in_one_private_file(ring: Members) -> None:
    ssh = ring.ssh("n4")
    pid = ring.main_pid("n4", "stackengine.service").partition("=")[2]
    assert ssh.run(["ps", "-o", "user=", "-p", pid]).stdout.strip() == "stackengine"
    assert "docker" in ssh.run(["id", "-nG", "stackengine"]).stdout.split()
    assert ssh.run(["stat", "-c", "%a %U", "/etc/sysconfig/stackengine"]).stdout.strip() == "600 root"
    assert KEY not in ssh.run(["ps", "axww", "-o", "args"]).stdout
    holders = ssh.run(
        ["grep", "-rlF", KEY, "/etc", "/var/lib/stackengine", "/var/log", "/run/stackengine"], check=False
    )
    assert holders.stdout.split() == ["/etc/sysconfig/stackengine"]
    assert not any(KEY in line for line in ring.lines)


def test_a_node_that_is_reset_goes_inactive_and_is_removed_by_the_ring(ring: Members) -> None:
    spec = ring.manager("n4")
    ring.lab.host("n4").kill()
    within(30, lambda: not read_nodes(ring.ctx, "blue")["n4"].active)
    remove_manager_node(ring.ctx, spec, destroying_cluster=False)
    remove_member(ring.ctx, ring.consul("n4"), destroying_cluster=False)
    assert sorted(read_nodes(ring.ctx, "blue")) == SERVERS
    reinstall_all(ring.lab, ["n4"])
    ring.ctx.ssh.forget("n4")
    ensure_member(ring.ctx, ring.consul("n4"))
    ensure_manager_node(ring.ctx, spec)
    assert read_nodes(ring.ctx, "blue")["n4"].active


def test_a_founder_that_is_reinstalled_joins_its_own_ring(ring: Members) -> None:
    nodes = read_nodes(ring.ctx, "blue")
    founder = next(name for name, node in nodes.items() if node.registered_with == name)
    spec = ring.manager(founder)
    ssh = ring.ssh(founder)
    ssh.run(["systemctl", "stop", "stackengine.service"])
    ssh.run(["rm", "-rf", "/var/lib/stackengine", "/etc/sysconfig/stackengine"])
    ensure_manager_node(ring.ctx, spec)
    again = read_nodes(ring.ctx, "blue")
    assert sorted(again) == [*SERVERS, "n4"]
    assert again[founder].registered_with != founder
    assert ring_formed(ring.ctx, "blue") == ("n1", "n2", "n3")


def test_ring_members_step_down_in_place_and_the_last_stays(ring: Members) -> None:
    ring.want(["n1"], ["n2", "n3", "n4"])
    ring.together(lambda ctx, name: ensure_manager_node(ctx, ring.manager(name)), ["n2", "n3"])
    assert ring_formed(ring.ctx, "blue") == ("n1",)
    assert {name: node.admin for name, node in read_nodes(ring.ctx, "blue").items()} == {
        "n1": True,
        "n2": False,
        "n3": False,
        "n4": False,
    }
    with pytest.raises(PlanRefused, match="last ring member"):
        remove_manager_node(ring.ctx, ring.manager("n1"), destroying_cluster=False)
    ring.want(SERVERS, ["n4"])


def test_driver_none_removes_the_container_manager_from_every_host(ring: Members) -> None:
    specs = {name: ring.manager(name) for name in [*SERVERS, "n4"]}
    ring.driver = "none"
    ring.want(SERVERS, ["n4"])
    ring.together(lambda ctx, name: remove_manager_node(ctx, specs[name], destroying_cluster=False), list(specs))
    assert not any(observe_manager_node(ring.ctx, spec).installed for spec in specs.values())
    with open_ring_record(ring.ctx, "blue") as record:
        assert record.read() == frozenset()


def test_a_cluster_that_is_dissolved_leaves_nothing(formed: Members) -> None:
    formed.ssh("n3").run(["rm", "/etc/consul.d/wal.json"])  # a file of the operator would stay
    names = [*SERVERS, "n4"]
    formed.together(lambda ctx, name: remove_member(ctx, formed.consul(name), destroying_cluster=True), names)
    for name in names:
        assert not observe_member(formed.ctx, formed.consul(name)).active
        gone = formed.ssh(name).run(["ls", "/etc/consul.d", "/var/lib/consul", "/etc/metalswarm/consul"], check=False)
        assert gone.stdout == ""
