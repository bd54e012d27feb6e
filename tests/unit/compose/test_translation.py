"""What Swarm spells differently is translated, and the rest is named."""

from pathlib import Path

import pytest

from metalswarm.compose.deployment import deployment_of
from metalswarm.compose.services.volumes import consumers_in
from tests.unit.compose.projects import SAFE_UPDATES, SEED, db, prepare, refusals, services

pytestmark = pytest.mark.usefixtures("compose_bin")

LOOPBACK = db("ports: ['127.0.0.1:5432:5432']")
DROPPED = db("container_name: shop-db, read_only: true, tmpfs: [/run/postgresql], shm_size: 256m")
ONE_SHOT = """
services:
  migrate: {image: 'shop:1', command: [migrate], restart: 'no'}
  web: {image: 'shop:1', depends_on: {migrate: {condition: service_completed_successfully}}}
"""
KEYS = (
    db("platform: linux/amd64, pull_policy: always, pids_limit: 150")
    + "  console: {image: 'console:1', profiles: [debug]}\nnetworks: {default: {driver: bridge}}"
)
RELATIVE = {
    "compose.yaml": db("volumes: ['./tables.sql:/docker-entrypoint-initdb.d/tables.sql:ro']"),
    "tables.sql": "create table orders (id int);",
}


def test_a_loopback_port_is_not_published(tmp_path: Path) -> None:
    found = prepare(tmp_path, LOOPBACK, compose=True)
    assert "ports" not in services(found)["db"]
    assert found.notes[0].startswith("shop: port 5432 of db is not published")
    assert "as db:5432. To publish it on all addresses of the hosts, remove the address" in found.notes[0]


def test_a_service_in_the_host_network_cannot_reach_a_loopback_port(tmp_path: Path) -> None:
    found = prepare(tmp_path, LOOPBACK + "  proxy: {image: a, network_mode: host}", compose=True)
    assert "as db:5432, but proxy cannot reach it with `network_mode: host`" in found.notes[0]


def test_tmpfs_and_shm_size_are_mounts_and_the_container_name_is_an_alias(tmp_path: Path) -> None:
    found = prepare(tmp_path, DROPPED, compose=True)
    assert services(found)["db"]["volumes"] == [
        {"type": "tmpfs", "target": "/run/postgresql"},
        {"type": "tmpfs", "target": "/dev/shm", "tmpfs": {"size": 256 * 2**20}},
    ]
    assert services(found)["db"]["networks"] == {"default": {"aliases": ["shop-db"]}}
    assert found.notes == ()


def test_keys_that_only_compose_has_are_translated_or_named(tmp_path: Path) -> None:
    found = prepare(tmp_path, KEYS, compose=True)
    assert services(found).keys() == {"db"}
    assert services(found)["db"]["deploy"] == {
        "resources": {"limits": {"pids": 150}},
        "placement": {"constraints": ["node.platform.arch == x86_64"]},
        **SAFE_UPDATES,
    }
    assert found.plan(SEED)["shop"]["networks"]["shop_default"]["driver"] == "overlay"
    assert found.notes == ("shop: Swarm ignores pull_policy (db)",)


