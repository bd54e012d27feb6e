"""A new rule needs one entry in the list, and then every reader prints it."""

from dataclasses import replace

import pytest
import yaml

from metalswarm.commands.report.facts import page_of
from metalswarm.commands.report.page import render_page
from metalswarm.commands.status.report import FleetStatus
from metalswarm.commands.status.stacks import compare_stacks
from metalswarm.compose.syntax.service import declared_services
from metalswarm.model import checks
from metalswarm.model.checks import Rule, check_node, check_service
from metalswarm.model.facts import NodeFacts, ServiceFacts, Symptom
from metalswarm.model.finding import Cure, Look, Severity
from metalswarm.model.labels import NAMESPACE
from metalswarm.model.node import Node, Role
from metalswarm.model.service import Service
from metalswarm.model.snapshot import Snapshot
from metalswarm.swarm.supervision.advice import SwarmServices
from tests.unit.compose.projects import prepare
from tests.unit.features.test_notify import watch as watch
from tests.unit.features.test_notify import webhook as webhook
from tests.unit.features.timer_world import world as world
from tests.unit.report.fleets import NOW, fleet_of_size, status_of

WORDS, CURE = "uses the tag latest", "give its image a version"


def latest_tag(facts):
    return Symptom(WORDS, cure=Cure(Look(CURE))) if facts.service.has_latest_tag else None


@pytest.mark.parametrize("severity", [Severity.WARNING, Severity.FAULT])
def test_a_new_rule_appears_in_the_preview_status_the_report_and_notifications(
    monkeypatch, tmp_path, world, watch, severity
):
    has_latest_tag = property(lambda service: service.image_name.endswith(":latest"))
    monkeypatch.setattr(Service, "has_latest_tag", has_latest_tag, raising=False)
    monkeypatch.setattr(checks, "SERVICE_RULES", [Rule("latest-tag", severity, latest_tag)])
    images = {"web": "shop:latest", "db": "postgres:18"}

    declared = {"services": {name: {"image": image} for name, image in images.items()}}
    prepared, advice = prepare(tmp_path, yaml.safe_dump(declared), compose=False), CURE.capitalize()
    preview = [note.text for note in prepared.findings if note.code == "latest-tag"], [*prepared.harms]
    if severity is Severity.FAULT:
        assert preview == ([], [f"shop: web {WORDS}. {advice}"])
    else:
        assert preview == ([f"shop: warning: web {WORDS}. {advice}"], [])

    for name, image in images.items():
        world.deploy(f"shop_{name}", replicas=1, ContainerSpec={"Image": image})
        world.services[f"shop_{name}"]["Spec"]["Labels"][NAMESPACE] = "shop"
    swarm = world.engine.snapshot()
    (stack,) = compare_stacks("blue", ["shop"], SwarmServices(swarm.services, swarm.tasks, swarm.nodes), {})
    status, line = FleetStatus({}, stacks=(stack,)), f"service shop_web in blue: {WORDS}"
    if severity is Severity.FAULT:
        assert [(fault.code, fault.text) for fault in stack.faults()] == [("latest-tag", line)]
        assert (status.good, status.next_step) == (False, CURE)
    else:
        assert (status.good, stack.warnings()) == (True, [f"{line}; {CURE}"])

    fleet = fleet_of_size(tmp_path, 12)
    assert WORDS in render_page(page_of(fleet, replace(status_of(fleet), stacks=(stack,)), (), {}, NOW))

    (message,) = watch()
    assert message.startswith(f"blue: service shop_web: {WORDS} (since ")


def test_the_cause_in_a_new_rule_is_not_posted(monkeypatch, world, watch):
    rule = Rule("bad-login", Severity.FAULT, lambda _: Symptom("cannot log in", "wrong password correct-horse"))
    monkeypatch.setattr(checks, "SERVICE_RULES", [rule])
    world.deploy("web", replicas=1)
    (message,) = watch()
    assert "cannot log in: an error that is not posted" in message
    assert "correct-horse" not in message


@pytest.mark.parametrize("mode", ["replicated", "global", "replicated-job", "global-job"])
def test_the_rules_about_tasks_find_nothing_in_a_compose_file(mode):
    deploy = {"mode": mode, "labels": {"metalswarm.min-replicas": "2"}}
    swarm = Snapshot(declared_services("shop", {"services": {"web": {"image": "shop:1", "deploy": deploy}}}))
    assert check_service(ServiceFacts(swarm.services[0], swarm)) == []


@pytest.mark.parametrize(
    ("changes", "code", "words"),
    [
        ({"state": "down"}, "node-not-ready", "its node is down, wanted ready"),
        ({"state": "down", "availability": "drain"}, "node-not-ready", "is down and drain, wanted ready and active"),
        ({"availability": "pause"}, "node-availability", "its node is pause, wanted active"),
        ({"wanted_role": "worker"}, "node-role", "its node is worker, wanted manager"),
        ({"reachable": False}, "manager-unreachable", "the leader does not reach its node"),
    ],
)
def test_a_node_is_compared_with_the_settings_of_its_host(changes, code, words):
    manager = Node("1", "n1", "manager", reachable=True)
    assert check_node(NodeFacts(manager, "active", Role.MANAGER)) == []
    (finding,) = check_node(NodeFacts(replace(manager, **changes), "active", Role.MANAGER))
    assert (finding.code, finding.subject) == (code, "node n1")
    assert finding.text.endswith(words)
