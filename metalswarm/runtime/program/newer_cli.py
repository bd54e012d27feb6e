"""A name that the script of a newer Pulumi CLI expects in the SDK.

From CLI 3.279, the script that runs a program names this class in its first `except`. With an older SDK, any exception
of the program would end as an `AttributeError`. The CLI is upgraded on its own, so no requirement can prevent that.
"""

from __future__ import annotations

import pulumi
from pulumi.runtime import settings

__all__ = ["complete_sdk"]


class _ErrorAlreadyReported(pulumi.RunError):
    """Never raised by an SDK that lacks it."""


def complete_sdk() -> None:
    vars(settings).setdefault("_ErrorAlreadyReported", _ErrorAlreadyReported)
