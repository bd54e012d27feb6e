"""The real provider classes with a boundary before and after each act, on the world of this folder.

Imported by the program, so that its resources name these classes, and with them by the provider server.
"""

import os
import sys
from importlib import import_module
from pathlib import Path
from typing import Any

from metalswarm.providers import (
    applied_settings,
    boot_device,
    consul_member,
    docker_engine,
    fleet_plan,
    host_ready,
    manager_node,
    power,
    swarm_node,
)
from metalswarm.providers.resource import HostResource
from metalswarm.runtime.provider.process import process
from tests.engine.fakemetal.world import step


def name_program() -> None:
    """Called in the program: this is the process to kill for it."""
    Path(os.environ["FAKE_METAL"], "program").write_text(str(os.getpid()))


class _Walked(HostResource):
    def apply(self, props: dict[str, Any], before: dict[str, Any]) -> dict[str, Any]:
        step(props["host"], f"{type(self).__name__} begins")
        made = super().apply(props, before)
        step(props["host"], f"{type(self).__name__} has begun")
        return made

    def delete_remote(self, props: dict[str, Any]) -> None:
        step(props["host"], f"{type(self).__name__} ends")
        super().delete_remote(props)
        step(props["host"], f"{type(self).__name__} has ended")


class BootDevice(_Walked, boot_device.BootDeviceProvider):
    pass


class Power(_Walked, power.PowerProvider):
    pass


class HostReady(_Walked, host_ready.HostReadyProvider):
    pass


class DockerEngine(_Walked, docker_engine.DockerEngineProvider):
    pass


class ConsulMember(_Walked, consul_member.ConsulMemberProvider):
    pass


class SwarmNode(_Walked, swarm_node.SwarmNodeProvider):
    pass


class ManagerNode(_Walked, manager_node.ManagerNodeProvider):
    pass


class FleetPlan(fleet_plan.FleetPlanProvider):
    """Comes before all hosts, so only with this class does the plan ask the clusters of this world."""


class AppliedSettings(applied_settings.AppliedSettingsProvider):
    """Runs beside the first resources of hosts. Without this class, it could begin before this module is imported."""


if "FAKE_PLAN" in os.environ:
    fleet_plan.FleetPlanProvider = FleetPlan
applied_settings.AppliedSettingsProvider = AppliedSettings
boot_device.BootDeviceProvider = BootDevice
power.PowerProvider = Power
host_ready.HostReadyProvider = HostReady
docker_engine.DockerEngineProvider = DockerEngine
consul_member.ConsulMemberProvider = ConsulMember
swarm_node.SwarmNodeProvider = SwarmNode
manager_node.ManagerNodeProvider = ManagerNode


def _wire_before_operations() -> None:
    """Replace the clients when the provider loads them. A preview would import all of them for nothing."""
    load_clients = process.load_clients

    def load_wired(*module: str) -> None:
        load_clients("tests.engine.fakemetal.wiring")
        load_clients(*module)

    process.load_clients = load_wired
    if "metalswarm.runtime.provider.acts" in sys.modules:  # an operation has begun
        import_module("tests.engine.fakemetal.wiring")


# The program only names these classes.
if process.session.is_ours():
    _wire_before_operations()
