"""The end of the program in `pulumi destroy`; tests/engine/test_destroy.py has the real engine."""

from typing import Any

import pulumi
import pytest
from pulumi.runtime.mocks import set_mocks

from metalswarm.components.internal.fleet import build_fleet
from metalswarm.rollout.unfinished import Built
from metalswarm.runtime.program.destroying import describe_destroy
from metalswarm.runtime.server import DESTROY, SUMMARY
from metalswarm.settings.spec import Fleet
from tests.unit.components.registration import Echo, event_loop
from tests.unit.rollout.test_actions import built


class Engine(Echo):
    """An engine that answers with the outputs of the last update."""

    def __init__(self, destroys: bool) -> None:
        self.destroys = destroys

    def call(self, args: Any) -> Any:
        assert args.token in (DESTROY, SUMMARY)
        return {"destroys": self.destroys}


@pytest.fixture
def shown(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    lines: list[str] = []
    monkeypatch.setattr(pulumi.log, "info", lambda text, *_, **__: lines.extend(text.splitlines()))
    return lines


def store(monkeypatch: pytest.MonkeyPatch, fleet: Fleet, *hosts: str) -> None:
    """Let the state have the resources of these hosts."""
    state = Built(tuple(resource for resource in built(fleet).stored or () if resource.host in hosts))
    monkeypatch.setattr("metalswarm.runtime.program.destroying.read_resources", lambda owner, journal: state)


def run(fleet: Fleet, *, destroys: bool, preview: bool = True) -> None:
    with event_loop() as loop:
        set_mocks(Engine(destroys), project="shop", stack="prod", preview=preview)

        async def program() -> None:
            async def whole() -> None:
                await describe_destroy(fleet, await build_fleet(fleet))

            await pulumi.runtime.stack.run_pulumi_func(whole)

        loop.run_until_complete(program())


def test_a_destroy_shows_the_hosts_of_the_last_update(fleet, shown, monkeypatch) -> None:
    store(monkeypatch, fleet, *fleet.hosts)
    run(fleet, destroys=True)
    assert shown == [
        "blue: WILL BE DELETED with its services, secrets and configs; n1, n2 leave",
        "no update has read the services of blue yet",
        "n3 leaves this stack and keeps running",
        "n4 leaves this stack without a change of power",
        "n1, n2 leave this stack and are switched off",
        "n1, n2, n3: Docker Engine is stopped, its data stays",
        "systems, volumes and images stay on the disks of n1, n2, n3, n4",
    ]


@pytest.mark.parametrize("preview", [True, False])
def test_a_second_destroy_shows_what_the_first_one_left(fleet, shown, preview, monkeypatch) -> None:
    store(monkeypatch, fleet, "n2")
    run(fleet, destroys=True, preview=preview)
    assert shown == [
        "n1, n3, n4 have left this stack already, in an earlier destroy",
        "blue: WILL BE DELETED with its services, secrets and configs; n2 leaves",
        "no update has read the services of blue yet",
        "n2 leaves this stack and is switched off",
        "n2: Docker Engine is stopped, its data stays",
        "systems, volumes and images stay on the disks of n2",
    ]


def test_other_runs_show_nothing_of_it(fleet, shown) -> None:
    run(fleet, destroys=False)
    assert shown == []
