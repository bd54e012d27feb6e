"""The result of a feature for a whole cluster. `status.py` of a feature has `observe(ctx, view)`, which returns it."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, ClassVar

from metalswarm.advice import Problem
from metalswarm.context import Context
from metalswarm.settings.features import feature_modules
from metalswarm.settings.spec import ClusterSpec, Fleet
from metalswarm.volumes.status import VolumeStatus


@dataclass(frozen=True)
class ClusterView:
    """The facts that `status` has about a cluster before it asks the features.

    :ivar fleet: the configuration. In that of the context, hosts that did not answer are on hold.
    """

    cluster: ClusterSpec
    fleet: Fleet
    volumes: tuple[VolumeStatus, ...] = ()


class FeatureStatus(ABC):
    """The findings of a feature in one cluster.

    :cvar key: of the list in `status --json` that has them.
    """

    key: ClassVar[str]

    @property
    @abstractmethod
    def subject(self) -> str:
        """The checked thing, as in "the floating address 10.77.0.100"."""

    @abstractmethod
    def problems(self) -> Sequence[Problem]:
        """Return the faults. With any, `status` fails."""

    @abstractmethod
    def to_dict(self) -> dict[str, Any]: ...

    def annotate(self, volumes: tuple[VolumeStatus, ...]) -> tuple[VolumeStatus, ...]:
        """Return the cluster's rows in the table of volumes, with the findings about each."""
        return volumes

    def lines(self) -> Sequence[str]:
        """Return information that `status` prints below its tables."""
        return ()


def observe_cluster_features(ctx: Context, view: ClusterView) -> tuple[FeatureStatus, ...]:
    """Ask all features. One that the cluster does not use returns None."""
    results = (module.observe(ctx, view) for module in feature_modules("status").values())
    return tuple(result for result in results if result is not None)
