"""Removal of what a killed run has left. In format 1, this resource has the settings, hence its name."""

from contextlib import nullcontext
from typing import Any

import pulumi
from pulumi.dynamic import CheckResult, CreateResult, DiffResult, Resource, UpdateResult

from metalswarm.cluster.preview import names_in_short
from metalswarm.providers.resource import BaseProvider
from metalswarm.runtime.provider import leftovers
from metalswarm.runtime.provider.process import process
from metalswarm.settings.spec import Fleet
from metalswarm.stored.migrations.resources import migrate_properties


class _Provider(BaseProvider):
    def create(self, props: dict[str, Any]) -> CreateResult:
        return CreateResult(f"{props['owner']}/settings", {"owner": props["owner"]})


class AppliedSettingsProvider(_Provider):
    def check(self, olds: dict[str, Any], news: dict[str, Any]) -> CheckResult:
        if settings := migrate_properties("AppliedSettings", olds or {}).get("settings"):
            process.preview.note_last_settings(settings)
        return CheckResult(news, [])

    def diff(self, id_: str, olds: dict[str, Any], news: dict[str, Any]) -> DiffResult:
        owner = str(news["owner"])
        if left := leftovers.hosts(owner):
            process.preview.note_line(f"{names_in_short(left)}: what a killed run has created there is removed")
        return DiffResult(changes=bool(process.unsaved.earlier(owner)))

    def update(self, id_: str, olds: dict[str, Any], news: dict[str, Any]) -> UpdateResult:
        owner, urn = str(news["owner"]), process.session.current_urn()
        log, stack = process.data(owner).updates, owner.rpartition("/")[2]
        with process.update_log.operation(log, urn, stack, "update") if urn else nullcontext():
            leftovers.remove_others(owner)
        return UpdateResult({"owner": news["owner"]})

    def delete(self, id_: str, props: dict[str, Any]) -> None:
        process.refuse_destroy(str(props["owner"]))
        leftovers.remove_others(str(props["owner"]))


class AppliedSettings(Resource, module="metalswarm", name="AppliedSettings"):
    """Removes what a killed run has created on hosts that the settings no longer have in a pool."""

    def __init__(self, fleet: Fleet, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__(AppliedSettingsProvider(), "settings", {"owner": fleet.owner}, opts)


class AppliedWorkloadsProvider(_Provider):
    """Provider of a resource in states of format 1. The next update removes it from the state."""
