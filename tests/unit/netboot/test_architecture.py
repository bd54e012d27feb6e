"""A running host that the boot service cannot install is refused before it leaves its cluster."""

from contextlib import nullcontext

import pytest

from metalswarm.errors import PlanRefused
from metalswarm.stored.state import State
from tests.lab.scenario import patched
from tests.unit.features.conftest import _BASE, _FACTS
from tests.unit.previewing import preview_of
from tests.unit.small_fleet import document, small_fleet


@pytest.mark.parametrize(("host", "refused"), [("n2", True), ("n1", False)])
def test_the_preview_refuses_to_reinstall_an_arm64_host(tmp_path, monkeypatch, host, refused):
    outputs = {"host": host, "report": {"arch": "aarch64"}}
    state = {"deployment": {"resources": [{"type": "pulumi-python:dynamic/metalswarm:HostReady", "outputs": outputs}]}}
    monkeypatch.setattr("metalswarm.runtime.provider.stack_state.load_state", lambda owner: State(state))
    wanted = patched(document(), _BASE)
    old, new = (small_fleet(tmp_path, patched(wanted, {"hosts": {"n2": {"generation": n}}}), **_FACTS) for n in (1, 2))
    with pytest.raises(PlanRefused, match="n2: its CPU is aarch64") if refused else nullcontext():
        assert "n2: WILL BE REINSTALLED" in preview_of(old, new).lines[0]
