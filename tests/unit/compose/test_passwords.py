"""A database that keeps its data gets no new password, unless the user has set it there."""

import json
import re

import pytest

from metalswarm.compose.previews.first_start import LOGIN_FILES, databases_in, ignored_passwords
from metalswarm.deployment.record import Record
from metalswarm.deployment.refusals import LastStacks
from metalswarm.errors import PlanRefused, SettingsError
from tests.unit.compose.projects import SEED, prepare
from tests.unit.small_fleet import document, small_fleet

pytestmark = pytest.mark.usefixtures("compose_bin")

DATABASE = """
services:
  db:
    image: {image}
    environment: {{{variable}: {password}, OTHER: {other}}}
    secrets: [word, tls]
    volumes: [{mount}]
secrets: {{word: {{file: word.txt}}, tls: {{file: tls.txt}}}}
volumes: {{data: {{}}, fresh: {{}}}}
"""
USUAL = {"image": "postgres:17", "variable": "POSTGRES_PASSWORD", "password": "a", "other": "a", "mount": "data:/data"}
FROM_FILE = {"variable": "POSTGRES_PASSWORD_FILE", "password": "/run/secrets/word"}


@pytest.fixture
def plan(tmp_path):
    def of(word="a", tls="a", stack=(), **values):
        files = {"compose.yaml": DATABASE.format_map(USUAL | values), "word.txt": word, "tls.txt": tls}
        return prepare(tmp_path, files, **dict(stack)).plan(SEED)

    return of


def refusal(last, now, *consents):
    return "\n".join(ignored_passwords("blue", last, now, consents))


def consent(last, now):
    return re.search(r"`limits.new_passwords: \[(.+)\]`", refusal(last, now))[1]


@pytest.mark.parametrize(
    ("image", "variable", "command"),
    [
        ("postgres:17", "POSTGRES_PASSWORD", "ALTER ROLE"),
        ("postgis/postgis:17", "POSTGRES_PASSWORD", "ALTER ROLE"),
        ("mariadb:11", "MARIADB_ROOT_PASSWORD", "ALTER USER"),
        ("mongo:8", "MONGO_INITDB_ROOT_PASSWORD", "db.changeUserPassword"),
    ],
)
def test_a_new_password_is_refused_with_the_command_that_sets_it(plan, image, variable, command):
    said = refusal(*(plan(image=image, variable=variable, password=word) for word in "ab"))
    assert said.startswith(f"service shop_db would ignore its new password (environment.{variable}), because")
    assert f"in the running database with `{command}`" in said


def test_a_database_with_an_image_of_your_own_is_known_by_the_path_of_its_data(plan):
    assert refusal(*(plan(image="shop/db:1", mount="data:/var/lib/postgresql/data", password=word) for word in "ab"))
    last, now = (plan(image="shop/db:1", password=word) for word in "ab")
    assert not refusal(last, now), "a client has the same variable"
    assert [*ignored_passwords("blue", last, now, (), {"shop_db": {"/var/lib/postgresql/data": "shop_db-data"}})]


@pytest.mark.parametrize(("values", "edit"), [({}, {"password": "b"}), (FROM_FILE, {"word": "b"})])
def test_a_last_update_without_the_docker_command_hides_no_new_password(plan, values, edit):
    last, now = plan(**values), plan(**values | edit)
    inputs = {"plan": json.dumps({"shop": {"digest": last["shop"]["digest"]}})}
    stored = LastStacks("blue", inputs, {"databases": databases_in(last, {})})
    with pytest.raises(PlanRefused, match="would ignore its new password"):
        stored.refuse_passwords(now, ())
    stored.refuse_passwords(now, [consent(last, now)])
    stored.refuse_passwords(plan(**values, other="b"), ())
    stored.refuse_passwords(plan(**values | edit, mount="fresh:/data"), ())


def test_nor_does_a_failed_update_without_the_docker_command(plan):
    last, now = plan(), plan(password="b")
    released = Record.of({}).with_databases(last).outputs()
    failed = Record.of(released).with_databases({"other": {}}).outputs()
    with pytest.raises(PlanRefused, match="would ignore its new password"):
        LastStacks("blue", failed, failed).refuse_passwords(now, ())
    assert Record.of(failed).with_databases(now).databases == databases_in(now, {})


def test_other_changes_need_no_consent(plan):
    last = plan()
    assert not refusal({}, last)
    assert not refusal(last, plan(image="postgres:17.2", other="b", word="b"))
    assert not refusal(last, plan(password="b", mount="fresh:/data"))
    assert not refusal(*(plan(image="redis:8", variable="REDIS_PASSWORD", password=word) for word in "ab"))


def test_the_volume_of_the_image_keeps_the_old_password_too(plan):
    assert refusal(plan(mount=""), plan(mount="", password="b"))


@pytest.mark.parametrize("is_of_earlier_release", [False, True])
def test_only_the_secret_that_the_variable_names_is_a_password(plan, is_of_earlier_release):
    last = plan(**FROM_FILE)
    if is_of_earlier_release:
        del last["shop"][LOGIN_FILES]
    assert not refusal(last, plan(**FROM_FILE, tls="b"))
    assert "its new password (secrets.word)" in refusal(last, plan(**FROM_FILE, word="b"))


@pytest.mark.parametrize("values", [{}, FROM_FILE])
def test_the_program_that_reads_the_files_changes_no_password(plan, values):
    assert not refusal(*(plan(stack={"compose": compose}, **values) for compose in (False, True)))


def test_a_consent_covers_one_change(plan):
    first, second, third = (plan(password=word) for word in "abc")
    forth, back = consent(first, second), consent(second, first)
    assert not refusal(first, second, forth)
    assert not refusal(first, plan(password="b", image="postgres:17.2"), forth)
    for last, now in ((first, third), (second, third), (second, first)):
        assert refusal(last, now, forth)
    # Otherwise the first entry would stay, and allow the same change again.
    assert f"`limits.new_passwords: [{back}]`" in refusal(second, first, forth, back)
    assert list(ignored_passwords("green", first, second, [forth]))


def test_the_settings_take_the_printed_consent_and_no_bare_name(plan, tmp_path):
    entry = consent(plan(), plan(password="b"))
    assert small_fleet(tmp_path, document() | {"limits": {"new_passwords": [entry]}}).limits.new_passwords == (entry,)
    with pytest.raises(SettingsError, match="is no change of a password"):
        small_fleet(tmp_path, document() | {"limits": {"new_passwords": ["blue/shop_db"]}})
