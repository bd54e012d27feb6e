from contextlib import nullcontext

import pytest

from metalswarm.cluster.diff import plain
from metalswarm.cluster.dissolving import SwarmContents
from metalswarm.cluster.fleet_plan import FleetPlan, last_resource
from metalswarm.cluster.quorum import membership
from metalswarm.components.internal.inputs import fleet_plan_inputs
from metalswarm.errors import PlanRefused
from metalswarm.providers.fleet_plan import FleetPlanProvider
from metalswarm.runtime.provider.unsaved import Unsaved
from metalswarm.settings.codec import decode, encode
from metalswarm.stored.formats import FORMAT
from metalswarm.stored.journal import UnsavedChange
from tests.unit.providers.wire import arriving
from tests.unit.small_fleet import document

PROVIDER = FleetPlanProvider()


def wanted(fleet):
    return arriving(fleet_plan_inputs(fleet))


def checked(before, after):
    """The inputs as the engine stores them."""
    found = PROVIDER.check(before, after)
    assert found.failures == []
    return arriving(found.inputs)


def plan(props) -> FleetPlan:
    return decode(FleetPlan, plain(props))


def renamed_pool():
    wanted = document()
    wanted["pools"]["other"] = wanted["pools"].pop("core")
    return wanted


@pytest.mark.parametrize(
    ("edit", "changes"),
    [
        ({}, False),
        (renamed_pool(), False),
        ({"deadlines": {"boot": 60}}, False),
        ({"hosts": {"n2": {"labels": {"tier": "web"}}}}, False),
        ({"hosts": {"n2": {"generation": 2}}}, True),
        ({"hosts": {"n3": {"hooks": {"bye": {"before": "leave", "run": "deregister"}}}}}, True),
    ],
)
def test_a_plan_changes_with_what_it_checks_and_always_keeps_the_settings(begin, edit, changes) -> None:
    inputs = checked({}, wanted(begin()))
    made = PROVIDER.create(inputs)
    assert made.id == "shop/prod/plan"
    outs = arriving(made.outs)
    fleet = begin({**document(), **edit})
    after = checked(inputs, wanted(fleet))
    assert PROVIDER.diff(made.id, outs, after).changes is changes
    assert plan(after).fleet == fleet
    PROVIDER.delete(made.id, outs)


def test_a_worker_more_is_an_update(fleet, begin) -> None:
    before = checked({}, wanted(fleet))
    more = document()
    more["pools"]["core"]["hosts"].append("n5")
    after = checked(before, wanted(begin(more)))
    found = PROVIDER.diff("x", arriving(PROVIDER.create(before).outs), after)
    assert (found.changes, found.replaces) == (True, [])


def test_a_lower_generation_is_not_forgotten(begin) -> None:
    """Raised again, it would otherwise count as a reinstall."""
    raised = document()
    raised["hosts"] = {"n2": {"generation": 2}}
    second = checked(checked({}, wanted(begin())), wanted(begin(raised)))
    third = checked(second, wanted(begin()))
    assert plan(third).membership("blue").members["n2"].generation == 2
    assert plan(third).fleet == begin()


def refusals(before, after) -> str:
    return "\n".join(failure.reason for failure in PROVIDER.check(before, after).failures)


def test_what_a_swarm_keeps_for_life_and_its_last_manager_are_refused(fleet, begin) -> None:
    before = checked({}, wanted(fleet))
    other = document()
    other["clusters"]["blue"]["swarm"]["address_pool"] = "172.31.0.0/16"
    (failure,) = PROVIDER.check(before, wanted(begin(other))).failures
    assert failure.property == "", "the engine shows the value of a named property, which nobody can read"
    assert "172.31.0.0/16" in failure.reason
    again = document()
    again["pools"]["core"]["generation"] = 2
    assert "set `clusters.blue.override: [last]` in the stack file" in refusals(before, wanted(begin(again)))


@pytest.mark.parametrize(("before", "refused"), [({}, True), ({"hold": "RMA", "evict": True}, False)])
def test_a_host_on_hold_does_not_leave_its_cluster_unnoticed(begin, before, refused) -> None:
    old = checked({}, wanted(begin(n2=before)))
    without = document()
    without["pools"]["core"]["hosts"].remove("n2")
    said = refusals(old, wanted(begin(without, n2={"hold": "RMA"})))
    assert ("n2 is on hold, so it cannot leave the cluster blue" in said) is refused


