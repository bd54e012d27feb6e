"""What the gate does with a trial that has ended, and how it undoes a change."""

from __future__ import annotations

from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from metalswarm.advice import Problem
from metalswarm.deployment import restore
from metalswarm.deployment.release import Release
from metalswarm.errors import ClusterError
from metalswarm.features.https import confirmation as confirming
from metalswarm.features.https import gate
from metalswarm.features.https.confirmation import Confirmation
from metalswarm.features.https.program.routes import CLOSED, REJECTED, RouteFault, RouteReport
from metalswarm.features.https.trial import Candidate, Trial
from metalswarm.masking import keep_secrets
from metalswarm.wait import Run


def entry(image, port=80, action="rollback"):
    labels = {"traefik.enable": "true", "traefik.http.services.web.loadbalancer.server.port": str(port)}
    spec = {"Name": "shop_web", "Labels": labels, "TaskTemplate": {"ContainerSpec": {"Image": image}}}
    return {"ID": "web", "Version": {"Index": 1}, "Spec": {**spec, "UpdateConfig": {"FailureAction": action}}}


def test_a_drained_trial_task_is_no_verdict_on_its_version():
    api = SimpleNamespace(service_tasks=lambda ids: [{"Status": {"State": "shutdown"}}])
    unchecked = SimpleNamespace(has_health_check=False)
    probes = SimpleNamespace(managers=lambda: nullcontext(api), container=lambda task: unchecked)
    candidate = Candidate(entry("shop:1"), {}, entry("shop:2")["Spec"]["Labels"], {80}, may_run_twice=True)
    with pytest.raises(ClusterError, match="Swarm has stopped its trial task"):
        Trial(None, "blue", probes, candidate, entry("shop:2"))._look()


class Swarm:
    """A manager with one service, and the context of a run. Like a real manager, it serves no cancelled run."""

    def __init__(self, current, run=None):
        self.current, self.removed, self.run = current, [], run or Run()
        cluster = SimpleNamespace(name="blue")
        self.fleet = SimpleNamespace(clusters={"blue": cluster}, deadlines=SimpleNamespace(swarm=5))

    def with_run(self, run):
        return SimpleNamespace(fleet=self.fleet, run=run)

    def probes(self, ctx, cluster="blue"):
        return SimpleNamespace(managers=lambda: ctx.run.pause(0) or nullcontext(self))

    def service(self, name):
        return self.current

    def services(self):
        return [self.current]

    def service_update(self, id_, version, spec, *, rollback=False):
        spec = self.current["PreviousSpec"] if rollback else spec
        self.current = {**self.current, "Spec": spec, "PreviousSpec": self.current["Spec"]}

    def service_remove(self, name):
        self.removed.append((name, self.current["Spec"]))


@pytest.mark.parametrize("previous", ["shop:1", "shop:2"])
def test_a_rollback_returns_to_the_old_version_also_after_a_restart_of_the_new_one(previous, monkeypatch):
    monkeypatch.setattr(restore, "await_services", lambda *given: {})
    old, swarm = entry("shop:1"), Swarm({**entry("shop:2"), "PreviousSpec": entry(previous)["Spec"]})
    confirmation = Confirmation(swarm, "blue", swarm.probes(swarm), {}, {"shop_web": old})
    assert confirmation._undo("shop_web", Problem("closed", "open it")).what == "closed. The service was rolled back"
    assert swarm.current["Spec"] == old["Spec"]


def test_a_cancelled_release_removes_its_trial(monkeypatch):
    swarm = Swarm(entry("shop:1"))
    monkeypatch.setattr(gate, "Probes", swarm.probes)
    route_gate = gate.RouteGate(swarm, "blue", None, print)
    route_gate._trials.add("shop_web--trial")
    swarm.run.cancel.set()
    route_gate.close()
    assert [name for name, _ in swarm.removed] == ["shop_web--trial"]


