"""FleetPlan: the settings of all clusters and hosts, checked in the preview before a change could lose anything."""

import json
from collections.abc import Collection, Mapping
from contextlib import AbstractContextManager, nullcontext
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pulumi
from pulumi.dynamic import CheckFailure, CheckResult, DiffResult, Resource

from metalswarm.cluster.consents import carried_over
from metalswarm.cluster.diff import plain
from metalswarm.cluster.dissolving import (
    SwarmContents,
    describe_known,
    refuse_dissolving,
    refuse_unnamed,
    refuse_unseen,
)
from metalswarm.cluster.fleet_plan import FleetPlan as Plan
from metalswarm.cluster.fleet_plan import (
    cut_off,
    dissolved,
    exchanged_voters,
    held_leavers,
    is_same_plan,
    judge_clusters,
    refusal_text,
    unsupported_consul,
    with_cluster,
    with_earlier_installs,
    without_clusters,
)
from metalswarm.cluster.quorum import Judgement
from metalswarm.errors import PlanRefused
from metalswarm.features.plan import FEATURES
from metalswarm.features.ssh_keys.revoked import describe_skipped, with_revocations
from metalswarm.pki.seed_traces import lacks_mark, seed_outputs
from metalswarm.policy import REINSTALLS
from metalswarm.providers.resource import HostResource
from metalswarm.rollout.disks import reinstalled_hosts
from metalswarm.runtime.provider.other_stacks import compare_with_other_stacks
from metalswarm.runtime.provider.process import process
from metalswarm.runtime.provider.stack_state import find_empty, has_swarm, read_stacks_state
from metalswarm.settings.codec import decode, encode
from metalswarm.settings.secrets.secrecy import Secrecy
from metalswarm.settings.secrets.seeds import refuse_older_seed, split_number
from metalswarm.settings.spec import Fleet
from metalswarm.stored.consents import RECOVERED
from metalswarm.stored.formats import FORMAT, FORMAT_KEY, LAST_UNNUMBERED, plan_format
from metalswarm.stored.migrations.fleet_plan import FORMAT_1_KEYS
from metalswarm.stored.migrations.registered_services import with_registered_services, without_services
from metalswarm.stored.plan import read_plan
from metalswarm.stored.versions import VERSION_KEY, downgrade_refusal, this_version

if TYPE_CHECKING:
    from metalswarm.context import Context
    from metalswarm.deployment.refusals import LastStacks


