import base64
import copy
import json
import os
import pickle
import re
import subprocess
from dataclasses import replace
from pathlib import Path

import asyncssh
import pytest
import yaml

from metalswarm.errors import SettingsError
from metalswarm.settings.load import load_fleet
from metalswarm.settings.secrets.credentials import SEED_BYTES, BmcLogin, Credentials, secret_names
from metalswarm.settings.sections.docker import DockerStackSpec

SECRET = "correct-horse"
PEM = f"-----BEGIN OPENSSH PRIVATE KEY-----\n{SECRET}\n-----END OPENSSH PRIVATE KEY-----"
SEED = bytes(range(SEED_BYTES))


def from_config(**config: str) -> Credentials:
    return Credentials.from_config({f"metalswarm:{key.replace('_', '-')}": text for key, text in config.items()}, {})


def from_env(**env: str) -> Credentials:
    return Credentials.from_config({}, env)


def test_a_bmc_password_may_hold_colons() -> None:
    assert from_config(bmc_default="root:a:b:c").bmc("default") == BmcLogin("root", "a:b:c")


def test_a_bmc_login_may_be_a_map() -> None:
    text = json.dumps({"user": "root", "password": SECRET})
    assert from_config(bmc_default=text).bmc("default") == BmcLogin("root", SECRET)


def test_the_environment_names_profiles_in_capitals() -> None:
    assert from_env(METALSWARM_BMC_DELL_R640=f"root:{SECRET}").bmc("dell-r640").password == SECRET


def test_the_stack_comes_before_the_environment() -> None:
    both = Credentials.from_config({"metalswarm:bmc-default": "a:1"}, {"METALSWARM_BMC_DEFAULT": "b:2"})
    assert both.bmc("default") == BmcLogin("a", "1")


def test_the_login_of_a_registry_may_have_a_token_with_colons() -> None:
    assert from_config(registry_shop=f"robot$shop:a:{SECRET}\n").registry("shop") == ("robot$shop", f"a:{SECRET}")
    with pytest.raises(SettingsError, match="metalswarm:registry-shop: is not a login") as refused:
        from_config(registry_shop=SECRET).check(["registry-shop"])
    assert SECRET not in str(refused.value)


@pytest.mark.parametrize(
    ("variable", "text", "read"),
    [
        ("METALSWARM_BMC_DEFAULT_FILE", f"root:{SECRET}\n", lambda c: c.bmc("default").password == SECRET),
        ("METALSWARM_SSH_DEFAULT_FILE", PEM + "\n\n", lambda c: c.ssh_key("default") == PEM + "\n"),
        ("METALSWARM_MANAGER_DEFAULT_FILE", f" {SECRET}\n", lambda c: c.manager_key("default") == SECRET),
        ("METALSWARM_SEED_FILE", base64.b64encode(SEED).decode() + "\n", lambda c: c.seed() == SEED),
    ],
)
def test_a_variable_may_name_a_file(tmp_path: Path, variable: str, text: str, read) -> None:
    (tmp_path / "secret").write_text(text)
    assert read(from_env(**{variable: str(tmp_path / "secret")}))


def test_a_value_and_a_file_together_are_refused() -> None:
    with pytest.raises(SettingsError, match="one of the two") as caught:
        from_env(METALSWARM_BMC_DEFAULT="x", METALSWARM_BMC_DEFAULT_FILE="y").bmc("default")
    assert caught.value.next_step == "`unset METALSWARM_BMC_DEFAULT`"


def test_a_file_that_cannot_be_read_is_named(tmp_path: Path) -> None:
    with pytest.raises(SettingsError, match="No such file") as caught:
        from_env(METALSWARM_BMC_DELL_R640_FILE=str(tmp_path / "none")).bmc("dell-r640")
    assert caught.value.next_step.startswith("`pulumi config set --secret metalswarm:bmc-dell-r640` (asks for user")
    both = Credentials.from_config({"metalswarm:bmc-a": "root:x"}, {"METALSWARM_BMC_A_FILE": str(tmp_path / "none")})
    assert both.bmc("a").password == "x"


@pytest.mark.parametrize(
    ("read", "command"),
    [
        (lambda c: c.bmc("dell"), "pulumi config set --secret metalswarm:bmc-dell"),
        (lambda c: c.ssh_key("ops"), "pulumi config set --secret metalswarm:ssh-ops <"),
        (lambda c: c.manager_key("se"), "pulumi config set --secret metalswarm:manager-se"),
        (lambda c: c.seed(), "openssl rand -base64 32 | pulumi config set --secret metalswarm:seed"),
    ],
)
def test_a_missing_one_says_how_to_set_it(read, command: str) -> None:
    with pytest.raises(SettingsError) as caught:
        read(from_env())
    assert command in str(caught.value)


