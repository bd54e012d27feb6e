"""With `compose: true`, Docker Compose reads the files, and values from `.env` stay private."""

import json
from pathlib import Path

import pytest
import yaml
from typer.testing import CliRunner

from metalswarm.cli.validate import app
from metalswarm.compose import reading
from metalswarm.compose.deployment import deployment_of, shown_document
from metalswarm.compose.previews.changes import StacksUpdate
from metalswarm.settings.load import load_stack_file
from metalswarm.stored.volume_records import Known, write_known
from tests.unit.compose.projects import SAFE_UPDATES, SECRET, SEED, db, prepare, refusals, services
from tests.unit.settings.test_validate_compose_files import SETTINGS

pytestmark = pytest.mark.usefixtures("compose_bin")

DOTENV = {"compose.yaml": db("environment: {A: '${DB_PASS:-example}'}"), ".env": "DB_PASS=made-up-value"}
QUOTES = {"compose.yaml": db("env_file: db.env"), "db.env": "A='made up'\n"}
NESTED = db("environment: {A: '${DB_NAME:-${APP}}', B: '${APP:-${DB_USER}}', C: '${PROMPT:-$$user}'}")
ALTERNATIVE = db("environment: {A: '${APP:+--verbose}'}")


@pytest.mark.parametrize(
    ("files", "values"),
    [
        (DOTENV, {"A": "made-up-value"}),
        (QUOTES, {"A": "made up"}),
        (NESTED, {"A": "shop", "B": "shop", "C": "$user"}),
        (ALTERNATIVE, {"A": "--verbose"}),
        (
            {"compose.yaml": db("environment: [APP, A]"), ".env": "APP=other\nA=${APP}-1"},
            {"APP": "shop", "A": "shop-1"},
        ),
    ],
    ids=["dotenv", "quotes", "nested", "alternative", "the stack wins"],
)
def test_variables_have_the_values_of_compose(tmp_path: Path, files, values) -> None:
    found = prepare(tmp_path, files, compose=True, environment={"APP": "shop"})
    assert services(found)["db"]["environment"] == values


def test_profiles_extends_and_include_are_applied_with_their_own_paths(tmp_path: Path) -> None:
    files = {
        "compose.yaml": """
include: [cache/compose.yaml]
services:
  web: {extends: {file: common/base.yaml, service: base}}
  console: {image: console, profiles: [debug]}
  mail: {image: mail, profiles: [mail]}
""",
        "common/base.yaml": "services: {base: {image: 'shop:1', volumes: ['./a.conf:/a.conf:ro']}}",
        "common/a.conf": "of web",
        "cache/compose.yaml": "services: {cache: {image: 'redis:${TAG}', volumes: ['./a.conf:/a.conf:ro']}}",
        "cache/a.conf": "of cache",
        "cache/.env": "TAG=made-up-tag",
    }
    found = prepare(tmp_path, files, compose=True, environment={"COMPOSE_PROFILES": "mail"})
    images = {name: one["image"] for name, one in services(found).items()}
    assert images == {"cache": "redis:made-up-tag", "mail": "mail", "web": "shop:1"}
    assert found.sources[0].attached == {"shop/cache/a.conf": b"of cache", "shop/common/a.conf": b"of web"}
    assert "made-up-tag" not in json.dumps(found.plan(SEED))