class FleetPlanProvider(HostResource):
    replaces = ()

    def identity(self, props: dict[str, Any]) -> str:
        return f"{props['owner']}/plan"

    def check(self, olds: dict[str, Any], news: dict[str, Any]) -> CheckResult:
        process.session.keep_secret(decode(Secrecy, plain(olds or {}).get("secrecy", {})))
        wanted = decode(Plan, plain(news))
        stored = plain(olds or {})
        # First, because this version may not understand the stored plan.
        if refusal := downgrade_refusal(stored, wanted.fleet.limits.downgrade):
            return CheckResult(news, [CheckFailure("", refusal)])
        last = read_plan(stored, wanted.fleet)
        last, wanted = _with_used_consents(last, wanted)
        compare_with_other_stacks(last.fleet, wanted.fleet, was_compared=plan_format(stored) > LAST_UNNUMBERED)
        new, judgements = _judge(last, wanted)
        old = _formed(last, new, judgements)
        if old is not last:
            new, judgements = _judge(old, wanted)
        new = with_revocations(last, new)
        process.preview.note_plan(old, new)
        for line in describe_skipped(last, new):
            process.preview.note_line(line)
        process.remember("plan", str(news["owner"]))
        fleets = (old.fleet, new.fleet)
        refused = [
            CheckFailure("", reason)
            for guard in (held_leavers, exchanged_voters, cut_off, unsupported_consul)
            for reason in guard(*fleets)
        ]
        for cluster, judged in judgements.items():
            name, override = new.fleet.clusters[cluster].name, new.fleet.clusters[cluster].override
            for waived in judged.waived:
                process.warn(f"{name}: {waived.rule} overridden: {waived.reason}")
            for idle in judged.idle:
                process.warn(
                    f"{name}: override {idle} has no effect on this change; remove it from clusters.{name}.override"
                )
            # Without a property name, because the engine would print the whole property before the reason.
            rules = (*override, *(refusal.rule for refusal in judged.refused))
            refused += [CheckFailure("", refusal_text(name, refusal, rules)) for refusal in judged.refused]
        again = reinstalled_hosts(old, new)
        refused += [CheckFailure("", reason) for feature in FEATURES for reason in feature.refusals(*fleets, again)]
        refused += _refused_stacks(new.fleet, plain(news).get("plans", {}) if olds else {})
        kept: dict[str, Any] = {name: news[name] for name in ("owner", "secrecy") if name in news}
        kept |= {VERSION_KEY: this_version(), FORMAT_KEY: FORMAT}
        # For policy packs, which see only the inputs.
        return CheckResult({**kept, **encode(new), **({REINSTALLS: again} if again else {})}, _explained(refused))

    def diff(self, id_: str, olds: dict[str, Any], news: dict[str, Any]) -> DiffResult:
        # After a refresh, the engine compares with the stored inputs, which may have an older format too.
        seen, new = plain(olds), read_plan(plain(news))
        old = _formed(read_plan(seen, new.fleet), new, {})
        observed, texts = _observed(seen), seen.get("contents") or {}
        refuse_older_seed(old.fleet.seed_number, new.fleet.seed_number)
        with process.consents.explaining():
            refuse_dissolving(old, new.fleet, observed, texts)
        for cluster in dissolved(old.fleet, new.fleet):
            known = describe_known(old, cluster.id, observed.get(cluster.id), texts.get(cluster.id, ""))
            process.preview.note_contents(cluster.id, known)
        # The engine stores new inputs also without a change. The outputs keep the settings of the last update with one.
        changes = not is_same_plan(old, new) or lacks_mark(new.fleet, seen)
        # This update uses the consent up, so it has to look at the volumes.
        changes = changes or bool(new.fleet.limits.abandon)
        return DiffResult(changes=changes, replaces=[], stables=[], delete_before_replace=True)

    def apply(self, props: dict[str, Any], before: dict[str, Any]) -> dict[str, Any]:
        from metalswarm.commands.cluster_backup.backup import back_up_at_risk
        from metalswarm.deployment.deploy import check_stacks, remove_stacks
        from metalswarm.features.service import used_features
        from metalswarm.machine.fencing import fence_evicted
        from metalswarm.machine.preflight import check_leavers
        from metalswarm.settings.secrets.credentials import secret_names
        from metalswarm.swarm.contents import observe_contents
        from metalswarm.volumes.updating.update import ClusterVolumes

        ctx = process.ctx(str(props["owner"]))
        ctx.credentials.check(secret_names(ctx.fleet, contacted=True))
        new = decode(Plan, props)
        last = read_plan(before, new.fleet)
        old = _formed(last, new, judge_clusters(last, new))
        check_leavers(ctx, last.fleet)
        marks = seed_outputs(ctx.fleet, ctx.credentials)
        if not old.fleet.clusters:
            return {"contents": {}, "observed": {}, **marks, **({} if before else _recover_consents(ctx))}
        for cluster, plans in check_stacks(ctx, old.fleet.clusters, Path.cwd()).items():
            _last_stacks(ctx.fleet, cluster).refuse_passwords(plans, ctx.fleet.limits.new_passwords)
        _look_again(ctx, before, old.fleet, new.fleet)
        _refuse_held_rotation(ctx, old.fleet)
        reinstalled = reinstalled_hosts(old, new)
        for cluster in sorted(old.fleet.clusters.keys() & ctx.fleet.clusters.keys()):
            ClusterVolumes(ctx, cluster, process.warn).check(old.fleet.clusters[cluster].hosts, reinstalled, old.stacks)
        features = used_features(ctx.fleet.hosts.values()).values()
        for feature in features:
            feature.before_update(ctx, old.fleet, reinstalled)
        fence_evicted(ctx, old.fleet)
        for line in back_up_at_risk(ctx, old, new, root=Path.cwd()):
            process.warn(line)
        for cluster in without_services(old, new):
            # Each service has the label of its owner. `DockerStacks` removes those known only by name.
            remove_stacks(ctx, cluster)
        contents = _contents(before, observe_contents(ctx), kept=new.fleet.clusters)
        for feature in features:
            feature.after_guards(ctx, old.fleet)
        return contents | marks

    def refresh(self, props: dict[str, Any]) -> dict[str, Any]:
        from metalswarm.swarm.contents import observe_contents
        from metalswarm.volumes.updating.update import ClusterVolumes

        ctx = process.ctx(str(props["owner"]))
        fleet, last = ctx.fleet, read_plan(props, ctx.fleet).fleet
        for cluster in dissolved(last, fleet):
            fleet = with_cluster(fleet, last, cluster.id)
        living = observe_contents(replace(ctx, fleet=fleet))
        for name in sorted(living.keys() & last.clusters.keys() & ctx.fleet.clusters.keys()):
            ClusterVolumes(ctx, name, process.warn).refresh(last.clusters[name].hosts)
        return _contents(props, living, kept=last.clusters)

    def delete_remote(self, props: dict[str, Any]) -> None:
        """Do nothing: a plan exists only in the state."""

    def _changing(self, *_: object) -> AbstractContextManager[dict[str, Any]]:
        """Note nothing: after a killed run there is nothing to repeat."""
        return nullcontext({})


