"""HostReady: a host that answers, is the right machine, meets the requirements and has the stack's ownership marker."""

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any

import pulumi
from pulumi.dynamic import DiffResult, Resource

from metalswarm.features.plan import DRIFTED
from metalswarm.host.spec import ReadyResult, ReadySpec
from metalswarm.machine.plan import OFF, SEEN_WRONG, DeleteReason, wipes
from metalswarm.machine.spec import MachineSpec, generation_of
from metalswarm.providers.features import FeatureResource
from metalswarm.providers.members import admit_host
from metalswarm.providers.properties import incarnation_of, pinned_access, spec_of
from metalswarm.runtime.provider.process import process
from metalswarm.settings.spec import OnLeave, PowerState

if TYPE_CHECKING:
    from metalswarm.context import Context
    from metalswarm.settings.access import Access


_LOOK_AGAIN = "run `metalswarm status`, which looks at it again and names the cure"


class HostReadyProvider(FeatureResource):
    inputs = ReadySpec
    starts_with_host = True
    # `host_key` is an output of this resource and an input of the others only.
    quiet = ()

    def identity(self, props: dict[str, Any]) -> str:
        return f"{props['host']}/{incarnation_of(props)}/ready"

    def apply(self, props: dict[str, Any], before: dict[str, Any]) -> dict[str, Any]:

        from metalswarm.host.ready import port_warnings
        from metalswarm.machine.lifecycle import begin_incarnation
        from metalswarm.rollout.system import change_system, passed_moments
        from metalswarm.runtime.provider.partial import left_out_layers
        from metalswarm.volumes.inspecting.leftovers import check_takeover

        owner = str(props["owner"])
        ctx = process.ctx(owner)
        # The host key from the first contact is pinned until the next reinstall.
        access = pinned_access({**props, "host_key": before.get("host_key")})
        spec = _spec(props, known=_known(before))
        machine = None
        if "machine_id" not in before:
            machine = replace(MachineSpec.of(ctx.fleet, spec.host), generation=spec.generation)
        admit_host(before, props)
        guarded = replace(ctx, before_takeover=check_takeover)
        report = begin_incarnation(guarded, access, spec, process.records(owner), machine)
        process.learn_host_key(str(props["host"]), report.host_key, current=True)
        for line in report.warnings:
            process.warn(line)
        known = replace(access, host_key=report.host_key)
        changes = self.features(before if "machine_id" in before else {}, props)
        skipped = left_out_layers(owner, spec.host)
        left = change_system(ctx, known, changes, process.warn, passed_moments(before, props), skipped)
        for line in port_warnings(ctx, known) if report.retest_ports else ():
            process.warn(line)
        outputs = _outputs(report)
        for change in changes:
            outputs |= change.feature.outputs(change.old, change.new)
        # A refresh does not see it, so it stays as it was.
        how = report.identified_by or before.get("identified_by")
        return outputs | {name: value for name, value in (("identified_by", how), (DRIFTED, left)) if value}

    def diff(self, id_: str, olds: dict[str, Any], news: dict[str, Any]) -> DiffResult:
        # The engine calls this for every host before other hosts connect to it.
        process.learn_host_key(str(news["host"]), olds.get("host_key"), current=True)
        return super().diff(id_, olds, news)

    def refresh(self, props: dict[str, Any]) -> dict[str, Any]:
        from metalswarm.host.ready import observe_ready

        owner = str(props["owner"])
        spec = _spec(props, known=_known(props))
        seen = observe_ready(process.ctx(owner), pinned_access(props), owner=owner, spec=spec)
        if not seen.ready:
            condition = OFF if seen.condition == "unreachable" and self.is_off(props) else seen.condition
            # A silent host may boot, and be up when somebody reads this.
            step = _LOOK_AGAIN if seen.next_step and condition == "unreachable" else seen.next_step
            # The next update switches the host on.
            advice = f"\n  next: {step}" if step and condition != OFF else ""
            process.warn(f"{props['host']}: {condition}: {seen.cause}{advice}")
            if seen.report is None:
                return {"condition": condition}
        # A host that is degraded or low on disk space keeps its outputs, so that the next update does not touch it.
        assert seen.report is not None
        return _outputs(seen.report) | super().refresh(props)

    def drift(self, olds: dict[str, Any], news: dict[str, Any]) -> tuple[str, ...]:
        # An unreachable host is no drift: it may come back, and Power corrects its power state.
        condition = str(olds.get("condition", ""))
        wrong = condition in SEEN_WRONG or condition.startswith("claimed by ")
        return (*(["condition"] if wrong else []), *super().drift(olds, news))

    def delete_remote(self, props: dict[str, Any]) -> None:
        from metalswarm.machine.lifecycle import end_incarnation

        owner, host = str(props["owner"]), str(props["host"])
        ctx = process.ctx(owner)
        wanted, facts = ctx.fleet.hosts.get(host), ctx.fleet.facts(host)
        wipe = wipes(
            process.leaving(host),
            on_leave=OnLeave(props["on_leave"]),
            assignment=str(props["assignment"]),
            new_assignment=wanted.assignment if wanted else None,
        )
        super().delete_remote(props)
        end_incarnation(
            ctx if wipe else replace(ctx, after_release=partial(_report_leftovers, props)),
            pinned_access(props),
            _spec(props, known={}),
            process.records(owner),
            machine_id=str(props["machine_id"]),
            wipe=wipe,
            bmc=facts.bmc if facts else None,
            lost=bool(facts and facts.lost),
        )


