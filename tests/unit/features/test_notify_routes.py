"""Messages about routes that the proxies do not serve."""

import json
from dataclasses import asdict

import pytest

from metalswarm.features.https.files import COMMAND
from metalswarm.features.https.program.routes import REJECTED, RouteFault, RouteReport
from metalswarm.features.notify import routes
from tests.unit.features.test_notify import watch as watch
from tests.unit.features.test_notify import webhook as webhook
from tests.unit.features.timer_world import world as world

FAULT = RouteFault("shop_web", REJECTED, "Traefik rejects the router shop of shop_web", "it quotes a label")


@pytest.fixture
def proxy(world, monkeypatch):
    """Return a function that sets the faults of the proxy on n1."""
    assert COMMAND.installed == routes.HTTPS_COMMAND
    command = world.write(routes.HTTPS_COMMAND, f"#!/bin/sh\nexec cat {world.root}/report\n")
    command.chmod(0o755)
    monkeypatch.setattr(routes, "HTTPS_COMMAND", str(command))
    for name, node in world.nodes.items():
        node["ManagerStatus"] = {"Leader": name == "n1", "Reachability": "reachable"}
    return lambda *faults: world.write("report", json.dumps(asdict(RouteReport([*faults]))))


def test_a_fault_of_several_proxies_gives_one_message_without_traefiks_words_and_one_at_its_end(world, watch, proxy):
    proxy(FAULT)
    routes.publish(world.engine, "n2", {FAULT.service: FAULT.text})
    assert watch() == [
        f"blue: on n1, n2, {FAULT.text} (since 2026-01-01 00:00 UTC). `metalswarm status` shows the cause"
    ]
    proxy()
    assert not watch()
    world.nodes["n2"]["ManagerStatus"] = None
    (line,) = watch()
    assert line.startswith("blue: resolved at")


def test_a_task_that_is_still_starting_is_not_reported(watch, proxy):
    proxy(FAULT)
    assert not watch(20)
    proxy()
    assert not watch()


def test_a_proxy_that_cannot_be_asked_is_reported_until_https_is_removed(world, watch, proxy):
    (line,) = watch()
    assert line.startswith("blue: on n1, the proxy does not answer")
    (world.root / COMMAND.installed.lstrip("/")).unlink()
    (line,) = watch()
    assert line.startswith("blue: resolved at")
    assert [*world.configs] == ["metalswarm-notify"]
