"""The resources of one host, asked as the engine asks them."""

from dataclasses import replace

import pytest

from metalswarm.cluster.diff import BEGUN
from metalswarm.commands.status.ask_host import with_features
from metalswarm.components.internal.inputs import hook_inputs, host_inputs
from metalswarm.docker.spec import EngineSpec
from metalswarm.features.host import change_features, remove_features
from metalswarm.host.spec import ReadySpec, ReadyStatus
from metalswarm.rollout.system import change_system
from metalswarm.runtime.provider.process import process
from metalswarm.runtime.server.unfinished import Unfinished
from tests.lab.scenario import patched
from tests.unit.features.machine import Machine
from tests.unit.previewing import PROVIDERS
from tests.unit.providers.conftest import begin as begin
from tests.unit.providers.conftest import told as told
from tests.unit.providers.wire import arriving
from tests.unit.small_fleet import OWNER, document

_BASE = {
    "boot": {"host": "here", "interface": "eth0", "subnet": "10.0.0.0/24", "gateway": "10.0.0.254"},
    "pools": {"core": {"system": "debian-13"}, "spare": {"system": "debian-13"}},
    "clusters": {"blue": {"backup": {"volumes": "none"}}},  # a test turns on the feature that it is about
}
_FACTS = {
    f"n{at}": {
        "blank": True,
        "macs": [f"52:54:00:00:00:0{at}"],
        "bmc": {"address": f"10.9.0.{at}", "protocol": "redfish"},
    }
    for at in (1, 2)
}


class Stack:
    """Updates of n2. Each one fails the test if it records an action that its preview has not announced.

    :ivar lines: of the last preview.
    """

    def __init__(self, begin, machine):
        self._begin, self.machine, self.state, self.done, self.lines = begin, machine, {}, [], []

    def up(self, edit, *, foreseen=True):
        fleet = self._begin(patched(patched(document(), _BASE), edit), **_FACTS)
        process.remember("host", "n2")
        self.done.clear()
        self.machine.events.clear()
        wanted = {
            "HostReady": host_inputs(ReadySpec, fleet, "n2"),
            **({"Hook": hook_inputs(fleet, "n2", "tuning")} if fleet.hosts["n2"].hooks else {}),
            "DockerEngine": host_inputs(EngineSpec, fleet, "n2"),
        }
        wanted = {kind: arriving({**news, "parent_id": "n2/g1/power"}) for kind, news in wanted.items()}
        due = [kind for kind, news in wanted.items() if self._differs(kind, news)]
        changes = process.preview._changes.values()
        self.lines = [line for one in changes for line in (*one.disrupts, *one.settings)]
        for kind in due:
            self._apply(kind, wanted[kind])
        announced = {action.verb for line in self.lines for action in line.will | line.may}
        promised = {action.verb for line in self.lines for action in line.will}
        assert not foreseen or promised <= {action.verb for action in self.done} <= announced
        assert "drain" not in self.machine.events or any(one.disrupts for one in changes)
        for kind in self.state.keys() - wanted.keys():
            PROVIDERS[kind].delete(kind, self.state.pop(kind))

    def _differs(self, kind, news):
        if kind in self.state:
            return PROVIDERS[kind].diff(kind, self.state[kind], news).changes
        return not PROVIDERS[kind].check({}, news).failures

    def _apply(self, kind, news):
        provider, olds = PROVIDERS[kind], self.state.get(kind)
        try:
            self.state[kind] = arriving((provider.update(kind, olds, news) if olds else provider.create(news)).outs)
        except Unfinished as error:
            self.state[kind] = arriving({**(olds or news), **error.outputs, BEGUN: True})
            raise

    def refresh(self):
        self.state = {kind: arriving(PROVIDERS[kind].read(kind, olds).outs) for kind, olds in self.state.items()}

    def status(self):
        ctx = process.ctx(OWNER)
        return with_features(ctx, ctx.access("n2"), ReadyStatus(None, "ready"), bmc_answers=lambda: True)

    def destroy(self):
        self._begin(process.document(), **_FACTS)
        for kind in reversed([*self.state]):
            PROVIDERS[kind].delete(kind, self.state.pop(kind))


@pytest.fixture
def machine(begin, tmp_path, monkeypatch):
    monkeypatch.setattr("metalswarm.rollout.system.change_system", change_system)
    monkeypatch.setattr("metalswarm.features.host.change_features", change_features)
    monkeypatch.setattr("metalswarm.features.host.remove_features", remove_features)
    machine = Machine(tmp_path / "n2")
    machine.install(monkeypatch)
    return machine


@pytest.fixture
def stack(begin, machine, monkeypatch):
    stack, real = Stack(begin, machine), type(process).ctx

    def recording(self, owner):
        ctx = real(self, owner)
        return ctx.with_run(replace(ctx.run, record=stack.done.append))

    monkeypatch.setattr(type(process), "ctx", recording)
    stack.up({})
    return stack