class HostReady(Resource, module="metalswarm", name="HostReady"):
    """Outputs: `host_key` (pinned until a reinstall), `machine_id`, `report` (system, hardware, met requirements),
    `identified_by` (how the machine proved itself, if the boot service installed it), `rebooted` (the last `reboot`
    label, while the settings have none).
    """

    host_key: pulumi.Output[str]
    machine_id: pulumi.Output[str]
    report: pulumi.Output[dict[str, Any]]

    def __init__(self, name: str, props: dict[str, Any], opts: pulumi.ResourceOptions | None = None) -> None:
        computed = dict.fromkeys(("host_key", "machine_id", "report"))
        super().__init__(HostReadyProvider(), name, {**props, **computed}, opts)


def _report_leftovers(props: dict[str, Any], ctx: Context, access: Access, owner: str) -> None:
    from metalswarm.volumes.inspecting.leftovers import report_leftovers

    fate = _fate(ctx, props)
    if fate in (OnLeave.KEEP, OnLeave.OFF):
        report_leftovers(ctx, access, owner, process.warn, off=fate is OnLeave.OFF)


def _fate(ctx: Context, props: dict[str, Any]) -> OnLeave | None:
    """Return what happens to a released host. None if it stays in service."""
    from metalswarm.rollout.leavers import find_leavers
    from metalswarm.runtime.provider.stack_state import read_built

    host = str(props["host"])
    why, wanted = process.leaving(host), ctx.fleet.hosts.get(host)
    if why is not DeleteReason.REPLACED:
        leavers = find_leavers(why, ctx.fleet, ctx.fleet, read_built(str(props["owner"])))
        if host in leavers.erased:
            return OnLeave.REINSTALL
        return OnLeave.OFF if host in leavers.switched_off else OnLeave.KEEP
    if wanted is None or wanted.purpose.has_docker or wanted.assignment == props["assignment"]:
        return None
    if wanted.generation > generation_of(incarnation_of(props)):
        return OnLeave.REINSTALL
    return OnLeave.OFF if wanted.power is PowerState.OFF else OnLeave.KEEP


def _spec(props: dict[str, Any], *, known: dict[str, Any]) -> ReadySpec:
    incarnation = incarnation_of(props)
    generation = generation_of(incarnation)
    return replace(spec_of(ReadySpec, props), generation=generation, incarnation=incarnation, known=known)


def _known(outputs: dict[str, Any]) -> dict[str, Any]:
    """Return the hardware that this incarnation had until now, or nothing if an earlier version did not store it."""
    return dict((outputs.get("report") or {}).get("metal") or {})


def _outputs(report: ReadyResult) -> dict[str, Any]:
    # Without kernel and memory size: both can change by themselves, and a refresh would show them as drift.
    return {
        "host_key": report.host_key,
        "machine_id": report.machine_id,
        "report": {
            "os": report.os,
            "arch": report.arch,
            "cpus": report.cpus,
            "metal": report.fingerprint,
            "hardware": dict(report.hardware),
            "met": list(report.met),
        },
    }
