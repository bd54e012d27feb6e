"""Programs with DockerHost, ConsulCluster, SwarmCluster and StackEngine on Pulumi's engine."""

import json
import subprocess
import sys

import pytest

from tests.engine.test_refused_plan import hosts_touched
from tests.engine.test_refused_plan import stack as stack  # the fixture
from tests.engine.test_swarm_in_code import BLUE, COMMON, describe
from tests.engine.test_swarm_in_code import team as team  # the fixture
from tests.unit.small_fleet import document

pytestmark = pytest.mark.engine

MANAGER = document()["clusters"]["blue"]["manager"]
BINARY = {key: value for key, value in MANAGER.items() if key != "driver"}
SWARM = BLUE.replace("    managers=", f"    manager={MANAGER},\n    managers=")
COMPONENTS = f"""
hosts = [
    metalswarm.DockerHost(f"n{{i}}", address=f"10.0.0.{{i}}", bmc=f"10.9.0.{{i}}", generation=1, on_destroy="off")
    for i in (1, 2)
]
consul = metalswarm.ConsulCluster("blue", servers=hosts[:1], clients=hosts[1:], datacenter="dc1")
swarm = metalswarm.SwarmCluster(
    "blue", consul=consul, managers=hosts[:1], workers=hosts[1:], address_pool="172.30.0.0/16", interface="eth0"
)
key = pulumi.Config().require_secret("key")
engine = metalswarm.StackEngine("blue", swarm=swarm, managers=hosts[:1], key=key, **{BINARY})
"""
INLINE = """
import metalswarm
from pulumi import automation


def program():
    metalswarm.Swarm("blue", hosts={"n1": {"address": "10.77.0.1", "bmc": "10.9.0.1"}}, managers=["n1"])


stack = automation.Stack.select("dev", automation.LocalWorkspace(work_dir=".", program=program))
for _ in range(2):
    print("blue: n1 joins as manager" in stack.preview().stdout)
"""


@pytest.fixture
def shop(team):
    """A project whose key is also in the environment, as the profile `default`."""
    team.config({"key": team.variables["METALSWARM_MANAGER_DEFAULT"]})
    return team


def test_a_cluster_moves_between_all_three_forms_without_a_change_of_a_host(shop) -> None:
    wanted = document()
    wanted["pools"] = {"core": wanted["pools"]["core"]}
    file, swarm, components = ("metalswarm.run()", wanted), (SWARM, COMMON), (COMPONENTS, COMMON)
    describe(shop, file[0])
    shop.up_with(wanted)[0].expect()
    for program, settings in (components, swarm, components, file):
        describe(shop, program)
        moved, notes = shop.up_with(settings)
        moved.expect()
        assert notes == []
        assert {operation for operation, _ in hosts_touched(moved)} == {"same"}, moved.output


def test_the_guards_and_the_order_are_those_of_the_stack_file(shop) -> None:
    program = COMPONENTS + 'Noted("after", engine.consoles, pulumi.ResourceOptions(depends_on=[engine]))'
    describe(shop, program)
    shop.environment["FAILS"] = "DockerEngine n2"
    failed, _ = shop.up_with(COMMON)
    assert "n2: stopped at DockerEngine; its other resources were skipped" in failed.expect(ok=False).output
    assert "Traceback" not in failed.output, failed.output
    del shop.environment["FAILS"]
    made, notes = shop.up_with(COMMON)
    made.expect()
    assert notes[-2:] == ["act ManagerNode n2", "act Noted ['http://10.0.0.1:8000/public/signup.html']"]
    describe(shop, program.replace("generation=1", "generation=2"))
    refused, notes = shop.up_with(COMMON)
    assert "all Swarm managers would be removed or reinstalled in one update (n1)" in refused.expect(ok=False).output
    assert notes == []


def test_a_docker_host_works_alone(team) -> None:
    describe(team, 'pulumi.export("n1", metalswarm.DockerHost("n1", address="10.0.0.1", bmc="10.9.0.1").endpoint)')
    assert "tcp://10.0.0.1:2376" in team.up().expect().output
    team.destroy("--run-program").expect()
    assert team.resources() == {}


def test_one_process_can_run_an_inline_program_twice(team) -> None:
    team.config({"metalswarm:fleet": json.dumps(COMMON)})
    done = subprocess.run(
        [sys.executable, "-c", INLINE], cwd=team.folder, env=team.variables, capture_output=True, text=True, timeout=240
    )
    assert done.stdout.split() == ["True", "True"], done.stdout + done.stderr


def test_scale_prints_the_edit_and_an_emptied_program_gets_one_error(shop) -> None:
    def scale(size: str) -> subprocess.CompletedProcess[str]:
        command = [sys.executable, "-m", "metalswarm.cli.main", "scale", "blue", size, "--stack", "dev"]
        return subprocess.run(command, cwd=shop.folder, env=shop.variables, capture_output=True, text=True)

    describe(shop, COMPONENTS)
    shop.up_with(COMMON)[0].expect()
    shop.config({"metalswarm:fleet": COMMON})  # a map, as in the file of a user
    assert "remove n2 from `workers` of SwarmCluster blue and `clients` of its ConsulCluster" in scale("1").stdout
    assert "next: in the program, create a DockerHost like n1" in scale("3").stderr
    shop.preview().expect()
    before = shop.resources().keys()
    shop.write("import metalswarm\n")
    for refused in (shop.preview(), shop.up("--continue-on-error")):
        (error,) = refused.expect(ok=False).diagnostics("error")
        assert "the program has no hosts any more" in error["message"]
        assert "Traceback" not in refused.output
    assert shop.resources().keys() == before
