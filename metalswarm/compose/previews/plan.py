"""Plan of a Docker stack: what the state keeps for the next preview. A value that may be a secret is a digest."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Any

from metalswarm.compose.builds.spec import withheld_paths
from metalswarm.compose.builds.withholding import WITHHELD
from metalswarm.compose.deployment import IGNORED, deployment_of
from metalswarm.compose.digest import digest_with
from metalswarm.compose.previews.changes import ALL_DEFAULTS
from metalswarm.compose.previews.first_start import FAMILIES, LOGIN_FILES, WITHOUT_TARGET, password_files
from metalswarm.compose.previews.notes import SILENTLY
from metalswarm.compose.previews.volume_drivers import DRIVERS, driver_of
from metalswarm.compose.services.databases import database_of
from metalswarm.compose.services.min_replicas import minimums_in
from metalswarm.compose.services.stages import Dependencies
from metalswarm.compose.services.volumes import consumers_in, exclusive_mounts, mounts_in, without_shared_label
from metalswarm.compose.source import Source
from metalswarm.compose.syntax.document import entries, read_document
from metalswarm.compose.syntax.objects import networks_in, object_name, used_networks
from metalswarm.model.labels import DISPOSABLE, SCHEDULE_LABEL, SHARED, STAYS_WITH
from metalswarm.settings.codec import encode

_DIGITS = 10


def plan_stack(source: Source, normal: Mapping[str, Any] | None, seed: bytes) -> dict[str, Any]:
    """Return the plan of a Docker stack.

    `digest` is that of the files. `services`, `networks`, `volumes`, `secrets` and `configs` have the settings of each
    object by its name in Docker, as text or lists of texts. External objects are left out. `data` lists the
    services that keep data on their hosts, and `awaited` the jobs that others depend on, if there are any.
    `built` describes each build, and `minimums` has the healthy replicas that services keep.

    :param normal: result of `docker stack config`. Without it, the plan has only `digest`, and `mounts` if a
        service has some.
    """
    if normal is None:
        services = (one for text in source.files.values() for _, one in entries(read_document(text), "services"))
        return {
            "digest": source.digest(seed),
            **({"mounts": True} if any(one.get("volumes") for one in services) else {}),
        }
    plan = _Plan(source, normal, seed)
    data = list(plan.data())
    optional: dict[str, Any] = {"data": data, "awaited": sorted(Dependencies.of(source, normal).awaited_jobs)}
    optional[FAMILIES] = plan.families()
    optional[LOGIN_FILES] = plan.login_files()
    optional[WITHOUT_TARGET] = plan.without_target()
    optional[DRIVERS] = plan.drivers()
    optional["minimums"] = minimums_in(source.name, normal)
    optional["built"] = [source.masked(build.describe(source.builder)) for build in source.builds]
    given = {key: value for key, value in optional.items() if value}
    if source.builds:
        given[WITHHELD] = withheld_paths(source.builds)
    return {"digest": source.digest(seed), ALL_DEFAULTS: True, **plan.objects(), **given}


class _Plan:
    def __init__(self, source: Source, normal: Mapping[str, Any], seed: bytes) -> None:
        self._stack, self._normal, self._seed = source.name, normal, seed
        self._deployed = deployment_of(source, normal, seed).document
        self._source = source
        self._stopping = {one.name for one in consumers_in(source.name, normal) if one.stops_first}

    def objects(self) -> dict[str, dict[str, Any]]:
        services = self._normal.get("services") or {}
        volumes = {mount.get("source") for service in services.values() for mount in service.get("volumes") or ()}
        return {
            "services": {f"{self._stack}_{name}": dict(self._service(name, one)) for name, one in services.items()},
            "networks": {
                name: self._network(name, entry) for name, entry in self._own("networks", networks_in(self._normal))
            },
            "volumes": {
                name: {"options": self._digest(name, without_shared_label(entry))}
                for name, entry in self._own("volumes", volumes & {*(self._normal.get("volumes") or {})})
            },
            **{
                kind: {name: {} for name, _ in self._own(kind, self._normal.get(kind) or {})}
                for kind in ("secrets", "configs")
            },
        }

    def families(self) -> dict[str, str]:
        found = {}
        for name, service in (self._normal.get("services") or {}).items():
            paths = [mount.target for mount in exclusive_mounts(mounts_in(self._stack, self._normal, service))]
            if family := database_of(paths, service.get("image") or ""):
                found[f"{self._stack}_{name}"] = family
        return found

    def login_files(self) -> dict[str, dict[str, str]]:
        found: dict[str, dict[str, str]] = {}
        for service, settings in (self._normal.get("services") or {}).items():
            for kind, name in password_files(settings):
                digest = self._digest(f"{service}.{kind}.{name}", self._version(kind, name))
                found.setdefault(f"{self._stack}_{service}", {})[f"{kind}.{name}"] = digest
        return found

    def without_target(self) -> dict[str, dict[str, str]]:
        found: dict[str, dict[str, str]] = {}
        for name, service in (self._normal.get("services") or {}).items():
            short = [
                {key: value for key, value in used.items() if key != "target"}
                for used in service.get("secrets") or ()
                if used.get("target") == f"/run/secrets/{used['source']}"
            ]
            for key, value in self._inputs({"secrets": short}).items():
                found.setdefault(f"{self._stack}_{name}", {})[key] = self._digest(f"{name}.{key}", value)
        return found

    def drivers(self) -> dict[str, str]:
        volumes = self._own("volumes", self._normal.get("volumes") or {})
        return {name: self._digest(f"{name}.driver", driver) for name, entry in volumes if (driver := driver_of(entry))}

    def data(self) -> Iterator[dict[str, Any]]:
        for one in consumers_in(self._stack, self._normal):
            if one.volumes or one.disposable or one.other_data or one.anonymous:
                fields = encode(replace(one, cpus=0, memory=0, ports=(), labels={}, tasks=1))
                yield {key: self._text("data", value) for key, value in fields.items()} | {"name": one.name}

    def _own(self, kind: str, names: Iterable[str]) -> Iterator[tuple[str, Mapping[str, Any]]]:
        """Yield name in Docker and entry of each object that is not external."""
        for name in sorted(names):
            entry = (self._normal.get(kind) or {}).get(name) or {}
            if not entry.get("external"):
                yield object_name(self._stack, kind, name, self._normal), entry

    def _network(self, name: str, entry: Mapping[str, Any]) -> dict[str, Any]:
        ipam = entry.get("ipam") or {}
        parts = ipam.get("config") or ()
        # Labels of a network are the only thing that needs no new one.
        rest = {key: value for key, value in entry.items() if key not in ("name", "driver", "ipam", "labels") and value}
        rest |= {"ipam": [ipam.get("driver"), *parts]} if any(part.keys() - {"subnet"} for part in parts) else {}
        found = {
            "driver": self._text(f"{name}.driver", entry.get("driver") or "overlay"),
            "subnet": [self._text(f"{name}.subnet", part["subnet"]) for part in parts if part.get("subnet")],
        }
        return {**found, **({"options": self._digest(name, rest)} if rest else {})}

    def _service(self, name: str, service: Mapping[str, Any]) -> Iterator[tuple[str, Any]]:
        """Yield the settings of a service. Its flat keys are those of the file."""
        deploy = dict(service.get("deploy") or {})
        update, placement = (dict(deploy.pop(key, None) or {}) for key in ("update_config", "placement"))
        mode = deploy.pop("mode", "replicated")
        count = deploy.pop("replicas", 1)
        order = update.pop("order", "stop-first")
        fixed = {
            "deploy.mode": mode,
            "deploy.replicas": "" if mode.startswith("global") else str(count),
            "deploy.update_config.order": "stop-first" if f"{self._stack}_{name}" in self._stopping else order,
            "deploy.update_config.parallelism": str(update.pop("parallelism", 1)),
            "deploy.placement.max_replicas_per_node": str(placement.get("max_replicas_per_node") or ""),
        }
        texts = self._readable(service, placement, deploy.get("labels") or {})
        hidden = {
            **{key: value for key, value in service.items() if key not in (*IGNORED, *SILENTLY, *texts, *_SPLIT)},
            **{f"deploy.{key}": value for key, value in deploy.items()},
            "deploy.update_config": update,
            "networks.aliases": [one for one in (service.get("networks") or {}).values() if one],
            **self._inputs(service),
        }
        yield from ((key, value) for key, value in fixed.items() if value)
        yield from ((key, self._text(f"{name}.{key}", value)) for key, value in texts.items() if value)
        yield from ((key, self._digest(f"{name}.{key}", value)) for key, value in hidden.items() if value)

    def _readable(
        self, service: Mapping[str, Any], placement: Mapping[str, Any], labels: Mapping[str, Any]
    ) -> dict[str, Any]:
        """Return the settings whose values a preview shows, unless they hold a secret."""
        networks = (object_name(self._stack, "networks", one, self._normal) for one in used_networks(service))
        return {
            "image": service.get("image", ""),
            "ports": list(map(_port, service.get("ports") or ())),
            "networks": sorted(networks),
            "deploy.placement.constraints": placement.get("constraints") or [],
            STAYS_WITH: labels.get(STAYS_WITH),
            DISPOSABLE: labels.get(DISPOSABLE),
            # Docker keeps the labels of a volume in each task's mount, so a new label replaces the tasks.
            SHARED: [mount.source for mount in mounts_in(self._stack, self._normal, service) if SHARED in mount.labels],
            SCHEDULE_LABEL: labels.get(SCHEDULE_LABEL),
            "deploy.placement.preferences": [one.get("spread") for one in placement.get("preferences") or ()],
        }

    def _inputs(self, service: Mapping[str, Any]) -> dict[str, Any]:
        """Return a setting for each variable, secret and config."""
        return {
            **{f"environment.{key}": [value] for key, value in (service.get("environment") or {}).items()},
            **{
                f"{kind}.{used['source']}": [used, self._version(kind, used["source"])]
                for kind in ("secrets", "configs")
                for used in service.get(kind) or ()
            },
        }

    def _version(self, kind: str, name: str) -> str:
        """Return the name of a secret or config, which differs for each content."""
        return str(((self._deployed.get(kind) or {}).get(name) or {}).get("name", ""))

    def _text(self, path: str, value: Any) -> Any:
        if isinstance(value, list):
            return [self._text(path, one) for one in value]
        return self._digest(path, value) if self._source.holds_secret(value) else value

    def _digest(self, path: str, value: Any) -> str:
        """Return a digest that differs at each path, so that nobody can see equal values."""
        return digest_with(self._seed, ["metalswarm/plan", self._stack, path, value])[:_DIGITS]


# Keys of a service whose parts are settings of their own.
_SPLIT = ("deploy", "environment", "secrets", "configs")


def _port(port: Mapping[str, Any]) -> str:
    text = f"{port.get('published') or 'any'}:{port.get('target')}/{port.get('protocol') or 'tcp'}"
    return f"{text} in host mode" if port.get("mode") == "host" else text
