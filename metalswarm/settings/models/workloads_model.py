"""Services that the settings of a cluster describe themselves, nearly in the words of a Compose file.

Docker checks them. The models name the keys for the JSON schema, and turn values that Compose writes in another way
into those of Compose.
"""

import shlex
from collections.abc import Mapping
from typing import Annotated, Any

from pydantic import ConfigDict, Field
from pydantic_core import PydanticCustomError

from metalswarm.settings.models.inventory_model import Model
from metalswarm.settings.values.fields import is_name, size_of
from metalswarm.settings.values.rules import Rules, as_written, problem


def _duration(value: Any) -> Any:
    return f"{round(value * 1000)}ms" if isinstance(value, int | float) and not isinstance(value, bool) else value


def _memory(value: Any) -> Any:
    """Return the bytes of a size. 512MB are 512,000,000 here, and 512 MiB in Compose."""
    try:
        return str(size_of(value))
    except PydanticCustomError:
        return value


def _number(value: Any) -> Any:
    return str(value) if isinstance(value, int | float) and not isinstance(value, bool) else value


def _word(value: Any) -> Any:
    # A float may have lost digits, as in 1.10.
    if value is None or isinstance(value, str) or (isinstance(value, int) and not isinstance(value, bool)):
        return as_written(value)
    raise problem("is no text", "text (in quotes if it looks like a number or a date)", shown=False)


def _words(value: Any) -> Any:
    """Split a command that is one text, as a shell does."""
    try:
        return shlex.split(value) if isinstance(value, str) else value
    except ValueError as error:
        what = f"cannot be split into words ({error})"
        raise problem(what, "a command, or a list of its words", shown=False) from None


def _pairs(value: Any) -> Any:
    """Return a map for a list of KEY=VALUE."""
    if isinstance(value, list) and all(isinstance(one, str) for one in value):
        return {key: rest if sign else None for key, sign, rest in (one.partition("=") for one in value)}
    if value is None or isinstance(value, Mapping):
        return value or {}
    raise problem("has the wrong type", "a map, or a list of KEY=VALUE", shown=False)


def _secrets(value: Any) -> Any:
    return dict.fromkeys(value) if isinstance(value, list) and all(isinstance(one, str) for one in value) else value


def _profiles(value: dict[str, Any]) -> dict[str, Any]:
    for name, entry in value.items():
        if entry and not isinstance(entry, Mapping):
            # This may be the secret itself.
            raise problem("has an entry that is no map", "names only, or external: true", shown=False)
        if not entry and (not is_name(name) or name.endswith("-file")):
            # The name is not shown, because users sometimes write the secret itself.
            allowed = "names like db-password, not ending in -file; or external: true"
            raise problem("has an entry that is not a profile name", allowed, shown=False)
    return value


def _empty(value: Any) -> Any:
    return {} if value is None else value


def _list_of(*keys: str) -> Rules:
    """Return the schema of a list whose entries are texts or maps with these keys."""
    entry = {"type": "object", "properties": {key: {} for key in keys}}
    return Rules(schema={"type": "array", "items": {"anyOf": [{"type": ["string", "integer"]}, entry]}})


_TEXT = {"type": ["string", "integer", "null"]}
Duration = Annotated[Any, Rules(before=_duration, schema={"type": ["number", "string", "null"]})]
Memory = Annotated[Any, Rules(before=_memory, schema={"type": ["integer", "string", "null"]})]
Number = Annotated[Any, Rules(before=_number, schema={"type": ["number", "string", "null"]})]
Word = Annotated[Any, Rules(before=_word, schema=_TEXT)]
Words = Annotated[list[Word], Rules(before=_words, schema={"type": ["string", "array"], "items": _TEXT})]
Pairs = Annotated[
    dict[str, Word],
    Rules(
        before=_pairs, schema={"type": ["array", "object"], "items": {"type": "string"}, "additionalProperties": _TEXT}
    ),
]


class _Compose(Model):
    """Keys of Compose, also those that no model names."""

    model_config = ConfigDict(extra="allow")


class NetworkModel(_Compose):
    """An overlay network."""

    subnet: Any = Field(default=None, description="default: the next free part of swarm.address_pool")
    encrypted: Any = Field(default=None, description="encrypt the traffic between hosts (IPsec)")
    attachable: Any = None
    internal: Any = None


class VolumeModel(_Compose):
    driver: Any = None
    driver_opts: Pairs = Field(default_factory=dict)


class ConfigModel(_Compose):
    """A file for services."""

    file: Any = Field(default=None, description="relative to the project's directory")
    content: Any = None


class HealthcheckModel(_Compose):
    test: Any = None
    interval: Duration = None
    timeout: Duration = None
    start_period: Duration = None
    retries: Any = None


class PlacementModel(_Compose):
    constraints: Any = None
    spread: list[Any] = Field(default_factory=list, description="node labels for an even spread of tasks")
    max_replicas_per_node: Any = None


class UpdateModel(_Compose):
    parallelism: Any = None
    delay: Duration = None
    failure_action: Any = None
    monitor: Duration = None
    order: Any = None


class AmountModel(_Compose):
    cpus: Number = None
    memory: Memory = None


class ResourcesModel(_Compose):
    limits: AmountModel | None = None
    reservations: AmountModel | None = None


class DeployModel(_Compose):
    mode: Any = None
    replicas: Any = None
    placement: PlacementModel | None = None
    update_config: UpdateModel | None = None
    resources: ResourcesModel | None = None
    labels: Pairs = Field(default_factory=dict)


class ServiceModel(_Compose):
    image: Any = None
    entrypoint: Words = Field(default_factory=list)
    command: Words = Field(default_factory=list)
    environment: Pairs = Field(default_factory=dict)
    user: Word = None
    working_dir: Word = None
    read_only: Any = None
    networks: Any = None
    ports: Annotated[Any, _list_of("published", "target", "protocol", "mode")] = None
    volumes: Annotated[Any, _list_of("source", "target", "read_only")] = None
    secrets: Annotated[Any, _list_of("source", "target")] = None
    configs: Annotated[Any, _list_of("source", "target")] = None
    healthcheck: HealthcheckModel | None = None
    stop_grace_period: Duration = None
    labels: Pairs = Field(default_factory=dict)
    deploy: DeployModel | None = None


class WorkloadsModel(_Compose):
    networks: Annotated[dict[str, NetworkModel | None], Rules(before=_empty)] = Field(default_factory=dict)
    volumes: Annotated[dict[str, VolumeModel | None], Rules(before=_empty)] = Field(default_factory=dict)
    secrets: Annotated[
        dict[str, Any],
        Rules(_profiles, before=_secrets, schema={"type": ["array", "object"], "items": {"type": "string"}}),
    ] = Field(default_factory=dict, description="names; the values are secrets of the stack")
    configs: Annotated[dict[str, ConfigModel], Rules(before=_empty)] = Field(default_factory=dict)
    services: Annotated[dict[str, ServiceModel], Rules(before=_empty)] = Field(default_factory=dict)
