"""The stack `site`, whose versions may be bad: the steps that release it, and what a release promises."""

import copy
import re
from typing import TYPE_CHECKING, Any

from metalswarm.actions import Verb

if TYPE_CHECKING:
    from metalswarm.commands.status.report import FleetStatus
    from tests.simulator.simulation import Simulation
    from tests.simulator.swarm import Swarm
    from tests.simulator.world import World

WEB, MIGRATE = "site_web", "site_migrate"
# Ends of image tags. The tasks of a service never become healthy, or those of a job fail.
CRASHING, UNMIGRATABLE = "crashing", "unmigratable"
_DEPLOYS = (Verb.CREATE_SERVICE, Verb.UPDATE_SERVICE, Verb.REMOVE_SERVICE)


def site(image: str) -> dict[str, Any]:
    once = {"mode": "replicated-job", "restart_policy": {"condition": "none"}}
    services = {
        "web": {"image": image, "depends_on": ["migrate"], "deploy": {"replicas": 2}},
        "migrate": {"image": image, "depends_on": ["queue"], "deploy": once},
        "queue": {"image": "queue:1", "deploy": {"replicas": 1}},
    }
    return {"services": services}


class SiteSteps:
    """Steps of :class:`tests.simulator.steps.Operator`."""

    simulation: Simulation
    world: World
    _version = 0

    def version(self, flaw: str = "") -> None:
        """Write the next version of the site into its file, perhaps `crashing` or `unmigratable`."""
        self._version += 1
        self.simulation.stacks["site"] = site(f"app:{self._version}-{flaw}".removesuffix("-"))

    def plain_updates(self) -> None:
        self.simulation.fleet["clusters"]["blue"]["safe_updates"] = False

    def hotfix(self, service: str = WEB) -> None:
        """Run `docker service update --image`."""
        if self.world.swarm.leader and (entry := self.world.swarm.service(service)):
            spec = copy.deepcopy(entry["Spec"])
            spec["TaskTemplate"]["ContainerSpec"]["Image"] = "app:hotfix"
            self.world.swarm.put_service(spec)
            self._disturb()

    def roll_back(self) -> None:
        """Run `docker service rollback`."""
        if self.world.swarm.leader and "PreviousSpec" in (entry := self.world.swarm.service(WEB) or {}):
            self.world.swarm.roll_back(entry)
            self._disturb()


def image_in(template: dict[str, Any]) -> str:
    return template["ContainerSpec"]["Image"]


def run_in(template: dict[str, Any]) -> str:
    """Return what tells the runs of a job apart; empty for other services."""
    return str(template["ForceUpdate"]) if "metalswarm.job" in template["ContainerSpec"].get("Labels", {}) else ""


def total_of(spec: dict[str, Any]) -> int:
    """Return how many tasks of a job must complete; 0 for other services."""
    return spec["Mode"]["Replicated"]["Replicas"] if run_in(spec["TaskTemplate"]) else 0


def check_change(swarm: Swarm, spec: dict[str, Any]) -> None:
    """A command runs a job or changes a stack only if its preview has said so, and only after the migration."""
    ledger, name, image = swarm.world.ledger, spec["Name"], image_in(spec["TaskTemplate"])
    command, old = ledger.command, swarm.service(name)
    if command is None:
        return
    if total_of(spec) and not command.says(re.compile(r"\bjobs? .* runs?\b"), name):
        ledger.report("a job runs unannounced", name)
    if old and image_in(old["Spec"]["TaskTemplate"]) == image:
        return
    stack = name.partition("_")[0]
    if not any(action.name.startswith((f"{stack}_", "*")) and action.verb in _DEPLOYS for action in command.actions):
        ledger.report("a stack changes unannounced", f"{name}: {image}")
    if name == WEB and image not in swarm.migrated:
        ledger.report("a version is deployed before its migration has passed", image)


def check_applied(world: World, status: FleetStatus, files: dict[str, dict]) -> None:
    """`applied` means that the file's version runs, also while something else is wrong.

    :param files: the stacks of the last deployment that the state knows.
    """
    for stack in status.stacks:
        if stack.settings.state != "applied" or stack.name not in files:
            continue
        for key, service in files[stack.name]["services"].items():
            name = f"{stack.name}_{key}"
            entry = world.swarm.service(name)
            images = {image_in(entry["Spec"]["TaskTemplate"]) if entry else "no service"}
            for host, container in world.containers(name):
                if host.reachable and host.node in world.swarm.nodes:
                    images.add(image_in(container.template))
            if images != {service["image"]}:
                world.ledger.report("a stack is applied, but another version runs", f"{name}: {sorted(images)}")
