"""The mask for secrets."""

import base64
import json
import shlex
import subprocess
import sys
from urllib.parse import quote

import pytest

from metalswarm.compose.stacks import read_sources
from metalswarm.deployment.builds.builder import Builder, DockerFailed
from metalswarm.masking import (
    Mask,
    keep_secret_settings,
    keep_secrets,
    keep_stack_secrets,
    knows_stack_secrets,
    masked,
    masked_output,
)
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.wait import Run
from tests.unit.small_fleet import document, small_fleet

ODD = 'it\'s "c0rrect" $hörse/\\'
NPMRC = "registry=https://npm.test/\r\n//npm.test/:_authToken=correct-horse\r\n"


@pytest.mark.parametrize(
    "form",
    [
        ODD,
        json.dumps(ODD)[1:-1],
        json.dumps(ODD, ensure_ascii=False)[1:-1],
        repr(ODD)[1:-1],
        shlex.quote(ODD)[1:-1],
        ODD.replace("$", "$$"),
        quote(ODD, safe=""),
        base64.b64encode(ODD.encode()).decode().rstrip("="),
    ],
)
def test_a_secret_is_hidden_however_a_program_quotes_it(form):
    keep_secrets({f"{ODD}\n": "db"})
    assert masked(f"refused <{form}>") == "refused <${db}>"


@pytest.mark.parametrize(
    ("secret", "message", "shown"),
    [
        (NPMRC, "#7 0.21 //npm.test/:_authToken=correct-horse\n", "#7 0.21 ${db}\n"),
        (NPMRC, "token correct-horse is invalid", "token ${db} is invalid"),
        ("postgres://shop:correct-horse@db/shop", "password correct-horse failed", "password ${db} failed"),
        ("postgres://shop:c0rrect%40horse@db/shop", "password c0rrect@horse failed", "password ${db} failed"),
        ("postgres://shop:c0rrect/h+rse=@db/shop", "password c0rrect/h+rse= failed", "password ${db} failed"),
        ("postgres://db/shop?sslkey=k&password=correct-horse&sslmode=require", "correct-horse", "${db}"),
        ("password=Zx9k&Q7rTm2", "login failed for Zx9k&Q7rTm2", "login failed for ${db}"),
        ("Server=db;Password=correct-horse;Encrypt=true", "correct-horse", "${db}"),
        ("\ufeffcorrect-horse\r\n", "correct-horse", "${db}"),
        ("c0rrect&<horse>", r'{"dsn":"c0rrect\u0026\u003chorse\u003e"}', '{"dsn":"${db}"}'),
        ("c0rrect/horse!", "c0rrect/horse%21 c0rrect%2Fhorse!", "${db} ${db}"),
        ('{"api_key": "correct-horse"}', "correct-horse", "${db}"),
        ("correct-horse-battery", "value correct-ho...: too long", "value ${db}...: too long"),
        ("x9x9x9x9-horse", "value x9x9x9...: too long", "value ${db}...: too long"),
        ("correct-horse", "corrupt cor...", "corrupt cor..."),
        ("a1\nb2\nc3", r'"a1\nb2\nc3"', '"${db}"'),
        ("n1x", "host n1x", "host n1x"),
        ("correct horse", "?password=correct+horse", "?password=${db}"),
        ('c0rrect&"hörse', r'{"dsn":"c0rrect&\"hörse"}', '{"dsn":"${db}"}'),
        ("https://hooks.test/correct-horse", "allowed: https://...", "allowed: https://..."),
        ("AWS_DEFAULT_REGION=eu-west-1\n", "s3.eu-west-1.test", "s3.eu-west-1.test"),
    ],
)
def test_the_parts_of_a_secret_are_hidden(secret, message, shown):
    keep_secrets({secret: "db"})
    assert masked(message) == shown


@pytest.mark.parametrize("value", ["error", "ADMIN", "8080", "shop.example.net", "10.0.0.0/24", "/srv/data"])
def test_an_ordinary_word_is_hidden_in_the_output_of_programs_and_as_an_encrypted_setting(value):
    keep_secrets({value: "VALUE"})
    assert (masked(value), masked_output(value)) == (value, "${VALUE}")
    keep_secret_settings([value])
    assert masked(value) == "[secret]"


def test_a_secret_that_begins_with_another_one_is_hidden_completely():
    keep_secrets({"correct-horse": "short", "correct-horse-battery": "long"})
    assert masked("correct-horse-battery, correct-horse") == "${long}, ${short}"