@pytest.mark.parametrize(("state", "port"), [("paused", 80), ("completed", 81)])
def test_a_paused_change_of_the_port_is_undone_before_its_trial_stops_serving(state, port, monkeypatch):
    old, new = entry("shop:1", 80, "pause"), entry("shop:2", 81, "pause")
    swarm = Swarm({**new, "PreviousSpec": old["Spec"], "UpdateStatus": {"State": state}})
    monkeypatch.setattr(gate, "Probes", swarm.probes)
    route_gate = gate.RouteGate(swarm, "blue", None, print)

    def create_trials(*given):
        route_gate._trials.add("shop_web--trial")
        return {"web": SimpleNamespace(judge=lambda warn: None, serves=True)}

    route_gate._candidates = lambda stage: {"web": Candidate(old, {}, {}, {80}, may_run_twice=True)}
    route_gate._create_trials = create_trials
    assert route_gate.admit(SimpleNamespace(name="shop"), "never") == {}
    route_gate.close()
    assert swarm.removed == [("shop_web--trial", {80: old, 81: new}[port]["Spec"])]


def test_an_ordinary_word_that_is_a_secret_is_hidden_in_dockers_refusal(monkeypatch):
    keep_secrets({"horse": "PASSWORD"})
    swarm, warnings = Swarm(entry("shop:1")), []
    monkeypatch.setattr(gate, "Probes", swarm.probes)
    monkeypatch.setattr(gate, "deploy_stack", lambda *given: "invalid value horse")
    monkeypatch.setattr(gate, "replace", lambda stage, document: stage)
    stage = SimpleNamespace(name="shop", document={"services": {}})
    gate.RouteGate(swarm, "blue", None, warnings.append)._create_trials(stage, {}, "never")
    assert warnings[0].endswith("which Docker refuses: invalid value ${PASSWORD}")
    assert Release(stage, [], refusal="invalid value horse").reason == "invalid value ${PASSWORD}"


@pytest.mark.parametrize(("kind", "port"), [(REJECTED, "81"), (CLOSED, "80")])
def test_new_containers_keep_their_port_if_only_a_router_is_rejected(kind, port):
    new = entry("shop:2", 81, "pause")
    new["Spec"]["Labels"]["traefik.http.routers.bad.rule"] = "Hots(`x`)"
    swarm = Swarm(new)
    confirmation = Confirmation(swarm, "blue", swarm.probes(swarm), {}, {"shop_web": entry("shop:1", 80, "pause")})
    assert "has its former Traefik labels again" in confirmation._undo("shop_web", Problem("bad", ""), kind).what
    assert swarm.current["Spec"]["Labels"] == entry("shop:2", port)["Spec"]["Labels"]


@pytest.mark.parametrize(("lag", "is_served"), [(2, True), (1000, False)])
def test_a_failed_release_waits_a_while_until_the_proxy_has_read_the_former_labels(monkeypatch, lag, is_served):
    old, new, answers, pauses = entry("shop:1"), entry("shop:1", 81), [], []
    swarm = Swarm(new, Run(cancel=SimpleNamespace(wait=pauses.append), clock=lambda: sum(pauses)))
    fault = RouteFault("shop_web", REJECTED, "Traefik rejects the router", "")

    def ask_proxies(ctx, cluster, names):
        if swarm.current["Spec"] == old["Spec"]:
            answers.append(len(answers) >= lag)
        return {"n1": RouteReport(faults=[] if any(answers) else [fault])}

    monkeypatch.setattr(confirming, "ask_proxies", ask_proxies)
    labels = {"shop_web": new["Spec"]["Labels"]}
    problems = Confirmation(swarm, "blue", swarm.probes(swarm), labels, {"shop_web": old}).judge((), print)
    assert "has its former Traefik labels again" in problems["shop_web"].what
    assert answers[-1] == is_served


@pytest.mark.parametrize(("removed", "judged", "asked"), [(0, (), []), (1, (), ["shop_web"]), (1, ["shop_web"], [])])
def test_the_other_routes_are_judged_after_labels_have_gone(monkeypatch, removed, judged, asked):
    swarm, gone = Swarm(entry("shop:1")), entry("auth:1")
    gone["Spec"]["Name"], swarm.fleet.clusters["blue"].https = "auth_web", "on"
    monkeypatch.setattr(gate, "Probes", swarm.probes)
    monkeypatch.setattr(gate.RouteGate, "_routed_services", lambda self: [("shop", "web")])
    monkeypatch.setattr(Confirmation, "judge", lambda self, *given: dict.fromkeys(self._labels))
    before = [swarm.current, gone][: 1 + removed]
    assert [*gate.RouteGate(swarm, "blue", None, print).review(before, judged)] == asked