def test_variables_of_the_shell_stay_out(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DB_PASS", "of-the-shell")
    files = {"compose.yaml": db("environment: {A: '${DB_PASS:-example}', DB_PASS: null}"), ".env": ""}
    found = prepare(tmp_path, files, compose=True)
    assert services(found)["db"]["environment"] == {"A": "example", "DB_PASS": None}


def test_values_of_dotenv_are_not_in_the_plan_the_preview_or_a_refusal(tmp_path: Path) -> None:
    files = {
        "compose.yaml": "services: {db: {image: 'postgres:$TAG', ports: ['$PORT:1'], volumes: ['$DIR:/d', 'dat:/e']}}\n"
        "volumes: {dat: }",
        ".env": "TAG=private-tag\nPORT=18123\nDIR=/srv/private-dir\nNAME=shop_dat",
    }
    before = prepare(tmp_path, files, compose=True)
    after = prepare(tmp_path, {".env": files[".env"].replace("-tag", "-new")}, compose=True)
    update = StacksUpdate(before.plan(SEED), after.plan(SEED), after.findings)
    preview = "\n".join(map(str, (*update.losses(), *update.additions())))
    assert "service shop_db stops, then starts again (image " in preview
    assert "bind mount ${DIR}" in preview
    assert "shop_dat" in after.plan(SEED)["shop"]["data"][0]["volumes"]
    told = [preview, json.dumps([update.last, update.now, [finding.to_dict() for finding in update.findings]])]
    for wrong in ("PORT=private-port", "TAG='private tag'", "DIR=./private-dir", 'X="private\n', "private$=1"):
        told += refusals(tmp_path, {".env": f"{files['.env']}\n{wrong}"}, compose=True)
    assert not [text for text in told if "private" in text or "18123" in text]


@pytest.mark.parametrize("value", ["a{{private", "two private words", 'a"b"private', "a\\\\private"])
def test_a_value_stays_hidden_after_escaping_and_splitting(tmp_path: Path, value: str) -> None:
    files = {"compose.yaml": db("command: 'run $WORD', environment: {A: $WORD}"), ".env": f"WORD='{value}'"}
    found = prepare(tmp_path, files, compose=True)
    assert "private" in json.dumps(services(found))
    assert "private" not in json.dumps(shown_document(found.sources[0], found.normal["shop"]))


def test_a_dollar_in_a_password_is_refused_without_the_password(tmp_path: Path) -> None:
    files = {"compose.yaml": db("environment: {A: $WORD}"), ".env": "WORD=first$private"}
    (cut,) = refusals(tmp_path, files)
    assert "WORD in shop/.env would lose the word after its `$`" in cut
    (problem,) = refusals(tmp_path, {".env": "WORD=first${private"}, compose=True)
    assert "single quotes" in problem
    assert "private" not in cut + problem


def test_a_name_from_dotenv_is_refused_because_the_state_would_show_it(tmp_path: Path) -> None:
    files = {"compose.yaml": db("volumes: ['dat:/d']") + "volumes: {dat: {name: $NAME}}", ".env": "NAME=private"}
    (problem,) = refusals(tmp_path, files, compose=True)
    assert problem.startswith(
        "shop/compose.yaml: line 3: volumes.dat.name = ${NAME}: has a secret or a value from .env"
    )


def test_an_unset_variable_is_refused_without_dotenv_and_named_with_it(tmp_path: Path) -> None:
    (problem,) = refusals(tmp_path, db("environment: {A: $ONE, B: $TWO}"), compose=True)
    assert problem.startswith("shop/compose.yaml: no value for ONE, TWO, and there is no shop/.env")
    assert prepare(tmp_path, {".env": "ONE=1"}, compose=True).notes == (
        "shop: variables without a value are empty: TWO",
    )


def test_secrets_of_the_stack_are_variables_and_external_secrets(tmp_path: Path) -> None:
    text = db("environment: {A: $WORD}, secrets: [key]") + "secrets: {key: {external: true}}"
    found = prepare(tmp_path, text, compose=True, secrets={"WORD": "db", "key": "db"})
    assert services(found)["db"]["environment"] == {"A": SECRET}
    assert [*deployment_of(found.sources[0], found.normal["shop"], SEED).files.values()] == [SECRET.encode()]
    assert SECRET not in json.dumps(found.plan(SEED))
    (problem,) = refusals(tmp_path, db("user: a"), compose=True, secrets={"WORD": "db"})
    assert "is in none of the files" in problem


def test_the_digest_is_the_same_in_another_directory_and_follows_dotenv_and_mounted_files(tmp_path: Path) -> None:
    files = {"compose.yaml": db("user: $A, volumes: ['${PWD}/a.conf:/a.conf']"), ".env": "A=1", "a.conf": "1"}
    variants = ({}, {}, {".env": "A=2"}, {"a.conf": "2"})
    first, same, *others = (
        prepare(tmp_path / str(number), files | variant, compose=True).digests(SEED)
        for number, variant in enumerate(variants)
    )
    assert first == same
    assert first not in others


def test_an_override_file_that_is_not_listed_is_named(tmp_path: Path) -> None:
    files = {"compose.yaml": db("user: a"), "compose.override.yaml": db("user: b")}
    assert "shop/compose.override.yaml is not read" in prepare(tmp_path, files, compose=True).notes[0]
    both = prepare(tmp_path, {}, compose=True, files=[f"shop/{name}" for name in files])
    assert (services(both)["db"]["user"], both.notes) == ("b", ())


def test_an_included_file_must_be_on_this_machine(tmp_path: Path) -> None:
    (problem,) = refusals(tmp_path, "include: ['oci://127.0.0.1:1/shop']", compose=True)
    assert problem.endswith("allowed: a Compose file on this machine")


def test_a_machine_without_compose_is_told_to_install_it(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reading, "find_compose", lambda: None)
    (problem,) = refusals(tmp_path, DOTENV, compose=True)
    assert problem.startswith("clusters.blue.stacks.shop.compose: needs Docker Compose on this machine")


def test_validate_prints_the_document_without_secrets(tmp_path: Path) -> None:
    (tmp_path / "stacks").mkdir()
    for name, text in {
        "Pulumi.prod.yaml": SETTINGS.replace("shop.yml,", "shop.yml, compose: true,"),
        "inventory.yaml": "hosts: {n1: {address: 10.9.1.1, bmc: none}}",
        "stacks/shop.yml": db("environment: {A: 'db://$WORD@$TAG', B: $PASSWORD}, mem_limit: 1g, build: ."),
        "stacks/.env": "WORD='made$up'",
    }.items():
        (tmp_path / name).write_text(text)
    done = CliRunner().invoke(app, [str(tmp_path / "Pulumi.prod.yaml"), "--show"])
    assert done.exit_code == 0, done.output
    assert "shop: Swarm builds no images" in done.stderr
    shown = yaml.safe_load(done.stdout)["services"]["db"]
    assert shown["environment"] == {"A": "db://${WORD}@geheim", "B": "${PASSWORD}"}
    assert shown["deploy"] == {"resources": {"limits": {"memory": "1073741824"}}, **SAFE_UPDATES}


def test_validate_shows_the_volumes_that_the_last_update_has_found_in_images(tmp_path: Path) -> None:
    (tmp_path / "stacks").mkdir()
    (tmp_path / ".metalswarm").mkdir()
    for name, text in {
        "Pulumi.yaml": "name: store",
        "Pulumi.prod.yaml": SETTINGS,
        "inventory.yaml": "hosts: {n1: {address: 10.9.1.1, bmc: none}}",
        "stacks/shop.yml": db("environment: {A: $TAG, B: $PASSWORD}"),
    }.items():
        (tmp_path / name).write_text(text)
    fleet = load_stack_file(tmp_path / "Pulumi.prod.yaml", root=tmp_path, owner="store/prod")
    write_known(fleet, "blue", tmp_path, Known(image_volumes={"shop_db": {"/var/lib/postgresql/data": "shop_rows"}}))
    done = CliRunner().invoke(app, [str(tmp_path / "Pulumi.prod.yaml"), "--show"])
    assert [volume["name"] for volume in yaml.safe_load(done.stdout)["volumes"].values()] == ["shop_rows"]
    assert "start-first" not in done.stdout


@pytest.mark.parametrize(
    ("command", "line"),
    [
        ('sh -c "run $WORD"', r"WORD='a\private'"),
        ("run $WORD", "WORD=private&more"),
        ("run $WORD", "WORD=${COMPOSE_PROJECT_NAME}private"),
        ("run $WORD", "WORD=${LATER}private\nLATER=1"),
    ],
)
def test_a_value_that_compose_changes_stays_hidden(tmp_path: Path, command: str, line: str) -> None:
    found = prepare(tmp_path, {"compose.yaml": db(f"command: '{command}'"), ".env": line}, compose=True)
    assert "private" in json.dumps(services(found))
    assert "private" not in json.dumps(shown_document(found.sources[0], found.normal["shop"]))


@pytest.mark.parametrize("value", ["xyz", "changeme"])
def test_a_short_or_default_password_is_not_in_the_plan(tmp_path: Path, value: str) -> None:
    keys = "environment: {A: '${A:-changeme}'}, command: [$A], labels: {a: $A}, healthcheck: {test: $A}"
    found = prepare(tmp_path, {"compose.yaml": db(keys), ".env": f"A={value}"}, compose=True)
    assert value not in json.dumps([found.plan(SEED), found.notes])


def test_a_broken_env_file_is_refused_without_its_value(tmp_path: Path) -> None:
    (problem,) = refusals(tmp_path, {"compose.yaml": db("env_file: a.env"), "a.env": "A=private${"}, compose=True)
    assert "single quotes" in problem
    assert "private" not in problem


def test_ordinary_words_in_dotenv_do_not_garble_advice(tmp_path: Path) -> None:
    plain = prepare(tmp_path, db("volumes: ['/srv/a:/a']"), compose=True)
    assert prepare(tmp_path, {".env": "DEBUG=false\nTITLE=Our first wiki"}, compose=True).notes == plain.notes


def test_an_unset_variable_is_listed_with_the_other_problems(tmp_path: Path) -> None:
    found = "\n".join(refusals(tmp_path, db("user: $A, privileged: true"), compose=True))
    assert "no value for A" in found
    assert "services.db.privileged" in found


def test_files_in_the_variable_compose_file_are_not_left_out_silently(tmp_path: Path) -> None:
    files = {"compose.yaml": db(""), "b.yaml": db("user: b"), ".env": "COMPOSE_FILE=compose.yaml:b.yaml"}
    assert "COMPOSE_FILE has no effect" in prepare(tmp_path, files, compose=True).notes[0]
    assert not prepare(tmp_path, files, compose=True, files=["shop/compose.yaml", "shop/b.yaml"]).notes


def test_a_directory_of_the_shell_in_a_value_is_named(tmp_path: Path) -> None:
    text = db("environment: {A: $PWD/a, B: $$HOME}")
    (note,) = prepare(tmp_path, text, compose=True).notes
    assert note.startswith("shop: $PWD is `.`, not the value of your shell")
    assert not prepare(tmp_path, text, compose=True, environment={"PWD": "/srv"}).notes


def test_a_variable_of_an_inactive_profile_needs_no_value(tmp_path: Path) -> None:
    found = prepare(tmp_path, db("") + "  mail: {image: a, user: $A, profiles: [mail]}", compose=True)
    assert ([*services(found)], found.notes) == (["db"], ())


@pytest.mark.parametrize("own", ["{B: 'v$APP'}", "['B=v$APP']"])
@pytest.mark.parametrize(("written", "path"), [("../.env", "../.env"), ("[{path: '${PWD}/a.env'}]", "a.env")])
def test_values_of_an_env_file_are_not_shown(tmp_path: Path, written: str, path: str, own: str) -> None:
    text = db(f"env_file: {written}, environment: {own}") + "  web: {image: a, environment: {A: other}}"
    files = {"compose.yaml": text, path: "A='private${{1'\ndb.word=private-2\nC=true"}
    found = prepare(tmp_path, files, compose=True, environment={"APP": "shop"})
    shown = shown_document(found.sources[0], found.normal["shop"])["services"]["db"]
    assert shown["environment"] == {"A": "${A}", "db.word": "${db.word}", "B": "vshop", "C": "true"}
    assert services(found)["db"]["environment"]["db.word"] == "private-2"
    assert "private" not in json.dumps([found.plan(SEED), found.notes])
