"""A label of Metalswarm has its effect, or the user is told."""

import pytest

from metalswarm.compose.normal_form import normalise_here
from metalswarm.compose.prepare import prepare_stacks
from metalswarm.compose.services.routes import NETWORK
from metalswarm.errors import SettingsError
from metalswarm.features.timer_inputs import has_schedules
from tests.unit.compose.projects import db, services
from tests.unit.small_fleet import document, small_fleet

pytestmark = pytest.mark.usefixtures("compose_bin")

DOMAIN, SCHEDULE = "metalswarm.domain=shop.test:80", "metalswarm.schedule=@daily"


def prepare(root, text, **settings):
    (root / "shop.yml").write_text(text)
    wanted, stacks = document(), {"shop": {"files": "shop.yml", **settings}}
    wanted["clusters"]["blue"] |= {"https": {"email": "ops@example.net"}, "stacks": stacks}
    return prepare_stacks(small_fleet(root, wanted), "blue", root, {}, normalise=normalise_here)


def labelled(*labels, more=""):
    return db(f"deploy: {{labels: {[*labels]}}}, {more}")


def test_a_misspelt_label_is_refused_with_the_right_one(tmp_path):
    right = (DOMAIN, "metalswarm.rebalance=false", "swarm.cronjob.enable=true")
    wrong = ("metalswarm.shedule=@daily", "metalswam.pinned=true", "metalswarm.min_replicas=2")
    text = labelled(*wrong, *right, more="volumes: ['data:/data']")
    harms = prepare(tmp_path, text + "volumes: {data: {labels: [metalswarm.backup=no]}}").harms
    unknown = "is unknown, so it has no effect; allowed:"
    assert [harm.split(": ", 2)[2].partition(", metalswarm.shared")[0] for harm in harms] == [
        f"services.db.deploy.labels.metalswam.pinned: {unknown} metalswarm.pinned",
        f"services.db.deploy.labels.metalswarm.min_replicas: {unknown} metalswarm.min-replicas",
        f"services.db.deploy.labels.metalswarm.shedule: {unknown} metalswarm.schedule",
        f"volumes.data.labels.metalswarm.backup: {unknown} metalswarm.disposable",
    ]


@pytest.mark.parametrize(
    ("settings", "is_refused"),
    [
        ("volumes: ['data:/var/lib/postgresql/data']", True),
        ("volumes: ['data:/var/lib/mysql']", True),
        ("volumes: ['data:/srv'], environment: {PGDATA: /srv/pg}", True),
        ("volumes: ['data:/var/lib/postgresql/data:ro']", False),
        ("volumes: ['data:/dumps']", False),
    ],
)
def test_the_files_of_a_database_cannot_be_shared(tmp_path, settings, is_refused):
    harms = prepare(tmp_path, db(settings) + "volumes: {data: {labels: [metalswarm.shared=true]}}").harms
    assert ["no such label on the volume shop_data" in harm for harm in harms] == [True] * is_refused


def test_a_scheduled_job_cannot_have_a_domain(tmp_path):
    with pytest.raises(SettingsError, match="sends requests to a job"):
        prepare(tmp_path, labelled(DOMAIN, SCHEDULE))


def test_a_service_with_a_domain_becomes_no_job(tmp_path):
    service = services(prepare(tmp_path, labelled(DOMAIN, more="restart: 'no'"), compose=True))["db"]
    assert not {"mode", "restart_policy"} & service["deploy"].keys()


@pytest.mark.parametrize("compose", [False, True])
def test_a_schedule_from_a_variable_gets_the_timer_and_no_automatic_rollback(tmp_path, compose):
    prepared = prepare(tmp_path, labelled("${LABEL}"), environment={"LABEL": SCHEDULE}, compose=compose)
    assert any(map(has_schedules, prepared.sources))
    assert services(prepared)["db"]["deploy"]["replicas"] == 0
    assert "update_config" not in services(prepared)["db"]["deploy"]


def test_a_domain_from_a_variable_reaches_the_proxy(tmp_path):
    prepared = prepare(tmp_path, labelled("${LABEL}"), environment={"LABEL": DOMAIN})
    assert NETWORK in services(prepared)["db"]["networks"]
