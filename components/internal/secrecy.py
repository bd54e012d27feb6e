"""Secret settings in a program: where they come from, and the inputs and outputs that Pulumi must encrypt for them.

The settings are validated and resolved as plain values, so the inputs that hold a secret are found by its text.
"""

import json
from collections.abc import Mapping
from functools import partial
from inspect import isawaitable
from pathlib import Path
from typing import Any

import pulumi
import yaml

from metalswarm.paths import is_file
from metalswarm.settings.codec import encode
from metalswarm.settings.secrets.secrecy import NAMES, Secrecy, secure_values
from metalswarm.stored.migrations.fleet_plan import FORMAT_1_KEYS
from metalswarm.stored.resource import OURS

_FLEET = "metalswarm:fleet"
_NEVER = (*NAMES, "parent_id", "__provider")
# Outputs that repeat a part of these inputs.
_REPEATS = {"endpoint": ("access",), "report": ("access", "settings")}
# Compressed settings. Resources that never had an update since format 1 still have its outputs.
_PACKED = {"FleetPlan": ("settings", *FORMAT_1_KEYS), "AppliedSettings": ("settings",)}


async def argument_secrecy(value: Any) -> Secrecy:
    """Return the secrets in the arguments of a component. All their outputs must be known."""
    if isinstance(value, pulumi.Output):
        resolved = await value.future()
        return Secrecy.of(resolved) if await value.is_secret() else await argument_secrecy(resolved)
    found = Secrecy()
    for member in value.values() if isinstance(value, Mapping) else value if isinstance(value, list | tuple) else ():
        found |= await argument_secrecy(member)
    return found


def stack_file_secrecy() -> Secrecy:
    """Return the secrets in `metalswarm:fleet`. Pulumi only tells that it has some, and the stack file tells which."""
    if not pulumi.runtime.is_config_secret(_FLEET):
        return Secrecy()
    path = Path(f"Pulumi.{pulumi.get_stack()}.yaml")
    file = (yaml.safe_load(path.read_bytes()) if is_file(path) else None) or {}
    config = file.get("config") or {}
    document = json.loads(pulumi.Config("metalswarm").require("fleet"))
    values = [one for one in secure_values(config.get(_FLEET, config.get("fleet")), document) if one is not document]
    # An environment of Pulumi ESC can add secrets.
    return Secrecy.of(values) | Secrecy(untraced=not values or "environment" in file)


def kept_secret(secrecy: Secrecy, value: Any) -> Any:
    """Return the value of an output, as a secret if it holds one."""
    return pulumi.Output.secret(value) if secrecy.is_in(value) else value


def encrypt_inputs(secrecy: Secrecy) -> pulumi.ResourceOptions:
    """Make secrets of the inputs that hold one, in all resources of Metalswarm from now on.

    The engine then encrypts the outputs of the same names, also in a resource that does not change.

    :returns: options for components whose parent exists already, which does not pass this on.
    """
    if not secrecy:
        return pulumi.ResourceOptions()
    encrypt = partial(_encrypt, secrecy)
    pulumi.runtime.register_stack_transformation(encrypt)
    return pulumi.ResourceOptions(transformations=[encrypt])


def _encrypt(secrecy: Secrecy, given: pulumi.ResourceTransformationArgs) -> pulumi.ResourceTransformationResult | None:
    if not given.type_.startswith(OURS):
        return None
    kind, props = given.type_.removeprefix(OURS), dict(given.props)
    settings = {name: value for name, value in props.items() if name not in _NEVER and _is_value(value)}
    holding = {name for name, value in settings.items() if secrecy.is_in(value)}
    hidden = set(settings) if secrecy.untraced else holding
    outputs = [name for name, inputs in _REPEATS.items() if holding.intersection(inputs)] + [*_PACKED.get(kind, ())]
    if kind == "FleetPlan":
        # The next preview shows old values of changed settings, and must know which of them were secrets.
        props["secrecy"] = encode(secrecy)
        hidden = {*hidden, "settings", "secrecy"}
    props |= {name: pulumi.Output.secret(props[name]) for name in hidden}
    opts = pulumi.ResourceOptions.merge(given.opts, pulumi.ResourceOptions(additional_secret_outputs=outputs))
    return pulumi.ResourceTransformationResult(props, opts)


def _is_value(value: Any) -> bool:
    """Return False for the place of an output, and for the output of another resource."""
    return not (value is None or isinstance(value, pulumi.Output) or isawaitable(value))
