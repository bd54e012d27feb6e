"""The inventory file as the user writes it."""

from __future__ import annotations

from typing import Any

from pydantic import BaseModel, ConfigDict, Field, GetJsonSchemaHandler, model_validator
from pydantic.json_schema import JsonSchemaValue
from pydantic_core import CoreSchema

from metalswarm.settings.access import BmcProtocol, IpmiDriver
from metalswarm.settings.fencing import Fence
from metalswarm.settings.fields import (
    Address,
    Endpoint,
    Fingerprint,
    Flag,
    HostKey,
    Line,
    Login,
    Mac,
    Name,
    Port,
    Profile,
    Reason,
    Serial,
    Text,
    Uuid,
)
from metalswarm.settings.rules import problem

__all__ = [
    "BmcDefaults",
    "BmcModel",
    "Defaults",
    "HostModel",
    "InventoryModel",
    "JumpModel",
    "Model",
    "RackModel",
    "SshDefaults",
    "SshModel",
]


_NO_BMC = ("none", "no")


class Model(BaseModel):
    """Base class; unknown keys are errors."""

    model_config = ConfigDict(extra="forbid", frozen=True)


class SshDefaults(Model):
    user: Login | None = None
    port: Port | None = None
    key: Profile | None = None
    sudo: Flag | None = None
    jump: Name | None = None


class SshModel(SshDefaults):
    """SSH login of a host. Missing keys come from `defaults.ssh`.

    :ivar address: IP address or DNS name for SSH, if it differs from the host's address in its cluster.
    """

    address: Endpoint | None = None


class BmcDefaults(Model):
    protocol: BmcProtocol | None = None
    port: Port | None = None
    credentials: Profile | None = None
    redfish_port: Port | None = None
    ca: Line | None = None
    plain_http: Flag | None = None
    driver: IpmiDriver | None = None
    jump: Name | None = None


class BmcModel(BmcDefaults):
    """A BMC: a map, its address alone, or `none`."""

    address: Endpoint | None = None
    fingerprint: Fingerprint | None = None
    system: Line | None = None
    absent: Flag = Field(default=False, exclude=True)

    @model_validator(mode="before")
    @classmethod
    def _short_form(cls, value: Any) -> Any:
        if isinstance(value, str):
            return {"absent": True} if value.lower() in _NO_BMC else {"address": value}
        if isinstance(value, dict):
            if "absent" in value:
                raise problem("absent is not a key", "bmc: none for a host without one")
            if "address" not in value:
                raise problem("has no address", "address, with port, protocol, credentials where they differ; or none")
        return value

    @classmethod
    def __get_pydantic_json_schema__(cls, core: CoreSchema, handler: GetJsonSchemaHandler) -> JsonSchemaValue:
        schema = handler.resolve_ref_schema(handler(core))
        schema.get("properties", {}).pop("absent", None)
        schema["required"] = ["address"]
        return {"anyOf": [{"type": "string", "description": "address of the BMC, or none"}, dict(schema)]}


class JumpModel(Model):
    address: Endpoint
    user: Login = "root"
    port: Port = 22
    key: Profile = "default"
    host_key: HostKey


class Defaults(Model):
    """Defaults for all hosts of the same file."""

    ssh: SshDefaults = SshDefaults()
    bmc: BmcDefaults = BmcDefaults()
    blank: Flag = False


class RackModel(Model):
    """Defaults for all hosts of the same file in this rack."""

    bmc: BmcDefaults = BmcDefaults()


class HostModel(Model):
    address: Address
    bmc: BmcModel
    ssh: SshModel = SshModel()
    serial: Serial | None = None
    uuid: Uuid | None = None
    macs: list[Mac] = []
    rack: Text | None = None
    host_key: HostKey | None = None
    hold: Reason | None = None
    evict: Flag = False
    fence: Fence | None = None
    lost: Flag = False
    protected: Flag = False
    blank: Flag | None = None


class InventoryModel(Model):
    """Facts about servers. Several stacks can share one inventory."""

    defaults: Defaults = Defaults()
    racks: dict[Text, RackModel] = {}
    jumps: dict[Name, JumpModel] = {}
    hosts: dict[Name, HostModel] = {}
