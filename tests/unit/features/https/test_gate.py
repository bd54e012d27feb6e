"""What the gate does with a trial that has ended, and how it undoes a change."""

from contextlib import nullcontext
from dataclasses import replace
from functools import cache
from types import SimpleNamespace

import pytest

from metalswarm.deployment import restore
from metalswarm.deployment.gate import UNPROVED
from metalswarm.deployment.release import Release
from metalswarm.errors import ClusterError, MetalError
from metalswarm.features.https import confirmation as confirming
from metalswarm.features.https import gate
from metalswarm.features.https.confirmation import Confirmation
from metalswarm.features.https.program.routes import (
    CLOSED,
    PARTLY_CLOSED,
    PROXY_NETWORK,
    REJECTED,
    RouteFault,
    RouteReport,
)
from metalswarm.features.https.trial import Candidate, Trial
from metalswarm.masking import keep_secrets
from metalswarm.model.finding import Finding
from metalswarm.model.service import Service
from metalswarm.model.task import Task
from metalswarm.wait import Run


def version(image, port=80, action="rollback"):
    labels = {"traefik.enable": "true", "traefik.http.services.web.loadbalancer.server.port": str(port)}
    spec = {"Name": "shop_web", "Labels": labels, "TaskTemplate": {"ContainerSpec": {"Image": image}}}
    return Service("web", {**spec, "UpdateConfig": {"FailureAction": action}})


def test_a_drained_trial_task_is_no_verdict_on_its_version():
    api = SimpleNamespace(service_tasks=lambda ids: [Task.of({"Status": {"State": "shutdown"}})])
    unchecked = SimpleNamespace(has_health_check=False)
    probes = SimpleNamespace(managers=lambda: nullcontext(api), container=lambda task: unchecked)
    candidate = Candidate(version("shop:1"), {}, version("shop:2").spec["Labels"], {80}, version("shop:2"))
    with pytest.raises(ClusterError, match="Swarm has stopped its trial task"):
        Trial(None, "blue", probes, candidate, version("shop:2"))._look()


class Swarm:
    """A manager with one service, and the context of a run. Like a real manager, it serves no cancelled run."""

    def __init__(self, current, run=None):
        self.current, self.removed, self.run = current, [], run or Run()
        cluster = SimpleNamespace(name="blue", hosts=("n1", "n2"), https="on")
        self.fleet = SimpleNamespace(clusters={"blue": cluster}, deadlines=SimpleNamespace(swarm=5, job=3600))
        self.shared, self.slots = cache(lambda kind: kind()), SimpleNamespace(changing=lambda hosts: [])

    def with_run(self, run):
        return SimpleNamespace(fleet=self.fleet, run=run)

    def probes(self, ctx, cluster="blue"):
        return SimpleNamespace(managers=lambda: ctx.run.pause(0) or nullcontext(self))

    def service(self, name):
        return self.current

    def services(self):
        return [self.current]

    def service_update(self, service, *, rollback=False):
        spec = self.current.previous_spec if rollback else service.spec
        self.current = replace(self.current, spec=spec, previous_spec=self.current.spec)

    def service_remove(self, name):
        self.removed.append((name, self.current.spec))


@pytest.mark.parametrize("previous", ["shop:1", "shop:2"])
def test_a_rollback_returns_to_the_old_version_also_after_a_restart_of_the_new_one(previous, monkeypatch):
    monkeypatch.setattr(restore, "await_services", lambda *given: {})
    old, swarm = version("shop:1"), Swarm(replace(version("shop:2"), previous_spec=version(previous).spec))
    confirmation = Confirmation(swarm, "blue", swarm.probes(swarm), {}, {"shop_web": old})
    assert (
        confirmation._undo("shop_web", Finding.fault("route-closed", "service shop_web", "closed")).text
        == "closed. The service was rolled back"
    )
    assert swarm.current.spec == old.spec


def test_a_cancelled_release_removes_its_trial(monkeypatch):
    swarm = Swarm(version("shop:1"))
    monkeypatch.setattr(gate, "Probes", swarm.probes)
    route_gate = gate.RouteGate(swarm, "blue", None, print)
    route_gate._trials.add("shop_web--trial")
    swarm.run.cancel.set()
    route_gate.close()
    assert [name for name, _ in swarm.removed] == ["shop_web--trial"]


