"""Settings of the Docker Engine, and of Docker stacks."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Annotated, Any, Literal

lazy from pydantic import GetJsonSchemaHandler
lazy from pydantic.json_schema import JsonSchemaValue
lazy from pydantic_core import CoreSchema

from metalswarm.settings.codec import LOCAL
from metalswarm.settings.values.fields import Line, Profile, Text, Url
from metalswarm.settings.values.rules import Rules, Setting, matching, problem

DATA_ROOT = "/var/lib/docker"
"""Folder of an engine's data, unless daemon.json has `data-root`."""


_PACKAGE_VERSION = matching(
    r"[A-Za-z0-9.+:~*?-]+", "is not a package version", 'a version or a glob in quotes, like "20.10.24*"'
)


def _number_or_all(value: Any) -> Any:
    if value == "all":
        return None
    if value is not None and (type(value) is not int or value < 1):
        raise problem("is not a number of tags", "1 or more, or `all`")
    return value


_NUMBER_OR_ALL = {"anyOf": [{"type": "integer", "minimum": 1}, {"const": "all"}]}
_KeptImages = Annotated[int | None, Rules(before=_number_or_all, schema=_NUMBER_OR_ALL)]


@dataclass(frozen=True)
class DockerSpec(Setting):
    """The Docker Engine of a host.

    :ivar package: package name in the host's distribution ("docker.io", "docker-ce").
    :ivar version: version or glob ("20.10.24*"), as the package manager matches it.
    :ivar daemon: more keys for daemon.json. They override the built-in limits for logs and open files.
    :ivar keep_images: remove unused images daily, except for this many tags of each repository; `all` removes none.
    :ivar refuse_host_certificates: has no effect, because every engine refuses the certificates of hosts.
    :ivar repository: URL of Docker's package repositories or of a mirror, for hosts without a source of docker-ce.
    """

    package: Annotated[str, Rules(pattern=r"^[a-z0-9][a-z0-9.+-]+$")] = "docker.io"
    version: Annotated[str, _PACKAGE_VERSION] = "*"
    daemon: Mapping[str, Any] = field(default_factory=dict)
    keep_images: _KeptImages = field(default=3, kw_only=True)
    refuse_host_certificates: Literal[True] = field(default=True, kw_only=True, metadata=LOCAL)
    repository: Url = field(default="https://download.docker.com/linux", kw_only=True)

    @property
    def data_root(self) -> str:
        """`data-root` of the settings. A kept engine may have another one."""
        return str(self.daemon.get("data-root", DATA_ROOT))


def _one_file(value: Any) -> Any:
    if value in ("", []):
        raise problem("is empty", "at least one Compose file")
    return [value] if isinstance(value, str) else value


def _stack(value: Any) -> Any:
    return {"files": value} if isinstance(value, str | list) else value


def _all_or_some_services(value: Any) -> Any:
    """Refuse a wrong value here, because pydantic would report it once for each type of the union."""
    if isinstance(value, list | tuple):
        if not all(isinstance(name, str) and re.fullmatch(_OBJECT_NAME, name) for name in value):
            raise problem("has an entry that is not a service name", "true, false, or a list of services")
    elif value in ("true", "false"):
        raise problem("is text", f"{value} without quotes")
    elif not isinstance(value, bool):
        example = value if isinstance(value, str) and re.fullmatch(_OBJECT_NAME, value) else "db"
        raise problem("is not a list", f"true, false, or a list of services, like `[{example}]`")
    return value


_OBJECT_NAME = r"^[A-Za-z0-9][A-Za-z0-9_.-]*$"
_FILES = {"anyOf": [{"type": "string"}, {"type": "array", "items": {"type": "string"}, "minItems": 1}]}
_ObjectName = Annotated[str, Rules(pattern=_OBJECT_NAME)]
_Services = Annotated[bool | tuple[_ObjectName, ...], Rules(before=_all_or_some_services)]
_VariableName = Annotated[str, Rules(pattern=r"^[A-Za-z_][A-Za-z0-9_]*$")]
StackName = Annotated[str, Rules(pattern=r"^[A-Za-z0-9]([A-Za-z0-9_-]*[A-Za-z0-9])?$", max_length=50)]


@dataclass(frozen=True)
class DockerStackSpec(Setting):
    """A Docker stack: the path of its Compose file, or a map.

    :ivar files: Compose files, relative to the project's folder; later ones are merged into the first.
    :ivar environment: values of variables in the files.
    :ivar secrets: profiles of secrets, by the name of a variable or of an external secret in the files.
    :ivar compose: by default, the files mean what they mean in Docker Compose, which runs only if they need it. true
        always runs it. false reads them as `docker stack` does, and adapts nothing.
    :ivar one_host: keep all services on one host.
    :ivar build: an update builds and delivers the images of services with `build`.
    :ivar builder: the Docker Engine that builds, on this machine or on a host. Default: this machine's, if
        it is running.
    :ivar consul: true gives all services the addresses and the CA of the cluster's Consul, and a token for the keys
        of this stack. A list gives them to these services only.
    """

    files: Annotated[tuple[Line, ...], Rules(before=_one_file, schema=_FILES)]
    environment: Mapping[_VariableName, Text] = field(default_factory=dict, repr=False)
    secrets: Mapping[_ObjectName, Profile] = field(default_factory=dict)
    compose: bool | None = field(default=None, kw_only=True)
    one_host: bool = field(default=False, kw_only=True)
    build: bool = field(default=False, kw_only=True)
    builder: Literal["local", "cluster"] | None = field(default=None, kw_only=True)
    consul: _Services = field(default=False, kw_only=True)

    @classmethod
    def __get_pydantic_json_schema__(cls, core: CoreSchema, handler: GetJsonSchemaHandler) -> JsonSchemaValue:
        of_map = handler.resolve_ref_schema(super().__get_pydantic_json_schema__(core, handler))
        return {"anyOf": [*_FILES["anyOf"], dict(of_map)]}


DockerStack = Annotated[DockerStackSpec, Rules(before=_stack)]
