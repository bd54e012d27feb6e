"""Migrations of the inputs and outputs of one resource. A value may be encrypted, and then stays as it is."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from metalswarm.cluster.diff import BEGUN
from metalswarm.settings.codec import encode, pack, unpack
from metalswarm.settings.spec import ClusterSpec, Fleet
lazy from metalswarm.settings.models.boot_model import SYSTEMS  # it loads pydantic

Properties = Mapping[str, Any]

_REPLACED_IMAGES = {
    "https://dl.rockylinux.org/pub/rocky/9/images/x86_64/Rocky-9-GenericCloud.latest.x86_64.qcow2": "rocky-9",
    "https://cloud.centos.org/centos/9-stream/x86_64/images/CentOS-Stream-GenericCloud-9-latest.x86_64.qcow2": (
        "centos-9"
    ),
}


def migrate_properties(kind: str, properties: Properties) -> Properties:
    """Return the inputs or outputs of a resource in the present format. For `FleetPlan`, see :mod:`.fleet_plan`.

    :param kind: type of the resource, like `DockerStacks`.
    """
    for migration in _MIGRATIONS.get(kind, ()):
        properties = migration(properties)
    return properties


def _cluster_to_format_2(cluster: ClusterSpec) -> ClusterSpec:
    """Turn the list of the secrets in `workloads` into a map."""
    secrets = cluster.workloads.get("secrets")
    if not isinstance(secrets, list):
        return cluster
    return replace(cluster, workloads={**cluster.workloads, "secrets": dict.fromkeys(secrets)})


def _settings_to_format_2(applied: Properties) -> Properties:
    if not isinstance(applied.get("settings"), str):
        return applied
    fleet = unpack(Fleet, applied["settings"])
    clusters = {id_: _cluster_to_format_2(cluster) for id_, cluster in fleet.clusters.items()}
    return {**applied, "settings": pack(replace(fleet, clusters=clusters))}


def _images_to_format_2(service: Properties) -> Properties:
    """Replace the images of built-in systems by their successors, so that a new URL alone changes no host."""
    if not isinstance(service.get("images"), list):
        return service
    images = [
        encode(SYSTEMS[system].resolve()) if (system := _REPLACED_IMAGES.get(image.get("url"))) else image
        for image in service["images"]
    ]
    return {**service, "images": sorted(images, key=lambda image: str(image.get("url")))}


def _unsettled_to_format_4(stacks: Properties) -> Properties:
    """Give each volume in a list of names the description of its repair."""
    if not isinstance(stacks.get("unsettled"), list):
        return stacks
    repairs = {name: f"volume {name} is bound to its current copy again" for name in stacks["unsettled"]}
    return {**stacks, "unsettled": repairs}


def _unfinished_to_format_5(stacks: Properties) -> Properties:
    """Count all Docker stacks as unfinished after a failed update that has not named any."""
    if not stacks.get(BEGUN) or "unfinished" in stacks:
        return stacks
    return {**stacks, "unfinished": list(stacks.get("stacks") or ())}


_MIGRATIONS: Mapping[str, tuple[Callable[[Properties], Properties], ...]] = {
    "AppliedSettings": (_settings_to_format_2,),
    "BootService": (_images_to_format_2,),
    "DockerStacks": (_unsettled_to_format_4, _unfinished_to_format_5),
}
