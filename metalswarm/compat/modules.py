"""Import paths of earlier releases. Each is another name for a present module, so that no file is loaded twice."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from functools import reduce
from importlib import import_module
from importlib.machinery import ModuleSpec
from importlib.util import find_spec
from types import CodeType, ModuleType
from typing import Any

__all__ = ["MOVED", "MOVED_PACKAGES", "accept_moved_modules", "redirect_package"]

GROUPED = {
    "compose.checking": "checks conversion_checks definition_checks following_checks label_checks overlay_size",
    "compose.generated": "own_certificates portainer proxy workloads",
    "compose.previews": "changes notes plan",
    "compose.projects": "build_recipe built_images input_files program project",
    "compose.services": "routes safe_updates schedules stages volumes",
    "compose.syntax": "constraints document names newer_forms objects variables",
    "compose.translating": (
        "project_notes renaming sharing translated translated_health translated_mounts translated_placement translation"
    ),
    "host": "escape_codes tar",
    "local": "local_files local_processes manual workstation",
    "logs": "debug_log logged_http update_log",
    "settings.checking": (
        "answers boot checks daemon layout_checks link_checks link_warnings links media_checks networks "
        "routing_checks workloads_checks"
    ),
    "settings.models": (
        "boot_model feature_names feature_ports features hardware_model hooks host_settings inventory_model "
        "routing_model stack_model tuning workloads_model"
    ),
    "settings.reading": "in_code in_components inventory parse yaml_files",
    "settings.secrets": "credentials saved_secrets secrecy seeds ssh_login",
    "settings.sections": "artifact docker fencing https installation layout limits requirements swarm volume_backups",
    "settings.values": "fields identifiers keys rules",
    "settings.writing": "edit initial render",
    "swarm.image_supply": "images prefetch",
    "swarm.membership": "autolock drain engine gates join leave nodes",
    "swarm.network": "ingress",
    "swarm.supervision": "advice maintain scheduled services shortage steady",
    "swarm.tasks": "jobs listing one_offs placement replicas restarts returning service_state task_errors",
    "volumes.backups": "backup_paths pins repositories restorable",
    "volumes.decisions": "coverage doubts locate mounts pinning plan snapshots",
    "volumes.inspecting": "gaps listing review status survey unasked",
    "volumes.previews": "announce preview",
    "volumes.records": "hosts known lock observe record witnesses",
    "volumes.restoring": "restore restore_plan takeover",
    "volumes.stock": "census census_spec copies transfer",
    "volumes.updating": "binding guard placing risks update",
}
"""Modules that have moved one level down and kept their names, by their present package."""

MOVED = {
    **{
        f"{package.rpartition('.')[0]}.{name}".lstrip("."): f"{package}.{name}"
        for package, names in GROUPED.items()
        for name in names.split()
    },
    "bmc.ipmi.identify": "bmc.ipmi.client",
    "cli.checkout": "project.checkout",
    "cli.ci_files": "project.ci_files",
    "cli.demo.progress": "cli.demo.command",
    "cli.git": "project.git",
    "cli.locks": "project.locks",
    "cli.new_project": "project.new_project",
    "cli.official_pulumi": "project.official_pulumi",
    "cli.process": "project.process",
    "cli.project": "project.pulumi_cli",
    "cli.server_list": "project.server_list",
    "cli.settings_edit": "project.settings_edit",
    "cli.stack": "project.stack",
    "cluster.released_plan": "compat.plan",
    "commands.doctor.vrrp": "commands.doctor.examine",
    "commands.importers.tinkerbell": "commands.importers.documents",
    "commands.status.features": "commands.status.ask_host",
    "components.collection": "components.internal.collection",
    "components.consul_cluster": "components.internal.consul_cluster",
    "components.contents": "runtime.program.contents",
    "components.destroying": "runtime.program.destroying",
    "components.docker_host": "components.internal.docker_host",
    "components.docker_provider": "components.internal.docker_provider",
    "components.fleet": "components.internal.fleet",
    "components.hooks": "components.internal.hooks",
    "components.inputs": "components.internal.inputs",
    "components.outputs": "components.internal.outputs",
    "components.plugin": "compat.plugin",
    "components.provider_start": "runtime.program.provider_start",
    "components.ready_host": "components.internal.ready_host",
    "components.registration": "runtime.program.registration",
    "components.released": "compat.docker_objects",
    "components.sdk": "runtime.program.sdk",
    "components.secrecy": "components.internal.secrecy",
    "components.settle": "runtime.program.settle",
    "components.stackengine": "components.internal.stackengine",
    "components.swarm_cluster": "components.internal.swarm_cluster",
    "components.turns": "runtime.program.turns",
    "components.workloads": "components.internal.workloads",
    "docker.modules": "docker.package",
    "features.backups.programs": "features.backups.host",
    "features.firewall.control": "features.firewall.files",
    "features.first_host": "features.host",
    "features.floating.control": "features.floating.peers",
    "compose.backup_checks": "features.backups.checks",
    "host.network": "features.network.trial",
    "host.rpm_version": "host.package_managers",
    "providers.acts": "runtime.provider.acts",
    "providers.cli_process": "runtime.command.cli_process",
    "providers.destroying": "runtime.provider.destroying",
    "deployment.values": "swarm.stacks_values",
    "providers.former": "compat.classes",
    "providers.leftovers": "runtime.provider.leftovers",
    "providers.presence": "runtime.provider.presence",
    "providers.preview": "runtime.provider.process:process.preview",
    "providers.process": "runtime.provider.process:process",
    "providers.pulumi_cli": "runtime.command.pulumi_cli",
    "providers.selected": "runtime.command.selected",
    "providers.server.compared": "runtime.server.interceptor",
    "runtime.server.compared": "runtime.server.interceptor",
    "providers.server.ending": "runtime.server.ending",
    "providers.server.engine": "runtime.server.engine",
    "providers.server.interceptor": "runtime.server.interceptor",
    "providers.server.released": "compat.docker_requests",
    "providers.server.runtime": "runtime.provider.process:process.session",
    "providers.server.unfinished": "runtime.server.unfinished",
    "providers.stack_config": "runtime.command.stack_config",
    "providers.stack_state": "runtime.provider.stack_state",
    "providers.stall": "runtime.provider.stall",
    "providers.unsaved": "runtime.provider.unsaved",
    "rollout.adaptations": "rollout.summary",
    "run_state": "cluster.rollout_state.slots",
    "settings.backup_roles": "features.backups.roles",
    "status.backups": "features.backups.status",
    "status.floating": "features.floating.status",
    "status.volumes": "volumes.inspecting.status",
    "swarm.objects": "deployment.objects",
    "swarm.stacks": "deployment.deploy",
    "swarm.stacks_command": "deployment.command",
    "swarm.stacks_drift": "deployment.drift",
    "swarm.stacks_images": "deployment.images",
    "swarm.stacks_plan": "deployment.plan",
    "trials": "cluster.rollout_state.trials",
}
"""Present place of each module in `metalswarm`. After a colon: the object whose methods its functions have become."""

MOVED_PACKAGES = {
    "adopt": "commands.adopt",
    "backup": "commands.cluster_backup",
    "discover": "commands.discover",
    "doctor": "commands.doctor",
    "lists": "commands.importers",
    "power": "commands.power",
    "proposals": "commands.proposals",
    "report": "commands.report",
    "review": "commands.review",
    "rollout.state": "cluster.rollout_state",
    "status": "commands.status",
}
"""Present place of each package that has moved with its modules."""


def accept_moved_modules() -> None:
    """Make the modules in :data:`MOVED` and :data:`MOVED_PACKAGES` importable by their former names."""
    # First, or Python would load the files of a moved package a second time.
    sys.meta_path.insert(0, _Redirect("metalswarm"))


def redirect_package(package: str) -> None:
    """Make `components` or `providers`, as release 0.1 imports them, other names for the packages in `metalswarm`.

    :param package: `__name__` of the package that is being imported. Nothing happens for one in `metalswarm`.
    """
    if "." not in package:
        sys.meta_path.insert(0, _Redirect(package))
        sys.modules[package] = import_module(f"metalswarm.{package}")


def _present_name(name: str) -> str | None:
    """Return where a module of `metalswarm` has moved to, or None if it has not moved."""
    if name in MOVED:
        return MOVED[name]
    for former, present in MOVED_PACKAGES.items():
        if name == former or name.startswith(f"{former}."):
            moved = present + name.removeprefix(former)
            return moved if find_spec(f"metalswarm.{moved}") else None
        if name.startswith(f"{present}."):
            # `from metalswarm.status import volumes` asks for the module under the package's present name.
            return MOVED.get(former + name.removeprefix(present))
    return None


class _Redirect:
    """Finder and loader for the former names in one top-level package."""

    def __init__(self, package: str) -> None:
        self._package = package

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        package, _, rest = name.partition(".")
        if package != self._package or not rest:
            return None
        loader: Any = self
        found = _present_name(rest) if package == "metalswarm" else find_spec(f"metalswarm.{name}")
        return ModuleSpec(name, loader) if found else None

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        present, _, inside = _target(module.__name__).partition(":")
        found = import_module(present)
        # An import returns whatever `sys.modules` has after this call.
        sys.modules[module.__name__] = reduce(getattr, inside.split("."), found) if inside else found

    def get_code(self, name: str) -> CodeType:
        """Return what `python -m` runs. The launcher of release 0.1 starts the provider server by its former name."""
        call = f"import runpy; runpy.run_module({_target(name)!r}, run_name='__main__', alter_sys=True)"
        return compile(call, name, "exec")


def _target(former: str) -> str:
    name = former.removeprefix("metalswarm.")
    return f"metalswarm.{_present_name(name) or name}"
