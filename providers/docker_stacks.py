"""DockerStacks: all Docker stacks of a cluster, because one may need the networks or ports of another."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pulumi
from pulumi.dynamic import CheckFailure, CheckResult, Resource

from metalswarm.cluster.diff import BEGUN, plain
from metalswarm.compose.history import lost_dotenvs
from metalswarm.machine.plan import OFF
from metalswarm.providers.resource import HostResource
from metalswarm.runtime.provider.process import process
from metalswarm.volumes.announce import describe_binding

__all__ = ["DockerStacks"]


class DockerStacksProvider(HostResource):
    quiet = ("plan", "notes")
    may_be_begun = True
    starts_with_host = True

    def identity(self, props: dict[str, Any]) -> str:
        return f"{props['owner']}/{props['cluster']}/stacks"

    def hosts(self, props: dict[str, Any]) -> tuple[str, ...]:
        cluster = process.ctx(str(props["owner"])).fleet.clusters.get(str(props["cluster"]))
        return cluster.managers if cluster else ()

    def check(self, olds: dict[str, Any], news: dict[str, Any]) -> CheckResult:
        last, now = (json.loads(str((side or {}).get("plan") or "{}")) for side in (olds, news))
        process.preview.note_stacks(str(news["cluster"]), last, now, tuple(plain(news["notes"])))
        return super().check(olds, news)

    def validate(self, olds: dict[str, Any], news: dict[str, Any]) -> list[CheckFailure]:
        last, now = (json.loads(str(side.get("plan") or "{}")) for side in (olds, news))
        return [CheckFailure("", refusal) for refusal in lost_dotenvs(last, now)]

    def apply(self, props: dict[str, Any], before: dict[str, Any]) -> dict[str, Any]:
        from metalswarm.compose.names import PORTAINER
        from metalswarm.deployment.changed import LastDeployment
        from metalswarm.deployment.deploy import deploy_stacks
        from metalswarm.portainer.registration import register
        from metalswarm.portainer.update import prepare_update
        from metalswarm.swarm.gates import wait_formed
        from metalswarm.volumes.update import ClusterVolumes

        if before.get("condition") == OFF:
            wait_formed(process.ctx(str(props["owner"])), str(props["cluster"]))
        volumes = ClusterVolumes(process.ctx(str(props["owner"])), str(props["cluster"]), Path.cwd(), process.warn)
        services = deploy_stacks(
            process.ctx(str(props["owner"])),
            str(props["cluster"]),
            props["stacks"],
            root=Path.cwd(),
            last=LastDeployment.of(before, props),
            binding=lambda: volumes.deploying(before.get("deployed") or ()),
            before={PORTAINER: prepare_update},
            after={PORTAINER: register},
        )
        volumes.warn_of_unbound()
        return {"deployed": services, "services": services, "marked": True}

    def attempt(self, before: dict[str, Any], props: dict[str, Any]) -> dict[str, Any]:
        services = (
            name for plan in json.loads(props.get("plan") or "{}").values() for name in plan.get("services", ())
        )
        return {"tried": sorted({*before.get("tried", ()), *services})}

    def refresh(self, props: dict[str, Any]) -> dict[str, Any]:
        from metalswarm.deployment.deploy import observe_services, own_services
        from metalswarm.volumes.update import ClusterVolumes

        ctx, cluster = process.ctx(str(props["owner"])), str(props["cluster"])
        services = observe_services(ctx, cluster, props["stacks"])
        faults = {
            "unsettled": ClusterVolumes(ctx, cluster, Path.cwd(), process.warn).unsettled(),
            "leftovers": sorted(own_services(ctx, cluster) - {*(props.get("deployed") or ())}),
        }
        return {"services": services, **{key: found for key, found in faults.items() if found or key in props}}

    def drift(self, olds: dict[str, Any], news: dict[str, Any]) -> tuple[str, ...]:
        deployed, found = olds.get("deployed") or {}, olds.get("services") or {}
        killed = process.unsaved.earlier(str(news["owner"])).get(self.identity(news))
        unfinished = dict(killed.props) if killed else olds if olds.get(BEGUN) else None
        tried = None if unfinished is None else self.attempt(unfinished, unfinished)["tried"]
        drifted = [name for name in deployed if found.get(name) != deployed[name]]
        # The removal of the last login starts no update by itself.
        updates = bool("logins" in news or drifted or olds.get("stacks") != news["stacks"])
        logins = updates and olds.get("logins") != news.get("logins")
        process.preview.note_deployed(str(news["cluster"]), drifted, tried, logins=logins)
        lines = list(describe_binding(olds, json.loads(str(news.get("plan") or "{}"))))
        if deployed != found or olds.get("leftovers"):
            from metalswarm.deployment.drift import describe_drift, describe_leftovers

            lines += describe_drift(deployed, found)
            lines += describe_leftovers(olds.get("leftovers") or (), self.attempt({}, news)["tried"])
        for line in lines:
            process.preview.note_line(line.about([str(news["cluster"])], f"{news['cluster']}: {line}"))
        return ("services",) if lines else ()

    def delete_remote(self, props: dict[str, Any]) -> None:
        from metalswarm.deployment.deploy import remove_stacks
        from metalswarm.volumes.update import ClusterVolumes

        ctx, cluster = process.ctx(str(props["owner"])), str(props["cluster"])
        remove_stacks(ctx, cluster, props.get("deployed") or ())
        if cluster in ctx.fleet.clusters:
            ClusterVolumes(ctx, cluster, Path.cwd(), process.warn).refresh(ctx.fleet.clusters[cluster].managers)


class DockerStacks(Resource, module="metalswarm", name="DockerStacks"):
    """Inputs: `stacks` (a digest of the files of each), `plan` and `notes` for the preview.

    Outputs: `deployed` and `services`, digests of the services after the last update and at the last refresh;
    `unsettled`, volumes whose binding needs a repair; `leftovers`, services of earlier updates that are back; `marked`,
    which releases up to 0.3 lack, because they left no markers on the hosts; `tried`, the services of updates that
    have failed since.
    """

    def __init__(self, name: str, props: dict[str, Any], opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__(DockerStacksProvider(), name, dict(props), opts)
