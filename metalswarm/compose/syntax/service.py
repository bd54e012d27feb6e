"""The settings of one service, with Docker's defaults."""

from collections.abc import Mapping
from typing import Any


class ServiceSettings:
    """A service as `docker stack config` prints it."""

    def __init__(self, settings: Mapping[str, Any]) -> None:
        self.settings = settings

    @property
    def deploy(self) -> Mapping[str, Any]:
        return self.settings.get("deploy") or {}

    @property
    def labels(self) -> Mapping[str, str]:
        """Labels of the service and of its containers."""
        return {**(self.settings.get("labels") or {}), **(self.deploy.get("labels") or {})}

    @property
    def mode(self) -> str:
        return str(self.deploy.get("mode") or "replicated")

    @property
    def is_global(self) -> bool:
        return self.mode.startswith("global")

    @property
    def replicas(self) -> int:
        return int(self.deploy.get("replicas", 1))
