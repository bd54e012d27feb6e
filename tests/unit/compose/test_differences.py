"""Without `compose`, a stack is deployed as `docker stack` reads it, with a warning where Compose would differ."""

from __future__ import annotations

from pathlib import Path

import pytest

from metalswarm.compose.previews.changes import StacksUpdate
from metalswarm.compose.syntax.names import DIFFERENTLY
from tests.unit.compose.projects import SEED, db, prepare, refusals, services
from tests.unit.compose.test_prepare import with_docker
from tests.unit.compose.test_project import ALTERNATIVE, DOTENV, NESTED, QUOTES
from tests.unit.compose.test_translation import DROPPED, KEYS, LOOPBACK, ONE_SHOT, RELATIVE

pytestmark = with_docker

APP = {"APP": "shop"}


def warning(notes: tuple[str, ...]) -> str:
    return "".join(note for note in notes if DIFFERENTLY in note)


@pytest.mark.parametrize(
    ("files", "told"),
    [
        (DOTENV, ".env is not read, although it sets DB_PASS"),
        ({"compose.yaml": db("environment: [A]"), ".env": "export A=1"}, "it sets A"),
        (QUOTES, "shop/db.env: quotes, $, comments and spaces stay in the value of A"),
        (NESTED, "shop/compose.yaml: line 2: a default is plain text up to the first }"),
        (LOOPBACK, "a loopback port is open on each host"),
        (db("ports: ['${BIND:-127.0.0.1:80}:80']"), "a loopback port is open on each host"),
        (db("user: '${APP:?must be non-empty}'"), "hyphen in the message or default replaces the value of APP"),
        (db("user: '${COMPOSE_PROJECT_NAME:-a}'"), "COMPOSE_PROJECT_NAME has no value"),
        (db("entrypoint: []"), "an empty entrypoint does not replace the image's entrypoint"),
        (DROPPED, "container_name, shm_size, tmpfs have no effect"),
        (ONE_SHOT, "migrate starts again each time it ends, because it is not a job"),
        (ONE_SHOT.replace(", restart: 'no'", ""), "migrate starts again"),
    ],
)
def test_a_difference_is_named_and_changes_nothing(tmp_path: Path, files, told: str) -> None:
    found, silenced = (prepare(tmp_path, files, environment=APP, **key) for key in ({}, {"compose": False}))
    assert told in warning(found.notes)
    assert "`compose: true`" in warning(found.notes)
    assert "made" not in warning(found.notes)
    assert not warning(silenced.notes)
    assert found.plan(SEED) == silenced.plan(SEED)


def test_a_running_stack_keeps_its_values_and_each_preview_warns(tmp_path: Path) -> None:
    found = prepare(tmp_path, QUOTES)
    assert services(found)["db"]["environment"] == {"A": "'made up'"}
    (line,) = StacksUpdate(found.plan(SEED), found.plan(SEED), found.notes).additions()
    assert DIFFERENTLY in str(line)
    assert services(prepare(tmp_path, DOTENV))["db"]["environment"] == {"A": "example"}


@pytest.mark.usefixtures("compose_bin")
@pytest.mark.parametrize(
    "line", ["A=b", "A=b c", "A=b#c", "A=it's", "A=5$", 'A="b"', "A=b #c", "A=$APP", "A=b$$c", "A= b", "A=b ", "A=b\\n"]
)
def test_a_line_of_an_env_file_has_a_warning_only_if_compose_differs(tmp_path: Path, line: str) -> None:
    files = {"compose.yaml": db("env_file: db.env"), "db.env": f"{line}\n", ".env": "UNUSED=1"}
    found, other = (prepare(tmp_path, files, environment=APP, **key) for key in ({}, {"compose": True}))
    assert bool(warning(found.notes)) == (services(found)["db"]["environment"] != services(other)["db"]["environment"])


@pytest.mark.usefixtures("compose_bin")
@pytest.mark.parametrize("later", ["ports: ['80:81/udp']", "ports: ['83:82']", "ports: !reset []", "read_only: false"])
def test_merged_files_have_a_warning_only_if_compose_differs(tmp_path: Path, later: str) -> None:
    files = {"compose.yaml": db("ports: ['80:81'], read_only: true"), "b.yaml": db(later)}
    paths = [f"shop/{name}" for name in files]
    found, other = (prepare(tmp_path, files, files=paths, **key) for key in ({}, {"compose": True}))
    is_same = all(services(found)["db"].get(key) == services(other)["db"].get(key) for key in ("ports", "read_only"))
    assert bool(warning(found.notes)) != is_same


@pytest.mark.usefixtures("compose_bin")
@pytest.mark.parametrize(
    ("files", "told"),
    [
        (ALTERNATIVE, "has ${APP:+...}, which only `docker compose` takes"),
        (KEYS, "accepts pids_limit, platform, profiles, pull_policy"),
        (RELATIVE, "makes a config of a file"),
        ({"compose.yaml": db("user: $A"), ".env": "A=1"}, "which reads it from .env"),
        ({"compose.yaml": db("env_file: a.env"), "a.env": "export A=1"}, "whitespaces"),
        ({"compose.yaml": db("env_file: a.env"), "a.env": "A = 1"}, "whitespaces"),
        ({"compose.yaml": db("env_file: a.env"), "a.env": "A: 1"}, "whitespaces"),
        (db("user: $COMPOSE_PROJECT_NAME"), "which sets it"),
        (db("cpu_rt_period: 1000"), "accepts cpu_rt_period"),
        (db("mem_limit: 1g"), "mem_limit"),
        (db("user: a") + "  web: {extends: db}", "extends"),
        ({"compose.yaml": "include: [b.yaml]\n" + db("user: a"), "b.yaml": "services: {b: {image: b}}"}, "include"),
        (db("user: a") + "networks: {default: {driver: bridge}}", "bridge"),
        (db("configs: [a]") + "configs: {a: {content: b}}", "content"),
        (db("ports: [{target: 1, host_ip: 127.0.0.1}]"), "host_ip"),
    ],
)
def test_a_refusal_names_the_key_if_it_helps(tmp_path: Path, files, told: str) -> None:
    (problem,) = refusals(tmp_path, files, environment=APP)
    assert told in problem
    assert "`compose: true`" in problem
    assert services(prepare(tmp_path, files, environment=APP, compose=True))


@pytest.mark.parametrize("keys", ["imag: a", "user: $A", "volumes_from: [a]", "group_add: [a]"])
def test_other_refusals_do_not_name_the_key(tmp_path: Path, keys: str) -> None:
    (problem,) = refusals(tmp_path, db(keys))
    assert "compose: true" not in problem


def test_a_loopback_address_in_a_variable_has_a_warning(tmp_path: Path) -> None:
    text = db("ports: ['${BIND:-127.0.0.1}:80:80']")
    assert not warning(prepare(tmp_path, text, environment={"BIND": "[::]"}).notes)
    assert "loopback" in warning(prepare(tmp_path, db("ports: ['$PORT']"), environment={"PORT": "[::1]:80:80"}).notes)
