"""The result of a feature for a whole cluster. `status.py` of a feature has `observe(ctx, view)`, which returns it."""

from abc import ABC, abstractmethod
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, ClassVar

from metalswarm.advice import TEST_CONNECTIONS
from metalswarm.context import Context
from metalswarm.errors import Cancelled
from metalswarm.model.finding import Cure, Finding
from metalswarm.parallel import in_parallel
from metalswarm.settings.models.features import feature_modules
from metalswarm.settings.spec import ClusterSpec, Fleet
from metalswarm.volumes.inspecting.status import VolumeStatus


@dataclass(frozen=True)
class ClusterView:
    """The facts that `status` has about a cluster before it asks the features.

    :ivar fleet: the configuration. In that of the context, hosts that did not answer are on hold.
    :ivar has_schedules: a Docker stack of the configuration has scheduled jobs in the swarm.
    """

    cluster: ClusterSpec
    fleet: Fleet
    volumes: tuple[VolumeStatus, ...] = ()
    has_schedules: bool = False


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
    def problems(self) -> Sequence[Finding]:
        """Return the faults. With any, `status` fails."""

    @abstractmethod
    def to_dict(self) -> dict[str, Any]: ...

    def annotate(self, volumes: tuple[VolumeStatus, ...]) -> tuple[VolumeStatus, ...]:
        """Return the cluster's rows in the table of volumes, with the findings about each."""
        return volumes

    def lines(self) -> Sequence[str]:
        """Return information that `status` prints below its tables."""
        return ()


@dataclass(frozen=True)
class Unexamined(FeatureStatus):
    """A feature whose examination was stopped at the time limit."""

    key = "unexamined"

    cluster: str
    feature: str

    @property
    def subject(self) -> str:
        return f"the feature `{self.feature}`"

    def problems(self) -> list[Finding]:
        text = f"{self.cluster}: the examination of {self.subject} did not finish in time"
        cure = Cure(TEST_CONNECTIONS, remark=". A host or this machine may only be busy")
        return [Finding.fault("not-examined", self.subject, text, cure)]

    def to_dict(self) -> dict[str, Any]:
        return {"cluster": self.cluster, "feature": self.feature, "good": False}


def observe_cluster_features(ctx: Context, view: ClusterView) -> tuple[FeatureStatus, ...]:
    """Ask all features in parallel, until the run is cancelled. One that the cluster does not use returns None."""
    modules = feature_modules("status")

    def observe(name: str) -> FeatureStatus | None:
        try:
            result: FeatureStatus | None = modules[name].observe(ctx, view)
        except Cancelled:
            return Unexamined(view.cluster.name, name)
        return result

    return tuple(result for result in in_parallel(observe, modules).values() if result is not None)
