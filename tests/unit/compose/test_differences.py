"""Files mean what they mean in Docker Compose, without a setting, and whether or not a machine has that program."""

import json
from pathlib import Path
from typing import Any

import pytest

from metalswarm.compose import reading
from metalswarm.compose.meaning import ReadAs
from metalswarm.compose.prepare import Prepared
from tests.engine.project import CHECKOUT
from tests.unit.compose.projects import SECRET, SEED, Files, db, prepare, refusals, services
from tests.unit.compose.test_prepare import with_docker
from tests.unit.compose.test_project import ALTERNATIVE, DOTENV, NESTED, QUOTES
from tests.unit.compose.test_translation import DROPPED, KEYS, LOOPBACK, ONE_SHOT, RELATIVE

pytestmark = with_docker
with_compose = pytest.mark.usefixtures("compose_bin")

APP = {"APP": "shop"}
REDIS = "services: {redis: {image: 'redis:8', ports: ['%s']}}"
CHANGEME = db("environment: {PASSWORD: '${PASSWORD:-changeme}'}")


def env_file(line: str) -> dict[str, str]:
    return {"compose.yaml": db("env_file: db.env"), "db.env": f"{line}\n", ".env": "UNUSED=1"}


def merged(later: str) -> dict[str, str]:
    return {"compose.yaml": db("ports: ['80:81'], read_only: true, environment: {A: a}"), "later.yaml": db(later)}


def read(root: Path, files: Files, **settings: Any) -> Prepared:
    return prepare(root, files, **settings_for(files), **settings)


def settings_for(files: Files) -> dict[str, Any]:
    later = ["shop/later.yaml"] if isinstance(files, dict) and "later.yaml" in files else []
    return {"environment": APP, "files": ["shop/compose.yaml", *later]}


DIFFERENT = [
    *(DOTENV, QUOTES, NESTED, ALTERNATIVE, LOOPBACK, DROPPED, KEYS, RELATIVE, ONE_SHOT),
    ONE_SHOT.replace(", restart: 'no'", ""),
    {"compose.yaml": db("environment: [A]"), ".env": "export A=1"},
    {"compose.yaml": "include: [b.yaml]\n" + db("user: a"), "b.yaml": "services: {b: {image: b}}"},
    *map(env_file, ('A="b"', "A=b #c", "A=$APP", "A=b$$c", "A= b", "A=b ", "export A=1", "A = 1", "A: 1", "A={{b}}")),
    *map(merged, ("ports: ['80:81/udp']", "ports: !reset []", "read_only: false")),
    db("ports: ['${BIND:-127.0.0.1:80}:80']"),
    db("ports: [{target: 1, host_ip: 127.0.0.1}]"),
    db("ports: [{target: 1, name: web}]"),
    db("user: '${APP:?must be non-empty}'"),
    db("user: $APP-1"),
    db("user: $COMPOSE_PROJECT_NAME"),
    db("entrypoint: [], command: run"),
    db("environment: {A: true}"),
    db("environment: {A: '{{b}}'}"),
    db("hostname: store"),
    db("extra_hosts: [a=192.0.2.1]"),
    db("mem_limit: 1g"),
    db("tmpfs: [/tmp]"),
    db("deploy: {resources: {limits: {cpus: 0.5}}}"),
    db("deploy: {restart_policy: {condition: none}}"),
    db("deploy: {mode: replicated-job, update_config: {delay: 1s}}"),
    db("volumes: [{type: tmpfs, target: /a, tmpfs: {size: 1m}}]"),
    db("user: a") + "  web: {extends: db}",
    db("user: a") + "networks: {default: {driver: bridge}}",
    db("user: a") + "version: '2.4'",
    db("configs: [a]") + "configs: {a: {content: b}}",
    "services: {a.b: {image: a}}",
]
SAME = [
    {
        name: (CHECKOUT / "stacks" / file).read_text()
        for name, file in (("compose.yaml", "hello.yml"), ("hello.html",) * 2)
    },
    *map(env_file, ("A=b", "A=b c", "A=b#c", "A=it's", "A=5$", "A=b\\n", "# a 'b'", "A=", "APP")),
    *map(merged, ("user: b", "environment: {A: b, B: ''}", "deploy: {replicas: 2}")),
    db("ports: ['80:80', '53:53/udp', '7000-7001:7000-7001', {target: 25, published: 25, mode: host}]"),
    db("command: 'run \"a b\" $$HOME ${APP} ${NONE:-a-b}', entrypoint: [/init], user: '${APP:?set it}'"),
    db("environment: {A: 'true', B: 5, APP: null, SLOT: '{{.Task.Slot}}'}, hostname: '{{.Node.Hostname}}'"),
    db("healthcheck: {test: 'pg_isready -h db', interval: 90s}, stop_grace_period: 1m30s"),
    db("deploy: {resources: {limits: {cpus: '0.5', memory: 64M}}, labels: [a=b]}, ulimits: {nofile: 9}"),
    db("volumes: [/data, '/srv/a:/a']") + "  web: {image: web, volumes: ['/srv/a:/a:ro'], depends_on: [db]}",
    db("volumes: ['data:/data'], deploy: {replicas: 2}").replace("postgres:17", "app")
    + "volumes: {data: {labels: {metalswarm.shared: 'true'}}}",
    db("deploy: {replicas: 0, restart_policy: {condition: none}}"),
    db("networks: {a: {aliases: [b]}}") + "networks: {a: {driver_opts: {com.docker.network.driver.mtu: '1400'}}}",
    db("deploy: {mode: replicated-job, restart_policy: {condition: none}}") + "  a: {image: a, depends_on: [db]}",
]


