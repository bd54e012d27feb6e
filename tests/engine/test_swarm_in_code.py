"""Swarms that a program describes in Python, beside other resources."""

import json
import shutil

import pytest
import yaml

from tests.engine.project import CHECKOUT
from tests.engine.test_refused_plan import stack as stack  # the fixture
from tests.unit.small_fleet import document, write_inventory

pytestmark = pytest.mark.engine

# What concerns all swarms stays in the settings of the stack.
COMMON = {name: document()[name] for name in ("docker", "consul")}
BLUE = """
blue = metalswarm.Swarm(
    "blue",
    hosts={name: {"address": f"10.0.0.{name[1]}", "bmc": f"10.9.0.{name[1]}"} for name in ("n1", "n2")},
    pools={"core": {"hosts": ["n1", "n2"], "generation": 1, "on_destroy": "off"}},
    managers=["n1"],
    consul={"datacenter": "dc1"},
    swarm={"address_pool": "172.30.0.0/16", "interface": "eth0"},
)
"""
GREEN = """
green = metalswarm.Swarm(
    "green",
    hosts={"n3": {"address": "10.0.0.3", "bmc": "10.9.0.3"}},
    managers=["n3"],
    swarm={"address_pool": "172.31.0.0/16", "interface": "eth0"},
    opts=pulumi.ResourceOptions(depends_on=[blue]),
)
"""
OTHERS = """
Noted("after", blue.endpoints, pulumi.ResourceOptions(depends_on=[blue]))
pulumi.export("endpoints", blue.endpoints)
pulumi.export("nodes", blue.nodes)
"""
# A resource that somebody else wrote. Like those of the hosts, it only takes notes.
NOTED = """

class NotedProvider(pulumi.dynamic.ResourceProvider):
    def create(self, props):
        with LOG.open("a") as out:
            out.write(f"act Noted {props['endpoints']}\\n")
        return pulumi.dynamic.CreateResult("noted", {})


class Noted(pulumi.dynamic.Resource):
    def __init__(self, name, endpoints, opts):
        super().__init__(NotedProvider(), name, {"endpoints": endpoints}, opts)
"""


@pytest.fixture
def team(stack):
    """A project whose settings name no host."""
    parts = stack.folder / "parts.py"
    parts.write_text(parts.read_text() + NOTED)
    describe(stack, BLUE + OTHERS)
    return stack


def describe(stack, program: str) -> None:
    stack.write(f"import parts\nimport metalswarm\nimport pulumi\nfrom parts import Noted\n{program}")


def test_other_resources_wait_for_the_whole_swarm_and_get_its_outputs(team) -> None:
    team.config({"metalswarm:fleet": json.dumps(COMMON)})
    shown = team.preview().expect()
    assert "blue: n1 joins as manager" in shown.output
    made, notes = team.up_with(COMMON)
    made.expect()
    assert notes[-1] == "act Noted ['tcp://10.0.0.1:2475']"
    assert "act SwarmNode n2" in notes
    (program,) = [one for one in team.export()["resources"] if one["type"] == "pulumi:pulumi:Stack"]
    assert program["outputs"]["endpoints"] == ["tcp://10.0.0.1:2475"]
    assert program["outputs"]["nodes"].keys() == {"n1", "n2"}
    again, notes = team.up_with(COMMON)
    assert (set(again.expect().changes), notes) == ({"same"}, [])
    removed = team.destroy("--run-program").expect()
    assert "blue: WILL BE DELETED with its services, secrets and configs; n1, n2 leave" in removed.output
    assert team.resources() == {}


def test_the_example_is_a_whole_project(team) -> None:
    example = CHECKOUT / "examples" / "in-code"
    shutil.copy(CHECKOUT / "examples" / "defaults.yaml", team.folder)
    team.write((example / "__main__.py").read_text())
    settings = yaml.safe_load((example / "Pulumi.prod.yaml").read_text())["config"]["metalswarm:fleet"]
    team.config({"metalswarm:fleet": json.dumps({**settings, "include": "defaults.yaml"})})
    shown = team.preview().expect()
    for line in ("web: n1 joins as manager", "web: n2 joins as worker", "data: n3 joins as manager"):
        assert line in shown.output, shown.output


@pytest.mark.parametrize("parallel", ["128", "2"])
def test_one_swarm_can_wait_for_another(team, parallel: str) -> None:
    team.environment["PULUMI_PARALLEL"] = parallel
    describe(team, BLUE + GREEN)
    made, notes = team.up_with(COMMON)
    made.expect()
    hosts = [note.split()[-1] for note in notes]
    assert max(index for index, host in enumerate(hosts) if host in ("n1", "n2", "blue")) < hosts.index("n3")


def test_settings_move_between_file_and_program_without_a_change(team) -> None:
    program = (CHECKOUT / "__main__.py").read_text()
    wanted = document()
    wanted["pools"] = {"core": wanted["pools"]["core"]}
    del wanted["clusters"]["blue"]["manager"]
    write_inventory(team.folder, n3=None, n4=None, n5=None)  # the members get a list of all BMCs
    describe(team, program)
    made, _ = team.up_with(wanted)
    made.expect()
    for text, settings in ((BLUE, COMMON), (program, wanted)):
        describe(team, text)
        moved, notes = team.up_with(settings)
        moved.expect()
        assert notes == []
        assert set(moved.changes) <= {"same", "create", "delete"}, moved.output


@pytest.mark.parametrize(
    ("mistake", "error"),
    [
        ("pulumi.Config().require('missing')", "Missing required configuration variable 'metalswarm:missing'"),
        ("[*blue.endpoints]", "'Output' object is not iterable"),
        ("metalswarm.run()", "inventory: is missing"),
    ],
)
def test_an_error_after_a_swarm_is_shown(team, mistake: str, error: str) -> None:
    describe(team, f"{BLUE}\n{mistake}")
    team.config({"metalswarm:fleet": json.dumps(COMMON)})
    shown = team.preview(timeout=60).expect(ok=False)
    assert error in shown.output, shown.output


def test_a_failed_host_is_reported_as_with_a_settings_file(team) -> None:
    team.environment["FAILS"] = "DockerEngine n2"
    failed, notes = team.up_with(COMMON)
    failed.expect(ok=False)
    assert "n2: stopped at DockerEngine; its other resources were skipped" in failed.output, failed.output
    assert "Traceback" not in failed.output, failed.output
    assert "act SwarmNode n1" in notes
    assert not [note for note in notes if "Noted" in note]
    del team.environment["FAILS"]
    continued, notes = team.up_with(COMMON)
    continued.expect()
    assert notes[-1].startswith("act Noted")


@pytest.mark.parametrize(
    ("program", "settings", "reason"),
    [
        (BLUE.replace('"eth0"', '"eth0", "port": "x"'), COMMON, 'clusters.blue.swarm.port = "x"'),
        (BLUE, document(), "metalswarm:fleet: has hosts, and the program has swarms of its own"),
        (BLUE + BLUE.replace('"blue"', '"red"'), COMMON, "pools.core: is in two swarms"),
    ],
)
def test_invalid_settings_name_their_path_before_any_resource(team, program, settings, reason) -> None:
    describe(team, program)
    refused, notes = team.up_with(settings)
    refused.expect(ok=False)
    assert reason in refused.output, refused.output
    assert "Traceback" not in refused.output, refused.output
    assert notes == []
