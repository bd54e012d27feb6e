"""The parts of a Docker stack's files that `docker stack` refuses, drops or reads otherwise than Docker Compose.

Files without any such part mean the same to both programs, so they are read without Compose. Only the files decide
that, and never what a machine has installed. A form that may differ counts as a difference.
"""

import re
from collections.abc import Collection, Iterator, Mapping
from typing import Any, NamedTuple

from metalswarm.compose.deployment import IGNORED
from metalswarm.compose.projects.program import FIXED_VARIABLES
from metalswarm.compose.source import StackFiles
from metalswarm.compose.syntax.document import Text, entries, texts
from metalswarm.compose.syntax.variables import substitute
from metalswarm.compose.translating.restrictions import FIXED_ADDRESSES, dropped_need, dropped_restriction
from metalswarm.compose.translating.translation import OVERLAY_OPTIONS, SERVICE_KEYS, is_literal_template
from metalswarm.model.labels import SCHEDULE_LABEL
from metalswarm.model.service import is_job_mode

# Keys of a service that Compose's reading and the translation leave alone, except for the values that are found below.
_SAME = (
    *("build", "cap_add", "cap_drop", "command", "configs", "credential_spec", "depends_on", "deploy", "dns"),
    *("dns_search", "entrypoint", "env_file", "environment", "expose", "extra_hosts", "healthcheck", "hostname"),
    *("image", "init", "isolation", "labels", "logging", "networks", "ports", "read_only", "restart", "secrets"),
    *("stdin_open", "stop_grace_period", "stop_signal", "sysctls", "tty", "ulimits", "user", "volumes", "working_dir"),
)
_ONLY_COMPOSE = {*SERVICE_KEYS, *IGNORED, "extends"} - {*_SAME}
# A text stands for a list there.
_LISTS = ("dns", "dns_search", "env_file")
_NETWORK_KEYS = ("name", "driver", "driver_opts", "external", "internal", "attachable", "labels", "ipam")
_MOUNT_OPTIONS = {"bind": "propagation", "volume": "nocopy", "tmpfs": "size"}
_NAMES = re.compile(r"\$\$|\$\{?([_a-zA-Z]\w*)")
# Docker looks for `:-` and `-` first, wherever they are, and a default ends at the first `}`.
# Source: docker/cli, cli/compose/template.
_SAME_VARIABLE = re.compile(
    r"\$\$|\$[_a-zA-Z]\w*+(?!:?[-?])|\$\{\w+(?:\}|(?::?\?[^${}-]*|:-[^${}]*|-(?:(?!:-)[^${}])*)\})"
)
_TAGS = re.compile(r"^[^#\n]*:\s+(!reset|!override)\b", re.MULTILINE)
# Compose reads quotes, variables, comments, spaces and `export`. Source: compose-go, dotenv/parser.go.
_SAME_LINE = re.compile(r"""\s*(#.*|[\w.-]+(=(?!["'\s])((?!\$[\w{$]|\s#|\s$).)*)?)?""")
_BOOLEAN = re.compile("true|false|yes|no|on|off|y|n", re.IGNORECASE)
_PORT_ADDRESS = re.compile(r"(.*):[\d-]*:[\d-]+(?:/\w+)?")
_ANY_ADDRESS = ("", "0.0.0.0", "::", "[::]")  # noqa: S104  (read, not bound)


class Difference(NamedTuple):
    """A part of a file. Its texts name keys and variables, but no values.

    :ivar harm, cure: what `docker stack` would leak or break, and the edit that says so openly.
    """

    file: str
    line: int
    what: str
    harm: str = ""
    cure: str = ""


def find_differences(files: StackFiles, *, has_proxy: bool) -> list[Difference]:
    """Return the differences of all files.

    :param has_proxy: the cluster has `https`.
    """
    found = [*_dotenv(files), *_env_files(files), *_merged(files)]
    for path in files.documents:
        found += _File(files, path, has_proxy=has_proxy).differences()
    return [*dict.fromkeys(found)]


def _map(value: Any) -> Mapping[Any, Any]:
    """Return an empty map for a value of another shape, which Docker reports."""
    return value if isinstance(value, Mapping) else {}