@pytest.fixture
def without_compose(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reading, "find_compose", lambda: None)


@with_compose
def test_redis_on_loopback_is_not_published(tmp_path: Path) -> None:
    for port in ("127.0.0.1:6379:6379", "[::1]:6379:6379", "127.0.0.1::6379"):
        assert "ports" not in services(prepare(tmp_path, REDIS % port))["redis"]
    (problem,) = refusals(tmp_path, REDIS % "10.77.0.11:6379:6379")
    assert "is one address, but Swarm publishes a port on all addresses" in problem


@with_compose
def test_a_password_in_dotenv_replaces_changeme(tmp_path: Path) -> None:
    found = prepare(tmp_path, {"compose.yaml": CHANGEME, ".env": "PASSWORD='made up'"})
    assert services(found)["db"]["environment"] == {"PASSWORD": "made up"}
    assert "made up" not in json.dumps([found.plan(SEED), found.notes])


@pytest.mark.usefixtures("without_compose")
@pytest.mark.parametrize("settings", [{}, {"compose": False}])
def test_a_clone_without_dotenv_does_not_get_changeme_unasked(tmp_path: Path, settings: dict[str, bool]) -> None:
    (problem,) = refusals(tmp_path, CHANGEME, **settings)
    assert "there is no shop/.env, so PASSWORD would get the default" in problem
    assert ("a value in that file" in problem) == (not settings)
    assert (
        services(prepare(tmp_path, {}, secrets={"PASSWORD": "db"}, **settings))["db"]["environment"]["PASSWORD"]
        == SECRET
    )
    assert services(prepare(tmp_path, {".env": ""}, **settings))["db"]["environment"] == {"PASSWORD": "changeme"}


@with_compose
@pytest.mark.parametrize("settings", [{}, {"compose": False}, {"compose": True}])
def test_a_clone_without_dotenv_does_not_run_without_its_password(tmp_path: Path, settings: dict[str, bool]) -> None:
    (harm,) = prepare(tmp_path, db("environment: [REDIS_PASSWORD, TZ]"), **settings).harms
    assert "environment.REDIS_PASSWORD: has no value, and there is no shop/.env" in harm
    assert not prepare(tmp_path, {}, secrets={"REDIS_PASSWORD": "db"}, **settings).harms
    assert not prepare(tmp_path, {".env": ""}, **settings).harms


