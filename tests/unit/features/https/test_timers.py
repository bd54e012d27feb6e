"""The states of the certificate service, which has two timers."""

import pytest

from metalswarm.features.host import observe_features
from metalswarm.features.plan import configured
from metalswarm.runtime.provider.process import process
from tests.unit.features.https.test_demotion import managed_by
from tests.unit.small_fleet import OWNER


@pytest.mark.parametrize(
    ("stopped", "lacks", "fault"),
    [
        ({"metalswarm-https-renew.timer"}, set(), "metalswarm-https-renew.timer is stopped or disabled"),
        ({"metalswarm-https-sync.timer"}, set(), "metalswarm-https-sync.timer is stopped or disabled"),
        (set(), {"lego"}, "lego is missing"),
    ],
)
def test_a_stopped_timer_or_a_missing_program_is_drift(stack, machine, stopped, lacks, fault):
    stack.up(managed_by("n2"))
    machine.stopped, machine.lacks = stopped, lacks
    ctx = process.ctx(OWNER)
    findings = observe_features(ctx, ctx.access("n2"), configured(ctx.fleet, "n2"))
    assert findings.drifted["https"] == f"certificate service: {fault}"