@pytest.mark.parametrize(("state", "port"), [("paused", 80), ("completed", 81)])
def test_a_paused_change_of_the_port_is_undone_before_its_trial_stops_serving(state, port, monkeypatch):
    old, new = version("shop:1", 80, "pause"), version("shop:2", 81, "pause")
    swarm = Swarm(replace(new, previous_spec=old.spec, update_state=state))
    monkeypatch.setattr(gate, "Probes", swarm.probes)
    route_gate = gate.RouteGate(swarm, "blue", None, print)

    def create_trials(*given):
        route_gate._trials.add("shop_web--trial")
        return {"web": SimpleNamespace(judge=lambda: None, serves=True)}

    route_gate._candidates = lambda stage: {"web": Candidate(old, {}, {}, {80}, version("shop:2"))}
    route_gate._create_trials = create_trials
    assert route_gate.admit(SimpleNamespace(name="shop"), "never") == {}
    route_gate.close()
    assert swarm.removed == [("shop_web--trial", {80: old, 81: new}[port].spec)]


def test_an_ordinary_word_that_is_a_secret_is_hidden_in_dockers_refusal(monkeypatch):
    keep_secrets({"horse": "PASSWORD"})
    swarm = Swarm(version("shop:1"))
    monkeypatch.setattr(gate, "Probes", swarm.probes)
    monkeypatch.setattr(gate, "deploy_stack", lambda *given: "invalid value horse")
    monkeypatch.setattr(gate, "replace", lambda stage, document: stage)
    stage = SimpleNamespace(name="shop", document={"services": {}})
    with pytest.raises(ClusterError, match="was not updated, because Docker refuses the trial") as refused:
        gate.RouteGate(swarm, "blue", None, print)._create_trials(stage, {}, "never")
    assert refused.value.seen == "invalid value ${PASSWORD}"
    assert Release(stage, [], refusal="invalid value horse").reason == "invalid value ${PASSWORD}"


@pytest.mark.parametrize(("kind", "port"), [(REJECTED, "81"), (CLOSED, "80")])
def test_new_containers_keep_their_port_if_only_a_router_is_rejected(kind, port):
    new = version("shop:2", 81, "pause")
    new.spec["Labels"]["traefik.http.routers.bad.rule"] = "Hots(`x`)"
    swarm = Swarm(new)
    confirmation = Confirmation(swarm, "blue", swarm.probes(swarm), {}, {"shop_web": version("shop:1", 80, "pause")})
    assert (
        "has its former Traefik labels again"
        in confirmation._undo("shop_web", Finding.fault("route-closed", "service shop_web", "bad"), kind).text
    )
    assert swarm.current.spec["Labels"] == version("shop:2", port).spec["Labels"]


@pytest.mark.parametrize(("lag", "is_served"), [(2, True), (1000, False)])
def test_a_failed_release_waits_a_while_until_the_proxy_has_read_the_former_labels(monkeypatch, lag, is_served):
    old, new, answers, pauses = version("shop:1"), version("shop:1", 81), [], []
    swarm = Swarm(new, Run(cancel=SimpleNamespace(wait=pauses.append), clock=lambda: sum(pauses)))
    fault = RouteFault("shop_web", REJECTED, "Traefik rejects the router", "")

    def ask_proxies(ctx, cluster, names):
        if swarm.current.spec == old.spec:
            answers.append(len(answers) >= lag)
        return {"n1": RouteReport(faults=[] if any(answers) else [fault])}

    monkeypatch.setattr(confirming, "ask_proxies", ask_proxies)
    labels = {"shop_web": new.spec["Labels"]}
    problems = Confirmation(swarm, "blue", swarm.probes(swarm), labels, {"shop_web": old}).judge((), print)
    assert "has its former Traefik labels again" in problems["shop_web"].text
    assert answers[-1] == is_served


@pytest.mark.parametrize(("removed", "judged", "asked"), [(0, (), []), (1, (), ["shop_web"]), (1, ["shop_web"], [])])
def test_the_other_routes_are_judged_after_labels_have_gone(monkeypatch, removed, judged, asked):
    swarm, gone = Swarm(version("shop:1")), version("auth:1")
    gone.spec["Name"] = "auth_web"
    monkeypatch.setattr(gate, "Probes", swarm.probes)
    monkeypatch.setattr(gate.RouteGate, "_routed_services", lambda self: [("shop", "web")])
    monkeypatch.setattr(Confirmation, "review", lambda self, *given: dict.fromkeys(self._labels))
    before = [swarm.current, gone][: 1 + removed]
    assert [*gate.RouteGate(swarm, "blue", None, print).review(before, judged)] == asked


