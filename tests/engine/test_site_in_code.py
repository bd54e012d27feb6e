"""`https`, `notify` and scheduled jobs from the Python components."""

import json

import pytest

from tests.engine.test_refused_plan import stack as stack  # the fixture
from tests.engine.test_swarm_in_code import BLUE, COMMON, describe
from tests.engine.test_swarm_in_code import team as team  # the fixture
from tests.unit.small_fleet import document

pytestmark = pytest.mark.engine

KEYS = {"https": {"email": "ops@example.net"}, "notify": "ops", "stacks": {"shop": "shop.yml"}}
SHOP = """
services:
  web: {image: "shop:1", deploy: {labels: {metalswarm.domain: "shop.example.net:8000"}}}
  report: {image: "shop:1", deploy: {labels: {metalswarm.schedule: "0 3 * * *"}}}
"""
SWARM = BLUE.replace("    managers=", f"    **{KEYS},\n    managers=")
COMPONENTS = f"""
n1, n2 = (
    metalswarm.DockerHost(f"n{{i}}", address=f"10.0.0.{{i}}", bmc=f"10.9.0.{{i}}", generation=1, on_destroy="off")
    for i in (1, 2)
)
consul = metalswarm.ConsulCluster("blue", servers=[n1], clients=[n2], datacenter="dc1")
metalswarm.SwarmCluster(
    "blue", consul=consul, managers=[n1], workers=[n2], address_pool="172.30.0.0/16", interface="eth0", **{KEYS}
)
"""
ANNOUNCED = ("to obtain HTTPS certificates", "notifications to the URL in secret ops", "installed for scheduled jobs")


def previewed_inputs(team, program, settings):
    """Return the inputs of the resources that act on these keys."""
    describe(team, program)
    team.config({"metalswarm:fleet": json.dumps(settings)})
    preview = team.preview().expect()
    for words in ANNOUNCED:
        assert words in " ".join(preview.output.split()), preview.output
    assert "hunter2" not in preview.output + json.dumps(preview.events)
    steps = (event["resourcePreEvent"]["metadata"] for event in preview.events if "resourcePreEvent" in event)
    kinds = ("HostReady", "ConsulMember", "DockerStacks")
    return {step["urn"].rpartition("$")[2]: step["new"]["inputs"] for step in steps if step["type"].endswith(kinds)}


def test_both_kinds_of_program_announce_and_deploy_the_same_as_the_stack_file(team):
    (team.folder / "shop.yml").write_text(SHOP)
    team.environment["METALSWARM_SECRET_OPS"] = "https://chat.example.net/hunter2"
    settings = document()
    settings["pools"] = {"core": settings["pools"]["core"]}
    settings["clusters"]["blue"] |= KEYS
    del settings["clusters"]["blue"]["manager"]
    expected = previewed_inputs(team, "metalswarm.run()", settings)
    assert len(expected) == 5
    for program in (SWARM, COMPONENTS):
        assert previewed_inputs(team, program, COMMON) == expected
