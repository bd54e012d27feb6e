"""The states of the certificate service, which has two timers."""

from types import SimpleNamespace

import pytest

from metalswarm.features.host import observe_features
from metalswarm.features.plan import configured
from metalswarm.runtime.provider.process import process
from tests.unit.features.https.test_demotion import managed_by
from tests.unit.small_fleet import OWNER


@pytest.mark.parametrize(
    ("stopped", "missing", "words"),
    [("renew", [], "is stopped"), ("sync", [], "is stopped"), ("", ["lego"], "lacks lego")],
)
def test_a_stopped_timer_or_a_missing_program_is_drift(stack, monkeypatch, stopped, missing, words):
    def observe_units(ssh, *names):
        return {name: SimpleNamespace(up=name != f"metalswarm-https-{stopped}.timer", enabled=True) for name in names}

    stack.up(managed_by("n2"))
    monkeypatch.setattr("metalswarm.features.timers.host.observe_units", observe_units)
    monkeypatch.setattr("metalswarm.features.https.host.missing_programs", lambda *_: missing)
    ctx = process.ctx(OWNER)
    findings = observe_features(ctx, ctx.access("n2"), configured(ctx.fleet, "n2"))
    assert f"its certificate service {words}" in findings.drifted["https"]