@pytest.mark.parametrize(
    ("keys", "translated"),
    [
        (
            "mem_limit: 1g, mem_reservation: 8m, cpus: 0.1, scale: 2",
            {
                "deploy": {
                    "replicas": 2,
                    "resources": {
                        "limits": {"cpus": "0.1", "memory": "1073741824"},
                        "reservations": {"memory": "8388608"},
                    },
                    **SAFE_UPDATES,
                    "update_config": {**SAFE_UPDATES["update_config"], "delay": "10s"},
                }
            },
        ),
        ("cpu_quota: 50000, pids_limit: -1", {"deploy": {"resources": {"limits": {"cpus": "0.5"}}, **SAFE_UPDATES}}),
        ("entrypoint: [], command: [run, it]", {"entrypoint": ["run", "it"], "command": None}),
        ("restart: 'on-failure:3'", {"restart": "on-failure:3"}),
        (
            "command: [seed], deploy: {restart_policy: {condition: none}}",
            {"command": ["seed"], "deploy": {"mode": "replicated-job", "restart_policy": {"condition": "none"}}},
        ),
        ("restart: 'no', expose: [1]", {"deploy": SAFE_UPDATES}),
        ("extra_hosts: ['six:::1', 'four:192.0.2.1']", {"extra_hosts": ["four:192.0.2.1", "six:::1"]}),
        ("ulimits: {core: {soft: 0, hard: 1}}", {"ulimits": {"core": {"soft": 0, "hard": 1}}}),
        ("network_mode: host, ports: ['80:80'], hostname: a", {"networks": {"host": None}, "ports": None}),
        ("network_mode: bridge, container_name: ab", {"networks": {"default": {"aliases": ["ab"]}}}),
        (
            "ports: ['0.0.0.0:80:81', '[::]:80:81', '[::1]:82:82']",
            {"ports": [{"mode": "ingress", "target": 81, "published": 80, "protocol": "tcp"}]},
        ),
        (
            "environment: {A: '{{.Name}}', B: '{{.Task.Slot}}'}",
            {"environment": {"A": '{{"{{"}}.Name}}', "B": "{{.Task.Slot}}"}},
        ),
        (
            "tmpfs: ['/a:ro,size=2m']",
            {"volumes": [{"type": "tmpfs", "target": "/a", "read_only": True, "tmpfs": {"size": 2**21}}]},
        ),
    ],
)
def test_a_key_gets_the_form_of_swarm(tmp_path: Path, keys: str, translated) -> None:
    service = services(prepare(tmp_path, db(keys), compose=True))["db"]
    assert {key: service.get(key) for key in translated} == translated


def test_a_one_shot_service_is_a_job(tmp_path: Path) -> None:
    found = prepare(tmp_path, ONE_SHOT, compose=True)
    assert services(found)["migrate"]["deploy"] == {"mode": "replicated-job", "restart_policy": {"condition": "none"}}
    assert services(found)["web"]["deploy"] == SAFE_UPDATES
    assert not [note for note in found.notes if "migrate" in note or "depends_on" in note]
    (guess,) = prepare(tmp_path, db("restart: 'no', command: psql -f seed.sql"), compose=True).notes
    assert guess.startswith("shop: db is a job that runs once per deployment")


@pytest.mark.parametrize(
    "keys",
    [
        "image: 'postgres:17'",
        "image: 'registry.example.net:5000/library/mariadb:11', command: --skip-name-resolve",
        "image: 'shop/cache:1', command: redis-server --appendonly yes",
    ],
)
def test_a_database_that_must_not_restart_is_no_job(tmp_path: Path, keys: str) -> None:
    found = prepare(tmp_path, f"services: {{db: {{{keys}, restart: 'no'}}}}")
    assert services(found)["db"]["deploy"] == SAFE_UPDATES


def test_a_file_must_say_whether_the_command_of_an_unknown_image_ends(tmp_path: Path) -> None:
    text = "services: {app: {image: 'shop/postgres-backup:1', restart: 'no', deploy: {%s}}}"
    (refusal,) = refusals(tmp_path, text % "")
    assert "deploy.mode: is missing, and `restart` does not tell" in refusal
    for mode in ("replicated", "replicated-job"):
        assert services(prepare(tmp_path, text % f"mode: {mode}"))["app"]["deploy"]["mode"] == mode


def test_a_job_is_retried_while_the_services_that_it_needs_start(tmp_path: Path) -> None:
    found = services(
        prepare(tmp_path, db("restart: 'no'") + "  seed: {image: a, restart: 'no', depends_on: [db]}", compose=True)
    )
    assert found["seed"]["deploy"]["restart_policy"] == {"condition": "on-failure", "delay": "10s", "max_attempts": 10}
    assert found["db"]["deploy"] == SAFE_UPDATES