@pytest.fixture
def three(begin):
    def three(override=(), **hosts):
        more = document()
        more["clusters"]["blue"] |= {"managers": ["n1", "n2", "n5"], "override": list(override)}
        more["pools"]["core"]["hosts"] = ["n1", "n2", "n5"]
        return wanted(begin(more | ({"hosts": hosts} if hosts else {})))

    return three


def test_an_override_lets_its_rule_pass_and_says_so(three, told) -> None:
    before = checked({}, three())
    both = {"n2": {"generation": 2}, "n5": {"generation": 2}}
    refused = refusals(before, three(**both))
    assert "2 of 3 Swarm managers would be removed or reinstalled in one update (n2, n5)" in refused
    assert "2 of 3 Consul servers" in refused
    assert "set `clusters.blue.override: [tolerance]` in the stack file" in refused

    checked(before, three(["tolerance"], **both))
    assert told.warnings[-2].startswith("blue: tolerance overridden: 2 of 3 Swarm managers would be removed")
    after = checked(before, three(["tolerance"]))
    assert not PROVIDER.diff("x", arriving(PROVIDER.create(before).outs), after).changes, "an override is no change"


def test_an_override_that_waives_nothing_is_named(three, told) -> None:
    inputs = three(["last", "identity", "needed"])
    checked(checked({}, inputs), inputs)
    assert told.warnings[-1] == (
        "blue: override last has no effect on this change; remove it from clusters.blue.override"
    )


def test_networks_that_would_cut_off_hosts_are_refused_before_their_first_start(begin) -> None:
    default = document()
    del default["clusters"]["blue"]["swarm"]["address_pool"]
    default["docker"]["daemon"]["bip"] = "10.0.0.9/24"
    refused = refusals({}, wanted(begin(default)))
    assert "clusters.blue.swarm.address_pool = 10.0.0.0/8" in refused
    assert "docker0 (10.0.0.0/24) on n1, n2 would cut off n1 (10.0.0.1), n2 (10.0.0.2)" in refused
    assert "docker0 (10.0.0.0/24) on n3 " in refused

    default["clusters"]["blue"]["override"] = ["networks"]
    del default["pools"]["engines"]
    running = checked({}, wanted(begin(default)))
    del default["clusters"]["blue"]["override"]
    checked(running, wanted(begin(default)))  # a cluster that runs keeps its networks
    default["pools"]["core"]["hosts"].append("n5")
    assert "docker0 (10.0.0.0/24) on n1, n2, n5" in refusals(running, wanted(begin(default)))


def renamed(**more):
    green = document()
    green["clusters"] = {"green": {**green["clusters"]["blue"], **more}}
    green["pools"]["core"]["cluster"] = "green"
    return green


SEEN = SwarmContents("2026-12-23 21:04 UTC", {"service": ("db", "web"), "volume": ("data",)})


def last_update(before, contents=SEEN):
    """The state after an update that has seen the contents of blue."""
    texts, observed = {"blue": contents.describe()}, {"blue": encode(contents)}
    return {**arriving(PROVIDER.create(before).outs), "contents": texts, "observed": observed}


def test_a_cluster_is_deleted_only_by_name_and_renamed_by_its_id(fleet, begin, told) -> None:
    before = checked({}, wanted(fleet))
    state = last_update(before)
    gone = checked(before, wanted(begin(renamed())))
    with pytest.raises(PlanRefused) as refused:
        PROVIDER.diff("x", state, gone)
    for part in (
        "the configuration no longer has cluster blue, and it would be deleted",
        "last seen: blue had 2 services (db, web), 1 volume (data) on 2026-12-23 21:04 UTC\n",
        "next: if green is its new name, set `clusters.green.id: blue` in the stack file. To delete blue instead, "
        "which erases all services, secrets and configs there, set `limits.dissolve: [blue]` in the stack file",
    ):
        assert part in str(refused.value)

    allowed = renamed()
    allowed["limits"] = {"dissolve": ["blue"]}
    assert PROVIDER.diff("x", state, checked(before, wanted(begin(allowed)))).changes

    kept = checked(before, wanted(begin(renamed(id="blue"))))
    assert plan(kept).membership("blue") == plan(before).membership("blue")
    assert PROVIDER.diff("x", state, kept).changes, "its new name is stored"


