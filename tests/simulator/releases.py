"""Clusters as earlier releases have left them."""

import json
import shutil
from dataclasses import replace

from metalswarm.model.constraints import with_volumes
from metalswarm.model.labels import VOLUME_LABEL
from metalswarm.swarm.spec import WITNESS_FILE
from tests.simulator.simulation import Simulation

_BINDING = ("host", "node", "stale", "target", "source", "stopped")


def go_back(simulation: Simulation, version: str) -> None:
    """Remove what release 0.3 or 0.2 did not have. The cluster must be at rest, and for 0.2 have had no move."""
    swarm, state = simulation.world.swarm, simulation.engine.state
    for host in simulation.world.hosts.values():
        host.files.pop(WITNESS_FILE, None)
        for _, _, directory in host.copies():
            directory.marker = ""
    labels = {
        key: json.dumps({name: value for name, value in json.loads(text).items() if name in _BINDING})
        for key, text in swarm.spec["Labels"].items()
    }
    swarm.spec = {**swarm.spec, "Labels": labels if version == "0.3" else {}}
    if stacks := state.get("DockerStacks blue"):
        outputs = {key: value for key, value in stacks.outputs.items() if key not in ("marked", "image_volumes")}
        state["DockerStacks blue"] = replace(stacks, outputs=outputs)
    if version == "0.3":
        return
    for entry in [*swarm.services.values()]:
        template = entry["Spec"]["TaskTemplate"]
        placement = {"Constraints": [*with_volumes(template["Placement"]["Constraints"])]}
        swarm.put_service({**entry["Spec"], "TaskTemplate": {**template, "Placement": placement}})
    for node in swarm.nodes.values():
        own = {key: value for key, value in node.spec["Labels"].items() if not key.startswith(VOLUME_LABEL)}
        swarm.update_node(node, {**node.spec, "Labels": own})
    shutil.rmtree(".metalswarm/ledger/shop.dev/volumes", ignore_errors=True)
