"""The document that `docker stack deploy` gets, with a new name for each new content of a secret or config."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from metalswarm.compose.source import Source
from metalswarm.compose.syntax.names import config_name, secret_name
from metalswarm.compose.syntax.variables import escape

# Keys that Swarm ignores, and files whose variables are in `environment` already.
# Source: docker/cli, cli/compose/types: UnsupportedProperties, DeprecatedProperties.
IGNORED = (
    "build",
    "cgroupns_mode",
    "cgroup_parent",
    "container_name",
    "depends_on",
    "devices",
    "domainname",
    "env_file",
    "expose",
    "external_links",
    "ipc",
    "links",
    "mac_address",
    "network_mode",
    "pid",
    "privileged",
    "security_opt",
    "shm_size",
    "userns_mode",
)


@dataclass(frozen=True)
class Deployment:
    """A Docker stack for `docker stack deploy`.

    :ivar document: Compose document. JSON is YAML, so it is sent as JSON.
    :ivar files: content of its secrets and configs, by the path in the document.
    """

    name: str
    document: Mapping[str, Any] = field(repr=False)
    files: Mapping[str, bytes] = field(repr=False)


def deployment_of(source: Source, normal: Mapping[str, Any], seed: bytes) -> Deployment:
    """Return the deployment of a Docker stack.

    :param normal: result of `docker stack config`.
    :param seed: makes the names of secrets useless for tests of guessed values.
    """
    files: dict[str, bytes] = {}
    document = dict(escape(normal))
    document["services"] = {
        name: {key: value for key, value in service.items() if key not in IGNORED}
        for name, service in (document.get("services") or {}).items()
    }
    for kind in ("secrets", "configs"):
        entries = {}
        for name, entry in (normal.get(kind) or {}).items():
            content = _content(source, name, entry) if kind == "secrets" or entry.get("file") else None
            entries[name] = escape(entry)
            if content is not None:
                path = f"{kind}-{len(files)}"
                files[path] = content
                shown = entry.get("name") if not entry.get("external") else None
                plain = shown or f"{source.name}_{name}"
                known = secret_name(plain, content, seed) if kind == "secrets" else config_name(plain, content)
                kept = {key: value for key, value in entry.items() if key in ("labels", "template_driver")}
                entries[name] = {**escape(kept), "name": known, "file": f"./{path}"}
        if entries:
            document[kind] = entries
    return Deployment(source.name, document, files)


def shown_document(source: Source, normal: Mapping[str, Any]) -> dict[str, Any]:
    """Return the document of the deployment for a person: secrets and other private values appear as their variables.

    Secrets and configs have their files, and not the names that depend on their content.
    """

    def masked(value: Any, key: str = "") -> Any:
        if isinstance(value, Mapping):
            return {name: masked(member, name) for name, member in value.items()}
        if isinstance(value, list):
            return [masked(member) for member in value]
        if not hiding.holds_secret(str(value)):
            return value
        # Several variables may have this value.
        if key and key in hiding.hidden.get(str(value), "").split("|"):
            return f"${{{key}}}"
        return hiding.masked(str(value))

    hidden = {**source.unshown, **source.hidden}
    hiding = replace(source, hidden={escape(value): name for value, name in hidden.items()})
    files = {kind: escape(normal[kind]) for kind in ("secrets", "configs") if normal.get(kind)}
    document = {**deployment_of(source, normal, b"").document, **files}
    return {key: masked(value) for key, value in document.items() if key != "version"}


def _content(source: Source, name: str, entry: Mapping[str, Any]) -> bytes | None:
    if entry.get("file"):
        return source.attached[entry["file"]]
    return source.secrets[name].encode() if entry.get("external") and name in source.secrets else None
