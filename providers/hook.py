"""Hook: a command that runs on one host after it is ready, after it joins its cluster, or before it leaves."""

from typing import Any

import pulumi
from pulumi.dynamic import Resource

from metalswarm.cluster.diff import BEGUN
from metalswarm.cluster.hooks import HookChange
from metalswarm.errors import HostError, HostFault
from metalswarm.features.plan import features_of
from metalswarm.machine.plan import DeleteReason
from metalswarm.machine.spec import generation_of
from metalswarm.providers.features import FeatureResource
from metalswarm.providers.leaving import await_successors
from metalswarm.providers.properties import incarnation_of, pinned_access
from metalswarm.runtime.provider.process import process
from metalswarm.settings.codec import decode
from metalswarm.settings.spec import HookSpec


class HookProvider(FeatureResource):
    inputs = HookSpec

    def identity(self, props: dict[str, Any]) -> str:
        return f"{props['parent_id']}/hook/{props['hook']}"

    def carrier(self, props: dict[str, Any]) -> str:
        return f"Hook.{props['hook']}"

    def apply(self, props: dict[str, Any], before: dict[str, Any]) -> dict[str, Any]:
        from metalswarm.rollout.hooks import ensure_hook

        if features_of(self.carrier(props)):
            self.change_features(before, props)
            return {}
        ctx = process.ctx(str(props["owner"]))
        ensure_hook(ctx, pinned_access(props), str(props["hook"]), decode(HookSpec, props))
        return {}

    def outlasts_failure(self, props: dict[str, Any]) -> bool:
        # Its deletion reactivates the host, or takes back the part of a feature that was applied.
        return bool(props["drain"] or features_of(self.carrier(props)))

    def foresee(self, olds: dict[str, Any], news: dict[str, Any]) -> dict[str, Any]:
        old = decode(HookSpec, olds) if olds else None
        return {"hook": HookChange(str(news["hook"]), old, decode(HookSpec, news))}

    def keeps_host(self, seen: dict[str, Any]) -> bool:
        wanted = process.ctx(str(seen["owner"])).fleet.hosts.get(str(seen["host"]))
        return (
            wanted is not None
            and process.leaving(str(seen["host"])) is DeleteReason.REPLACED
            and wanted.assignment == seen["assignment"]
            and wanted.generation <= generation_of(incarnation_of(seen))
        )

    def end(self, id_: str, seen: dict[str, Any]) -> None:
        if not process.unsaved.is_deleted(str(seen["owner"]), id_):
            if not self.keeps_host(seen):
                await_successors(seen)
            super().end(id_, seen)
            return
        with self._changing("delete", id_, seen):
            process.warn(f"{seen['host']}: hook {seen['hook']} has run its last command in the killed run")

    def delete_remote(self, props: dict[str, Any]) -> None:
        from metalswarm.rollout.hooks import end_hook, revert_hook
        from metalswarm.settings.models.hooks import find_hook

        ctx, host, name = process.ctx(str(props["owner"])), str(props["host"]), str(props["hook"])
        wanted = ctx.fleet.hosts.get(host) if process.leaving(host) is DeleteReason.DESTROYED else None
        if wanted and name not in wanted.hooks:
            process.warn(f"{host}: hook {name} is no longer in the configuration, so its last command does not run")
            return
        try:
            spec = decode(HookSpec, props)
            if features_of(self.carrier(props)):
                return self.change_features(props, {}) if self.keeps_host(props) else super().delete_remote(props)
            end_hook(ctx, pinned_access(props), name, spec, leaves=not self.keeps_host(props))
            if spec.drain and props.get(BEGUN) and self.keeps_host(props):
                revert_hook(ctx, pinned_access(props))
        except HostError as error:
            setting = find_hook(process.document(), name, host=host, pool=wanted.pool) if wanted else ""
            if setting and error.fault in (HostFault.COMMAND, HostFault.TIMEOUT):
                error.next_step = f"remove `{setting}` from the stack file to destroy the stack without this command"
            raise


class Hook(Resource, module="metalswarm", name="Hook"):
    """A resource without outputs, named `<host>.<hook>`."""

    def __init__(self, name: str, props: dict[str, Any], opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__(HookProvider(), name, dict(props), opts)
