"""A voter that leaves and the one that takes over, in one update: the first waits, the second gets the turn."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from functools import partial
from pathlib import Path
from threading import Event
from types import SimpleNamespace
from typing import Any

import pytest

from metalswarm.consul import leave as consul
from metalswarm.consul.spec import MemberSpec
from metalswarm.context import Context
from metalswarm.locks import cluster_lock
from metalswarm.settings.load import load_fleet
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.stackengine import node as stackengine
from metalswarm.stackengine.spec import ManagerNodeSpec
from metalswarm.wait import Pending, Run
from tests.unit.small_fleet import OWNER, document, write_inventory


@pytest.fixture
def ctx(tmp_path: Path) -> Context:
    write_inventory(tmp_path)
    told = document()
    told["clusters"]["blue"]["managers"] = ["n1", "n2", "n3"]
    told["pools"]["core"]["hosts"] = ["n1", "n2", "n3"]
    told["pools"] = {"core": told["pools"]["core"]}
    fleet = load_fleet(told, root=tmp_path, owner=OWNER)
    credentials = Credentials.from_config({"metalswarm:manager-default": "key"}, {})
    return Context.open(fleet, credentials, Run(progress=lambda line: None))


def leaves_after(
    layer: str, ctx: Context, leave: Callable[[], object], waits: Event, joined: Event, left: list[str]
) -> None:
    """Let a host leave while its successor needs the turn to join."""
    with ThreadPoolExecutor(1) as threads:
        leaving = threads.submit(leave)
        assert waits.wait(10), "it never asked whether it may go"
        with cluster_lock(layer, "blue", host="n2", deadline=ctx.run.deadline(10)):
            assert not left
            joined.set()
        leaving.result(30)
    assert left == ["n1"]


def test_a_consul_server_waits_for_its_successor_without_the_turn(
    ctx: Context, monkeypatch: pytest.MonkeyPatch
) -> None:
    waits, joined, left = Event(), Event(), []

    def waits_for(ctx: Context, spec: MemberSpec, *, dead: bool) -> Pending | None:
        waits.set()
        return None if joined.is_set() else Pending("n2 must be a healthy voter first")

    monkeypatch.setattr(consul, "_waits_for", waits_for)
    monkeypatch.setattr(consul, "_deregister", lambda ctx, spec, ssh: left.append(spec.host))
    monkeypatch.setattr(consul, "reach_leaver", lambda *a, **k: None)
    spec = MemberSpec.of(ctx.fleet, "n1")
    leaves_after("consul", ctx, partial(consul.remove_member, ctx, spec, destroying_cluster=False), waits, joined, left)


def test_a_ring_member_waits_for_its_successor_without_the_turn(ctx: Context, monkeypatch: pytest.MonkeyPatch) -> None:
    waits, joined, left = Event(), Event(), []

    def ask_ring(*args: Any) -> str | Pending:
        waits.set()
        return "n2" if joined.is_set() else Pending("n2 must be active in the ring first")

    monkeypatch.setattr(stackengine, "_ask_ring", ask_ring)
    monkeypatch.setattr(stackengine, "_deregister", lambda ctx, driver, spec, ssh: left.append(spec.host))
    monkeypatch.setattr(stackengine, "reach_leaver", lambda *a, **k: None)
    record = SimpleNamespace(read=lambda: frozenset({"n1"}))
    monkeypatch.setattr(stackengine, "open_ring_record", lambda ctx, cluster: nullcontext(record))
    spec = ManagerNodeSpec.of(ctx.fleet, "n1")
    leave = partial(stackengine.remove_manager_node, ctx, spec, destroying_cluster=False)
    leaves_after("stackengine", ctx, leave, waits, joined, left)
