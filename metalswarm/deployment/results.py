"""Results of the releases of one update, which stay known if the update fails afterwards."""

from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Any

from metalswarm.deployment.record import Record, plans_in


class Results:
    """Keeps the record of an update current.

    :ivar digests: of the files of each stack, as the preview has seen them.
    :ivar plans: by stack. On a machine without the `docker` command, the caller adds their services.
    """

    def __init__(self, last: Record, inputs: Mapping[str, Any]) -> None:
        """:param inputs: of `DockerStacks`."""
        self._inputs = inputs
        self.digests: Mapping[str, str] = inputs["stacks"]
        self.scope, self.record, self.plans = last.scope(inputs), last.beginning(inputs), plans_in(inputs)

    def note_success(self, stack: str, digests: Mapping[str, str]) -> None:
        """:param digests: of all services of the stack."""
        self.record = self.record.with_release(stack, digests, self._inputs).with_databases({stack: self.plans[stack]})

    def note_failure(self, stack: str, services: Collection[str]) -> None:
        """Keep later updates from deploying the same files, with which these services have failed."""
        self.record = self.record.with_failure(stack, services, self._inputs)

    def note_failed_versions(self, versions: Mapping[str, str]) -> None:
        """:param versions: by service whose own containers have failed."""
        self.record = replace(self.record, failed={**self.record.failed, **versions})
