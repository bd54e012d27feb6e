"""Answers of the living system put together host by host; the asking itself needs a lab."""

import time
from contextlib import nullcontext
from dataclasses import dataclass, field, replace
from types import SimpleNamespace
from typing import Any

import pytest

from metalswarm.cluster.verdict import Check
from metalswarm.commands.status import ask_host, observe, parallel
from metalswarm.commands.status.ask_host import Answer, HostAnswers, show_installation, try_ask
from metalswarm.commands.status.findings import LAYERS
from metalswarm.commands.status.hardware import BmcVisit
from metalswarm.commands.status.observe import _ClusterAnswers, _lost_voters, _observe_host, _strangers
from metalswarm.commands.status.report import FleetStatus
from metalswarm.consul.state import CatalogMember
from metalswarm.docker.spec import EngineStatus
from metalswarm.errors import BmcError, BmcFault, Cancelled, ClusterError, HostError, HostFault, SettingsError
from metalswarm.host.plan import Shortfall
from metalswarm.host.spec import ReadyStatus
from metalswarm.model.labels import HOST_LABEL, NAMESPACE
from metalswarm.model.node import Node, Role
from metalswarm.settings.access import Access
from metalswarm.settings.spec import Fleet
from metalswarm.stackengine.driver import RingNode
from metalswarm.swarm.state import SwarmState, View
from metalswarm.wait import Run
from tests.docker_entries import ManagerOf
from tests.unit.small_fleet import document, small_fleet


def node(name: str, id_: str, state: str = "ready") -> Node:
    return Node(id_, name, state=state)


def member(name: str) -> CatalogMember:
    return CatalogMember(name, "", True, False, False, True, True, True)


def test_an_error_is_an_answer_and_an_interrupt_is_not() -> None:
    def fail(error: Exception):
        def ask() -> None:
            raise error

        return ask

    assert try_ask(lambda: 1).value == 1
    assert try_ask(fail(HostError("no answer", fault=HostFault.TIMEOUT, seen="reset"))).why == "no answer (reset)"
    with pytest.raises(Cancelled):
        try_ask(fail(Cancelled("cancelled")))


class Asking:
    """A context that has a run alone."""

    def __init__(self, run: Run) -> None:
        self.run = run

    def with_run(self, run: Run) -> Asking:
        return Asking(run)


def answer_after(ctx: Asking, seconds: float) -> float:
    ctx.run.pause(seconds)
    return seconds


def test_who_does_not_answer_is_named_and_left_out_after_the_deadline(monkeypatch) -> None:
    monkeypatch.setattr(parallel, "_QUIET_SECONDS", 0.1)
    lines: list[str] = []
    hosts = {"n1": 0.0, **{f"n{number}": 60.0 for number in range(2, 9)}}
    began = time.monotonic()
    answers = parallel.ask_all(
        Asking(Run(progress=lines.append)), "all hosts have been checked", hosts, answer_after, 0.5
    )
    assert answers == {"n1": 0.0}
    assert time.monotonic() - began < 10
    silent = "no answer yet: n2, n3, n4, n5, n6 and 2 more"
    assert lines[0].startswith(f"waiting until all hosts have been checked ({silent}), 0 s of 0 s")
    assert lines[-1] == "continuing after 0 s without the missing answers"


def test_quick_answers_show_no_progress_and_an_interrupt_ends_slow_ones() -> None:
    lines: list[str] = []
    run = Run(progress=lines.append)
    assert parallel.ask_all(Asking(run), "x", {"n1": 0.0}, answer_after, 60) == {"n1": 0.0}
    assert lines == []
    run.cancel.set()
    with pytest.raises(Cancelled):
        parallel.ask_all(Asking(run), "x", {"n1": 600.0}, answer_after, 60)


