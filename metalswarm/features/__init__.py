"""Host features: what the configuration sets on a host. Each is a package here that follows `contract.py`."""

from metalswarm.settings.models.feature_names import NAMES

__all__ = ["NAMES"]
