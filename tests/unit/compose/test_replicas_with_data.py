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


NFS = "{driver_opts: {type: nfs, o: addr=nas.test, device: ':/pg'}}"
HOME = "/var/lib/postgresql"
APART = "labels: {metalswarm.stays-with: ''}"


def bound_to(name, path, more=""):
    return postgres(name, more).replace("data:/", f"{path}:/")


def twice(image, target):
    return "".join(f"  {name}: {{image: '{image}', volumes: ['data:{target}']}}\n" for name in ("db", "other"))


@pytest.mark.parametrize(
    ("services", "volume", "what"),
    [
        (postgres("db", "deploy: {replicas: 2}"), NFS, "replicas = 2"),
        (postgres("db", "deploy: {replicas: 2}"), "{driver: glusterfs}", "replicas = 2"),
        (postgres("db", "deploy: {mode: global}"), NFS, "gives it several tasks"),
        (postgres("db", "deploy: {update_config: {order: start-first}}"), NFS, "allowed: stop-first"),
        (postgres("db", "deploy: {mode: global, rollback_config: {order: start-first}}"), PLAIN, "allowed: stop-first"),
        (postgres("db", f"deploy: {{replicas: 2, {APART}}}"), PLAIN, "`max_replicas_per_node: 1`"),
        (bound_to("db", "/nas/pg", "deploy: {replicas: 2, labels: [metalswarm.pinned=false]}"), PLAIN, "replicas = 2"),
        (bound_to("db", "/srv/pg") + bound_to("other", "//srv/pg/"), PLAIN, "shop_db too"),
        (postgres("db") + postgres("other", "environment: {PGDATA: /var/lib/postgresql/data}"), PLAIN, "shop_db too"),
        (
            postgres("db") + postgres("other", "command: [sh, -c, 'a; exec docker-entrypoint.sh postgres']"),
            PLAIN,
            "too",
        ),
        (postgres("db") + postgres("other", "entrypoint: docker-entrypoint.sh, command: postgres"), PLAIN, "too"),
        (
            bound_to("db", "/nas/pg", "deploy: {mode: global, labels: [metalswarm.pinned=false]}"),
            PLAIN,
            "several tasks",
        ),
        (twice("postgres:18", HOME).replace("'postgres:18'", "own, command: postgres", 1), PLAIN, "shop_db too"),
        (twice("redis:8", "/data"), PLAIN, "shop_db too"),
        (twice("timescale/timescaledb-ha:pg17", "/home/postgres/pgdata"), PLAIN, "shop_db too"),
    ],
)
def test_no_other_storage_or_spelling_gives_two_servers_the_same_files(tmp_path, services, volume, what):
    (harm,) = prepare(tmp_path, f"services:\n{services}volumes: {{data: {volume}}}").harms
    assert what in harm
    assert "two servers would write the files in" in harm


def on(host):
    return f"deploy: {{{APART}, placement: {{constraints: [node.hostname == {host}]}}}}"


@pytest.mark.parametrize(
    ("services", "volume"),
    [
        (postgres("db"), NFS),
        (twice("postgres:17", f"{HOME}/archive"), PLAIN),
        (twice("redis:8", "/data").replace("volumes", "command: redis-cli --rdb /data/a, volumes"), SHARED),
        (postgres("db") + postgres("other", r'command: [sh, -c, "pg_dump \\\n postgres"]'), PLAIN),
        (postgres("db", "deploy: {mode: global}"), PLAIN),
        (postgres("db", "deploy: {update_config: {order: start-first}}"), PLAIN),
        (postgres("db", f"deploy: {{replicas: 2, {APART}, placement: {{max_replicas_per_node: 1}}}}"), PLAIN),
        (postgres("db", "deploy: {replicas: 2}"), "{labels: {metalswarm.disposable: 'true'}}"),
        (postgres("db") + postgres("other", "command: [sh, -c, 'pg_dump -c postgres; psql -U postgres']"), PLAIN),
        (bound_to("db", "/srv/pg", on("n1")) + bound_to("other", "/srv/pg", on("n2")), PLAIN),
    ],
)
def test_servers_that_never_meet_are_accepted(tmp_path, services, volume):
    assert not prepare(tmp_path, f"services:\n{services}volumes: {{data: {volume}}}").harms


def test_a_path_with_two_leading_slashes_is_data(tmp_path):
    prepared = prepare(tmp_path, f"services:\n{bound_to('db', '//srv/pg')}")
    assert next(consumers_in("shop", prepared.normal["shop"])).written == ("shop_db.pinned",)
    assert "order" not in prepared.normal["shop"]["services"]["db"]["deploy"]["update_config"]