@pytest.mark.parametrize(
    ("error", "state"),
    [
        (BmcError("x", fault=BmcFault.TIMEOUT), "no answer"),
        (BmcError("x", fault=BmcFault.TIMEOUT, code=0xC0), "busy"),
        (BmcError("x", fault=BmcFault.UNREACHABLE), "no answer"),
        (BmcError("x", fault=BmcFault.AUTH), "no login"),
        (BmcError("x", fault=BmcFault.NO_SLOT), "no login"),
        (BmcError("x", fault=BmcFault.CERTIFICATE), "other certificate"),
        (BmcError("x", fault=BmcFault.PROTOCOL), "error"),
        (SettingsError(["metalswarm:bmc-x is missing"]), "not asked"),
    ],
)
def test_no_answer_is_said_of_a_bmc_that_gave_none_and_of_no_other(tmp_path, error, state) -> None:
    host = small_fleet(tmp_path).hosts["n2"]
    error.seen, error.next_step = "status 0x0f", "set the\n  secret"

    def refuse() -> str:
        raise error

    found = _observe_host(host, HostAnswers(try_ask(refuse)), _ClusterAnswers()).power
    assert (found.state, found.good, found.next_step) == (state, False, "set the secret")
    assert found.detail == ("metalswarm:bmc-x is missing" if state == "not asked" else "x (status 0x0f)")
    assert found.to_dict()["next_step"] == "set the secret"


def test_a_host_on_hold_is_shown_and_never_counted_against_the_fleet(tmp_path) -> None:
    wanted = document()
    wanted["hosts"] = {"n2": {"hold": "RMA"}}
    host = small_fleet(tmp_path, wanted).hosts["n2"]
    down = _ClusterAnswers(Answer({}), Answer((node("n2", "id", "down"),)), Answer({}))
    found = _observe_host(host, HostAnswers(Answer(None, "on hold: RMA")), down)
    assert found.power == Check("on hold", None, "RMA")
    assert found.swarm.state == "worker, down, active"
    assert [getattr(found, layer).good for layer in LAYERS] == [None] * len(LAYERS)
    assert found.good


def test_an_engine_without_its_firewall_rules_is_reported_with_the_cure(tmp_path) -> None:
    engine = Answer(EngineStatus(installed=True, active=True, version="26.1.5"))
    lost = Shortfall("rules are gone", "restart it")
    host = small_fleet(tmp_path).hosts["n2"]
    assert _observe_host(host, HostAnswers(engine=engine), _ClusterAnswers()).engine == Check("26.1.5", True)
    found = _observe_host(host, HostAnswers(engine=engine, lost_rules=lost), _ClusterAnswers()).engine
    assert found == Check("26.1.5, firewall rules lost", False, "rules are gone", "restart it")


def test_the_living_life_of_a_host_is_the_one_that_counts(tmp_path) -> None:
    host = small_fleet(tmp_path).hosts["n2"]
    incarnations = (node("n2", "old", "down"), node("n2", "new"))
    answers = _ClusterAnswers(Answer({"n2": member("n2")}), Answer(incarnations), Answer())
    found = _observe_host(host, HostAnswers(Answer("on")), answers)
    assert found.swarm == Check("worker", True, "node new")
    assert found.consul == Check("client", True)


def test_who_is_not_in_the_settings_is_named_in_order(tmp_path) -> None:
    fleet = small_fleet(tmp_path)
    answers = _ClusterAnswers(
        Answer({name: member(name) for name in ("n9", "n1", "n5")}),
        Answer((node("n1", "a"), node("n2", "b"), node("n2", "c", "down"), node("n9", "d"), node("", "e", "unknown"))),
        Answer({"n7": RingNode("n7", "10.0.0.7", admin=False, active=True, registered_with="n1")}),
    )
    assert [one.text for one in _strangers(fleet, "blue", answers)] == [
        "swarm blue: n9 (node d, ready) is not in the configuration",
        "swarm blue: a node without a name (e, unknown) is not in the configuration",
        "swarm blue: n2 also has an old node entry (c, down)",
        "Consul blue: n5 is in the inventory, but in no pool",
        "Consul blue: n9 is not in the configuration",
        "controller blue: n7 is not in the configuration",
    ]


