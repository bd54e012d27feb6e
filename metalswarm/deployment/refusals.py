"""Refusals that compare the Docker stacks of a cluster with those of its last update. No I/O."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from metalswarm.compose.builds.withholding import lost_build_files
from metalswarm.compose.consul import untrusted_rotations
from metalswarm.compose.previews.changes import Plans
from metalswarm.compose.previews.first_start import ignored_passwords
from metalswarm.compose.previews.unasked import lost_dotenvs, unasked_changes
from metalswarm.compose.previews.volume_drivers import ignored_drivers
from metalswarm.deployment.record import plans_in
from metalswarm.errors import PlanRefused


@dataclass(frozen=True)
class LastStacks:
    """The resource `DockerStacks` of a cluster, as the state has it.

    :ivar cluster: its id.
    """

    cluster: str
    inputs: Mapping[str, Any]
    outputs: Mapping[str, Any] = field(default_factory=dict)

    def refusals(self, now: Plans, consents: Collection[str]) -> list[str]:
        """Return the reasons against an update to these plans.

        :param consents: the setting `limits.new_passwords`.
        """
        last = plans_in(self.inputs)
        return [
            *lost_dotenvs(last, now),
            *unasked_changes(last, now),
            *lost_build_files(last, now),
            *untrusted_rotations(self.cluster, last, now),
            *self._ignored_passwords(now, consents),
            *ignored_drivers(last, now),
        ]

    def refuse_passwords(self, now: Plans, consents: Collection[str]) -> None:
        """Check the plans from a manager's `docker` command, which no preview has seen.

        :raises PlanRefused: a database would ignore its new password.
        """
        if refusals := [*self._ignored_passwords(now, consents)]:
            raise PlanRefused("\n".join(refusals))

    def _ignored_passwords(self, now: Plans, consents: Collection[str]) -> Iterator[str]:
        known = {stack: plan for stack, plan in plans_in(self.inputs).items() if "services" in plan}
        last = {**(self.outputs.get("databases") or {}), **known}
        return ignored_passwords(self.cluster, last, now, consents, self.outputs.get("image_volumes"))
