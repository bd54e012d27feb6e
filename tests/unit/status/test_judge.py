from dataclasses import replace

import pytest

from metalswarm.cluster.verdict import Check
from metalswarm.commands.status.findings import NOT_ASKED
from metalswarm.commands.status.report import consul_check, engine_check, power_check, ready_check, swarm_check
from metalswarm.consul.state import CatalogMember
from metalswarm.docker.spec import EngineStatus
from metalswarm.errors import BmcError, BmcFault, SettingsError
from metalswarm.host.service import UnitState, parse_show
from metalswarm.host.spec import ReadyResult, ReadyStatus
from metalswarm.model.node import Node, Role
from metalswarm.settings.spec import EngineRule, PowerState
from tests.unit.small_fleet import small_fleet

MEMBER = CatalogMember(
    "n1", "10.0.0.1", alive=True, voter=True, leader=True, registered=True, swarm_passing=True, listed=True
)
NODE = Node(
    "id1", "n1", Role.MANAGER, voter=True, reachable=True, leader=True, raft="10.0.0.1:2377", address="10.0.0.1",
    state="ready", availability="active", labels={}, version=1, spec={},
)  # fmt: skip
REPORT = ReadyResult("k", "m1", "debian-12", "debian", "6.1", "x86_64", 2, 1024, None, None, 1, "g1")


@pytest.fixture
def hosts(tmp_path):
    return small_fleet(tmp_path, None, n3={"bmc": "none"}).hosts


def test_power(hosts) -> None:
    assert power_check(hosts["n1"], "on") == Check("on", True)
    assert power_check(hosts["n1"], "off") == Check("off", False, "off, wanted on")
    assert power_check(hosts["n4"], "off") == Check("off", True)
    assert power_check(hosts["n4"], "on") == Check("on", False, "on, wanted off")
    late = BmcError("time-out", fault=BmcFault.TIMEOUT, seen="nothing", next_step="look at it")
    assert power_check(hosts["n1"], None, late) == Check("no answer", False, "time-out (nothing)", "look at it")
    secret = SettingsError(["metalswarm:bmc-x: is missing"], next_step="set it")
    assert power_check(hosts["n1"], None, secret) == Check("not asked", False, "metalswarm:bmc-x: is missing", "set it")
    assert power_check(hosts["n3"], None) == Check("no BMC", None)


def test_ready(hosts) -> None:
    assert ready_check(hosts["n1"], ReadyStatus(REPORT, "ready")) == Check("ready", True, "debian-12")
    assert ready_check(hosts["n1"], ReadyStatus(None, "unreachable", "no answer")) == Check(
        "unreachable", False, "no answer"
    )
    full = ReadyStatus(REPORT, "low disk space", "free space on /: 0 bytes", "free space")
    assert ready_check(hosts["n1"], full) == Check("low disk space", False, "free space on /: 0 bytes", "free space")
    assert ready_check(hosts["n1"], None) == NOT_ASKED
    assert hosts["n4"].power is PowerState.OFF
    assert ready_check(hosts["n4"], ReadyStatus(REPORT, "ready")) == NOT_ASKED


@pytest.mark.parametrize(
    ("seen", "where_wanted", "where_not"),
    [
        (
            EngineStatus(True, True, "20.10.24"),
            Check("20.10.24", True),
            Check("20.10.24", False, "runs, wanted none"),
        ),
        (
            EngineStatus(True, True),
            Check("silent", False, "does not answer"),
            Check("silent", False, "runs, wanted none"),
        ),
        (EngineStatus(True, False), Check("stopped", False), NOT_ASKED),
        (EngineStatus(False, False), Check("none", False, "not installed"), NOT_ASKED),
        (None, Check("no answer", False, "why"), NOT_ASKED),
    ],
)
def test_engine(hosts, seen, where_wanted, where_not) -> None:
    assert engine_check(hosts["n1"], seen, "why") == where_wanted
    assert engine_check(hosts["n4"], seen, "why") == where_not


def test_an_engine_whose_daemon_json_was_changed_by_hand(hosts) -> None:
    seen = EngineStatus(True, True, "20.10.24", edited=True)
    cure = "run `pulumi up --refresh`, which drains n1 and restarts Docker there"
    assert engine_check(hosts["n1"], seen) == Check(
        "20.10.24, other daemon.json", False, "it was changed by hand", cure
    )
    assert engine_check(replace(hosts["n1"], engine=EngineRule.KEEP), seen).good


