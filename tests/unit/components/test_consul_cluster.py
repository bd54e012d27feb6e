from metalswarm.cluster.fleet_plan import FleetPlan
from metalswarm.settings.codec import decode


def test_servers_form_what_clients_wait_for(told) -> None:
    assert "ConsulFormed blue" not in told["ConsulMember n1"].after
    assert "ConsulFormed blue" in told["ConsulMember n2"].after
    assert told["ConsulMember n1"].inputs["server"] is True
    assert told["ConsulMember n2"].inputs["servers"] == {"n1": "10.0.0.1"}


def test_the_plan_holds_who_is_a_member_and_as_what(told) -> None:
    plan = decode(FleetPlan, told["FleetPlan prod"].inputs).membership("blue")
    assert {name: member.manager for name, member in plan.members.items()} == {"n1": True, "n2": False}