def test_a_refresh_sees_also_a_cluster_that_the_settings_no_longer_have(fleet, begin, monkeypatch) -> None:
    before = checked({}, wanted(fleet))
    living = SwarmContents("2026-12-24 01:00 UTC", {"service": ("by-hand",)})
    monkeypatch.setattr(
        "metalswarm.swarm.contents.observe_contents", lambda ctx: dict.fromkeys(ctx.fleet.clusters, living)
    )
    inputs = wanted(begin(without_blue()))
    seen = PROVIDER.read("x", arriving(PROVIDER.create(before).outs)).outs
    assert not PROVIDER.diff("x", seen, before).changes, "a service is no change of the stack"
    with pytest.raises(PlanRefused) as refused:
        PROVIDER.diff("x", seen, checked(before, inputs))
    assert refused.value.seen == "blue had 1 service (by-hand) on 2026-12-24 01:00 UTC"


def without_blue(*allowed: str):
    wanted = document()
    del wanted["clusters"], wanted["pools"]["core"]
    return wanted | ({"limits": {"dissolve": list(allowed)}} if allowed else {})


def test_a_removed_cluster_is_put_back_or_deleted_by_a_complete_edit(fleet, begin) -> None:
    before = checked({}, wanted(fleet))
    state = {**last_update(before), "observed": {}}
    with pytest.raises(PlanRefused) as refused:
        PROVIDER.diff("x", state, checked(before, wanted(begin(without_blue("old")))))
    assert "blue had 2 services (db, web), 1 volume (data) at an earlier update" in str(refused.value)
    assert refused.value.next_step.startswith("put `clusters.blue` back into the stack file")
    assert refused.value.next_step.endswith("set `limits.dissolve: [old, blue]` in the stack file")


def test_a_service_that_no_preview_has_named_saves_its_cluster(fleet, begin, monkeypatch) -> None:
    before = checked({}, wanted(fleet))
    found = {"service": ("cache", "db", "shop_web"), "secret": ("key",), "volume": ("other",)}
    living = SwarmContents("2026-12-24 03:00 UTC", found, deployed=("shop_web",))
    backups = []
    monkeypatch.setattr(
        "metalswarm.swarm.contents.observe_contents", lambda ctx: dict.fromkeys(ctx.fleet.clusters, living)
    )
    monkeypatch.setattr(
        "metalswarm.commands.cluster_backup.backup.back_up_at_risk", lambda *given, **named: backups.append(1) or ()
    )

    def delete(*allowed):
        news = checked(before, wanted(begin(without_blue(*allowed))))
        return PROVIDER.update("x", last_update(before), news)

    with pytest.raises(PlanRefused) as refused:
        delete("blue")
    assert not backups, "refused before anything is done"
    assert str(refused.value) == (
        "blue is not deleted: it has got 1 service (cache), 1 secret (key) since 2026-12-23 21:04 UTC, which no "
        "preview has named\n"
        "  last seen: blue has 3 services (cache, db, shop_web), 1 secret (key), 1 volume (other) on "
        "2026-12-24 03:00 UTC\n"
        "  next: put `clusters.blue` back into the stack file, with the same pools as before. To delete blue all the "
        "same, which erases cache, key too, set `limits.dissolve: [blue, blue/cache, blue/key]` in the stack file"
    )
    outs = delete("blue", "blue/cache", "blue/key").outs
    assert backups
    assert outs["observed"] == {}, "nothing is kept of a deleted cluster"


@pytest.mark.parametrize(("managers", "refused"), [(["n2"], False), (["n5"], True), (["n2", "n5", "n3"], True)])
def test_the_only_manager_is_replaced_only_by_members(begin, managers, refused) -> None:
    other = document()
    other["clusters"]["blue"]["managers"] = managers
    other["pools"]["core"]["hosts"] = ["n1", "n2", "n5", "n3"]
    other["pools"]["engines"]["hosts"] = []
    said = refusals(checked({}, wanted(begin())), wanted(begin(other)))
    assert ("would not find its cluster" in said) is refused


def test_two_clusters_do_not_exchange_managers_at_once(begin) -> None:
    def two(blue: str, green: str):
        both = document()
        both["clusters"]["green"] = {**both["clusters"]["blue"], "consul": {"datacenter": "dc2"}}
        both["clusters"]["blue"] = {**both["clusters"]["blue"], "managers": ["n1", "n2", blue]}
        both["clusters"]["green"]["managers"] = [green]
        both["pools"] = {
            "blue": {"cluster": "blue", "hosts": ["n1", "n2", blue], "generation": 1},
            "green": {"cluster": "green", "hosts": ["n3", green], "generation": 1},
        }
        return begin(both)

    before = checked({}, wanted(two("n5", "n4")))
    assert "blue and green would exchange managers" in refusals(before, wanted(two("n4", "n5")))


