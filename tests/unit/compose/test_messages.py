"""Notes and refusals about a Compose project are short, name their cause, and come before the memory is full."""

import os
import tracemalloc
from pathlib import Path

import pytest
from typer.testing import CliRunner

from metalswarm.cli.validate import app
from tests.unit.compose.projects import db, prepare, refusals
from tests.unit.compose.test_meaning import case
from tests.unit.settings.test_validate_compose_files import SETTINGS

pytestmark = pytest.mark.usefixtures("compose_bin")


def from_anchor(keys: str, count: int) -> str:
    return f"x-a: &a {{image: a, {keys}}}\nservices:\n" + "".join(f"  s{number}: *a\n" for number in range(count))


def test_variables_without_a_value_take_one_short_line(tmp_path: Path) -> None:
    (note,) = prepare(tmp_path, from_anchor(f"environment: {list('ABCDEFGHIJ')}", 42), compose=True).notes
    assert note.startswith("shop: 42 services get no value for A, B, C, D, E, F and 4 more;")


@pytest.mark.parametrize("compose", [True, False])
def test_a_mount_in_an_anchor_is_refused_once(tmp_path: Path, compose: bool) -> None:
    (problem,) = refusals(tmp_path, from_anchor("volumes: ['./data:/data']", 3), compose=compose)
    assert "(also in s1, s2)" in problem


@pytest.mark.parametrize("keys", ["depends_on: [cache]", "privileged: true"])
def test_a_refusal_names_the_override_file_that_is_not_read(tmp_path: Path, keys: str) -> None:
    _, hint = refusals(tmp_path, {"compose.yaml": db(keys), "compose.override.yaml": db("")}, compose=True)
    assert hint.startswith("shop/compose.override.yaml is not read")


def test_a_missing_or_empty_file_is_not_taken_for_a_directory(tmp_path: Path) -> None:
    (missing,) = refusals(tmp_path, case("missing-file"), compose=True)
    (empty,) = refusals(tmp_path, {"site.conf": ""}, compose=True)
    assert "is missing: there is no shop/site.conf" in missing
    assert "it is empty" in empty
    assert ":/etc/web/site.conf" not in missing + empty


def test_defaults_are_named_if_there_is_no_dotenv(tmp_path: Path) -> None:
    (note,) = prepare(tmp_path, db("user: '${OWNER:-root}'"), compose=True).notes
    assert note.startswith("shop: there is no shop/.env, so the defaults of OWNER are used")
    (problem,) = refusals(tmp_path, case("missing-dotenv"), compose=True)
    assert "there is no shop/.env, so DB_PASSWORD would get the default" in problem
    assert not prepare(tmp_path, {}, compose=True, secrets={"DB_PASSWORD": "db"}).notes
    assert not prepare(tmp_path, {".env": ""}, compose=True).notes


def test_a_dotenv_in_another_encoding_or_of_a_huge_size_is_named(tmp_path: Path) -> None:
    prepare(tmp_path, case("missing-dotenv") | {".env": ""}, compose=True)
    (tmp_path / "shop/.env").write_text("# für alle\nDB_PASSWORD=Bären\nOTHER=1", encoding="cp1252")
    (problem,) = refusals(tmp_path, {}, compose=True)
    assert "characters would be lost in DB_PASSWORD, PASSWORD; allowed" in problem
    os.truncate(tmp_path / "shop/.env", 17 * 2**20)
    assert refusals(tmp_path, {}, compose=True) == ["shop/.env: cannot be read (it is larger than 16 MiB)"]


def test_the_shown_document_tells_equal_values_apart_and_keeps_its_letters(tmp_path: Path) -> None:
    (tmp_path / "stacks").mkdir()
    for name, text in {
        "Pulumi.prod.yaml": SETTINGS.replace("shop.yml,", "shop.yml, compose: true,"),
        "inventory.yaml": "hosts: {n1: {address: 10.9.1.1, bmc: none}}",
        "stacks/shop.yml": db("user: $PUID, environment: {PUID: $PUID, PGID: $PGID, CITY: Köln, B: $PASSWORD}"),
        "stacks/.env": "PUID=1000\nPGID=1000",
    }.items():
        (tmp_path / name).write_text(text, encoding="utf-8")
    shown = CliRunner().invoke(app, [str(tmp_path / "Pulumi.prod.yaml"), "--show"]).stdout
    assert {"PUID: ${PUID}", "PGID: ${PGID}", "user: ${PGID|PUID}", "CITY: Köln"} <= {
        *map(str.strip, shown.split("\n"))
    }


def test_a_directory_of_large_files_is_refused_unread(tmp_path: Path) -> None:
    photos = {f"photos/{number}": "" for number in range(50)}
    prepare(tmp_path, {"compose.yaml": db(""), **photos}, compose=True)
    for name in photos:
        os.truncate(tmp_path / "shop" / name, 15 * 2**20)
    tracemalloc.start()
    try:
        (problem,) = refusals(tmp_path, db("volumes: ['./photos:/p:ro']"), compose=True)
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert "a config holds less than 1000 KiB" in problem
    assert peak < 50 * 2**20


@pytest.mark.parametrize(("compose", "form"), [(True, "[%s]"), (True, "{<<: [%s]}"), (False, "[%s]")])
def test_aliases_that_multiply_are_refused_before_they_are_expanded(tmp_path: Path, compose: bool, form: str) -> None:
    levels = [f"x-{level}: &a{level} " + form % ", ".join([f"*a{level - 1}"] * 9) for level in range(1, 11)]
    (problem,) = refusals(tmp_path, "\n".join(["x-0: &a0 {a: b}", *levels, db("")]), compose=compose)
    assert problem.startswith("shop/compose.yaml: has an alias within itself, or aliases that stand for too many")


def test_services_that_may_be_setup_steps_take_one_line(tmp_path: Path) -> None:
    (note,) = prepare(tmp_path, from_anchor("command: work", 3), compose=True).notes
    assert note.startswith("shop: s0, s1, s2 must keep running. If one is meant to end")


def test_an_awaited_migration_that_is_no_job_is_told_the_edit(tmp_path: Path) -> None:
    text = db("depends_on: {migrate: {condition: service_completed_successfully}}")
    (problem,) = refusals(tmp_path, text + "  migrate: {image: app, deploy: {mode: replicated}}")
    assert "no service would wait for its end; allowed: replicated-job" in problem