def _list(value: Any) -> list[Any]:
    return value if isinstance(value, list) else []


def _pairs(value: Any) -> dict[str, Any]:
    """Return variables or labels, which may be a map or a list."""
    listed = (text.partition("=") for text in _list(value) if isinstance(text, str))
    return {**_map(value), **{name: rest if sign else None for name, sign, rest in listed}}


def _dotenv(files: StackFiles) -> Iterator[Difference]:
    documents = files.documents.values()
    used = {name for document in documents for text in texts(document) for name in _NAMES.findall(text) if name}
    for _, service in (entry for document in documents for entry in entries(document, "services")):
        used |= {name for name, value in _pairs(service.get("environment")).items() if value is None}
    for content in files.env_files.values():
        used.update(re.findall(r"^\s*(\w+)\s*$", content.decode(errors="replace"), re.MULTILINE))
    unset = used - files.environment.keys()
    if names := ", ".join(sorted(unset & files.dotenv.names if files.is_dotenv_legible else unset)):
        what = f"{'sets' if files.is_dotenv_legible else 'is illegible, and may set'} {names}"
        cure = "the value in `environment` or `secrets` of the stack"
        yield Difference(files.dotenv.path, 0, what, "would not be read", cure)
    implicit = unset & {*FIXED_VARIABLES, "COMPOSE_PROJECT_NAME"}
    if own := implicit | {name for name in (*files.dotenv.names, *files.environment) if name.startswith("COMPOSE_")}:
        yield Difference(files.first, 0, f"has the variable {', '.join(sorted(own))} of Docker Compose")


def _env_files(files: StackFiles) -> Iterator[Difference]:
    for path, content in files.env_files.items():
        for number, line in enumerate(content.decode(errors="replace").split("\n"), 1):
            if not _SAME_LINE.fullmatch(line.removesuffix("\r")) or is_literal_template(line) or "\ufffd" in line:
                yield Difference(path, number, "is more than NAME=value in plain text")


def _merged(files: StackFiles) -> Iterator[Difference]:
    """Find what `docker stack` merges in another way. Source: docker/cli, cli/compose/loader/merge.go."""
    earlier: list[Mapping[str, Any]] = []
    for path, document in files.documents.items():
        yield from (Difference(path, 0, f"has {tag}") for tag in _TAGS.findall(files.texts[path]))
        for key in (key for before in earlier for key in _overlaps(before, document)):
            yield Difference(path, getattr(key, "line", 0), f"changes `{key}` of an earlier file")
        earlier.append(document)


def _overlaps(before: Mapping[Any, Any], later: Mapping[Any, Any]) -> Iterator[Any]:
    """Yield the keys with an earlier value, unless a plain value replaces it."""
    for key, value in later.items():
        if key not in before or key in ("environment", "labels"):
            continue
        if isinstance(value, Mapping) and isinstance(before[key], Mapping):
            # Docker replaces a whole definition, and Compose merges its keys.
            if key in ("networks", "volumes", "secrets", "configs", "logging", "ulimits"):
                yield from (name for name in value if before[key].get(name) not in (None, value[name]))
            else:
                yield from _overlaps(before[key], value)
        elif key in _LISTS or not {type(value), type(before[key])} <= {Text} or value in ("", "0", "false"):
            yield key


