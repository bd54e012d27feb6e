"""Barriers of Consul, the swarm and the container manager end as soon as the hosts that they need have failed."""

from collections.abc import Callable
from contextlib import nullcontext
from dataclasses import dataclass
from pathlib import Path
from types import SimpleNamespace

import pytest

from metalswarm.consul import formed as consul
from metalswarm.consul.plan import Voters
from metalswarm.context import Context
from metalswarm.errors import ClusterError
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.ssh.forwarding import ForwardingForbidden
from metalswarm.stackengine import ring
from metalswarm.swarm.managers import ReachableManagers
from metalswarm.swarm.membership import gates as swarm
from metalswarm.swarm.state import View
from metalswarm.wait import Pending, Run
from tests.unit.small_fleet import document, small_fleet
from tests.unit.swarm.test_patience import node

SECRETS = {"metalswarm:manager-default": "key", "metalswarm:seed": "REVG" * 10 + "REU="}
MANAGERS = ["n1", "n2", "n3"]
SOON = 60


@dataclass
class Clock:
    """Clock that only pauses advance."""

    now: float = 0.0

    def __call__(self) -> float:
        return self.now


class SkippingRun(Run):
    def pause(self, seconds: float, *, host: str | None = None) -> None:
        self.clock.now += seconds


@pytest.fixture
def ctx(tmp_path: Path) -> Context:
    """Context of a cluster whose three managers all run Consul servers and the container manager."""
    wanted = document()
    wanted["clusters"]["blue"]["managers"] = MANAGERS
    wanted["pools"]["core"]["hosts"] = [*MANAGERS, "n5"]
    del wanted["pools"]["engines"]
    return Context.open(small_fleet(tmp_path, wanted), Credentials.from_config(SECRETS, {}), SkippingRun(clock=Clock()))


@pytest.fixture
def answers(monkeypatch: pytest.MonkeyPatch) -> Callable[..., None]:
    """Set the managers that have joined all layers."""

    def set_joined(*names: str) -> None:
        view = (None, View("swarm", tuple(map(node, names)))) if names else None
        monkeypatch.setattr(ReachableManagers, "open", lambda self, which: nullcontext(view))
        monkeypatch.setattr(consul, "find_leader", lambda *a, **k: names[0] if names else Pending("no leader"))
        api = SimpleNamespace()
        monkeypatch.setattr(consul, "member_api", lambda *a, **k: nullcontext(api))
        voters = Voters(frozenset(names), frozenset(names))
        monkeypatch.setattr(consul, "read_voters", lambda api, run: voters)
        nodes = tuple(SimpleNamespace(name=name, admin=True, active=True) for name in names)
        monkeypatch.setattr(ring, "observe_ring", lambda *a, **k: (dict.fromkeys(names, nodes), ["others: silent"]))

    return set_joined


def seconds(ctx: Context, wait: Callable[[], object]) -> float:
    began = ctx.run.clock()
    wait()
    return ctx.run.clock() - began


@pytest.mark.parametrize("layer", [consul, swarm, ring])
@pytest.mark.parametrize("joined", [(), ("n1",)])
def test_a_barrier_ends_when_its_hosts_have_failed(ctx: Context, answers, layer, joined) -> None:
    answers(*joined)
    failed = [name for name in MANAGERS if name not in joined]
    for name in ("n5", *failed):
        ctx.slots.fail(name, "no such command: docker")

    def wait() -> None:
        with pytest.raises(ClusterError, match=f"blue cannot form: {', '.join(failed)} failed in this run"):
            layer.wait_formed(ctx, "blue")

    assert seconds(ctx, wait) < SOON


def test_consuls_barrier_also_ends_if_the_failed_hosts_forbid_forwarding(ctx: Context, monkeypatch) -> None:
    def forbidden(*_, **__):
        raise ForwardingForbidden("root", "127.0.0.1:8501", "administratively prohibited", host="n1")

    monkeypatch.setattr(consul, "find_leader", forbidden)
    for name in MANAGERS:
        ctx.slots.fail(name, "the login is disabled")
    with pytest.raises(ClusterError, match="blue cannot form: n1, n2, n3 failed in this run"):
        consul.wait_formed(ctx, "blue")
    assert ctx.run.clock() < SOON


@pytest.mark.parametrize("layer", [consul, swarm, ring])
def test_a_barrier_waits_while_a_failed_host_is_still_changed(ctx: Context, answers, layer) -> None:
    answers()
    for name in MANAGERS:
        ctx.slots.fail(name, "did not answer at once")

    def wait() -> None:
        with pytest.raises(ClusterError, match="timeout after"):
            layer.wait_formed(ctx, "blue")

    with ctx.slots.under_way("n1"), ctx.slots.under_way("n2"), ctx.slots.under_way("n3"):
        assert seconds(ctx, wait) > SOON


def test_workers_do_not_wait_for_a_manager_that_has_failed(ctx: Context, answers) -> None:
    answers("n1", "n2")
    ctx.slots.fail("n3", "no such command: docker")

    def wait() -> None:
        assert swarm.wait_formed(ctx, "blue") == ("n3",)

    assert seconds(ctx, wait) < SOON


def test_the_barrier_of_consul_has_time_for_the_installation_of_its_servers(ctx: Context, answers) -> None:
    answers()

    def wait() -> None:
        with pytest.raises(ClusterError, match="timeout after"):
            consul.wait_formed(ctx, "blue")

    assert seconds(ctx, wait) > ctx.fleet.deadlines.boot
