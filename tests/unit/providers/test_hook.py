from typing import Any

import pytest
from pulumi.output import Unknown

from metalswarm.components.internal.inputs import hook_inputs
from metalswarm.providers.hook import HookProvider
from metalswarm.settings.spec import HookSpec, Moment
from tests.unit.providers.wire import arriving
from tests.unit.small_fleet import document

PROVIDER = HookProvider()
NTP = {"after": "ready", "run": "install", "delete": "remove", "stdin": "token"}


def with_hook(**changes: Any) -> dict[str, Any]:
    wanted = document()
    wanted["hooks"] = {"ntp": {**NTP, **changes}}
    return wanted


@pytest.fixture
def inputs(begin):
    return arriving(hook_inputs(begin(with_hook()), "n1", "ntp", parent_id="n1/g1/ready", host_key="ssh-ed25519 A"))


@pytest.fixture
def born(act, inputs):
    act("metalswarm.rollout.hooks.ensure_hook")
    return arriving(PROVIDER.create(inputs).outs)


def test_a_hook_runs_with_the_pinned_key_and_the_name_of_its_secret(act, inputs) -> None:
    ensure = act("metalswarm.rollout.hooks.ensure_hook")
    made = PROVIDER.create(inputs)
    assert made.id == "n1/g1/ready/hook/ntp"
    _, access, name, spec = ensure.call_args.args
    assert (access.host, access.host_key, name) == ("n1", "ssh-ed25519 A", "ntp")
    assert spec == HookSpec(Moment.READY, "install", delete="remove", stdin="token")
    assert not PROVIDER.diff(made.id, arriving(made.outs), inputs).changes


@pytest.mark.parametrize(
    ("change", "replaced"),
    [({"run": "install more"}, []), ({"delete": "purge"}, []), ({"parent_id": Unknown()}, ["parent_id"])],
)
def test_a_new_system_runs_it_again_and_a_new_command_is_an_update(born, inputs, change, replaced) -> None:
    found = PROVIDER.diff("x", born, {**inputs, **change})
    assert (found.changes, found.replaces) == (True, replaced)


def moved() -> dict[str, Any]:
    wanted = with_hook()
    wanted["clusters"]["blue"]["managers"] = ["n2"]
    wanted["pools"]["core"]["hosts"] = ["n2"]
    wanted["pools"]["engines"]["hosts"] = ["n1", "n3"]
    return wanted


def reinstalled() -> dict[str, Any]:
    return {**with_hook(), "hosts": {"n1": {"generation": 2}}}


@pytest.mark.parametrize(
    ("wanted", "registered", "leaves", "waits"),
    [(document(), True, False, False),
     (reinstalled(), True, True, True),
     (moved(), True, True, False),
     (with_hook(), False, True, False)],
    ids=["removed alone", "reinstalled", "in another pool", "destroyed"],
)  # fmt: skip
def test_a_host_that_stays_must_answer_and_a_reinstalled_one_waits_for_its_slot(
    monkeypatch, act, begin, inputs, born, wanted, registered, leaves, waits
) -> None:
    begin(wanted)
    if registered:
        PROVIDER.check(born, {**inputs, "hook": "other"})
    slots: list[str] = []
    monkeypatch.setattr("metalswarm.rollout.reinstall.await_host", lambda ctx, host, reinstalled: slots.append(host))
    monkeypatch.setattr("metalswarm.rollout.successors.await_new_servers", lambda *_: None)
    end = act("metalswarm.rollout.hooks.end_hook")
    PROVIDER.delete("x", {**born, "moment": "after join"})
    assert end.call_args.kwargs == {"leaves": leaves}
    assert slots == (["n1"] if waits else [])