@pytest.fixture
def swarm(monkeypatch):
    """A swarm whose clock advances with each pause."""
    pauses = []
    swarm = Swarm(version("shop:1"), Run(cancel=SimpleNamespace(wait=pauses.append), clock=lambda: sum(pauses)))
    monkeypatch.setattr(gate, "Probes", swarm.probes)
    monkeypatch.setattr(gate.RouteGate, "_routed_services", lambda self: [("shop", "web")])
    monkeypatch.setattr(gate.RouteGate, "_names_of_other_stacks", lambda self, stack: {"auth"})
    return swarm


def faulty(kind, reason=""):
    return RouteReport(faults=[RouteFault("shop_web", kind, "it is broken", reason)])


@pytest.mark.parametrize(
    ("answers", "said"),
    [
        ({}, "blue: no proxy answers, so nothing serves shop_web"),
        ({"n1": "timeout"}, "blue: no proxy answers, so nothing serves shop_web"),
        ({"n1": RouteReport(), "n2": faulty(REJECTED)}, "blue: on n2, it is broken"),
        ({"n1": faulty(PARTLY_CLOSED)}, "blue: it is broken"),
        ({"n1": faulty(REJECTED, 'middleware "auth@swarm" does not exist')}, "it is broken: middleware"),
    ],
)
def test_a_fault_that_no_rollback_cures_fails_this_update_and_the_next_until_it_ends(swarm, monkeypatch, answers, said):
    monkeypatch.setattr(confirming, "ask_proxies", lambda *given: answers)
    before, warnings = [swarm.current], []
    web = {"deploy": {"labels": swarm.current.spec["Labels"]}}
    stack = SimpleNamespace(name="shop", document={"services": {"web": web}})

    def review(judged, **options):
        problems = gate.RouteGate(swarm, "blue", None, warnings.append, **options).review(before, judged)
        return "; ".join(problem.text for problem in problems.values())

    assert gate.RouteGate(swarm, "blue", None, warnings.append).confirm(stack, ["shop_web"], before) == {}
    assert review(["shop_web"]).startswith(said)
    swarm.shared.cache_clear()
    assert review([], after_failure=True).startswith(said)
    answers = {"n1": RouteReport(), "n2": "its host is dead"}
    assert (review([], after_failure=True), swarm.current) == ("", before[0])
    assert "the proxy on n2 are unknown" in warnings[-1]


@pytest.mark.parametrize(
    ("seconds", "is_changing", "fails"), [(90, False, False), (600, True, False), (600, False, True)]
)
def test_a_proxy_gets_time_to_return_while_its_host_is_updated(swarm, monkeypatch, seconds, is_changing, fails):
    def is_away():
        return swarm.run.clock() < seconds

    swarm.slots.changing = lambda hosts: ["n1"] * (is_changing and is_away())
    monkeypatch.setattr(confirming, "ask_proxies", lambda *given: {} if is_away() else {"n1": RouteReport()})
    assert bool(gate.RouteGate(swarm, "blue", None, print, after_failure=True).review([], [])) == fails


def test_no_service_is_updated_while_no_proxy_can_try_it(swarm):
    attachment = {"Network": {"Spec": {"Name": PROXY_NETWORK}}, "Addresses": ["10.0.1.5/24"]}
    route_gate = gate.RouteGate(swarm, "blue", None, print)
    route_gate._probes = SimpleNamespace(
        serving_tasks=lambda name: [Task.of({"NetworksAttachments": [attachment], "Status": {"State": "running"}})],
        open_ports=lambda *given: None,
    )
    deploy = {"labels": swarm.current.spec["Labels"], "update_config": {"order": "start-first"}}
    with pytest.raises(MetalError, match="a proxy can try shop_web"):
        route_gate._candidate(swarm.current, {"deploy": deploy})


@pytest.mark.parametrize(("opens_after", "is_proved"), [(250, True), (400, False)])
def test_a_trial_has_the_start_period_of_its_health_check_and_is_no_pass_after_it(swarm, opens_after, is_proved):
    trial = version("shop:2")
    trial.spec["TaskTemplate"]["ContainerSpec"]["Healthcheck"] = {"StartPeriod": 300 * 10**9}
    swarm.service_tasks = lambda ids: [Task.of({"Status": {"State": "starting"}})]
    probes = swarm.probes(swarm)
    probes.open_ports = lambda tasks, ports: ports if swarm.run.clock() > opens_after else set()
    candidate = Candidate(swarm.current, {}, trial.spec["Labels"], {80}, version("shop:2"))
    problem = Trial(swarm, "blue", probes, candidate, trial)._await_task()
    assert problem is None if is_proved else problem.code == UNPROVED
