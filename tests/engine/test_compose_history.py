"""A program learns from the state whether a Compose project runs without the adaptations."""

from __future__ import annotations

import json
import subprocess
import sys

import pytest

from tests.engine.test_refused_plan import stack as stack  # the fixture
from tests.engine.test_swarm_in_code import COMMON

pytestmark = [pytest.mark.engine, pytest.mark.usefixtures("compose_bin")]

# Inline, so that the program is no child of the Pulumi CLI. Both previews run in one process.
PROGRAM = """
import metalswarm
from pulumi import automation


def program():
    hosts = {"n1": {"address": "10.77.0.1", "bmc": "10.9.0.1"}}
    metalswarm.Swarm("blue", hosts=hosts, managers=["n1"], stacks={"shop": {"files": "shop.yml", "compose": True}})


def report():
    preview = stack.preview().stdout
    print("shop_db-data" in preview, "Set `adapt: true`" in preview)


stack = automation.Stack.select("dev", automation.LocalWorkspace(work_dir=".", program=program))
report()
state, kind = stack.export_stack(), "earlier:index:DockerStacks"
urn = f"urn:pulumi:dev::{stack.workspace.project_settings().name}::{kind}::blue"
inputs = {"cluster": "blue", "plan": '{"shop": {"digest": "1"}}'}
state.deployment["resources"] = [{"urn": urn, "type": kind, "custom": False, "inputs": inputs}]
stack.import_stack(state)
report()
"""


def test_a_new_project_is_adapted_and_one_in_the_state_gets_the_warning(stack) -> None:
    stack.config({"metalswarm:fleet": json.dumps(COMMON)})
    (stack.folder / "shop.yml").write_text("services: {db: {image: db, volumes: [/data]}}")
    command = [sys.executable, "-c", PROGRAM]
    done = subprocess.run(command, cwd=stack.folder, env=stack.variables, capture_output=True, text=True, timeout=240)
    assert done.stdout.splitlines() == ["True False", "False True"], done.stdout + done.stderr
