"""Portainer on the real engine, with simulated hosts."""

import json
from pathlib import Path

import pytest

from tests.engine.fakemetal.stack import create_stack
from tests.engine.project import Project
from tests.unit.small_fleet import document, write_inventory

pytestmark = pytest.mark.engine


def want(stack: Project, *, generation: int) -> None:
    fleet = document()
    fleet["clusters"]["blue"] |= {
        "backup": {"automatic": False, "volumes": "none"},
        "manager": {"driver": "portainer", "nodes": ["n2"]},
    }
    fleet["pools"] = {"core": fleet["pools"]["core"]}
    fleet["hosts"] = {"n2": {"generation": generation}}
    stack.config({"metalswarm:fleet": json.dumps(fleet)})


def test_portainer_is_registered_again_after_its_host_was_reinstalled(tmp_path: Path, pulumi_bin: Path) -> None:
    stack = create_stack(tmp_path / "project", pulumi_bin)
    write_inventory(stack.folder, n1={"blank": True}, n2={"blank": True})
    stack.environment |= {"PULUMI_RUN_PROGRAM": "true", "METALSWARM_SECRET_PORTAINER": "correct horse battery"}
    steps = stack.folder / "steps"
    want(stack, generation=1)
    stack.up().expect()
    assert "blue stacks are deployed: portainer" in steps.read_text()
    assert steps.read_text().splitlines()[-1] == "blue Portainer is checked"
    steps.unlink()
    assert set(stack.up().expect().changes) == {"same"}
    want(stack, generation=2)
    stack.up().expect()
    assert "blue stacks are deployed: portainer" in steps.read_text()


def test_portainer_replaces_the_container_manager_of_the_hosts_without_a_slot(tmp_path: Path, pulumi_bin: Path) -> None:
    stack = create_stack(tmp_path / "project", pulumi_bin)
    write_inventory(stack.folder, n1={"blank": True}, n2={"blank": True})
    stack.environment |= {"PULUMI_RUN_PROGRAM": "true", "METALSWARM_SECRET_PORTAINER": "correct horse battery"}
    fleet = document()
    fleet["clusters"]["blue"] |= {"backup": {"automatic": False, "volumes": "none"}}
    fleet["pools"] = {"core": fleet["pools"]["core"]}
    stack.config({"metalswarm:fleet": json.dumps(fleet)})
    stack.up().expect()
    want(stack, generation=1)
    outcome = stack.up(timeout=120).expect()
    assert "free slot" not in outcome.output
    assert {"n1 is out of the ring", "n2 is out of the ring"} <= set((stack.folder / "steps").read_text().splitlines())
