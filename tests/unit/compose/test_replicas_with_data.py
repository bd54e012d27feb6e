"""Several replicas neither share nor split their files unasked."""

import pytest

from metalswarm.compose.services.volumes import consumers_in
from tests.unit.compose.projects import db
from tests.unit.compose.test_labels import prepare

pytestmark = pytest.mark.usefixtures("compose_bin")

PLAIN, SHARED = "{}", "{labels: {metalswarm.shared: 'true'}}"
SPREAD = "placement: {preferences: [{spread: node.labels.rack}]}"


def read(tmp_path, mount, volume, deploy):
    text = db(f"volumes: ['{mount}:/media'], deploy: {{replicas: 2, {deploy}}}") + f"volumes: {{media: {volume}}}"
    return prepare(tmp_path, text)


@pytest.mark.parametrize(
    ("mount", "volume", "deploy", "cure"),
    [
        ("media", PLAIN, "", '`metalswarm.shared: "true"` on the volume'),
        ("media", PLAIN, SPREAD, '`metalswarm.stays-with: ""`'),
        ("media", SHARED, SPREAD, "`metalswarm.stays-with: shop_media`"),
        ("/srv/media", PLAIN, "", "`metalswarm.stays-with: shop_db.pinned`"),
    ],
)
def test_replicas_with_data_are_refused_until_the_file_decides(tmp_path, mount, volume, deploy, cure):
    (harm,) = read(tmp_path, mount, volume, deploy).harms
    assert "services.db.deploy.replicas = 2" in harm
    assert cure in harm


@pytest.mark.parametrize(
    ("mount", "volume", "labels", "follows"),
    [
        ("media", SHARED, "", "shop_media"),
        ("media", PLAIN, "metalswarm.stays-with: shop_media", "shop_media"),
        ("media", PLAIN, "metalswarm.stays-with: ''", ""),
        ("media", "{labels: {metalswarm.disposable: 'true'}}", "", ""),
        ("/srv/media", PLAIN, "metalswarm.stays-with: shop_db.pinned", "shop_db.pinned"),
        ("/srv/media", PLAIN, "metalswarm.stays-with: ''", ""),
    ],
)
def test_each_printed_edit_is_accepted(tmp_path, mount, volume, labels, follows):
    prepared = read(tmp_path, mount, volume, f"labels: {{{labels}}}")
    assert not prepared.harms
    assert next(consumers_in("shop", prepared.normal["shop"])).follows == follows


def test_an_anonymous_volume_of_replicas_needs_the_label_of_a_cache(tmp_path):
    (harm,) = prepare(tmp_path, db("volumes: [/cache], deploy: {replicas: 2}")).harms
    assert "`metalswarm.disposable: /cache` in `deploy.labels`" in harm
    prepared = prepare(tmp_path, db("volumes: [/cache], deploy: {replicas: 2, labels: [metalswarm.disposable=/cache]}"))
    assert prepared.normal["shop"]["services"]["db"]["volumes"] == [{"type": "volume", "target": "/cache"}]
    assert not prepared.harms


@pytest.mark.parametrize(("label", "follows"), [("shop_media", "shop_media"), ("''", "")])
def test_spread_replicas_do_not_read_an_empty_volume_unasked(tmp_path, label, follows):
    web = "  web: {image: a, volumes: ['media:/media:ro'], deploy: {replicas: 2, %s}}\nvolumes: {media: }"
    text = db("volumes: ['media:/media']") + web
    (harm,) = prepare(tmp_path, text % SPREAD).harms
    assert (
        "an empty volume, because shop_media is bound to one host; allowed: `metalswarm.stays-with: shop_media`" in harm
    )
    prepared = prepare(tmp_path, text % f"{SPREAD}, labels: {{metalswarm.stays-with: {label}}}")
    assert not prepared.harms
    assert [*consumers_in("shop", prepared.normal["shop"])][1].follows == follows


def postgres(name, more=""):
    return f"  {name}: {{image: 'postgres:17', volumes: ['data:/var/lib/postgresql/data'], {more}}}\n"


@pytest.mark.parametrize(
    ("services", "place"),
    [
        (postgres("db", "deploy: {replicas: 2, labels: {metalswarm.stays-with: shop_data}}"), "db.deploy.replicas = 2"),
        (postgres("db") + postgres("other"), "has the data of service shop_db too"),
        (postgres("db") + postgres("other", "command: postgres -c fsync=on"), "has the data of service shop_db too"),
    ],
)
def test_two_servers_never_get_the_files_of_one_database(tmp_path, services, place):
    (harm,) = prepare(tmp_path, f"services:\n{services}volumes: {{data: {{}}}}").harms
    assert place in harm
    assert "two servers would write the files in shop_data" in harm


@pytest.mark.parametrize(
    "other",
    [
        "command: sleep 1d",
        "deploy: {replicas: 0}",
        "deploy: {mode: replicated-job}",
        "environment: {PGDATA: /var/lib/postgresql/data/second}",
    ],
)
def test_another_service_may_mount_the_files_of_a_database(tmp_path, other):
    assert not prepare(tmp_path, f"services:\n{postgres('db')}{postgres('other', other)}volumes: {{data: {{}}}}").harms
