"""An update that removes the firewall admits no new host."""

from metalswarm.providers.fleet_plan import FleetPlanProvider
from tests.unit.previewing import registered
from tests.unit.providers.wire import arriving
from tests.unit.small_fleet import document, small_fleet


def test_a_join_is_refused_while_the_firewall_is_removed(tmp_path):
    before = document() | {"firewall": {"admins": ["10.9.0.0/24"]}}
    new = before["pools"]["core"]["hosts"].pop()
    plans = (registered(fleet)["FleetPlan prod"] for fleet in (small_fleet(tmp_path, before), small_fleet(tmp_path)))
    (failure,) = FleetPlanProvider().check(*(arriving(plan.inputs) for plan in plans)).failures
    assert failure.reason.startswith(f"{new} cannot join blue while its firewall is removed\n  next: remove `firewall`")