def test_a_service_that_may_be_a_worker_or_a_job_is_named(tmp_path: Path) -> None:
    (note,) = prepare(tmp_path, db("restart: on-failure"), compose=True).notes
    assert note == "shop: db must keep running. If it is meant to end, set `deploy.mode: replicated-job`"


def test_a_relative_file_is_a_config(tmp_path: Path) -> None:
    found = prepare(tmp_path, RELATIVE, compose=True)
    deployment = deployment_of(found.sources[0], found.normal["shop"], SEED)
    target = "/docker-entrypoint-initdb.d/tables.sql"
    assert services(found)["db"]["configs"] == [{"source": "db-tables-sql", "target": target, "mode": 0o444}]
    assert "volumes" not in services(found)["db"]
    assert [*deployment.files.values()] == [b"create table orders (id int);"]


def test_a_read_only_directory_is_a_config_for_each_file(tmp_path: Path) -> None:
    files = {"compose.yaml": db("volumes: ['../conf:/etc/c:ro']"), "../conf/a": "1", "../conf/b/a": "2"}
    found = prepare(tmp_path, files, compose=True)
    paths = {one["target"]: found.normal["shop"]["configs"][one["source"]] for one in services(found)["db"]["configs"]}
    assert paths == {"/etc/c/a": {"file": "conf/a"}, "/etc/c/b/a": {"file": "conf/b/a"}}


def test_secrets_and_configs_get_their_content_from_text_and_variables(tmp_path: Path) -> None:
    text = db("secrets: [{source: a, mode: 0440}], configs: [b]")
    text += "secrets: {a: {environment: WORD}}\nconfigs: {b: {content: '$$1 $WORD'}}"
    found = prepare(tmp_path, {"compose.yaml": text, ".env": "WORD='made up'"}, compose=True)
    assert [*deployment_of(found.sources[0], found.normal["shop"], SEED).files.values()] == [b"made up", b"$1 made up"]
    assert services(found)["db"]["secrets"][0]["mode"] == 0o440


def test_a_service_stays_with_a_path_of_its_host_unless_that_is_shared(tmp_path: Path) -> None:
    mount = "volumes: ['/srv/pg:/var/lib/postgresql/data']"
    found = prepare(tmp_path, db(mount), compose=True)
    assert next(consumers_in("shop", found.normal["shop"])).written == ("shop_db.pinned",)
    (note,) = found.notes
    assert "db stays on its first host, which must have the directory of its bind mount /srv/pg" in note
    shared = prepare(tmp_path, db(f"{mount}, deploy: {{labels: {{metalswarm.pinned: 'false'}}}}"), compose=True)
    assert next(consumers_in("shop", shared.normal["shop"])).written == ()
    (gap,) = shared.notes
    assert gap.startswith("no backup of bind mount /srv/pg of service shop_db")
    assert prepare(tmp_path, {}, {"backup": {"volumes": {"exclude": ["/srv/pg"]}}}, compose=True).notes == ()
    two = prepare(tmp_path, db(mount) + "  backup: {image: a, volumes: ['/srv/pg:/pg:ro']}", compose=True)
    assert [service.volumes for service in consumers_in("shop", two.normal["shop"])] == [("shop_db.pinned",)] * 2


