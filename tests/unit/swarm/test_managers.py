"""What a look at a manager asks, and when it counts as one."""

from contextlib import nullcontext
from datetime import UTC, datetime, timedelta
from functools import cache
from operator import call
from types import SimpleNamespace
from unittest.mock import MagicMock, Mock

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding

from metalswarm.docker.api import NOT_INSTALLED, EngineSilent, EngineUnready
from metalswarm.errors import ClusterError, HostError, HostFault
from metalswarm.model.node import Node
from metalswarm.swarm.managers import ReachableManagers, open_manager
from metalswarm.swarm.membership.nodes import set_availability
from metalswarm.wait import Run
from tests.unit.small_fleet import small_fleet

SWARM = {"ID": "s1", "DataPathPort": 4790}


def certificate(role):
    key, now = Ed25519PrivateKey.generate(), datetime.now(UTC)
    name = x509.Name.from_rfc4514_string(f"CN=id1,OU=swarm-{role},O=s1")
    made = x509.CertificateBuilder(name, name, key.public_key(), 1, now, now + timedelta(1))
    return made.sign(key, None).public_bytes(Encoding.PEM)


def look(tmp_path, *, wanted="manager", certified="manager", cluster=SWARM, swarm="s1"):
    """Return the view or the reason against it, and the questions."""
    asked = []

    def answers(name, value):
        return lambda *_: asked.append(name) or value

    own = {"LocalNodeState": "active", "ControlAvailable": True, "NodeID": "id1", "Cluster": cluster}
    node = {"ID": "id1", "Spec": {"Role": wanted}, "ManagerStatus": {"Leader": True}, "Version": {"Index": 1}}
    api = SimpleNamespace(
        info=answers("info", {"Name": "n1", "Swarm": own}),
        swarm=answers("swarm", SWARM),
        nodes=answers("nodes", [Node.of(node)]),
    )
    ssh = SimpleNamespace(read=answers("certificate", certificate(certified)))
    return ReachableManagers(SimpleNamespace(fleet=small_fleet(tmp_path)), "blue")._view(ssh, api, swarm), asked


def test_a_steady_manager_gets_two_questions(tmp_path):
    view, asked = look(tmp_path)
    assert (view.swarm, view.settings.data_path_port, asked) == ("s1", 4790, ["info", "nodes"])


def test_a_demoted_manager_counts_until_it_has_the_certificate_of_a_worker(tmp_path):
    assert look(tmp_path, wanted="worker")[0].swarm == "s1"
    assert look(tmp_path, wanted="worker", certified="worker")[0] == "is a worker"


@pytest.mark.parametrize("cluster", [SWARM, {"ID": ""}, None])
def test_a_manager_of_another_swarm_is_not_asked_for_nodes(tmp_path, cluster):
    found, asked = look(tmp_path, cluster=cluster, swarm="s2")
    assert found == "is in another swarm (s1)"
    assert "nodes" not in asked


def test_a_manager_that_had_no_leader_is_asked_for_its_swarm(tmp_path):
    view, asked = look(tmp_path, cluster={"ID": ""})
    assert (view.swarm, asked) == ("s1", ["info", "certificate", "swarm", "nodes"])


@pytest.mark.parametrize(
    ("seen", "waits"),
    [
        ("The swarm does not have a leader.", True),
        ("This node is not a swarm manager. Manager is being prepared", True),
        ("This node is not a swarm manager. Worker nodes can't be used", False),
    ],
)
def test_a_change_of_a_node_waits_for_an_election_but_not_for_a_demoted_manager(seen, waits):
    refusal = EngineUnready("refused", status=503, host="n3", tried="GET /nodes/id1", seen=seen)
    api = Mock(node=Mock(side_effect=[refusal, Node.of({"ID": "id1", "Spec": {"Role": "worker"}})]))
    api.services.return_value = []
    with nullcontext() if waits else pytest.raises(EngineUnready):
        set_availability(api, "id1", "active", deadline=Run().deadline(60), host="n1")
    assert api.node_update.called == waits


@pytest.mark.parametrize(("managers", "order"), [("n1 n2 n3", "n2 n3 n1 n4"), ("n1", "n1 n2 n3 n4")])
def test_a_manager_that_is_being_changed_is_asked_after_the_others_and_before_workers(managers, order):
    cluster = SimpleNamespace(name="blue", managers=managers.split(), hosts=["n1", "n2", "n3", "n4"])
    ctx = Mock(run=Run(), fleet=Mock(clusters={"blue": cluster}, facts=lambda _: None))
    ctx.slots.holds, ctx.fencing.known = "n1".__eq__, lambda _: None
    assert [*ReachableManagers(ctx, "blue")._order()] == order.split()


@pytest.mark.parametrize(
    ("second", "advice"),
    [
        (EngineSilent("silent", seen=NOT_INSTALLED), "which installs Docker"),
        (HostError("refused", host="n2", fault=HostFault.AUTH, next_step="correct the user"), "correct the user"),
        (EngineSilent("silent", seen="timed out"), "`metalswarm recover blue`"),
    ],
)
def test_a_recovery_is_advised_only_for_managers_that_may_be_lost(second, advice):
    cluster = SimpleNamespace(name="blue", managers=["n1", "n2"], hosts=["n1", "n2"])
    ctx = Mock(run=Run(), fleet=Mock(clusters={"blue": cluster}, facts=lambda _: Mock(hold=False, lost=False)))
    ctx.slots.holds, ctx.fencing.known = lambda _: False, lambda _: None
    ctx.ssh.connect.side_effect = [EngineSilent("silent", seen=NOT_INSTALLED), second]
    with pytest.raises(ClusterError) as refusal, open_manager(ctx, "blue"):
        pass
    assert refusal.value.next_step.endswith(advice)


def test_a_dead_manager_delays_only_the_first_search_of_a_run(monkeypatch):
    dead, asked = {"n1"}, []

    def connect(_, host):
        asked.append(host)
        if host in dead:
            raise HostError("silent", host=host, fault=HostFault.UNREACHABLE)

    monkeypatch.setattr(ReachableManagers, "_connect", connect)
    monkeypatch.setattr(ReachableManagers, "_view", Mock())
    monkeypatch.setattr("metalswarm.swarm.managers.DockerApi", MagicMock())
    cluster = SimpleNamespace(name="blue", managers=["n1", "n2", "n3"], hosts=["n1", "n2", "n3"])
    fleet = Mock(clusters={"blue": cluster}, facts=lambda name: Mock(hold=False, lost=False, access=name))
    ctx = Mock(run=Run(), fleet=fleet, shared=cache(call))
    ctx.slots.holds, ctx.fencing.known = lambda _: False, lambda _: None

    def search():
        asked.clear()
        with open_manager(ctx, "blue"):
            return [*asked]

    assert [search(), search()] == [["n1", "n2"], ["n2"]]
    dead = {"n2"}
    assert [search(), search()] == [["n2", "n1"], ["n1"]]
