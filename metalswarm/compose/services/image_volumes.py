"""Names for the volumes that images declare. Swarm gives each task a new anonymous volume, and deletes the old one."""

import hashlib
import re
from collections.abc import Collection, Iterable, Mapping
from typing import Any

from metalswarm.compose.services.volumes import (
    Consumer,
    absolute,
    consumer_in,
    is_disposable,
    mounts_in,
    stopping_first,
)
from metalswarm.compose.syntax.objects import object_name
from metalswarm.compose.syntax.service import ServiceSettings
from metalswarm.model.labels import DISPOSABLE, FROM_IMAGE
from metalswarm.model.volume import Mount

Names = Mapping[str, Mapping[str, str]]
"""The names in Docker of the volumes that images declare, by service and by path in the container."""

_Settings = Mapping[str, Any]


def named_in(mounts: Iterable[Mount]) -> dict[str, str]:
    """Return the name of each such volume, by its path."""
    return {mount.target: mount.source for mount in mounts if FROM_IMAGE in mount.labels}


class StackService(ServiceSettings):
    """A service in the document of its Docker stack."""

    def __init__(self, stack: str, key: str, document: _Settings) -> None:
        super().__init__(document["services"][key])
        self.stack, self.key, self.document, self.name = stack, key, document, f"{stack}_{key}"

    @property
    def consumer(self) -> Consumer:
        return consumer_in(self.stack, self.document, self.key)

    @property
    def mounts(self) -> dict[str, Mount]:
        """By path."""
        return {absolute(mount.target): mount for mount in mounts_in(self.stack, self.document, self.settings)}

    @property
    def has_own_copies(self) -> bool:
        """True if its file asks for one task on each of several hosts, with the data of that host."""
        return self.is_per_node or bool(self.declared.minimum)

    def unnamed(self, declared: Iterable[str]) -> list[str]:
        """Return the paths that would get anonymous volumes. A mount of a parent directory does not prevent one."""
        mounts = self.mounts
        anonymous = {path for path, mount in mounts.items() if mount.is_anonymous and not mount.read_only}
        paths = anonymous | ({*map(absolute, declared)} - mounts.keys())
        return sorted(path for path in paths if not is_disposable(self.labels, path))

    def leaves_open(self, path: str) -> bool:
        """Return True if only its image decides whether it gets a volume at a path."""
        return absolute(path) in self.unnamed([path])

    def names(self, declared: Iterable[str], earlier: Mapping[str, str]) -> dict[str, str]:
        """Return the name of a volume for each path that needs one.

        :param earlier: the names that the running service has. They stay if a new image no longer declares the path.
        """
        volumes = self.document.get("volumes") or ()
        taken = {*earlier.values(), *(object_name(self.stack, "volumes", key, self.document) for key in volumes)}
        names = {}
        for path in self.unnamed([*declared, *earlier]):
            name = f"{self.stack}_{re.sub(r'[^A-Za-z0-9]+', '-', f'{self.key}-{path}').strip('-')}"
            if name in taken or any(self._may_take(other, name) for other in self.document["services"]):
                name += f"-{hashlib.sha256(f'{self.key}:{path}'.encode()).hexdigest()[:6]}"
            names[path] = earlier.get(path, name)
            taken.add(name)
        return names

    def _may_take(self, other: str, name: str) -> bool:
        """Return True if another service may get the same name, as `db-x` with /data and `db` with /x/data would."""
        mine, theirs = (re.sub(r"[^A-Za-z0-9]+", "-", key).strip("-") for key in (self.key, other))
        return other != self.key and len(theirs) >= len(mine) and f"{name}-".startswith(f"{self.stack}_{theirs}-")

    def splits(self, paths: Collection[str]) -> tuple[str, str] | None:
        """Return the problem and its cure, if several replicas would each have their own data in these paths."""
        if not paths or self.replicas < 2 or self.has_own_copies:
            return None
        return (
            f"has {self.replicas} replicas, and each new task would start with an empty volume at {', '.join(paths)}",
            f"if these files may be lost, as in a cache, {self.disposable_edit(paths)}; "
            "if they are a database, set `replicas: 1` there",
        )

    def disposable_edit(self, paths: Collection[str]) -> str:
        value = ", ".join(filter(None, (self.labels.get(DISPOSABLE), *paths)))
        return f'add `{DISPOSABLE}: "{value}"` to `deploy.labels` of {self.key} in the Compose file of {self.stack}'


def services_of(stacks: Mapping[str, _Settings]) -> dict[str, StackService]:
    """Return the services by their names in Docker.

    :param stacks: documents by stack.
    """
    found = (StackService(stack, key, doc) for stack, doc in stacks.items() for key in doc.get("services") or ())
    return {service.name: service for service in found}


def with_image_volumes(stack: str, document: _Settings, names: Names) -> _Settings:
    """Return the document of a stack with these volumes, except where its files have decided on the path."""
    services: dict[str, Any] = {}
    volumes: dict[str, Any] = {}
    for service in services_of({stack: document}).values():
        own = names.get(service.name, {})
        if paths := [path for path in service.unnamed(own) if path in own]:
            kept = [mount for mount in service.settings.get("volumes") or () if absolute(mount["target"]) not in paths]
            added = [{"type": "volume", "source": f"{own[path]}.{FROM_IMAGE}", "target": path} for path in paths]
            services[service.key] = stopping_first({**service.settings, "volumes": kept + added})
            volumes |= {m["source"]: {"name": own[m["target"]], "labels": {FROM_IMAGE: "true"}} for m in added}
    if not services:
        return document
    volumes |= document.get("volumes") or {}
    return {**document, "services": {**document["services"], **services}, "volumes": volumes}