def _refused_stacks(fleet: Fleet, plans: Mapping[str, str]) -> list[CheckFailure]:
    """Refuse now what `DockerStacks` would. Without a preview, its check comes after the hosts have changed."""
    return [
        CheckFailure("", refusal)
        for cluster, plan in plans.items()
        for refusal in _last_stacks(fleet, cluster).refusals(json.loads(plan), fleet.limits.new_passwords)
    ]


def _last_stacks(fleet: Fleet, cluster: str) -> LastStacks:
    from metalswarm.deployment.refusals import LastStacks

    return LastStacks(cluster, *read_stacks_state(fleet.owner).get(cluster, ({}, {})))


def _with_used_consents(last: Plan, wanted: Plan) -> tuple[Plan, ...]:
    """Return both plans as of now, so that using up a consent is no change between them."""
    used = process.consents.for_plan(last, wanted.written)
    process.drop_used_consents()
    return tuple(replace(plan, used_consents=carried_over(plan.written, used)) for plan in (last, wanted))


def _recover_consents(ctx: Context) -> dict[str, Any]:
    used = process.consents.recover(ctx)
    process.drop_used_consents()
    return {RECOVERED: dict(used)} if used else {}


def _explained(refused: list[CheckFailure]) -> list[CheckFailure]:
    return [CheckFailure("", process.consents.explained(failure.reason)) for failure in refused]


def _judge(old: Plan, wanted: Plan) -> tuple[Plan, Mapping[str, Judgement]]:
    """Return the new plan with what it keeps of the old one, and the judgement of each cluster."""
    new = with_registered_services(old, with_earlier_installs(old, wanted))
    return new, judge_clusters(old, new)


def _formed(old: Plan, new: Plan, judgements: Mapping[str, Judgement]) -> Plan:
    """Return the old plan without clusters that cannot lose anything, because no host has ever joined them.

    :param judgements: of the clusters that stay.
    """
    at_risk = [name for name, judged in judgements.items() if judged.refused or judged.waived]
    at_risk += [cluster.id for cluster in dissolved(old.fleet, new.fleet)]
    empty = find_empty(new.fleet.owner, at_risk) if at_risk else ()
    return without_clusters(old, empty) if empty else old