def test_each_stranger_has_the_command_that_removes_it(tmp_path) -> None:
    fleet = small_fleet(tmp_path)
    manager = replace(node("n9", "e", "down"), wanted_role=Role.MANAGER)
    nodes = (replace(node("n1", "a"), leader=True), node("n2", "b"), node("n2", "c", "down"), node("n9", "d"), manager)
    answers = _ClusterAnswers(Answer({"n8": member("n8")}), Answer(nodes), settings=SwarmState("s", ("10.9.0.0/16",)))
    keeps = ". Its tasks move to other nodes. To keep the node, add its host to a pool instead"
    assert [one.next_step() for one in _strangers(fleet, "blue", answers)] == [
        "set `clusters.blue.swarm.address_pool: 10.9.0.0/16` in the stack file, then run `pulumi up`",
        f"run `metalswarm ssh n1 'docker node rm --force d'`{keeps}",
        "run `metalswarm ssh n1 'docker node demote e && docker node rm --force e'`",
        "run `metalswarm ssh n1 'docker node rm --force c'`",
        "switch n8 off, or add it to a pool in the stack file",
    ]


def test_a_host_that_is_silent_during_its_installation_is_no_fault() -> None:
    silent = HostAnswers(Answer("on"), ReadyStatus(None, "unreachable", "no route"))
    found = show_installation(silent, updating=True).ready
    assert found is not None
    assert (found.condition, found.next_step) == ("installing", "")
    found = show_installation(silent, updating=False).ready
    assert found is not None
    assert (found.condition, found.next_step) == ("not installed", "run `pulumi up`: it continues")
    answers = replace(silent, ready=ReadyStatus(None, "refused"))
    assert show_installation(answers, updating=True) is answers


@pytest.mark.parametrize(
    ("power", "gone"),
    [(Answer(None, "time-out"), ("n2", "n3")), (Answer("on"), ()), (Answer("off"), ())],
)
def test_a_majority_of_managers_is_lost_if_neither_they_nor_their_bmcs_answer(tmp_path, power, gone) -> None:
    wanted = document()
    wanted["clusters"]["blue"]["managers"] = ["n1", "n2", "n3"]
    wanted["pools"]["core"]["hosts"] = ["n1", "n2", "n3"]
    del wanted["pools"]["engines"]
    cluster = small_fleet(tmp_path, wanted).clusters["blue"]
    silent = HostAnswers(power, ReadyStatus(None, "unreachable"))
    hosts = {"n1": HostAnswers(Answer("on"), ReadyStatus(None, "ready")), "n2": silent, "n3": silent}
    assert _lost_voters(cluster, hosts, _ClusterAnswers()) == gone
    with_leader = _ClusterAnswers(Answer({"n1": member("n1")}), Answer((node("n1", "a"),)))
    assert _lost_voters(cluster, hosts, with_leader) == ()


def test_who_is_in_another_pool_of_the_settings_is_named_with_it(tmp_path) -> None:
    wanted = document()
    wanted["clusters"]["green"] = {**wanted["clusters"]["blue"], "managers": ["n3"]}
    wanted["pools"]["engines"] = {"cluster": "green", "hosts": ["n3"]}
    fleet = small_fleet(tmp_path, wanted)
    renamed = replace(node("left-over.example.net", "d"), labels={HOST_LABEL: "n3"})
    answers = _ClusterAnswers(
        Answer({name: member(name) for name in ("n1", "n4")}),
        Answer((node("n1", "a"), node("n4", "c", "down"), renamed)),
        Answer({"n3": RingNode("n3", "10.0.0.3", admin=False, active=True, registered_with="n1")}),
    )
    assert [one.text for one in _strangers(fleet, "blue", answers)] == [
        "swarm blue: n4 (node c, down) belongs to pool spare in the configuration (free)",
        "swarm blue: left-over.example.net (node d, ready) belongs to pool engines in the configuration (swarm green)",
        "Consul blue: n4 belongs to pool spare in the configuration (free)",
        "controller blue: n3 belongs to pool engines in the configuration (swarm green)",
    ]


@dataclass(frozen=True)
class Site:
    """A context without connections."""

    fleet: Fleet
    run: Run = field(default_factory=Run)
    credentials: Any = field(default_factory=lambda: SimpleNamespace(seed=lambda: b"seed"))
    ssh: Any = None

    def with_run(self, run: Run) -> Site:
        return replace(self, run=run)

    def shared(self, kind: type) -> Any:
        return kind()

    def access(self, host: str) -> Access:
        return self.fleet.hosts[host].access


