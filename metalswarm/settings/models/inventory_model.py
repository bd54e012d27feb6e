"""The inventory file as the user writes it."""

from typing import Any

from pydantic import BaseModel, ConfigDict, Field, GetJsonSchemaHandler, model_validator
from pydantic.json_schema import JsonSchemaValue
from pydantic_core import CoreSchema

from metalswarm.settings.access import BmcProtocol, IpmiDriver
from metalswarm.settings.sections.fencing import Fence
from metalswarm.settings.values.fields import (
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
from metalswarm.settings.values.rules import describe_keys, problem

_NO_BMC = ("none", "no")


class Model(BaseModel):
    """Base class; unknown keys are errors."""

    model_config = ConfigDict(extra="forbid", frozen=True, json_schema_extra=describe_keys)


class SshDefaults(Model):
    """Parts of an SSH login that hosts can share.

    :ivar user: user name; default: `root`.
    :ivar port: TCP port; default: 22.
    :ivar key: profile of the SSH key; default: `default`.
    :ivar sudo: run commands with sudo; default: true, unless the user is root.
    :ivar jump: name of a host in `jumps` that reaches this one.
    """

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
    """Settings that BMCs can share.

    :ivar protocol: `auto` probes for both protocols, and prefers Redfish; default: `ipmi`.
    :ivar port: port of the protocol, or of IPMI with `auto`; default: 623, for Redfish 443, with plain HTTP 80.
    :ivar credentials: profile of the user name and password; each BMC needs one.
    :ivar redfish_port: with `auto`, the Redfish port; default: 443, with plain HTTP 80.
    :ivar ca: PEM file of the CA that signed the BMC's certificate; default: the system's CAs.
    :ivar plain_http: use Redfish without TLS, which sends the password in clear text; default: false.
    :ivar driver: IPMI client; default: `builtin`.
    :ivar jump: name of a host in `jumps` that reaches the BMC.
    """

    protocol: BmcProtocol | None = None
    port: Port | None = None
    credentials: Profile | None = None
    redfish_port: Port | None = None
    ca: Line | None = None
    plain_http: Flag | None = None
    driver: IpmiDriver | None = None
    jump: Name | None = None


class BmcModel(BmcDefaults):
    """A BMC: a map, its address alone, or `none`.

    :ivar address: IP address or DNS name of the BMC.
    :ivar fingerprint: SHA-256 fingerprint of its certificate, as `sha256:...` or in the format of `openssl`.
    :ivar system: Redfish Id of the system; default: the only one, or the one with the host's `serial` or `uuid`.
    """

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
    """An SSH jump host.

    :ivar address: IP address or DNS name.
    :ivar user: user name.
    :ivar port: TCP port.
    :ivar key: profile of the SSH key.
    :ivar host_key: SSH host key, as `ssh-keyscan -t ed25519` prints it.
    """

    address: Endpoint
    user: Login = "root"
    port: Port = 22
    key: Profile = "default"
    host_key: HostKey


class Defaults(Model):
    """Defaults for all hosts of the same file.

    :ivar ssh: SSH login.
    :ivar bmc: BMC access.
    :ivar blank: an installation may erase disks with unknown content.
    """

    ssh: SshDefaults = SshDefaults()
    bmc: BmcDefaults = BmcDefaults()
    blank: Flag = False


class RackModel(Model):
    """Defaults for all hosts of the same file in this rack.

    :ivar bmc: BMC access.
    """

    bmc: BmcDefaults = BmcDefaults()


class HostModel(Model):
    """A server.

    :ivar address: its own IPv4 or IPv6 address, for Swarm, Consul and by default SSH.
    :ivar bmc: address of the BMC, a map, or `none`. Without one, a host has no power control; SSH can install it.
    :ivar ssh: SSH login.
    :ivar serial: serial number, checked against the host. Placeholders such as `Default string` do not count.
    :ivar uuid: system UUID, checked against the host.
    :ivar macs: MAC addresses, checked against the host.
    :ivar rack: name of its rack; the preview warns if losing one rack would cost the quorum.
    :ivar host_key: SSH host key, as `ssh-keyscan -t ed25519` prints it; default: trusted on first use.
    :ivar hold: reason to leave this host unchanged in every update, unless it has `evict`.
    :ivar evict: with `hold`: remove the host from its cluster now.
    :ivar fence: with `evict`: `bmc` cuts the host's power, and `confirmed` says that you have done so.
    :ivar lost: the host will never return: it is removed from its cluster, and may be wiped. Excludes `hold`.
    :ivar protected: refuse to remove or reinstall the host; turn it off in a separate update.
    :ivar blank: an installation may erase disks with unknown content; default: false.
    """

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
    """Facts about servers. Several stacks can share one inventory.

    :ivar defaults: values for every host in this file.
    :ivar racks: values for the hosts of each rack. They override `defaults`, and a host's own values override them.
    :ivar jumps: SSH jump hosts, by name.
    :ivar hosts: the servers, by host name.
    """

    defaults: Defaults = Defaults()
    racks: dict[Text, RackModel] = {}
    jumps: dict[Name, JumpModel] = {}
    hosts: dict[Name, HostModel] = {}
