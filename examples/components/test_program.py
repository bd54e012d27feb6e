"""A unit test of the program. It needs neither the Pulumi CLI nor a server: run `pytest` in this directory."""

import asyncio
import base64
import json
import runpy
from pathlib import Path

import pulumi
import yaml

HERE = Path(__file__).parent


class Mocks(pulumi.runtime.Mocks):
    def new_resource(self, args):
        return f"{args.name}-id", args.inputs

    def call(self, args):
        return {}, []


# Pulumi's mocks need an event loop, which Python does not create by itself.
asyncio.set_event_loop(asyncio.new_event_loop())
pulumi.runtime.set_mocks(Mocks(), project="components", stack="prod")
fleet = yaml.safe_load((HERE / "Pulumi.prod.yaml").read_text())["config"]["metalswarm:fleet"]
# A swarm with `stacks` needs a seed.
seed = base64.b64encode(bytes(32)).decode()
pulumi.runtime.set_all_config(
    {"metalswarm:fleet": json.dumps(fleet), "metalswarm:seed": seed, "components:key": "for tests"}
)
program = runpy.run_path(str(HERE / "__main__.py"))


@pulumi.runtime.test
def test_the_swarm_has_three_managers():
    def check(endpoints):
        assert len(endpoints) == 3

    return program["swarm"].endpoints.apply(check)