def test_a_service_counts_hosts_that_are_off(tmp_path, monkeypatch) -> None:
    """No query waits for these hosts, which does not mean that they are on hold."""

    def listed(name: str, role: str, state: str) -> dict[str, Any]:
        spec = {"Role": role, "Availability": "active"}
        return {"ID": name, "Spec": spec, "Status": {"State": state}, "Description": {"Hostname": name}}

    def refuse(*args: object, **more: object) -> None:
        raise ClusterError("no leader")

    placement = {"Placement": {"Constraints": ["node.role == worker"]}}
    spec = {"Name": "hello_web", "Labels": {NAMESPACE: "hello"}, "TaskTemplate": placement, "Mode": {"Global": {}}}
    api = SimpleNamespace(
        info=lambda: {"SystemTime": "2026-12-23T18:00:00Z"},
        host="n1",
        services=lambda: [{"ID": "web", "Spec": spec, "CreatedAt": "2026-12-23T18:00:00Z"}],
        nodes=lambda: [listed("n1", "manager", "ready"), listed("n2", "worker", "down")],
        service_tasks=lambda services: [],
        all_tasks=list,
        swarm=lambda: {"Spec": {}},
    )
    answers = {"n1": HostAnswers(Answer("on"), ReadyStatus(None, "ready")), "n2": HostAnswers(Answer("off"))}
    monkeypatch.setattr(observe, "ask_host", lambda ctx, host: answers[host.name])
    monkeypatch.setattr(observe, "open_manager", lambda ctx, cluster: nullcontext((ManagerOf(api), View("s", ()))))
    monkeypatch.setattr(observe, "leader_api", refuse)
    monkeypatch.setattr(observe, "read_nodes", refuse)
    wanted = document()
    wanted["clusters"]["blue"]["backup"] = {"volumes": "none"}
    site: Any = Site(small_fleet(tmp_path, wanted))
    (hello,) = observe.observe_fleet(site, ["n1", "n2"]).stacks
    assert hello.tasks.state == "0 of 1"
    assert hello.services[0].error == "0 of 1 tasks run, missing on n2"


def test_a_host_says_in_one_more_command_whether_its_consul_agent_runs(tmp_path, monkeypatch) -> None:
    asked: list[list[str]] = []

    def run(command: list[str]) -> SimpleNamespace:
        asked.append(command)
        return SimpleNamespace(stdout="LoadState=loaded\nActiveState=inactive\n")

    ssh = SimpleNamespace(connect=lambda *args, **more: SimpleNamespace(run=run, read=lambda path: None))
    monkeypatch.setattr(ask_host, "visit_bmc", lambda ctx, bmc: BmcVisit("on"))
    monkeypatch.setattr(ask_host, "observe_ready", lambda *args, **more: ReadyStatus(None, "ready"))
    monkeypatch.setattr(ask_host, "observe_engine", lambda *args: EngineStatus(installed=True, active=False))
    fleet = small_fleet(tmp_path)
    site: Any = Site(fleet, ssh=ssh)
    seen = {name: ask_host.ask_host(site, fleet.hosts[name]) for name in ("n2", "n3")}
    assert [command[-1] for command in asked] == ["consul.service"], "n3 is in no cluster"
    assert _observe_host(fleet.hosts["n2"], seen["n2"], _ClusterAnswers(Answer({}))).consul == Check("stopped", False)


def test_a_host_that_was_not_examined_in_time_is_not_called_dead(tmp_path) -> None:
    fleet = small_fleet(tmp_path, document())
    unasked = _observe_host(fleet.hosts["n2"], HostAnswers(), _ClusterAnswers())
    status = FleetStatus({"n2": observe._with_doubts(fleet, unasked, None, ())})
    assert status.hosts["n2"].faults == {"ready": "its examination did not finish within 60 s"}
    assert status.next_step.startswith("run `metalswarm status n2`")


def test_a_node_that_is_down_has_the_error_of_its_engine(tmp_path) -> None:
    host, error = (
        small_fleet(tmp_path).hosts["n1"],
        "manager stopped: can't initialize raft node: irreparable WAL error",
    )
    engine = Answer(EngineStatus(True, True, "26.1.5", "error", swarm_error=error))
    cluster = _ClusterAnswers(swarm=Answer((node("n1", "id", "down"),)))
    status = _observe_host(host, HostAnswers(engine=engine), cluster)
    assert status.faults["swarm"] == f"its node is down, wanted ready; Docker Engine reports: {error}"
