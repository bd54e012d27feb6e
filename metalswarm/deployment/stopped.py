"""Releases that stay stopped, because their version has failed. No I/O."""

import re
from collections.abc import Collection, Mapping

from metalswarm.actions import Step
from metalswarm.model.service_state import KNOWN_TO_FAIL, TIME_LIMIT, ServiceState

RETRY = "METALSWARM_RETRY"
"""Variable with the Docker stacks whose failed releases the user wants to repeat, separated by commas."""

# The container has run, or its image lacks its command or user. Other errors, as of a registry, a port or a node, say
# nothing about the version.
_OWN_FAULT = re.compile(
    f"non-zero exit|unhealthy container|{TIME_LIMIT}|exec: |unable to find (user|group) |{KNOWN_TO_FAIL}"
)


def retried_in(environment: Mapping[str, str]) -> frozenset[str]:
    return frozenset(environment.get(RETRY, "").replace(",", " ").split())


def blames_version(failures: Collection[ServiceState]) -> bool:
    """Return True if all failures are those of containers. A container may also exit because its database is gone."""
    return bool(failures) and all(_OWN_FAULT.search(state.cause) and not state.next_step for state in failures)


def retry_command(stacks: Collection[str]) -> str:
    return f"`{RETRY}={','.join(sorted(stacks))} pulumi up`"


def describe_stopped(stack: str) -> Step:
    return Step(
        f"stack {stack} stays as it is, because its release has failed and its files have not changed since, so this "
        f"update ends with an error. {retry_command([stack])} tries that release again"
    )


def describe_retry(stack: str) -> Step:
    return Step(f"the failed release of stack {stack} is tried again ({RETRY}), which may stop its last working tasks")
