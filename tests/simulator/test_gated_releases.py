"""The steps around the gate. The simulator has no proxy, so the gate here only notes what it is asked."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from metalswarm.deployment import manager
from metalswarm.deployment.gate import UNPROVED as UNPROVED_CODE
from metalswarm.model.finding import Cure, Finding
from tests.simulator import test_guards
from tests.simulator.test_guards import Start, User
from tests.simulator.test_releases import running

start = test_guards.start
PROBLEM = Finding.fault("route-closed", "service", "the proxy cannot serve it", Cure("correct it"))
UNPROVED = Finding.fault(UNPROVED_CODE, "service", "it has not started", Cure("correct it"))


@pytest.fixture
def user(start: Start) -> User:
    user = start("small")
    user.simulation.stacks["blog"] = {"services": {"web": service("blog:1"), "memcached": service("memcached:1")}}
    user.succeeds("up")
    return user


@pytest.fixture
def services(user: User) -> dict:
    return user.simulation.stacks["blog"]["services"]


@pytest.fixture
def gate(user: User, monkeypatch: pytest.MonkeyPatch) -> SimpleNamespace:
    gate = SimpleNamespace(close=lambda: None, admit=lambda *given: {}, confirm=lambda *given: {})
    gate.review = lambda *given: {}
    gate.watches = lambda stack: stack.name == "blog" and "web" in stack.document["services"]

    def create(ctx, **given):
        gate.ctx, gate.after_failure = ctx, given["after_failure"]
        return gate

    monkeypatch.setattr("metalswarm.features.https.gate.RouteGate", create)
    return gate


def service(image: str, *needs: str) -> dict:
    return {"image": image, "deploy": {"replicas": 1}, **({"depends_on": [*needs]} if needs else {})}


def test_a_trial_finds_its_new_dependency_and_the_old_version_keeps_its_own(user, services, gate) -> None:
    seen = []

    def admit(stage, resolve):
        seen.append([running(user, f"blog_{name}") for name in ("redis", "memcached", "crawler")])
        return {}

    gate.admit = admit
    del services["memcached"]
    services.update(web=service("blog:2"), redis=service("redis:1"), crawler=service("crawler:1", "web"))
    user.succeeds("up")
    assert seen == [[["redis:1"], ["memcached:1"], []]]
    assert (running(user, "blog_web"), running(user, "blog_memcached")) == (["blog:2"], [])


def test_a_refused_version_removes_no_service(user, services, gate) -> None:
    gate.admit = lambda *given: {"blog_web": PROBLEM}
    del services["memcached"]
    services["web"] = service("blog:2")
    assert PROBLEM.text in user.fails("up")
    assert (running(user, "blog_web"), running(user, "blog_memcached")) == (["blog:1"], ["memcached:1"])


@pytest.mark.parametrize(("needed", "runs"), [("memcached:2", "blog:2"), ("memcached:3", "blog:1")])
def test_a_version_that_does_not_start_is_tried_again_after_the_others_and_never_passes_unproved(
    user, services, gate, needed, runs
) -> None:
    gate.admit = lambda *given: {} if running(user, "blog_memcached") == [needed] else {"blog_web": UNPROVED}
    services.update(web=service("blog:2"), memcached=service("memcached:2"))
    (user.succeeds if runs == "blog:2" else user.fails)("up")
    assert (running(user, "blog_web"), running(user, "blog_memcached")) == ([runs], ["memcached:2"])


def test_an_unproved_version_removes_no_service(user, services, gate) -> None:
    services["worker"] = service("worker:1")
    user.succeeds("up")
    gate.admit = lambda *given: {"blog_web": UNPROVED}
    del services["memcached"]
    services["web"] = service("blog:2")
    assert UNPROVED.text in user.fails("up")
    assert (running(user, "blog_web"), running(user, "blog_memcached")) == (["blog:1"], ["memcached:1"])


def test_no_host_is_drained_during_a_trial(user, services, gate) -> None:
    drains = []

    def admit(stage, resolve):
        host = user.world.containers("blog_web")[0][0].name
        drains.append(gate.ctx.slots.begin_drain(host) is True)
        gate.ctx.slots.end_drain(host)
        return {}

    gate.admit = admit
    services["web"] = service("blog:2")
    user.succeeds("up")
    assert drains == [False]


def test_routes_are_judged_although_another_service_has_crashed(user, services, gate) -> None:
    gate.confirm = lambda stack, deployed, before: dict.fromkeys(deployed, PROBLEM)
    services.update(web=service("blog:2"), memcached=service("memcached:2-crashing"))
    error = user.fails("up")
    assert "service blog_memcached" in error
    assert error.count(PROBLEM.text) == 1


@pytest.mark.parametrize(("accepted", "is_judged"), [("web", True), ("memcached", False)])
def test_the_routes_that_docker_has_changed_before_a_refusal_are_judged(
    user, services, gate, monkeypatch, accepted, is_judged
) -> None:
    deploy_on = manager.deploy_on

    def refuse_the_other_service(ssh, stack, **options):
        document = {**stack.document, "services": {accepted: stack.document["services"][accepted]}}
        return replace(deploy_on(ssh, replace(stack, document=document), **options), status=1, errors="invalid mount")

    monkeypatch.setattr(manager, "deploy_on", refuse_the_other_service)
    gate.confirm = lambda stack, deployed, before: dict.fromkeys(deployed, PROBLEM)
    services.update(web=service("blog:2"), memcached=service("memcached:2"))
    error = user.fails("up")
    assert "stack blog: invalid mount" in error
    assert error.count(PROBLEM.text) == is_judged


def test_a_broken_route_of_another_stack_fails_the_update(user, services, gate) -> None:
    gate.review = lambda before, judged: {} if "shop_db" in judged else {"shop_db": PROBLEM}
    services["web"] = service("blog:2")
    assert PROBLEM.text in user.fails("up")
    assert (running(user, "blog_web"), gate.after_failure) == (["blog:2"], False)
    assert PROBLEM.text in user.fails("up")
    assert gate.after_failure
