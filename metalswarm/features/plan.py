"""Comparison of the features of a host in the state and in the configuration. No I/O."""

from collections.abc import Iterator, Mapping
from importlib import import_module
from typing import Any

from metalswarm.actions import Step
from metalswarm.cluster.diff import BEGUN
from metalswarm.features.contract import Feature, FeatureChange
from metalswarm.settings.models.feature_names import NAMES
from metalswarm.settings.spec import Fleet

FEATURES: tuple[Feature[Any, Any], ...] = tuple(import_module(f"{__package__}.{name}.plan").FEATURE for name in NAMES)

Changes = list[FeatureChange[Any, Any]]

# Outputs with names of features. They hold no values, which may be secrets.
DRIFTED = "drifted"
"""The features in which the host was found to differ from the state."""
TRIED = "tried"
"""The features that a failed update may have changed."""
REVISIONS = "revisions"
"""The revision of each feature that the host has. States up to release 0.4 lack it."""

_UNFINISHED = "the last update did not finish"


def features_of(resource: str) -> list[Feature[Any, Any]]:
    return [feature for feature in FEATURES if feature.resource == resource]


def compare_features(
    resource: str, olds: Mapping[str, Any], news: Mapping[str, Any], killed: Mapping[str, Any] | None = None
) -> Changes:
    """Return the features of a resource with their old and new specs.

    :param olds: its outputs; empty for a new one.
    :param news: its inputs; empty for its removal.
    :param killed: its inputs in a killed update, which the state does not show.
    """
    olds = {} if olds.get("pending") else olds
    found: Changes = []
    for feature in features_of(resource):
        name, old, new = feature.name, feature.stored(olds), feature.stored(news)
        # States up to release 0.3 do not say which features a failed update has tried.
        failed = name in olds[TRIED] if TRIED in olds else bool(olds.get(BEGUN) and (old or new))
        cut_short = killed is not None and (name in killed.get(TRIED, ()) or feature.stored(killed) != old)
        drifted = "the host differs from the configuration" if name in olds.get(DRIFTED, ()) else ""
        doubt = _UNFINISHED if failed or cut_short else drifted
        revision = olds.get(REVISIONS, {}).get(name, "")
        found.append(FeatureChange(feature, old, new, not olds, doubt, is_outdated(feature, olds, news), revision))
    return found


def is_outdated(feature: Feature[Any, Any], olds: Mapping[str, Any], news: Mapping[str, Any]) -> bool:
    """Return True if a host keeps a feature, but has the scripts of another release."""
    if feature.stored(olds) is None or feature.stored(news) is None:
        return False
    return feature.revision not in ("", olds.get(REVISIONS, {}).get(feature.name))


def revision_outputs(resource: str, news: Mapping[str, Any]) -> dict[str, Any]:
    """Return the outputs of a resource whose features have all been applied."""
    applied = (feature for feature in features_of(resource) if feature.stored(news) is not None and feature.revision)
    revisions = {feature.name: feature.revision for feature in applied}
    return {REVISIONS: revisions} if revisions else {}


def configured(fleet: Fleet, host: str) -> Changes:
    """Return the features of a host as an update with this configuration leaves them."""
    specs = ((feature, feature.spec(fleet, host)) for feature in FEATURES)
    return [FeatureChange(feature, spec, spec) for feature, spec in specs]


def describe_features(changes: Changes) -> Iterator[tuple[Feature[Any, Any], Step]]:
    """Yield the lines of the preview."""
    for change in changes:
        feature, same = change.feature, change.old == change.new
        same = same or bool(feature.drains and change.doubt and change.new and not change.acts)
        line = feature.describe(None if same else change.old, change.new, first=change.first)
        if line and (change.old != change.new or change.doubt):
            text = f"{line}, because {change.doubt}" if same else line
            yield feature, Step(text, may=line.will | line.may) if change.doubt else line
        if change.outdated:
            yield feature, Step(f"`{feature.name}` is updated to revision {feature.revision} (no service restarts)")
            if feature.first_revision and not change.old_revision:
                yield feature, Step(feature.first_revision)