def _contents(before: dict[str, Any], living: Mapping[str, SwarmContents], kept: Collection[str]) -> dict[str, Any]:
    """Return the outputs for what the clusters contain. One that does not answer keeps what is known."""
    found = {name: one for name, one in {**_observed(before), **living}.items() if name in kept}
    texts = {name: text for name, text in (before.get("contents") or {}).items() if name in kept}
    texts |= {name: contents.describe() for name, contents in found.items()}
    return {"contents": texts, "observed": encode(found)}


def _observed(outputs: dict[str, Any]) -> dict[str, SwarmContents]:
    """Return the contents of each cluster, as the last update has seen them."""
    return {name: decode(SwarmContents, found) for name, found in (outputs.get("observed") or {}).items()}


def _look_again(ctx: Context, before: dict[str, Any], old: Fleet, new: Fleet) -> None:
    """Compare the living swarms of clusters that are deleted with what the preview has named.

    :param before: outputs of the last update.
    :raises PlanRefused: one has more, or cannot be asked.
    """
    from metalswarm.swarm.contents import observe_contents

    texts, observed = before.get("contents") or {}, _observed(before)
    for cluster in dissolved(old, new):
        name = cluster.id
        living = observe_contents(replace(ctx, fleet=with_cluster(ctx.fleet, old, name))).get(name)
        if living:
            refuse_unnamed(cluster, new, observed.get(name), texts.get(name, ""), living)
        elif has_swarm(new.owner, name):
            refuse_unseen(cluster, new)
            process.warn(f"{cluster.name}: its managers are lost, so its services were not compared with the preview")


def _refuse_held_rotation(ctx: Context, old: Fleet) -> None:
    """Refuse a new CA while a member on hold runs. It gets no new certificate, so Consul would shut it out.

    :raises PlanRefused: one runs, or no manager can tell.
    """
    from metalswarm.swarm.managers import ReachableManagers

    for id_, cluster in ctx.fleet.clusters.items():
        before = old.clusters.get(id_)
        held = [one.name for one in ctx.fleet.members(id_) if one.hold and not one.given_up]
        if not (held and before and cluster.identity.ca > before.identity.ca):
            continue
        managers = ReachableManagers(ctx, id_, peers=before.managers)
        with managers.open(None) as found:
            running = [name for name in held if not found or any(one.ready for one in found[1].incarnations_of(name))]
        if names := ", ".join(running):
            edit = f"clusters.{cluster.name}.identity.ca: {split_number(before.identity.ca)[0]}"
            edit = edit if old.seed_number == ctx.fleet.seed_number else f"seed_number: {old.seed_number}"
            raise PlanRefused(
                f"{cluster.name}: a new CA would cut off {names} from Consul: hosts on hold get no new certificates",
                seen=f"on hold and running: {names}" if found else f"no manager tells which hosts run: {managers.seen}",
                next_step=f"set `{edit}` in the stack file until "
                f"the hold ends. To rotate the CA now, end the hold of {names}, or power off {names}",
            )


class FleetPlan(Resource, module="metalswarm", name="FleetPlan"):
    """Inputs: those of :class:`metalswarm.cluster.fleet_plan.FleetPlan`. Outputs: `contents` (of each cluster, as last
    seen), `observed` (the same with names and time) and `seed_mark` (see :func:`seed_outputs`). The input `plans` of
    the Docker stacks is only checked, and not stored.

    The preview refuses an unsafe change and gives the reason.
    """

    clusters: pulumi.Output[dict[str, Any]]
    contents: pulumi.Output[dict[str, str]]
    hosts: pulumi.Output[dict[str, Any]]
    observed: pulumi.Output[dict[str, Any]]
    registered: pulumi.Output[dict[str, Any]]
    settings: pulumi.Output[str]
    stacks: pulumi.Output[dict[str, Any]]

    def __init__(self, name: str, props: dict[str, Any], opts: pulumi.ResourceOptions | None = None) -> None:
        outputs = dict.fromkeys(("contents", "observed", "registered", "stacks", *FORMAT_1_KEYS))
        super().__init__(FleetPlanProvider(), name, {**outputs, **props}, opts)
