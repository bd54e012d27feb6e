"""DockerStacks: all Docker stacks of a cluster, because one may need the networks or ports of another."""

import os
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import pulumi
from pulumi.dynamic import CheckFailure, CheckResult, Resource

from metalswarm.actions import Step
from metalswarm.cluster.diff import plain
from metalswarm.compose.previews.first_start import databases_in
from metalswarm.compose.previews.handovers import describe_handovers
from metalswarm.compose.previews.image_data import describe_unasked_images
from metalswarm.compose.remarks import read_remark
from metalswarm.deployment.record import Record, plans_in, services_in, stack_of, with_consul_in
from metalswarm.deployment.refusals import LastStacks
from metalswarm.deployment.stopped import describe_retry, describe_stopped, retried_in
from metalswarm.errors import MetalError, PlanRefused
from metalswarm.machine.plan import OFF
from metalswarm.providers.resource import HostResource
from metalswarm.runtime.provider.process import process
from metalswarm.runtime.server.unfinished import Unfinished
from metalswarm.volumes.previews.announce import describe_binding


def _note_steps(cluster: str, steps: Iterable[Step]) -> None:
    for step in steps:
        process.preview.note_line(step.about([cluster], f"{cluster}: {step}"))


class DockerStacksProvider(HostResource):
    # A refresh compares the stored inputs, which have `notes` in format 6.
    quiet = ("plan", "findings", "notes", "new_passwords")
    may_be_begun = True
    starts_with_host = True

    def identity(self, props: dict[str, Any]) -> str:
        return f"{props['owner']}/{props['cluster']}/stacks"

    def hosts(self, props: dict[str, Any]) -> tuple[str, ...]:
        cluster = process.ctx(str(props["owner"])).fleet.clusters.get(str(props["cluster"]))
        return cluster.managers if cluster else ()

    def check(self, olds: dict[str, Any], news: dict[str, Any]) -> CheckResult:
        last, now = plans_in(olds or {}), plans_in(news)
        process.preview.note_stacks(str(news["cluster"]), last, now, map(read_remark, plain(news).get("findings", ())))
        if not olds:  # Pulumi asks for no diff of a new resource
            _note_steps(str(news["cluster"]), describe_unasked_images(last, now))
        return super().check(olds, news)

    def validate(self, olds: dict[str, Any], news: dict[str, Any]) -> list[CheckFailure]:
        """`FleetPlan` has refused the same before any host has changed, unless it could not read the state."""
        refusals = LastStacks(str(news["cluster"]), olds).refusals(plans_in(news), plain(news).get("new_passwords", ()))
        return [CheckFailure("", refusal) for refusal in refusals]

    def apply(self, props: dict[str, Any], before: dict[str, Any]) -> dict[str, Any]:
        from metalswarm.compose.syntax.names import HTTPS, PORTAINER
        from metalswarm.deployment.deploy import deploy_stacks, read_plans
        from metalswarm.deployment.image_volumes import image_notes
        from metalswarm.deployment.results import Results
        from metalswarm.deployment.steps import Extensions
        from metalswarm.features.https.gate import RouteGate
        from metalswarm.features.https.release import prepare_managers, provide_certificates, refuse_relayed_ranges
        from metalswarm.portainer.registration import register
        from metalswarm.portainer.update import prepare_update
        from metalswarm.swarm.membership.gates import wait_formed
        from metalswarm.volumes.updating.update import ClusterVolumes

        ctx, cluster, root = process.ctx(str(props["owner"])), str(props["cluster"]), Path.cwd()
        if before.get("condition") == OFF:
            wait_formed(ctx, cluster)
        volumes, last = ClusterVolumes(ctx, cluster, process.warn), self._record(before, props)
        results = Results(last, props)

        @contextmanager
        def binding() -> Iterator[Mapping[str, Collection[str]]]:
            try:
                with volumes.deploying(last.deployed) as bound:
                    yield bound
            except PlanRefused:
                volumes.withdraw_placements()  # at once, because a stack may wait for long before it hears of this
                raise

        def with_image_volumes() -> Record:
            record, asked = results.record, image_notes(ctx, cluster).names
            names = {service: own for service, own in {**(record.image_volumes or {}), **asked}.items() if own}
            return record if record.image_volumes is None else replace(record, image_volumes=names)

        extensions = Extensions(
            binding=binding,
            gate=partial(
                RouteGate, cluster=cluster, root=root, warn=process.warn, after_failure=last.tried is not None
            ),
            before={PORTAINER: prepare_update, HTTPS: prepare_managers},
            after={PORTAINER: register, HTTPS: partial(provide_certificates, warn=process.warn)},
            warn=process.warn,
        )
        try:
            if not all("services" in plan for plan in results.plans.values()):  # this machine has no `docker` command
                results.plans = read_plans(ctx, cluster, root)
                LastStacks(cluster, before, before).refuse_passwords(results.plans, props.get("new_passwords", ()))
            results.record = replace(results.record, image_volumes=volumes.name_anonymous())
            refuse_relayed_ranges(ctx, cluster, root)
            services = deploy_stacks(ctx, cluster, root, results, extensions)
            volumes.warn_of_unbound()
            volumes.verify()
        except MetalError as error:
            if isinstance(error, PlanRefused) and volumes.withdraw_placements():
                raise
            raise Unfinished(str(error), id_=self.identity(props), outputs=with_image_volumes().outputs()) from error
        names = with_image_volumes().image_volumes
        outputs = {"deployed": services, "services": services, "marked": True, "image_volumes": names}
        return outputs | ({"databases": databases} if (databases := databases_in(results.plans, names or {})) else {})

    def attempt(self, before: dict[str, Any], props: dict[str, Any]) -> dict[str, Any]:
        return self._record(before, props).beginning(props).outputs()

    def _record(self, outputs: dict[str, Any], inputs: dict[str, Any]) -> Record:
        killed = process.unsaved.earlier(str(inputs["owner"])).get(self.identity(inputs))
        return Record.of(outputs, killed.props if killed else None, retried_in(os.environ))

    def refresh(self, props: dict[str, Any]) -> dict[str, Any]:
        from metalswarm.consul.stack_tokens import stacks_with_wrong_tokens
        from metalswarm.deployment.deploy import hosts_without_images, observe_services
        from metalswarm.volumes.updating.update import ClusterVolumes

        ctx, cluster = process.ctx(str(props["owner"])), str(props["cluster"])
        services = observe_services(ctx, cluster, props["stacks"])
        with_consul = with_consul_in(plans_in(props))
        faults = {
            "unsettled": ClusterVolumes(ctx, cluster, process.warn).unsettled(),
            "unsupplied": hosts_without_images(ctx, cluster),
            "leftovers": sorted(services.own - {*(props.get("deployed") or ())}),
            "wrong_tokens": stacks_with_wrong_tokens(ctx, cluster, with_consul) if with_consul else [],
        }
        return {"services": services.digests, **{key: found for key, found in faults.items() if found or key in props}}

    def drift(self, olds: dict[str, Any], news: dict[str, Any]) -> tuple[str, ...]:
        record, plans = self._record(olds, news), plans_in(news)
        stopped = record.stays_stopped({name: plan["digest"] for name, plan in plans.items()})
        lines = [*map(describe_stopped, sorted(stopped)), *describe_binding(olds, plans)]
        lines += map(describe_retry, sorted(record.retried & record.unfinished.keys() & plans.keys()))
        if record.drifted or record.leftovers:
            from metalswarm.deployment.drift import describe_drift, describe_leftovers

            lines += describe_drift(record.finished, record.refreshed)
            leftovers = [name for name in record.leftovers if stack_of(name, plans) not in stopped]
            lines += describe_leftovers(leftovers, services_in(plans))
        if hosts := olds.get("unsupplied"):
            lines.append(Step(f"missing images are sent to {', '.join(hosts)}, and built first if no host has them"))
        lines += (Step(f"Consul gets the present token of stack {name}") for name in olds.get("wrong_tokens") or ())
        if olds.get("condition") not in (None, "", OFF) and self._has_manager(news):
            lines.append(Step("services and volumes are checked, because the refresh could not read them"))
        process.preview.note_deployed(str(news["cluster"]), record, logins=record.has_other_logins(news))
        unasked = describe_unasked_images(record.plans, {name: plans[name] for name in plans if name not in stopped})
        _note_steps(str(news["cluster"]), (*lines, *describe_handovers(record.plans, plans), *unasked))
        return ("services",) if lines else ()

    def _has_manager(self, props: dict[str, Any]) -> bool:
        """Return False if the settings exclude all managers, so that their silence is expected."""
        hosts = process.ctx(str(props["owner"])).fleet.hosts
        return any(not (hosts[name].hold or hosts[name].lost) for name in self.hosts(props))

    def delete_remote(self, props: dict[str, Any]) -> None:
        from metalswarm.consul.stack_tokens import revoke_unused
        from metalswarm.deployment.deploy import remove_stacks
        from metalswarm.volumes.updating.update import ClusterVolumes

        ctx, cluster = process.ctx(str(props["owner"])), str(props["cluster"])
        remove_stacks(ctx, cluster, props.get("deployed") or ())
        if cluster in ctx.fleet.clusters:
            ClusterVolumes(ctx, cluster, process.warn).refresh(ctx.fleet.clusters[cluster].managers)
            if Record.of(props).has_tokens:
                revoke_unused(ctx, cluster, ())


class DockerStacks(Resource, module="metalswarm", name="DockerStacks"):
    """Inputs: `stacks` (a digest of the files of each), `plan`, `findings` and `new_passwords` for the preview.

    Outputs: `deployed` and `services`, digests of the services after the last update and at the last refresh;
    `unsettled`, volumes whose binding needs a repair; `leftovers`, services of earlier updates that are back; `marked`,
    which releases up to 0.3 lack, because they left no markers on the hosts; `tried` and `unfinished`, the
    services and stacks of updates that have failed since; `stopped`, the stacks whose version has failed; `failed`,
    those versions by service. :class:`Record` reads them. `unsupplied` has the hosts that lacked a built image at the
    last refresh, and `wrong_tokens` the stacks whose token Consul lacked. After a failure, `has_tokens` says that
    Consul may have some. `image_volumes` has the volumes that the images of the services declare. `databases` has
    digests of their passwords, which the `plan` of a machine without the `docker` command lacks.
    """

    def __init__(self, name: str, props: dict[str, Any], opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__(DockerStacksProvider(), name, dict(props), opts)
