"""What is read out of Consul's answers."""

import base64
import json
from types import SimpleNamespace

import pytest

from metalswarm.consul.state import node_checks, read_catalog, read_voters
from metalswarm.errors import ClusterError
from metalswarm.swarm.plan import BirthRecord
from metalswarm.swarm.record import ConsulRecord
from metalswarm.wait import Run


class Catalog:
    def __init__(self, answers, health):
        self._answers, self._health = answers, health

    def get(self, path, **params):
        return self._answers.get(path)

    def autopilot(self):
        return self._health


def server(name, *, healthy=True, voter=True, serf="alive", leader=False, stored=100):
    return {
        "Name": name,
        "Healthy": healthy,
        "Voter": voter,
        "SerfStatus": serf,
        "Leader": leader,
        "LastIndex": stored,
    }


class Autopilot:
    """Health reports in their order; the last one is repeated."""

    def __init__(self, *reports):
        self.reports = list(reports)

    def autopilot(self):
        return {"Servers": self.reports.pop(0) if len(self.reports) > 1 else self.reports[0]}


def quick_run():
    """A run whose clock goes on with each pause alone."""
    now = [0.0]
    cancel = SimpleNamespace(wait=lambda seconds: now.__setitem__(0, now[0] + seconds))
    return Run(cancel=cancel, clock=lambda: now[0])


class Store:
    """Consul's KV semantics for one key, as its API answers them."""

    def __init__(self):
        self.value, self.index = None, 0

    def get(self, path, **params):
        if self.value is None:
            return None
        return [{"Value": base64.b64encode(self.value).decode(), "ModifyIndex": self.index}]

    def put(self, path, body, *, cas):
        if int(cas) != (self.index if self.value is not None else 0):
            return False
        self.value, self.index = body, self.index + 1
        return True

    def delete(self, path, *, cas):
        if int(cas) != self.index:
            return False
        self.value = None
        return True


@pytest.mark.parametrize(
    ("second", "healthy", "seconds"),
    [
        ({}, {"n1", "n2", "n3"}, 0),
        ({"healthy": False, "serf": "failed", "stored": 0}, {"n1", "n3"}, 0),  # dead, so nothing is waited for
        ({"healthy": False}, {"n1", "n3"}, 5),
        ({"stored": 99}, {"n1", "n3"}, 5),  # a full disk: autopilot reports it as healthy
    ],
)
def test_a_server_is_healthy_if_consul_says_so_and_it_stores_new_entries(second, healthy, seconds):
    servers = [server("n1", leader=True), server("n2", **second), server("n3"), server("n4", voter=False, stored=0)]
    run = quick_run()
    seen = read_voters(Autopilot(servers), run)
    assert (seen.all, seen.healthy, seen.settling) == ({"n1", "n2", "n3"}, healthy, {"n4"})
    assert run.clock() == seconds


def test_a_server_that_is_late_for_a_moment_is_healthy():
    reports = [
        [server("n1", stored=107), server("n2", stored=100), server("n3", healthy=False, stored=107)],
        [server("n1", stored=109), server("n2", stored=100), server("n3", stored=109)],
        [server("n1", stored=110), server("n2", stored=107), server("n3", healthy=False, stored=109)],
    ]
    assert read_voters(Autopilot(*reports), quick_run()).healthy == {"n1", "n2", "n3"}
    assert read_voters(Autopilot([]), quick_run()).all == frozenset()


def test_the_record_is_won_by_the_first_and_lost_by_the_second():
    record = ConsulRecord(Store(), "blue")
    assert record.read() is None
    assert record.claim("n1", replacing=None)
    assert not record.claim("n2", replacing=None)
    assert record.read() == BirthRecord("n1")
    assert not record.complete("n2", "swarm2", replacing=None)
    assert record.complete("n1", "swarm1", replacing=BirthRecord("n1"))
    assert record.read() == BirthRecord("n1", "swarm1")
    assert not record.forget(replacing=BirthRecord("n1"))
    assert record.forget(replacing=BirthRecord("n1", "swarm1"))
    assert record.read() is None


def test_a_write_between_read_and_write_is_noticed():
    store = Store()
    record = ConsulRecord(store, "blue")
    record.claim("n1", replacing=None)
    read = store.get

    def overtaken(path, **params):
        answer = read(path, **params)
        store.value, store.index = json.dumps({"founder": "n2", "swarm": "other"}).encode(), store.index + 1
        return answer

    store.get = overtaken
    assert not record.complete("n1", "swarm1", replacing=BirthRecord("n1"))


def test_a_foreign_record_is_an_error_and_not_a_birth():
    store = Store()
    store.put("", b"hello", cas="0")
    with pytest.raises(ClusterError, match="not a valid swarm record"):
        ConsulRecord(store, "blue").read()


def test_catalogue_tells_a_node_that_is_registered_from_one_that_takes_part():
    def row(name, *checks):
        return {"Node": {"Node": name}, "Checks": [{"Status": status} for status in checks]}

    answers = {
        "health/state/passing": [{"Node": "n1", "CheckID": "serfHealth", "Status": "passing"}],
        "health/state/critical": [
            {"Node": "n2", "CheckID": "serfHealth", "Status": "critical"},
            {"Node": "n1", "CheckID": "swarm-gossip", "Status": "critical"},
        ],
        "health/service/docker-swarm": [row("n1", "passing", "critical"), row("n2", "critical", "passing")],
        "kv/docker-swarm/docker/swarm/nodes/": [
            "docker-swarm/docker/swarm/nodes/10.0.0.1:2376",  # an old key
            "docker-swarm/docker/swarm/nodes/10.0.0.3",
        ],
        "catalog/nodes": [{"Node": f"n{number}", "Address": f"10.0.0.{number}"} for number in (1, 2, 3)],
    }

    seen = read_catalog(Catalog(answers, {"Servers": [server("n1", leader=True)]}), quick_run())
    n1, n2 = seen["n1"], seen["n2"]
    assert (n1.alive, n1.voter, n1.leader, n1.registered, n1.swarm_passing, n1.listed) == (
        True,
        True,
        True,
        True,
        False,
        True,
    )
    assert (n2.alive, n2.voter, n2.registered, n2.swarm_passing, n2.listed) == (False, False, True, False, False)
    assert seen["n3"].listed


def test_a_node_whose_service_is_back_before_its_gossip_check_is_not_healthy_yet() -> None:
    """After a reboot, the agent registers its service, and the leader registers the gossip check."""
    port = {"Node": "n1", "CheckID": "swarm-gossip", "Status": "critical"}
    answers = {
        "health/node/n1": [port],
        "health/service/docker-swarm": [{"Node": {"Node": "n1"}, "Checks": [{**port, "Status": "passing"}]}],
        "catalog/nodes": [{"Node": "n1", "Address": "10.0.0.1"}],
    }

    assert node_checks(Catalog(answers, {}), "n1") == {"swarm-gossip": "critical"}
    n1 = read_catalog(Catalog(answers, {}), quick_run())["n1"]
    assert (n1.registered, n1.alive, n1.swarm_passing) == (True, False, False)
