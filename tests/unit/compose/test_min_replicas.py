"""The label `metalswarm.min-replicas` is accepted only where it can be kept."""

import pytest

from metalswarm.errors import SettingsError
from tests.unit.compose.projects import db
from tests.unit.compose.test_labels import prepare

SPREAD = "placement: {max_replicas_per_node: 1}"


def service(deploy, minimum=1):
    return db(f"deploy: {{labels: {{metalswarm.min-replicas: '{minimum}'}}, {deploy}}}")


def replica(settings, deploy=""):
    deploy = f"deploy: {{mode: global, labels: {{metalswarm.min-replicas: '1'}}, {deploy}}}"
    return f"services: {{db: {{image: db, {settings}, {deploy}}}}}\nvolumes: {{data: {{}}}}"


@pytest.mark.parametrize(
    ("text", "said"),
    [
        (service("mode: global", "two"), "is no number of replicas"),
        (service("mode: global", 0), "a whole number from 1"),
        (service("mode: replicated-job"), "does not fit a service whose tasks end"),
        (service(f"replicas: 2, {SPREAD}", 2), "at least 3; or lower or remove the label"),
        (service("replicas: 2"), "needs each replica on a host of its own"),
        (service("mode: global, update_config: {parallelism: 0}"), "update_config.parallelism"),
        (service("mode: global, rollback_config: {parallelism: 2}"), "rollback_config.parallelism"),
        (service("mode: global, update_config: {failure_action: continue}"), "pause or rollback"),
        (service("mode: global, update_config: {max_failure_ratio: 0.5}"), "max_failure_ratio"),
        (replica("volumes: ['data:/data']", "update_config: {order: start-first}"), "update_config.order"),
        (replica("volumes: ['/srv/db:/data']", "rollback_config: {order: start-first}"), "rollback_config.order"),
        (db("labels: {metalswarm.min-replicas: '1'}"), "is a label of the container"),
    ],
)
def test_a_minimum_that_cannot_be_kept_is_refused(tmp_path, text, said):
    with pytest.raises(SettingsError) as refused:
        prepare(tmp_path, text)
    (problem,) = refused.value.problems
    assert said in problem


@pytest.mark.parametrize("deploy", ["mode: global", f"replicas: 2, {SPREAD}"])
def test_the_plan_has_the_minimum(tmp_path, deploy):
    prepared = prepare(tmp_path, service(deploy))
    assert prepared.plan(b"seed")["shop"]["minimums"] == {"shop_db": 1}
    assert not [note for note in prepared.notes if "min-replicas" in note]


def test_too_few_hosts_get_only_a_warning(tmp_path):
    notes = prepare(tmp_path, service("mode: global", 50)).notes
    assert any(note.startswith("shop: warning: db needs 50 healthy replicas and has hosts for ") for note in notes)


@pytest.mark.parametrize(
    "settings",
    ["init: true", "healthcheck: {start_period: 1h}", "healthcheck: {disable: true}", "healthcheck: {test: [NONE]}"],
)
def test_a_minimum_needs_a_health_check(tmp_path, settings):
    (harm,) = prepare(tmp_path, replica(settings)).harms
    assert "services.db.healthcheck.test: is missing or disabled" in harm


def test_a_minimum_with_a_health_check_is_accepted(tmp_path):
    assert not prepare(tmp_path, replica("healthcheck: {test: caught-up}")).harms


def test_a_service_that_writes_no_data_may_start_first(tmp_path):
    text = replica("volumes: ['data:/data:ro', '/srv/db:/etc/db:ro']", "update_config: {order: start-first}")
    assert not [note for note in prepare(tmp_path, text).notes if "min-replicas" in note]
