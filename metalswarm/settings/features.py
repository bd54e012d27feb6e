"""Configuration keys that host features bring along.

`config.py` of a feature has `Config`, the type of its value, and `LEVELS`, the places that take it: any of "stack",
"cluster" and "pool". The key is the feature's name. The most specific value counts.
"""

from __future__ import annotations

from importlib import import_module
from importlib.util import find_spec
from typing import TYPE_CHECKING, Any

from pydantic import Field, create_model

from metalswarm.features import NAMES
from metalswarm.settings.inventory_model import Model

_PATHS = {name: f"metalswarm.features.{name}.config" for name in NAMES}
CONFIGS = {name: import_module(path) for name, path in _PATHS.items() if find_spec(path)}


def _model(level: str) -> type[Model]:
    fields: dict[str, Any] = {
        name: (config.Config | None, Field(default=None, description=config.__doc__))
        for name, config in CONFIGS.items()
        if level in config.LEVELS
    }
    return create_model(f"{level.title()}Features", __base__=Model, **fields) if fields else Model


if TYPE_CHECKING:
    StackFeatures = Model
    ClusterFeatures = Model
    PoolFeatures = Model
else:
    StackFeatures, ClusterFeatures, PoolFeatures = map(_model, ("stack", "cluster", "pool"))


def feature_values(model: Model | None) -> dict[str, Any]:
    """Return the values of the features in the model of a stack, cluster or pool."""
    return model.model_dump(mode="json", include={*CONFIGS}, exclude_none=True) if model and CONFIGS else {}
