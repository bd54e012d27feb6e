"""The base class of the resources that store host features."""

from dataclasses import replace
from typing import Any

from metalswarm.features.plan import (
    DRIFTED,
    REVISIONS,
    TRIED,
    Changes,
    compare_features,
    describe_features,
    features_of,
    is_outdated,
    revision_outputs,
)
from metalswarm.providers.properties import pinned_access
from metalswarm.providers.resource import HostResource
from metalswarm.rollout.change import Change, Operation
from metalswarm.runtime.provider.process import process


class FeatureResource(HostResource):
    """A resource whose preview, refresh and failures cover its features. Its `apply` passes :meth:`features` on."""

    def carrier(self, props: dict[str, Any]) -> str:
        """Return the name by which features choose this resource."""
        return self._kind()

    def features(self, olds: dict[str, Any], news: dict[str, Any]) -> Changes:
        """See :func:`compare_features`."""
        killed = process.unsaved.earlier(str(olds["owner"])).get(self.identity(olds)) if "parent_id" in olds else None
        return compare_features(self.carrier(news or olds), olds, news, killed.props if killed else None)

    def announce(self, change: Change, olds: dict[str, Any], news: dict[str, Any]) -> Change:
        changes = self.features(olds if change.operation is Operation.UPDATE else {}, news)
        for feature, line in describe_features(changes):
            change = replace(change, explained=(*change.explained, feature.key, DRIFTED, REVISIONS))
            if feature.drains and (line.will or line.may):
                change = replace(change, disrupts=(*change.disrupts, line))
            else:
                change = replace(change, settings=(*change.settings, line))
        return change

    def attempt(self, before: dict[str, Any], props: dict[str, Any]) -> dict[str, Any]:
        changes = self.features(before, props)
        return {TRIED: [change.feature.name for change in changes if change.expected]} if changes else {}

    def refresh(self, props: dict[str, Any]) -> dict[str, Any]:
        from metalswarm.features.host import observe_features

        changes = [change for change in self.features(props, props) if change.new is not None]
        if not changes:
            return {}
        found = observe_features(process.ctx(str(props["owner"])), pinned_access(props), changes)
        if found.drifted:
            process.warn(f"{props['host']}: other settings: {'; '.join(found.drifted.values())}")
        for name, why in found.unread.items():
            process.warn(f"{props['host']}: {name} was not checked: {why}")
        names = sorted({*found.drifted, *(found.unread.keys() & props.get(DRIFTED, ()))})
        return {DRIFTED: names} if names or DRIFTED in props else {}

    def drift(self, olds: dict[str, Any], news: dict[str, Any]) -> tuple[str, ...]:
        outputs = [DRIFTED] if olds.get(DRIFTED) else []
        if any(is_outdated(feature, olds, news) for feature in features_of(self.carrier(news))):
            outputs.append(REVISIONS)
        return tuple(outputs)

    def _carry_out(self, spec: dict[str, Any], before: dict[str, Any]) -> dict[str, Any]:
        return super()._carry_out(spec, before) | revision_outputs(self.carrier(spec), spec)

    def change_features(self, olds: dict[str, Any], news: dict[str, Any]) -> None:
        """Apply features that need no drain."""
        from metalswarm.features.host import change_features

        props = news or olds
        change_features(process.ctx(str(props["owner"])), pinned_access(props), self.features(olds, news), process.warn)

    def delete_remote(self, props: dict[str, Any]) -> None:
        from metalswarm.features.host import remove_features

        remove_features(process.ctx(str(props["owner"])), pinned_access(props), self.features(props, {}), process.warn)
