"""What previews and `validate` say about data that a service may not find."""

import pytest

from metalswarm.compose.deployment import Deployment
from metalswarm.compose.previews.changes import StacksUpdate
from metalswarm.compose.previews.notes import find_notes
from metalswarm.compose.previews.plan import plan_stack
from metalswarm.compose.source import Source
from metalswarm.deployment.changed import with_bindings
from metalswarm.stored.migrations.resources import migrate_properties
from metalswarm.stored.volume_records import Known
from metalswarm.volumes.previews.announce import describe_binding, describe_limits, describe_new_volumes
from tests.unit.small_fleet import document, small_fleet

SEED = b"s" * 32
BIND = {"type": "bind", "source": "/srv/wiki", "target": "/data"}
START_FIRST = {"update_config": {"order": "start-first", "delay": "1s"}, "rollback_config": {"order": "start-first"}}


def normal(volume="data", entry=None, mount=None, **deploy):
    mount = mount or {"type": "volume", "source": volume, "target": "/data"}
    return {"services": {"db": {"volumes": [mount], "deploy": deploy}}, "volumes": {volume: entry or {}}}


def plans(stack="shop", **more):
    return {stack: plan_stack(Source(stack, {}), normal(**more), SEED)}


@pytest.fixture
def lines(tmp_path):
    def lines(last, now, known=None):
        found = {"blue": Known(hosts=known or {})}
        return [*describe_new_volumes(small_fleet(tmp_path), {"blue": StacksUpdate(last, now)}, found)]

    return lines


@pytest.mark.parametrize("now", [plans("store"), plans(volume="rows")])
def test_a_new_name_offers_the_key_that_keeps_the_data(lines, now):
    (line,) = lines(plans(), now)
    assert "STARTS EMPTY" in line
    assert line.endswith("To keep the data of shop_data, set `name: shop_data` for the volume in the Compose file")


def test_the_offered_key_needs_no_line(lines):
    assert lines(plans(), plans("store", entry={"name": "shop_data"})) == lines(plans(), plans()) == []


def test_the_volume_of_a_stack_that_was_removed_earlier_is_offered_too(lines):
    assert "`name: shop_data`" in lines({}, plans("store"), {"shop_data": "n2"})[0]
    assert lines({}, plans(), {"shop_data": "n2"})[0].endswith("on n2, or STARTS EMPTY if that was deleted")


def test_a_stack_that_changes_its_cluster_is_told_that_its_data_stays(tmp_path):
    wanted = document()
    wanted["clusters"]["green"] = {**wanted["clusters"]["blue"], "managers": ["n3"]}
    wanted["pools"]["engines"] = {"cluster": "green", "hosts": ["n3"]}
    updates = {"blue": StacksUpdate({}, {}), "green": StacksUpdate({}, plans())}
    known = {"blue": Known(hosts={"shop_data": "n2"})}
    assert next(describe_new_volumes(small_fleet(tmp_path, wanted), updates, known)) == (
        "green: service shop_db STARTS EMPTY, unless a host has its volume shop_data already. "
        "The data of shop_data in blue does not move to another cluster"
    )


def test_without_the_docker_command_changed_files_with_mounts_get_a_warning(lines):
    last, now = (
        {"shop": plan_stack(Source("shop", {"a": f"services: {{db: {{volumes: ['{name}:/d']}}}}"}), None, SEED)}
        for name in "ab"
    )
    assert lines(last, now) == ["blue: a service STARTS EMPTY if its volume or its stack has a new name"]
    assert lines(last, last) == []
    assert [*describe_binding({}, last)]


def test_only_a_state_of_an_earlier_release_with_volumes_needs_an_update_that_binds():
    assert [*describe_binding({}, plans())] == [
        "services are bound to the hosts that have their volumes, without a restart"
    ]
    assert [*describe_binding({"marked": True}, plans()), *describe_binding({}, plans(replicas=2))] == []
    old = migrate_properties("DockerStacks", {"unsettled": ["data"]})
    assert [*describe_binding(old, {})] == ["volume data is bound to its current copy again"]


def test_an_upgrade_names_the_second_restart_only_where_a_service_has_a_health_check():
    for service, lines in (({}, 1), ({"healthcheck": "digest"}, 2)):
        upgraded = {"shop": {"services": {"shop_db": service}}}
        assert len([*describe_binding({"deployed": {"shop_db": "digest"}}, upgraded)]) == lines


def test_consent_that_is_left_in_the_settings_gets_a_reminder(tmp_path):
    assert not [*describe_limits(small_fleet(tmp_path))]
    (line,) = describe_limits(small_fleet(tmp_path, {**document(), "limits": {"abandon": ["n2/shop_data"]}}))
    assert line.startswith("n2/shop_data: with your consent, this data MAY BE GIVEN UP")


@pytest.mark.parametrize(
    ("document", "note"),
    [
        (normal(**START_FIRST), "db is updated stop-first"),
        (normal(**START_FIRST, replicas=2), ""),
        (
            normal(mount=BIND),
            'without the data of its bind mount /srv/wiki. To keep it on its host, add `metalswarm.pinned: "true"`',
        ),
        (normal(mount=BIND, labels={"metalswarm.pinned": "true"}), ""),
        (
            normal(mount=BIND, labels={"metalswarm.pinned": "true"}, replicas=2),
            "has no effect on db (several replicas)",
        ),
        (normal(mount=BIND, placement={"constraints": ["node.hostname == n2"]}), ""),
        (normal(mount=BIND, mode="global"), ""),
        (normal(mount={**BIND, "read_only": True}), ""),
        (normal(mount={**BIND, "source": "/var/run/docker.sock"}), ""),
        (normal(mount={**BIND, "source": "/etc/localtime"}), ""),
    ],
)
def test_notes_name_data_that_roams_and_an_order_that_is_changed(document, note):
    found = [*find_notes(Source("shop", {}), document)]
    assert [note in finding.text for finding in found] == [True] * bool(note)


@pytest.mark.parametrize(("bound", "order"), [({"shop_db": ["shop_data"]}, "stop-first"), ({}, "start-first")])
def test_only_a_bound_service_is_deployed_stop_first(bound, order):
    stack = with_bindings(Deployment("shop", normal(**START_FIRST), {}), bound)
    deploy = stack.document["services"]["db"]["deploy"]
    assert (deploy["update_config"], deploy["rollback_config"]) == ({"order": order, "delay": "1s"}, {"order": order})


def test_the_database_starts_empty_and_not_its_migration(lines):
    stack = normal()
    stack["services"]["migrate"] = normal(mode="replicated-job")["services"]["db"]
    now = {"shop": plan_stack(Source("shop", {}), stack, SEED)}
    assert lines({}, now)[0].startswith("blue: service shop_db starts empty")


def test_a_first_deployment_speaks_of_running_services_only_as_a_condition(lines, tmp_path):
    assert lines({}, plans()) == [
        "blue: service shop_db starts empty, unless a host has its volume shop_data already",
        "blue: only if its hosts have run these stacks before, their services may restart, move with their volumes, "
        "or be removed",
    ]
    known, updates = {"blue": Known(hosts={"shop_data": "n2"})}, {"blue": StacksUpdate({}, plans())}
    first, _ = describe_new_volumes(small_fleet(tmp_path), updates, known, created=["blue"])
    assert first.startswith("blue: services that run already may restart")
