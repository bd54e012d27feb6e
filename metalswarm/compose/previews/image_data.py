"""The volumes that images declare, in a preview. It asks no image, and knows only those of the last update."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any

from metalswarm.actions import Step
from metalswarm.cluster.preview import names_in_short
from metalswarm.compose.previews.changes import Plans
from metalswarm.compose.previews.recorded import recorded_service
from metalswarm.compose.services.image_volumes import Names
from metalswarm.compose.services.volumes import Consumer, is_disposable, obstacle_of
from metalswarm.model.labels import DISPOSABLE
from metalswarm.settings.codec import decode, encode

_ORDER = "deploy.update_config.order"


def with_image_data(plans: Plans, names: Names) -> Plans:
    """Return the plans as if the Compose files had these volumes. The program that makes the plans has no state."""
    return {stack: _completed(plan, names) for stack, plan in plans.items()}


def _completed(plan: Mapping[str, Any], names: Names) -> Mapping[str, Any]:
    if names.keys().isdisjoint(plan.get("services", ())):
        return plan
    services, data = dict(plan["services"]), {entry["name"]: entry for entry in plan.get("data", ())}
    for name, settings in plan["services"].items():
        if volumes := {volume for path, volume in names.get(name, {}).items() if not is_disposable(settings, path)}:
            service = decode(Consumer, data[name]) if name in data else _without_data(name, settings)
            mounted, written = (tuple(sorted(volumes.union(own))) for own in (service.volumes, service.written))
            data[name] = encode(replace(service, volumes=mounted, written=written))
            services[name] = {**settings, _ORDER: "stop-first"}
    return {**plan, "services": services, "data": [*data.values()]}


def _without_data(name: str, settings: Mapping[str, Any]) -> Consumer:
    service = recorded_service(name, settings)
    return Consumer(name, obstacle_of(service), constraints=service.constraints)


def describe_unasked_images(last: Plans, now: Plans) -> Iterator[Step]:
    """Name the services whose next image may declare a volume that the last update has not seen."""
    before = {name: one.get("image") for plan in last.values() for name, one in plan.get("services", {}).items()}
    services = sorted(
        name
        for plan in now.values()
        for name, settings in plan.get("services", {}).items()
        if before.get(name) != settings.get("image") and settings.get(DISPOSABLE) != "true"
    )
    if services:
        yield Step(
            f"if an image declares a volume, its service gets a bound one and stops first ({names_in_short(services)})"
        )
