"""A swarm that a program describes in Python, on virtual servers."""

from pathlib import Path

import pytest

from tests.lab.labs import small_lab
from tests.lab.stack import LabStack

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("components/swarm.py", "metalswarm/settings/reading/in_code.py")

PROGRAM = """
import metalswarm
import pulumi

blue = metalswarm.Swarm("blue", hosts={hosts}, pools={pools}, **{cluster})
pulumi.export("endpoints", blue.endpoints)
pulumi.export("nodes", blue.nodes)
"""


def test_hosts_keep_running_while_their_settings_move_into_the_program(pulumi_bin: Path) -> None:
    with small_lab(hosts=2) as lab:
        stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
        cluster = stack.fleet["clusters"]["blue"]
        cluster |= {
            "managers": ["n1"],
            "manager": {"driver": "none"},
            "backup": {"automatic": False, "volumes": "none"},
        }
        pool = {"generation": 1, "on_destroy": "off", "hosts": ["n1", "n2"]}
        stack.fleet["pools"] = {"all": {"cluster": "blue", **pool}}
        stack.up().expect()
        nodes = {name: node["id"] for name, node in stack.swarm_nodes().items()}

        defaults = stack.inventory["defaults"]
        hosts = {
            name: {**host, "blank": True, "bmc": {**defaults["bmc"], "address": host["bmc"]}}
            for name, host in stack.inventory["hosts"].items()
        }
        stack.project.write(PROGRAM.format(hosts=hosts, pools={"all": pool}, cluster=cluster))
        for key in ("clusters", "inventory", "pools"):
            del stack.fleet[key]
        moved = stack.up().expect()
        assert not stack.touched(moved) & nodes.keys(), moved.output
        (program,) = [one for one in stack.project.export()["resources"] if one["type"] == "pulumi:pulumi:Stack"]
        assert program["outputs"] == {"endpoints": [f"tcp://{stack.address('n1')}:2475"], "nodes": nodes}
        status = stack.metalswarm("status")
        assert status.returncode == 0, status.stdout + status.stderr

        stack.refresh("--run-program").expect()
        assert set(stack.up().expect().changes) == {"same"}
        without = stack.destroy()
        assert "--run-program" in without.expect(ok=False).output
        stack.destroy("--run-program").expect()
        assert stack.project.resources() == {}
