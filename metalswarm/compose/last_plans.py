"""Access to the plans that the last update has stored."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

LastPlans = Callable[[], Mapping[str, Mapping[str, Any]]]
"""Returns the stored plans of a cluster by Docker stack. It reads the state, so it is called only if they matter."""
