"""Settings that forbid: nothing is deleted where one thing of it may not be."""

import json

import pytest

from tests.unit.small_fleet import document, write_inventory

pytestmark = pytest.mark.engine

# The cluster's hosts and members are stand-ins that keep a log: real ones would dial them.
PARTS = """
import json, os
from contextlib import nullcontext
from pathlib import Path
from pulumi.dynamic import Resource
from metalswarm.providers.resource import HostResource

LOG = Path(os.environ["LINK_LOG"])


class MemberLink(HostResource):
    quiet = ("host_key",)

    def _ended(self, seen):
        return ""

    def _changing(self, *_):
        return nullcontext({})

    def identity(self, props):
        return f"{props.get('parent_id', 'ground')}/{props.get('host', 'formed')}"

    def apply(self, props, before):
        return {}

    def delete_remote(self, props):
        with LOG.open("a") as out:
            out.write(props.get("host", "formed") + "\\n")


class Member(Resource, module="metalswarm", name="ConsulMember"):
    def __init__(self, name, props, opts=None):
        super().__init__(MemberLink(), name, dict(props), opts)


class Ready(Member, module="probe", name="Ready"):
    host_key = "ssh-ed25519 AAAA"
"""

PROGRAM = """
from pathlib import Path

import pulumi

import metalswarm.components.internal.consul_cluster as consul
from metalswarm.components.internal.inputs import fleet_plan_inputs
from metalswarm.components.internal.ready_host import ReadyHost
from metalswarm.settings.load import load_fleet
from parts import Member, Ready
from metalswarm.providers.fleet_plan import FleetPlan

consul.ConsulMember = consul.ConsulFormed = Member
fleet = load_fleet(pulumi.Config().require_object("fleet"), root=Path.cwd(), owner="metalswarm/dev")
ready = {
    name: ReadyHost(host, fleet).ready if host.hold else Ready(name, {"host": name, "owner": fleet.owner, "hold": ""})
    for name, host in fleet.hosts.items()
}
plan = FleetPlan("dev", fleet_plan_inputs(fleet))
for cluster in fleet.clusters.values():
    consul.ConsulCluster(cluster, fleet, ready, dict.fromkeys(ready, ()), pulumi.ResourceOptions(depends_on=[plan]))
"""


@pytest.fixture
def stack(project, tmp_path):
    """A stack whose only real host is on hold, so that no link of it is ever dialled."""
    project.name = "metalswarm"
    project.environment["LINK_LOG"] = str(tmp_path / "log")
    (tmp_path / "log").write_text("")
    project.create(PROGRAM, modules={"parts.py": PARTS})

    def up(wanted, **facts):
        write_inventory(project.folder, n3={"hold": "not racked yet", **facts})
        project.config({"metalswarm:fleet": json.dumps(wanted)})
        return project.up()

    project.up_with = up
    project.log = tmp_path / "log"
    return project


def of_n3(stack) -> set[str]:
    urns = [resource["urn"] for resource in stack.export()["resources"]]
    return {urn.split("::")[2].split(":")[-1] for urn in urns if urn.endswith("::n3")}


def test_destroy_is_refused_before_anything_is_deleted(stack) -> None:
    wanted = {**document(), "limits": {"destroy": "refuse"}}
    stack.up_with(wanted).expect()
    before = stack.export()["resources"]

    refused = stack.destroy().expect(ok=False)
    assert "limits.destroy: refuse forbids destroying metalswarm/dev; nothing was touched" in refused.output
    assert refused.changes.get("delete", 0) == 0
    assert stack.log.read_text() == ""
    assert [resource["urn"] for resource in stack.export()["resources"]] == [resource["urn"] for resource in before]

    gone = {**wanted, "pools": {"engines": wanted["pools"]["engines"]}}
    del gone["clusters"], gone["consul"]
    refused = stack.up_with(gone).expect(ok=False)
    assert "the configuration no longer has cluster blue" in refused.output
    assert not {"n1", "n2", "formed"} & set(stack.log.read_text().split())

    stack.up_with({**wanted, "limits": {"destroy": "allow"}}).expect()
    stack.destroy().expect()
    assert sorted(set(stack.log.read_text().split())) == ["formed", "n1", "n2", "n4"]
    assert stack.resources() == {}


def test_a_protected_host_is_neither_removed_nor_given_a_new_life(stack) -> None:
    wanted = document()
    stack.up_with(wanted, protected=True).expect()

    gone = document()
    gone["pools"]["engines"]["hosts"] = []
    refused = stack.up_with(gone, protected=True).expect(ok=False)
    assert "protected" in refused.output
    assert of_n3(stack) == {"ReadyHost", "BootDevice", "Power", "HostReady"}, "not one link of it is gone"

    raised = document()
    raised["hosts"] = {"n3": {"generation": 5}}
    held = stack.up_with(raised, protected=True).expect()
    assert {urn.split("::")[-1] for operation, urn in held.steps() if operation != "same"} <= {"dev", "default"}, (
        "only the plan"
    )

    stack.up_with(wanted).expect()
    stack.up_with(gone).expect()
    assert of_n3(stack) == set()


def test_a_plan_that_is_refused_reads_as_its_reason(stack) -> None:
    stack.up_with(document()).expect()
    other = document()
    other["clusters"]["blue"]["swarm"]["address_pool"] = "172.31.0.0/16"
    refused = stack.up_with(other).expect(ok=False)
    assert "172.31.0.0/16" in refused.output
    assert "map[" not in refused.output


CHAIN = """
import pulumi
from parts import Member, Ready

guarded = pulumi.ResourceOptions(protect=True)
inputs = {"host": "a", "owner": "metalswarm/dev", "hold": ""}
first = Ready("first", {**inputs, "parent_id": pulumi.Config().require("incarnation")}, guarded)
Member("next", {**inputs, "parent_id": first.id}, guarded)
"""


def test_a_new_life_of_a_protected_chain_is_refused_with_the_whole_chain_standing(stack) -> None:
    stack.write(CHAIN, modules={"parts.py": PARTS})
    stack.config({"incarnation": "g1"})
    stack.up().expect()
    stack.config({"incarnation": "g2"})
    for run in (stack.preview, stack.up):
        assert "To unprotect the resource" in run().expect(ok=False).output
    assert stack.log.read_text() == ""
    assert {"first", "next"} <= set(stack.resources())
