"""Removal of the Pulumi SDK's debug lines, which slow down a program with hundreds of resources."""

import sys
from collections.abc import Mapping
from typing import Any

import pulumi

VARIABLE = "METALSWARM_SDK_TRACE"


def trim(environment: Mapping[str, str]) -> None:
    """Drop the debug lines of the SDK, and keep those of the user's program.

    The SDK logs five lines for each resource, each with a call to the engine, which shows them only with `--debug`.

    :param environment: set `METALSWARM_SDK_TRACE=true` to keep them.
    """
    if environment.get(VARIABLE, "").lower() in ("1", "true"):
        return
    debug = pulumi.log.debug
    if debug.__module__ == __name__:
        return

    def without_sdk_lines(*given: Any, **named: Any) -> None:
        caller = sys._getframe(1).f_globals.get("__name__", "")
        if not caller.startswith("pulumi."):
            debug(*given, **named)

    pulumi.log.debug = without_sdk_lines