@pytest.mark.usefixtures("without_compose")
@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_dotenv_in_another_encoding_is_not_taken_for_an_empty_one(tmp_path: Path, encoding: str) -> None:
    prepare(tmp_path, {"compose.yaml": CHANGEME, ".env": ""})
    (tmp_path / "shop/.env").write_text("PASSWORD=made-up", encoding=encoding)
    assert "PASSWORD, which needs Docker Compose" in refusals(tmp_path, {})[0]


@with_compose
@pytest.mark.parametrize("files", DIFFERENT)
def test_a_difference_gets_the_reading_of_compose(tmp_path: Path, files: Files) -> None:
    found = read(tmp_path, files)
    assert found.sources[0].read_as is ReadAs.COMPOSE
    assert found.digests(SEED) == read(tmp_path, files, compose=True).digests(SEED)


@pytest.mark.usefixtures("without_compose")
@pytest.mark.parametrize("files", DIFFERENT)
def test_without_compose_a_difference_is_refused_with_the_way_to_get_it(tmp_path: Path, files: Files) -> None:
    *differences, advice = refusals(tmp_path, files, **settings_for(files))
    assert differences
    assert all(line.startswith("shop/") and line.endswith("which needs Docker Compose") for line in differences)
    assert "metalswarm init --setup" in advice
    assert "made" not in "".join(differences)


@with_compose
@pytest.mark.parametrize("files", SAME)
def test_a_file_that_is_read_without_compose_gives_the_services_that_compose_gives(
    tmp_path: Path, files: Files, monkeypatch: pytest.MonkeyPatch
) -> None:
    chosen, default = read(tmp_path, files, compose=True).plan(SEED), read(tmp_path, files).plan(SEED)
    for kind in ("services", "networks", "volumes", "secrets", "configs", "data", "awaited", "implied"):
        assert default["shop"].get(kind) == chosen["shop"].get(kind)
    monkeypatch.setattr(reading, "find_compose", lambda: None)
    assert read(tmp_path, files).plan(SEED) == default


@pytest.mark.usefixtures("without_compose")
@pytest.mark.parametrize("files", SAME)
def test_the_digest_of_such_a_file_differs_from_that_of_docker_stack_if_it_is_adapted(
    tmp_path: Path, files: Files
) -> None:
    default, as_docker = read(tmp_path, files), read(tmp_path, files, compose=False)
    assert (default.digests(SEED) == as_docker.digests(SEED)) == (default.normal == as_docker.normal)


@with_compose
@pytest.mark.parametrize(
    ("text", "told"),
    [
        (db("security_opt: ['no-new-privileges:true']"), "security_opt: confines the service"),
        (db("security_opt: ['seccomp=profile.json']"), "security_opt: confines the service"),
        (db("cpuset: '0'"), "cpuset: confines the service"),
        (db("network_mode: none"), "network_mode = none: has no equivalent"),
        (db("network_mode: 'service:vpn'") + "  vpn: {image: a}", "network_mode = service:vpn: has no equivalent"),
        (db("tmpfs: ['/keys:mode=0700']"), "has a restriction in `mode`"),
        (db("volumes: [{type: tmpfs, target: /keys, tmpfs: {mode: 0o700}}]"), "has a restriction in `mode`"),
        (
            db("ports: ['80:80']")
            + "networks: {default: {driver_opts: {com.docker.network.bridge.host_binding_ipv4: 127.0.0.1}}}",
            "host_binding_ipv4: confines a bridge only",
        ),
    ],
)
def test_a_restriction_that_swarm_would_drop_is_refused(tmp_path: Path, text: str, told: str) -> None:
    (problem,) = refusals(tmp_path, text)
    assert told in problem