@pytest.mark.parametrize(
    ("host", "member", "why", "word"),
    [
        ("n1", MEMBER, "", Check("leader", True)),
        ("n1", replace(MEMBER, leader=False), "", Check("server", True)),
        ("n2", replace(MEMBER, leader=False, voter=False), "", Check("client", True)),
        ("n2", MEMBER, "", Check("leader, wanted as client", False, "its agent is leader, wanted client")),
        (
            "n1",
            replace(MEMBER, leader=False, voter=False),
            "",
            Check("client, wanted as server", False, "its agent is client, wanted server"),
        ),
        (
            "n1",
            replace(MEMBER, swarm_passing=False),
            "",
            Check("leader, node not passing", False, "the check of its swarm node fails"),
        ),
        (
            "n1",
            replace(MEMBER, alive=False, leader=False),
            "",
            Check("server, failed", False, "its agent does not answer the others"),
        ),
        ("n1", None, "", Check("absent", False, "no agent in the cluster")),
        ("n1", None, "no server answers", Check("no answer", False, "no server answers")),
        ("n3", MEMBER, "", NOT_ASKED),
    ],
)
def test_consul(hosts, host, member, why, word) -> None:
    assert consul_check(hosts[host], member, why) == word


def unit(load: str = "loaded", active: str = "active") -> UnitState:
    return parse_show(f"LoadState={load}\nActiveState={active}")


@pytest.mark.parametrize("member", [None, MEMBER, replace(MEMBER, alive=False)])
def test_an_agent_whose_unit_is_stopped_is_shown_like_a_stopped_engine(hosts, member) -> None:
    for active in ("inactive", "failed"):
        assert consul_check(hosts["n1"], member, "", unit(active=active)) == Check("stopped", False)


def test_an_agent_that_runs_or_was_never_installed_is_shown_as_the_cluster_sees_it(hosts) -> None:
    absent = Check("absent", False, "no agent in the cluster")
    assert consul_check(hosts["n1"], None, "", unit("not-found", "inactive")) == absent
    assert consul_check(hosts["n1"], None, "", unit(active="activating")) == absent
    assert consul_check(hosts["n1"], MEMBER, "", unit()) == Check("leader", True)


@pytest.mark.parametrize(
    ("host", "node", "why", "word"),
    [
        ("n1", NODE, "", Check("leader", True, "node id1")),
        ("n1", replace(NODE, leader=False), "", Check("manager", True, "node id1")),
        (
            "n2",
            replace(NODE, leader=False, wanted_role=Role.WORKER, voter=False, reachable=False),
            "",
            Check("worker", True, "node id1"),
        ),
        (
            "n2",
            replace(NODE, leader=False),
            "",
            Check("manager, wanted as worker", False, "its node is manager, wanted worker"),
        ),
        (
            "n1",
            replace(NODE, leader=False, reachable=False),
            "",
            Check("manager, unreachable", False, "the leader does not reach its node"),
        ),
        (
            "n1",
            replace(NODE, state="down"),
            "",
            Check("leader, down, active", False, "its node is down, wanted ready"),
        ),
        (
            "n1",
            replace(NODE, availability="drain"),
            "",
            Check("leader, ready, drain", False, "its node is drain, wanted active"),
        ),
        (
            "n1",
            replace(NODE, state="down", availability="drain"),
            "",
            Check("leader, down, drain", False, "its node is down and drain, wanted ready and active"),
        ),
        ("n1", None, "", Check("absent", False, "no node in the swarm")),
        ("n1", None, "no manager answers", Check("no answer", False, "no manager answers")),
        ("n3", NODE, "", NOT_ASKED),
    ],
)
def test_swarm(hosts, host, node, why, word) -> None:
    assert swarm_check(hosts[host], node, why) == word


def test_a_node_that_kept_its_old_address_is_named_with_the_way_out(hosts) -> None:
    moved = "advertises 10.0.0.9, wanted 10.0.0.2"
    found = swarm_check(hosts["n2"], replace(NODE, leader=False, wanted_role=Role.WORKER, voter=False), "", moved)
    assert (found.state, found.good, found.detail) == ("worker, other address", False, f"its node {moved}")
    assert "joins again" in found.next_step


@pytest.mark.parametrize(
    ("differs", "code"),
    [({"availability": "drain"}, "runs no tasks"), ({"availability": "pause"}, "runs no tasks"),
     ({"state": "down"}, "not ready")],
)  # fmt: skip
def test_the_code_of_a_faulty_node_has_no_role(hosts, differs, code) -> None:
    assert swarm_check(hosts["n1"], replace(NODE, **differs)).code == code
