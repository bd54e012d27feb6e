"""The judgement of a release from outside its containers, which a feature supplies."""

from collections.abc import Collection, Sequence
from typing import Protocol

from metalswarm.compose.deployment import Deployment
from metalswarm.model.finding import Finding
from metalswarm.model.service import Service

UNPROVED = "version-unproved"
"""Code for a version that has not started. The other services of its stage may be the cure."""


class Gate(Protocol):
    """The judge of one Docker stack's release, which fails with any problem. Problems are listed by service."""

    def watches(self, stack: Deployment) -> bool:
        """Return False if the other methods have nothing to do for this stack."""

    def admit(self, stage: Deployment, resolve: str) -> dict[str, Finding]:
        """Return the reasons not to deploy these services.

        :param stage: with the bindings of its volumes.
        :param resolve: the value of `--resolve-image` for its deployment.
        """

    def confirm(self, stack: Deployment, deployed: Collection[str], before: Sequence[Service]) -> dict[str, Finding]:
        """Judge the deployed services when their tasks run, and undo the change of those that fail.

        :param before: the services before the update.
        """

    def review(self, before: Sequence[Service], judged: Collection[str]) -> dict[str, Finding]:
        """Return the faults that are left when all releases have succeeded. Nothing is undone for them."""

    def close(self) -> None:
        """Remove what `admit` has left running."""