def test_everything_that_needs_an_edit_is_listed_in_one_run(tmp_path: Path) -> None:
    text = """services:
  db:
    image: postgres:17
    volumes: [./data:/var/lib/postgresql/data, ./conf:/etc/db, ./acme.json:/acme.json, ~/media:/media]
    privileged: true
    ports: ["192.0.2.7:5432:5432", "9000-9005:90", "22:22"]
    networks: {default: {ipv4_address: 172.31.8.9}}
  web:
    build: .
    devices: [/dev/dri]
    network_mode: service:db
    tmpfs: ["/a:exec"]
    entrypoint: []
    secrets: [key]
secrets: {key: {file: gone.txt}}
"""
    found = refusals(tmp_path, {"compose.yaml": text, "conf/a": "1", "acme.json": ""}, compose=True)
    assert sorted(problem.split(": ")[1:3] for problem in found) == sorted(
        [f"line {line}", setting]
        for line, setting in (
            *((4, f"services.db.volumes = {path}") for path in ("./data", "./conf", "./acme.json", "~/media")),
            (5, "services.db.privileged"),
            *((6, f"services.db.ports = {port}") for port in ("192.0.2.7", "9000-9005", "22")),
            (7, "services.db.networks.default.ipv4_address"),
            (10, "services.web.devices"),
            (11, "services.web.network_mode = service:db"),
            (12, "services.web.tmpfs = /a"),
            (13, "services.web.entrypoint"),
            (15, "secrets.key.file = gone.txt"),
        )
    )
    assert "a named volume (`db-data:/var/lib/postgresql/data`, and `db-data:` in the top-level `volumes`)" in found[0]
    assert "a relative directory cannot hold data; allowed: a named volume" in found[0]
    assert "allowed: `:ro` if it holds configuration files" in found[1]


@pytest.mark.parametrize("compose", [True, False])
def test_two_ports_in_host_mode_with_one_target_are_refused(tmp_path: Path, compose: bool) -> None:
    ports = "ports: [{target: 80, published: 81, mode: host}, {target: 80, published: 82, mode: host, protocol: %s}]"
    (problem,) = refusals(tmp_path, db(ports % "tcp"), compose=compose)
    assert "services.db.ports = 80: is the target of two ports in host mode" in problem
    assert len(services(prepare(tmp_path, db(ports % "udp"), compose=compose))["db"]["ports"]) == 2


@pytest.mark.parametrize(
    ("keys", "other", "is_named"),
    [
        ("restart: on-failure", "depends_on: [db]", True),
        ("restart: 'no'", "depends_on: [db]", True),
        ("deploy: {restart_policy: {condition: on-failure}}", "", True),
        ("command: [seed]", "", True),
        ("depends_on: [web]", "", True),
        ("", "restart: always", True),
        ("command: [work], restart: unless-stopped", "", False),
        ("command: [work], deploy: {mode: replicated}", "", False),
        ("restart: on-failure", "depends_on: {db: {condition: service_healthy}}", False),
    ],
)
def test_a_possible_setup_step_is_named(tmp_path: Path, keys: str, other: str, is_named: bool) -> None:
    found = prepare(tmp_path, db(keys) + f"  web: {{image: a, expose: [80], {other}}}", compose=True)
    assert any("db must keep running" in note for note in found.notes) == is_named


def test_each_directory_gets_one_suggested_volume_of_its_own(tmp_path: Path) -> None:
    text = db("volumes: ['./a:/a/data', './b:/b/data', 'db-data:/c']")
    text += "  web: {image: a, volumes: ['./a/:/files']}\nvolumes: {db-data: }"
    suggested = [problem.split("`")[1] for problem in refusals(tmp_path, text, compose=True)]
    assert suggested == ["db-data-2:/a/data", "db-data-3:/b/data", "db-data-2:/files"]


def test_a_network_stays_encrypted_and_its_dropped_settings_are_named(tmp_path: Path) -> None:
    network = "{driver_opts: {encrypted: ''}, ipam: {driver: own, config: [{subnet: 'fd00::/64'}]}}"
    found = prepare(tmp_path, db("") + f"networks: {{default: {network}}}", compose=True)
    assert found.normal["shop"]["networks"]["default"] == {"driver_opts": {"encrypted": ""}}
    assert found.notes == ("shop: Swarm ignores ipam.driver (network default) and an IPv6 subnet (network default)",)


@pytest.mark.parametrize(
    ("keys", "told"),
    [
        ("ports: [{target: 1, host_ip: localhost}]", "localhost"),
        ("volumes: [{type: bind, target: /a}]", "without a source"),
        ("restart: on-falure", "on-falure"),
    ],
)
def test_a_mistake_that_compose_lets_through_is_refused(tmp_path: Path, keys: str, told: str) -> None:
    (problem,) = refusals(tmp_path, db(keys), compose=True)
    assert told in problem