class _File:
    def __init__(self, files: StackFiles, path: str, *, has_proxy: bool) -> None:
        self._files, self._path, self._has_proxy = files, path, has_proxy
        self._document = files.documents[path]

    def differences(self) -> Iterator[Difference]:
        for text in texts(self._document):
            if "$" in _SAME_VARIABLE.sub("", text):
                yield self._at(text, "has a variable in a form that `docker stack` lacks")
        for key, value in self._document.items():
            if key == "include" or (key == "version" and not (self._is_quoted(value) and value.startswith("3"))):
                yield self._at(key, f"has `{key}`")
        for kind, is_same in (("networks", self._is_same_network), ("volumes", self._is_same_volume)):
            for name, entry in _map(self._document.get(kind)).items():
                if not is_same(str(name), _map(entry)):
                    yield self._at(name, f"{kind}.{name} is not written for Swarm")
        for kind in ("secrets", "configs"):
            for name, entry in entries(self._document, kind):
                if entry.keys() & {"content", "environment"}:
                    yield self._at(name, f"{kind}.{name} has no file")
        for name, service in entries(self._document, "services"):
            yield from self._service(name, service)

    def _at(self, text: Any, what: str, harm: str = "", cure: str = "") -> Difference:
        return Difference(self._path, getattr(text, "line", 0), what, harm, cure)

    def _value(self, text: Any) -> str:
        return substitute(text, self._files.environment) if isinstance(text, str) else ""

    def _is_quoted(self, text: Any) -> bool:
        return isinstance(text, Text) and self._files.texts[self._path][text.place[1] - 1] in "'\""

    def _is_same_network(self, name: str, entry: Mapping[str, Any]) -> bool:
        ipam = _map(entry.get("ipam"))
        parts = [_map(part) for part in _list(ipam.get("config"))]
        driver = self._value(entry.get("driver"))
        # The translation takes options without a driver for those of a bridge.
        options = () if driver else _map(entry.get("driver_opts"))
        return (
            "." not in name
            and _has_only(entry, _NETWORK_KEYS)
            and driver != "bridge"
            and all(option in OVERLAY_OPTIONS for option in options)
            and ipam.get("driver", "default") == "default"
            and all(_has_only(part, ["subnet"]) and ":" not in self._value(part.get("subnet")) for part in parts)
        )

    def _is_same_volume(self, name: str, entry: Mapping[str, Any]) -> bool:
        options = _map(entry.get("driver_opts"))
        return "bind" not in self._value(options.get("o")) or self._value(options.get("device", "/")).startswith("/")

    def _service(self, name: str, service: Mapping[str, Any]) -> Iterator[Difference]:
        place = f"services.{name}"
        for key, value in service.items():
            if key == "ports" and any(self._address(port) not in _ANY_ADDRESS for port in _list(value)):
                harm, cure = "would be open on all addresses of each host", "no such port, or one without an address"
                yield self._at(key, f"{place}.ports has an address", harm, cure)
            elif dropped := self._dropped(key, value):
                yield self._at(key, f"has {place}.{dropped}", "would have no effect", "a service without it")
            elif key in _ONLY_COMPOSE:
                yield self._at(key, f"has {place}.{key}")
            elif (differs := _VALUES.get(key)) and differs(self, value):
                yield self._at(key, f"{place}.{key} is not written for Swarm")
        if "." in name:
            yield self._at(name, f"{place} has a dot in its name")
        if is_job_mode(self._value(self._merged(name, "deploy", "mode"))):
            if "update_config" in _map(service.get("deploy")):
                yield self._at(name, f"{place} is a job with `update_config`")
        elif self._ends(name, service):
            yield self._at(name, f"{place} is meant to end, but is not a job", *self._endless(name, service))
        if "build" in service and not self._merged(name, "image"):
            yield self._at(name, f"{place} has `build`, but no `image`")

    def _dropped(self, key: str, value: Any) -> str:
        """Return the key or its part that `docker stack` drops, although the service depends on it; else nothing."""
        if key == "networks":
            fixed = ((name, one) for name, options in _map(value).items() for one in _map(options))
            return next((f"{key}.{name}.{one}" for name, one in fixed if one in FIXED_ADDRESSES), "")
        values = [*map(self._value, texts(value))]
        is_dropped = any(rule(key, values, is_translated=False) for rule in (dropped_restriction, dropped_need))
        return key if is_dropped else ""

    def _endless(self, name: str, service: Mapping[str, Any]) -> tuple[str, ...]:
        """Return harm and cure if `docker stack` would start a service again, against its `restart`."""
        if self._value(service.get("restart")) != "no" or self._merged(name, "deploy", "restart_policy"):
            return ()
        return "would start it again and again", "`deploy.mode: replicated-job`, or `replicated` for a server"

    def _merged(self, name: str, *path: str) -> Any:
        """Return the last value that any file gives a service."""
        found = None
        for document in self._files.documents.values():
            value = _map(document.get("services")).get(name)
            for key in path:
                value = _map(value).get(key)
            found = found if value is None else value
        return found

    def _ends(self, name: str, service: Mapping[str, Any]) -> bool:
        """Return True if the translation may make a job of a service."""
        if SCHEDULE_LABEL in _pairs(self._merged(name, "deploy", "labels")):
            return False
        restart = self._value(self._merged(name, "deploy", "restart_policy", "condition") or service.get("restart"))
        is_decided = (
            self._merged(name, "deploy", "mode") or self._value(self._merged(name, "deploy", "replicas")) == "0"
        )
        return name in self._files.awaited or (restart in ("no", "none") and not is_decided)

    def _address(self, port: Any) -> str:
        if isinstance(port, Mapping):
            return self._value(port.get("host_ip"))
        found = _PORT_ADDRESS.fullmatch(self._value(port))
        return found[1] if found else ""

    def _ports(self, ports: Any) -> bool:
        """Find addresses, ranges, and the keys that only Compose has."""
        return any(
            not _has_only(port, ("mode", "target", "published", "protocol")) or "-" in str(port.get("published"))
            if isinstance(port, Mapping)
            else re.search(r":.*:|-\d+:\d+(/|$)", self._value(port))
            for port in _list(ports)
        )

    def _environment(self, variables: Any) -> bool:
        booleans = (text for text in _map(variables).values() if isinstance(text, str) and _BOOLEAN.fullmatch(text))
        given = self._files.environment
        values = (
            given.get(name, "") if text is None else self._value(text) for name, text in _pairs(variables).items()
        )
        return not all(map(self._is_quoted, booleans)) or any(map(is_literal_template, values))

    def _volumes(self, mounts: Any) -> bool:
        return not all(map(self._is_same_mount, _list(mounts)))

    def _is_same_mount(self, mount: Any) -> bool:
        if not isinstance(mount, Mapping):
            source, *rest = self._value(mount).split(":")
            return not (rest and source.startswith((".", "~"))) and not {"z", "Z"} & {*"".join(rest[1:]).split(",")}
        source, size = self._value(mount.get("source")), self._value(_map(mount.get("tmpfs")).get("size"))
        is_local = mount.get("type") == "bind" and bool(source) and not source.startswith("/")
        has_options = all(_has_only(_map(mount.get(kind)), [option]) for kind, option in _MOUNT_OPTIONS.items())
        return has_options and not is_local and (not size or size.isdigit())

    def _networks(self, networks: Any) -> bool:
        return not all(_has_only(_map(options), ["aliases"]) for options in _map(networks).values())

    def _deploy(self, deploy: Any) -> bool:
        amounts = [_map(each) for each in _map(_map(deploy).get("resources")).values()]
        numbers = (each["cpus"] for each in amounts if re.fullmatch(r"[\d.]+", str(each.get("cpus"))))
        return any("devices" in each for each in amounts) or not all(map(self._is_quoted, numbers))

    def _labels(self, labels: Any) -> bool:
        return self._has_proxy and any(str(label).lower() == "traefik.enable" for label in _pairs(labels))

    def _entrypoint(self, entrypoint: Any) -> bool:
        return entrypoint is not None and not any(map(self._value, texts(entrypoint)))

    def _hostname(self, name: Any) -> bool:
        """Compose makes it known to other services."""
        return "{{" not in self._value(name)

    def _extra_hosts(self, hosts: Any) -> bool:
        return any("=" in self._value(text) for text in texts(hosts))


def _has_only(entry: Mapping[Any, Any], keys: Collection[str]) -> bool:
    return all(key in keys or str(key).startswith("x-") for key in entry)


# Each returns True for a value that differs.
_VALUES = {
    "deploy": _File._deploy,
    "entrypoint": _File._entrypoint,
    "environment": _File._environment,
    "extra_hosts": _File._extra_hosts,
    "hostname": _File._hostname,
    "labels": _File._labels,
    "networks": _File._networks,
    "ports": _File._ports,
    "volumes": _File._volumes,
}
