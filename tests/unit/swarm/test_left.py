"""A host is taken out of its swarm once a run, by whichever of its links goes first."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from metalswarm.context import Context
from metalswarm.model.node import Role
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.sections.swarm import SwarmSpec
from metalswarm.swarm.membership import leave as left
from metalswarm.swarm.spec import NodeSpec
from metalswarm.wait import Run
from tests.unit.small_fleet import small_fleet

Ensure = Callable[..., None]


class Clock:
    """A second a look: time passes only while somebody waits."""

    def __init__(self) -> None:
        self.now = 0.0

    def __call__(self) -> float:
        self.now += 1.0
        return self.now


@pytest.fixture
def ctx(tmp_path: Path) -> Context:
    run = Run(progress=lambda line: None, clock=Clock())
    return Context.open(small_fleet(tmp_path), Credentials.from_config({"metalswarm:manager-default": "key"}, {}), run)


@pytest.fixture
def gone(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    gone: list[str] = []
    monkeypatch.setattr(left, "remove_node", lambda ctx, spec, record, **how: gone.append(spec.host))
    return gone


@pytest.fixture
def ensure(ctx: Context) -> Ensure:
    def ensure(ctx: Context = ctx, **how: Any) -> None:
        spec = NodeSpec("n2", ctx.access("n2"), "blue", Role.WORKER, SwarmSpec())
        left.ensure_removed(
            ctx, spec, None, **{"destroying_cluster": True, "dead": False, "abandon_data": False, **how}
        )

    return ensure


def test_a_node_is_removed_once_also_by_two_resources_at_the_same_time(ensure: Ensure, gone: list[str]) -> None:
    with ThreadPoolExecutor(2) as threads:
        for done in [threads.submit(ensure), threads.submit(ensure)]:
            done.result(30)
    assert gone == ["n2"]


def test_who_joins_again_can_leave_again(ctx: Context, ensure: Ensure, gone: list[str]) -> None:
    ensure()
    ctx.departures.note_joining("n2", "blue")
    ensure()
    assert gone == ["n2", "n2"]