def test_a_secret_keeps_its_first_name_unless_a_compose_file_names_it():
    keep_secrets({"correct-horse": "first"})
    keep_secrets({"correct-horse": "second"})
    assert masked("correct-horse") == "${first}"
    keep_stack_secrets("blue", {"correct-horse": "PASSWORD", "battery-staple": "TOKEN"})
    assert masked("correct-horse battery-staple") == "${PASSWORD} ${TOKEN}"
    assert (knows_stack_secrets("blue"), knows_stack_secrets("green")) == (True, False)


def test_all_credentials_are_hidden_before_their_first_use_but_no_public_key():
    config = {"metalswarm:bmc-default": "root:bmc-horse", "metalswarm:ssh-default": "ssh-ed25519 AAAA1"}
    Credentials.from_config(config | {"metalswarm:fleet": "fleet-1"}, {"METALSWARM_HOOK_JOIN": "hook-horse"})
    shown = masked("bmc-horse hook-horse ssh-ed25519 AAAA1 fleet-1")
    assert shown == "${bmc-default} ${hook-join} ssh-ed25519 AAAA1 fleet-1"


PRINT = """
import sys, typer
from metalswarm.cli.streams import prepare_streams
from metalswarm.masking import keep_secrets
prepare_streams(sys.argv[1:])
keep_secrets({"correct-horse": "db"})
typer.echo("correct-horse")
sys.stdout.writelines(["correct-horse"])
raise ValueError("correct" + "-horse")
"""


@pytest.mark.parametrize(("command", "shown"), [("status", "${db}"), ("volume password", "correct-horse")])
def test_the_command_line_prints_a_secret_only_on_request(command, shown):
    done = subprocess.run([sys.executable, "-c", PRINT, *command.split()], capture_output=True, text=True)
    assert done.stdout == f"{shown}\n{shown}"
    assert done.stderr.endswith("ValueError: ${db}\n")


def test_a_failed_build_hides_a_secret_with_several_lines(tmp_path, compose_bin, monkeypatch):
    text = "services: {web: {build: {context: ., secrets: [npmrc]}}}\nsecrets: {npmrc: {file: npmrc}}\n"
    # A step prints the file and fails. BuildKit puts the step's number and time before each line.
    docker = """#!/bin/sh
    case $1 in version) echo 26 ;; build) printf %s "$METALSWARM_BUILD_0" | sed 's/^/#7 0.21 /'; exit 1 ;; esac"""
    files = {"shop/compose.yaml": text, "shop/Dockerfile": "FROM scratch\n", "shop/npmrc": NPMRC, "bin/docker": docker}
    for name, content in files.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(content)
    wanted = document()
    wanted["clusters"]["blue"]["stacks"] = {"shop": {"files": "shop/compose.yaml", "compose": True, "build": True}}
    fleet = small_fleet(tmp_path, wanted)
    (source,) = read_sources(fleet, "blue", tmp_path, {})
    (tmp_path / "bin/docker").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path / "bin"), prepend=":")
    with pytest.raises(DockerFailed) as failure:
        Builder(Run().deadline(30), masked_output).build(source.builds[0], "amd64")
    assert failure.value.seen.endswith("#7 0.21 ${npmrc}\n    #7 0.21 ${npmrc}")


def test_the_names_of_services_and_volumes_are_no_secrets_of_another_stack(tmp_path):
    files = {
        "shop.yml": "services: {db: {image: db}}\nvolumes: {db_data: }\n",
        "blog.yml": "services: {web: {image: web, env_file: blog.env}}\n",
        "blog.env": "DB_HOST=shop_db\nVOLUME=shop_db_data\nPASSWORD=p_db_d\n",
    }
    for name, content in files.items():
        (tmp_path / name).write_text(content)
    wanted = document()
    wanted["clusters"]["blue"]["stacks"] = {name: {"files": f"{name}.yml"} for name in ("shop", "blog")}
    read_sources(small_fleet(tmp_path, wanted), "blue", tmp_path, {})
    assert masked_output("shop_db has p_db_d") == "shop_db has ${PASSWORD}"
    assert "${VOLUME}" not in masked_output("shop_db_data")


def test_a_shortened_secret_is_hidden_beyond_a_part_that_is_a_secret_too() -> None:
    assert Mask({"password=Zx9k&Q7rTm2": "${DSN}"})("value Zx9k&Q7rTm... is wrong") == "value ${DSN}... is wrong"


def test_a_secret_with_dots_is_hidden_once() -> None:
    assert Mask({"Zx9kQ7rT...m2Lp8": "${KEY}"})("key Zx9kQ7rT...m2Lp8, again") == "key ${KEY}, again"
