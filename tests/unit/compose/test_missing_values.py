"""A variable that `.env` lacks neither publishes a password's default nor opens a port."""

import pytest

from tests.unit.compose.projects import db, prepare, refusals, services

pytestmark = pytest.mark.usefixtures("compose_bin")

ADMIN = db("environment: {A: '${ADMIN_PASSWORD:-changeme}'}")


def refused(root, text, dotenv, **settings):
    files = {"compose.yaml": text} | ({} if dotenv is None else {".env": dotenv})
    return refusals(root, files, **settings)


@pytest.mark.parametrize("compose", [None, True])
@pytest.mark.parametrize("dotenv", ["ADMIN_PASSWORD=", "ADMIN_PASWORD=made-up", "TZ=UTC"])
def test_a_dotenv_with_other_values_does_not_accept_a_default_password(tmp_path, dotenv, compose):
    (problem,) = refused(tmp_path, ADMIN, dotenv, **({"compose": True} if compose else {}))
    assert "shop/.env lacks a value, so ADMIN_PASSWORD would get the default" in problem


@pytest.mark.parametrize("dotenv", ["", "# the defaults are right", "ADMIN_PASSWORD=changeme"])
def test_a_default_password_can_be_chosen(tmp_path, dotenv):
    prepared = prepare(tmp_path, {"compose.yaml": ADMIN, ".env": dotenv})
    assert not prepared.harms
    assert services(prepared)["db"]["environment"] == {"A": "changeme"}


@pytest.mark.parametrize("given", ["{POSTGRES_PASSWORD: '${DB:-changeme}'}", "['POSTGRES_PASSWORD=${DB:-changeme}']"])
def test_the_name_in_the_container_shows_a_password_too(tmp_path, given):
    (problem,) = refused(tmp_path, db(f"environment: {given}"), None)
    assert "so DB would get the default" in problem


@pytest.mark.parametrize("given", ["db.env", "['${PWD}/db.env']", "[{path: db.env, required: true}]"])
@pytest.mark.parametrize(
    ("line", "name"),
    [
        ("POSTGRES_PASSWORD=${DB:-changeme}", "DB"),
        ('export PASSWORD="${PASSWORD:-changeme}"\r', "PASSWORD"),
        ("spring.datasource.password=${DB:-changeme}", "DB"),
        ("DB=${UNSET:-}\nPASSWORD=${DB:-changeme}", "DB"),
        ('OPTIONS="a #1\n${DB_PASSWORD:-changeme}"', "DB_PASSWORD"),
    ],
)
def test_a_default_password_in_an_env_file_is_refused(tmp_path, given, line, name):
    (problem,) = refusals(tmp_path, {"compose.yaml": db(f"env_file: {given}"), "db.env": f"TZ=UTC\n{line}\n"})
    assert f"there is no shop/.env, so {name} would get the default" in problem


def test_a_password_without_a_value_in_an_env_file_is_named(tmp_path):
    files = {"compose.yaml": db("env_file: db.env"), "db.env": "PASSWORD=${DB_PASSWORD}", ".env": "TZ=UTC"}
    (problem,) = refusals(tmp_path, files)
    assert "no value for DB_PASSWORD in shop/.env" in problem


@pytest.mark.parametrize(
    ("lines", "dotenv", "password"),
    [
        ("PASSWORD=${DB:-changeme}", "DB=made-up", "made-up"),
        ("PASSWORD=${DB:-changeme}", "", "changeme"),
        ("DB=made-up\nPASSWORD=${DB:-changeme}", "TZ=UTC", "made-up"),
        ("# PASSWORD=${DB:-changeme}\nPASSWORD=made-up", "TZ=UTC", "made-up"),
        ("PASSWORD=${DB:-changeme}\nPASSWORD=made-up", "TZ=UTC", "made-up"),
    ],
)
def test_an_env_file_whose_password_has_a_value_is_accepted(tmp_path, lines, dotenv, password):
    prepared = prepare(tmp_path, {"compose.yaml": db("env_file: db.env"), "db.env": lines, ".env": dotenv})
    assert not prepared.harms
    assert services(prepared)["db"]["environment"]["PASSWORD"] == password


@pytest.mark.parametrize("port", ["'${BIND}:6379:6379'", "{target: 6379, published: 6379, host_ip: $BIND}"])
def test_an_address_without_a_value_does_not_open_its_port(tmp_path, port):
    (problem,) = refused(tmp_path, db(f"ports: [{port}]"), "BIND_IP=127.0.0.1")
    assert "no value for BIND in shop/.env, so a port would be open to everyone" in problem
    prepared = prepare(tmp_path, {".env": "BIND="})
    assert [port["published"] for port in services(prepared)["db"]["ports"]] == [6379]


def test_an_unread_override_is_named_also_where_compose_does_not_run(tmp_path):
    prepared = prepare(tmp_path, {"compose.yaml": db("user: a"), "compose.override.yaml": db("user: b")})
    assert [note.text for note in prepared.findings if "override" in note.text] == [
        "shop: shop/compose.override.yaml is not read; add it to `files` of the stack if you need it"
    ]


@pytest.mark.parametrize(
    "text",
    [
        db("environment: {POSTGRES_PASSWORD: '${DB_PASSWORD:-${MAIN}}'}"),
        db("user: a") + "  admin: {image: a, profiles: [dev], environment: {A: '${ADMIN_PASSWORD:-admin}'}}",
    ],
)
def test_a_default_that_reaches_no_service_is_accepted(tmp_path, text):
    assert [*services(prepare(tmp_path, {"compose.yaml": text, ".env": "MAIN=made-up"}))] == ["db"]
