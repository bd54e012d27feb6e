"""Configuration keys that host features bring along.

`config.py` of a feature has `Config`, the type of its value, and `LEVELS`, the places that take it: any of "stack",
"cluster" and "pool". The key is the feature's name. The most specific value counts. An optional function
`derive(fleet, hosts)` returns more entries for the value of each host, which follow from other keys, or None
for a host that does not get the feature.

A feature whose key is elsewhere, or names hosts outside its cluster, has `assign_roles(fleet, problems)` in `roles.py`.
"""

from dataclasses import replace
from functools import cache
from importlib import import_module
from importlib.util import find_spec
from types import ModuleType
from typing import TYPE_CHECKING, Any

from pydantic import Field, create_model

from metalswarm.settings.models.feature_names import NAMES
from metalswarm.settings.models.inventory_model import Model
from metalswarm.settings.spec import Fleet


@cache
def feature_modules(part: str) -> dict[str, ModuleType]:
    """Return an optional module, such as `config`, of each feature that has it."""
    paths = {name: f"metalswarm.features.{name}.{part}" for name in NAMES}
    return {name: import_module(path) for name, path in paths.items() if find_spec(path)}


CONFIGS = feature_modules("config")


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


def with_derived(fleet: Fleet) -> Fleet:
    """Complete the values of the features that have `derive`."""
    hosts = dict(fleet.hosts)
    for name, config in CONFIGS.items():
        if hasattr(config, "derive") and (users := [host.name for host in hosts.values() if name in host.features]):
            for host, more in config.derive(fleet, users).items():
                values = dict(hosts[host].features)
                given = values.pop(name)
                hosts[host] = replace(hosts[host], features=values if more is None else {**values, name: given | more})
    return replace(fleet, hosts=hosts)


def feature_values(model: Model | None) -> dict[str, Any]:
    """Return the values of the features in the model of a stack, cluster or pool."""
    return model.model_dump(mode="json", include={*CONFIGS}, exclude_none=True) if model and CONFIGS else {}