def released(fleet):
    """Return the plan as release 4067d1b stored it for a cluster with a service."""
    spec, members = fleet.clusters["blue"], membership(fleet, "blue")
    workloads = {"services": {"web": {"image": "nginx"}}}
    hosts = {
        name: {**encode(host), "assignment": host.assignment, "last": last_resource(fleet, host)}
        for name, host in fleet.hosts.items()
    }
    clusters = {"blue": {"spec": encode(spec), "membership": encode(members), "workloads": workloads}}
    return arriving({"owner": fleet.owner, "clusters": clusters, "hosts": hosts})


def test_registered_services_are_known_until_the_settings_change(fleet, begin) -> None:
    first = checked(released(fleet), wanted(fleet))
    assert first["registered"] == {"blue": ["web"]}
    repeated = checked(first, wanted(fleet))
    assert repeated == first, "a second update has nothing to do"
    more = document()
    more["pools"]["core"]["hosts"].append("n5")
    assert "registered" not in checked(first, wanted(begin(more)))


def test_registered_services_without_a_stack_are_removed(fleet, monkeypatch) -> None:
    removed = []
    monkeypatch.setattr("metalswarm.deployment.deploy.check_stacks", lambda *given: {})
    monkeypatch.setattr("metalswarm.deployment.deploy.remove_stacks", lambda ctx, cluster: removed.append(cluster))
    monkeypatch.setattr("metalswarm.swarm.contents.observe_contents", lambda ctx: {})
    old = released(fleet)
    PROVIDER.update("shop/prod/plan", old, checked(old, wanted(fleet)))
    assert removed == ["blue"]
    kept = checked(old, wanted(fleet))
    kept["stacks"] = {"blue": {"workloads": "digest"}}
    PROVIDER.update("shop/prod/plan", old, kept)
    assert removed == ["blue"], "the stack replaces them"


@pytest.mark.parametrize(
    ("members", "killed", "lost", "refused"),
    [
        pytest.param({"SwarmNode"}, "", False, True, id="its swarm may have more"),
        pytest.param(None, "", False, True, id="the state cannot be read"),
        pytest.param({"ConsulMember"}, "create", False, True, id="a killed run has formed the swarm"),
        pytest.param({"ConsulMember"}, "", False, False, id="no swarm was formed"),
        pytest.param({"SwarmNode"}, "delete", False, False, id="a killed run has begun the deletion"),
        pytest.param({"SwarmNode"}, "", True, False, id="its managers are lost"),
    ],
)
def test_a_cluster_whose_services_are_unknown_is_not_deleted(
    fleet, begin, act, monkeypatch, members, killed, lost, refused
) -> None:
    before = checked({}, wanted(fleet))
    act("metalswarm.swarm.contents.observe_contents", {})
    act("metalswarm.commands.cluster_backup.backup.back_up_at_risk", ())
    act("metalswarm.runtime.provider.stack_state._members", members and {(kind, "blue") for kind in members})
    node = UnsavedChange("n1/g1/node", "x:SwarmNodeProvider", killed, False, {"cluster": "blue"})
    monkeypatch.setattr(Unsaved, "earlier", lambda *_: {node.id: node} if killed else {})
    news = checked(before, wanted(begin(without_blue("blue"), n1={"lost": lost})))
    refusal = pytest.raises(PlanRefused, match=r"(?s)it is unknown which services.*set `hosts.n1.lost: true`")
    with refusal if refused else nullcontext():
        PROVIDER.update("x", last_update(before), news)


def test_another_release_alone_changes_nothing_but_the_stored_release(begin) -> None:
    fleet = begin()
    inputs = checked({}, wanted(fleet))
    made = PROVIDER.create({**inputs, "release": "0.1.0"})
    later = checked({**inputs, "release": "0.1.0"}, wanted(fleet))
    assert later["release"] == inputs["release"]
    assert not PROVIDER.diff(made.id, arriving(made.outs), later).changes


def test_only_the_first_update_in_a_numbered_format_has_to_compare_with_all_other_stacks(fleet, act) -> None:
    compare = act("metalswarm.providers.fleet_plan.compare_with_other_stacks")
    inputs = checked({}, wanted(fleet))
    assert inputs["format"] == FORMAT
    unnumbered = {name: value for name, value in inputs.items() if name != "format"}
    for last, was_compared in ((unnumbered, False), (inputs, True)):
        checked(last, wanted(fleet))
        assert compare.call_args.kwargs == {"was_compared": was_compared}
    assert not PROVIDER.diff("x", arriving(PROVIDER.create(unnumbered).outs), inputs).changes