@pytest.mark.parametrize(
    ("config", "read"),
    [
        ({"bmc_default": SECRET}, lambda c: c.bmc("default")),
        ({"bmc_default": f":{SECRET}"}, lambda c: c.bmc("default")),
        ({"bmc_default": json.dumps({"user": "root", "pass": SECRET})}, lambda c: c.bmc("default")),
        ({"bmc_default": "{" + SECRET}, lambda c: c.bmc("default")),
        ({"ssh_default": SECRET}, lambda c: c.ssh_key("default")),
        ({"ssh_default": f"ssh-ed25519 {SECRET}"}, lambda c: c.ssh_key("default")),
        ({"manager_default": "  "}, lambda c: c.manager_key("default")),
        ({"seed": SECRET}, lambda c: c.seed()),
        ({"seed": base64.b64encode(SECRET.encode()).decode()}, lambda c: c.seed()),
    ],
)
def test_a_wrong_one_is_refused_without_being_shown(config: dict[str, str], read) -> None:
    with pytest.raises(SettingsError) as caught:
        read(from_config(**config))
    shown = f"{caught.value}{caught.value!r}{caught.value.__cause__!r}"
    assert SECRET not in shown
    assert base64.b64encode(SECRET.encode()).decode() not in shown
    assert caught.value.__suppress_context__ or caught.value.__context__ is None


def test_nothing_shows_or_carries_a_secret() -> None:
    credentials = from_config(bmc_default=f"root:{SECRET}")
    assert SECRET not in f"{credentials!r} {credentials} {credentials.bmc('default')!r}"
    for carry in (pickle.dumps, copy.copy, copy.deepcopy):
        with pytest.raises(TypeError, match="never pickled"):
            carry(credentials)


def test_only_its_own_variables_are_kept() -> None:
    assert repr(Credentials.from_config({"other:key": SECRET}, {"PATH": SECRET})) == (
        "Credentials(0 configuration keys, 0 variables)"
    )


@pytest.mark.parametrize("form", ["openssh", "pkcs8-pem"])
@pytest.mark.parametrize("passphrase", [None, "x"])
def test_a_key_with_a_passphrase_needs_it_or_the_agent(form: str, passphrase: str | None) -> None:
    key = asyncssh.generate_private_key("ssh-ed25519").export_private_key(form, passphrase=passphrase).decode()
    credentials = Credentials({"metalswarm:ssh-default": key}, {})
    assert credentials.ssh_key("default") == key
    assert credentials.ssh_login("default").uses_agent == bool(passphrase)
    given = Credentials({"metalswarm:ssh-default": key}, {"METALSWARM_PASSPHRASE_DEFAULT": SECRET})
    assert not given.ssh_login("default").uses_agent
    assert SECRET not in repr(given.ssh_login("default"))


def test_the_secrets_of_services_and_registries_are_known() -> None:
    folder = Path(__file__).parents[2] / "golden/settings/workloads"
    fleet = load_fleet(yaml.safe_load((folder / "fleet.yaml").read_text()), root=folder, owner="metalswarm/test")
    assert secret_names(fleet) == (
        "seed", "bmc-default", "registry-hub", "registry-shop", "secret-db-password", "ssh-default"
    )  # fmt: skip
    blue = fleet.clusters["blue"]
    # An external secret has no value in the settings.
    assert replace(blue, workloads={"secrets": {"shop_key": {"external": True}}}).secrets == frozenset()
    shop = DockerStackSpec(("shop.yml",), secrets={"PASSWORD": "shop-db"})
    assert replace(blue, workloads={}, stacks={"shop": shop}).secrets == {"shop-db"}


@pytest.mark.parametrize("before", ["no key", "a key", "a key with a passphrase"])
@pytest.mark.integration
def test_the_printed_commands_store_a_key_that_can_be_used(tmp_path: Path, monkeypatch, before: str) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / ".ssh").mkdir()
    if before != "no key":
        phrase = "secret" if "with" in before else ""
        subprocess.run(
            ["ssh-keygen", "-q", "-t", "ed25519", "-N", phrase, "-f", tmp_path / ".ssh/id_ed25519"], check=True
        )
    programs = {"pulumi": f"cat > {tmp_path}/stored", "askpass": "echo secret"}
    for name, text in programs.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setenv("SSH_ASKPASS", str(tmp_path / "askpass"))
    monkeypatch.setenv("SSH_ASKPASS_REQUIRE", "force")
    with pytest.raises(SettingsError) as caught:
        Credentials.from_config({}, {}).ssh_key("default")
    for command in re.findall(r"`([^`]+)`", caught.value.next_step):
        subprocess.run(command, shell=True, check=True, stdin=subprocess.DEVNULL)
    stored = (tmp_path / "stored").read_text()
    assert Credentials.from_config({"metalswarm:ssh-default": stored}, {}).ssh_key("default") == stored


def test_the_key_of_the_container_manager_can_be_a_secret_of_the_project(tmp_path: Path, monkeypatch) -> None:
    (tmp_path / "Pulumi.yaml").write_text("name: my-shop\n")
    (tmp_path / "stacks").mkdir()
    monkeypatch.chdir(tmp_path / "stacks")
    given = Credentials.from_config({"my-shop:key": f"{SECRET}\n", "other:key": SECRET}, {})
    with pytest.raises(SettingsError, match="other:key: is missing"):
        given.manager_key("other:key")
    given.check(["manager-my-shop:key"])
    assert given.manager_key("my-shop:key") == SECRET
    assert given.command("manager", "my-shop:key") == "pulumi config get my-shop:key"
    with pytest.raises(SettingsError, match="my-shop:other: is missing") as caught:
        given.check(["manager-my-shop:other"])
    assert "`pulumi config set --secret my-shop:other`" in caught.value.next_step
