"""Facts about the running program that the Pulumi SDK keeps private, and the end of a program that has failed."""

import asyncio
from collections.abc import Callable
from typing import Any

import pulumi
from pulumi.runtime import settings
from pulumi.runtime.config import CONFIG, get_config_env
from pulumi.runtime.mocks import MockMonitor

from metalswarm.runtime.program.settle import drop_pending


def is_mocked() -> bool:
    """Return True in a unit test that has called `pulumi.runtime.set_mocks`."""
    return isinstance(settings.get_monitor(), MockMonitor)


def is_protected(resource: pulumi.Resource) -> bool:
    """Return True if the resource has the option `protect`, or inherits it from a parent."""
    return bool(resource._protect)


def parallel_operations() -> int | None:
    """Return the value of `--parallel`."""
    count: int | None = settings.SETTINGS.parallel
    return count


def whole_config() -> dict[str, Any]:
    """Return the stack's configuration. `pulumi.Config` cannot list its keys."""
    return {**get_config_env(), **CONFIG.get()}


def run_values() -> dict[str, Any] | None:
    """Return a map that lasts for this run, because one process can run several programs. None outside a program."""
    stack = settings.get_root_resource()
    return vars(stack).setdefault("_metalswarm", {}) if isinstance(stack, pulumi.ComponentResource) else None


def end_after_error(has_finished: Callable[[], bool]) -> None:
    """Let a program end that fails before its last line. The SDK shows the error only when no output is pending.

    :param has_finished: returns True once the program has passed its last line.
    """
    stack: Any = settings.get_root_resource()
    register_outputs = stack.register_outputs

    def end(outputs: Any) -> None:
        if has_finished():
            register_outputs(outputs)
            return
        drop_pending()
        for task in asyncio.all_tasks() - {asyncio.current_task()}:
            task.cancel()

    stack.register_outputs = end