@with_compose
def test_tmpfs_is_honoured_and_a_lifted_restriction_is_no_fault(tmp_path: Path) -> None:
    found = prepare(tmp_path, db("tmpfs: [/keys], security_opt: ['seccomp:unconfined']"))
    assert {"type": "tmpfs", "target": "/keys"} in services(found)["db"]["volumes"]


@pytest.mark.usefixtures("without_compose")
@pytest.mark.parametrize("settings", [{}, {"compose": False}])
def test_an_unknown_section_is_refused(tmp_path: Path, settings: dict[str, bool]) -> None:
    (problem,) = refusals(tmp_path, db("") + "jobs: {migrate: {image: a}}", **settings)
    assert "line 3: (root) Additional property jobs is not allowed" in problem


@with_compose
def test_a_section_that_compose_accepts_and_swarm_lacks_is_refused(tmp_path: Path) -> None:
    for section in ("jobs: {migrate: {image: a}}", "models: {a: {model: ai/a}}"):
        (problem,) = refusals(tmp_path, db("tmpfs: [/a]") + section)
        assert f"{section.partition(':')[0]}: is a section that Swarm does not have" in problem


@pytest.mark.usefixtures("without_compose")
@pytest.mark.parametrize(
    ("files", "told"),
    [
        (REDIS % "127.0.0.1:6379:6379", "services.redis.ports has an address, which would be open on all addresses"),
        (REDIS % "${BIND:-10.77.0.11}:6379:6379", "would be open on all addresses"),
        ({"compose.yaml": CHANGEME, ".env": "PASSWORD=made-up"}, "shop/.env: sets PASSWORD, which would not be read"),
        (db("network_mode: none"), "has services.db.network_mode, which would have no effect"),
        (db("tmpfs: [/keys]"), "has services.db.tmpfs, which would have no effect"),
        (db("security_opt: [no-new-privileges]"), "has services.db.security_opt, which would have no effect"),
        (db("privileged: true"), "has services.db.privileged, which would have no effect"),
        (db("devices: [/dev/dri]"), "has services.db.devices, which would have no effect"),
        (db("pid: host"), "has services.db.pid, which would have no effect"),
        (db("network_mode: host"), "has services.db.network_mode, which would have no effect"),
        (db("restart: 'no', command: [seed]"), "but is not a job, which would start it again and again"),
    ],
)
def test_compose_false_hides_no_harm(tmp_path: Path, files: Files, told: str) -> None:
    (problem,) = refusals(tmp_path, files, compose=False)
    assert told in problem


@pytest.mark.usefixtures("without_compose")
def test_compose_false_keeps_the_reading_of_docker_stack(tmp_path: Path) -> None:
    assert services(prepare(tmp_path, QUOTES, compose=False))["db"]["environment"] == {"A": "'made up'"}
    assert services(prepare(tmp_path, REDIS % "0.0.0.0:6379:6379", compose=False))["redis"]["ports"]
    assert prepare(tmp_path, db("privileged: false, ipc: private, network_mode: bridge"), compose=False).normal
    assert "accepts pids_limit, platform" in refusals(tmp_path, KEYS, compose=False)[0]
    assert "a stack without `compose: false`" in refusals(tmp_path, db(""), compose=False, one_host=True)[0]


@pytest.mark.usefixtures("without_compose")
@pytest.mark.parametrize(
    "keys",
    [
        "imag: a",
        "user: $A",
        "ports: a",
        "environment: 5",
        "volumes: {a: b}",
        "deploy: {resources: {reservations: {cpus: many}}}",
        "deploy: {placement: {constraints: [a]}}, volumes: [/a:/a]",
    ],
)
def test_a_mistake_does_not_ask_for_compose(tmp_path: Path, keys: str) -> None:
    (problem,) = refusals(tmp_path, db(keys))
    assert "compose" not in problem.lower().replace("compose.yaml", "")
