"""Today's code withdraws nothing that a release has offered. `tests/surface.py` records and finds it."""

from __future__ import annotations

import base64
import importlib
import json
import re
import shutil
from operator import methodcaller

import pytest
import yaml
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from metalswarm.components.internal.outputs import fleet_outputs
from metalswarm.settings.load import load_fleet
from metalswarm.settings.secrets.credentials import Credentials
from tests.surface import CHECKOUT, arguments_of, find_surface

RELEASED = CHECKOUT / "tests/released"
RELEASES = {path.name: json.loads((path / "surface.json").read_text()) for path in sorted(RELEASED.iterdir())}
PUBLIC_KEY = Ed25519PrivateKey.generate().public_key().public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH).decode()
SEEDS = [bytes([number]) * 32 for number in (1, 2)]
SECRETS = {
    "bmc-<profile>": ("admin:made-up", lambda found: found.bmc("a").password, "made-up"),
    "hook-<profile>": ("made-up", methodcaller("hook_input", "a"), "made-up"),
    "manager-<profile>": ("made-up", methodcaller("manager_key", "a"), "made-up"),
    "passphrase-<profile>": ("made-up", lambda found: found.ssh_login("a").passphrase, "made-up"),
    "registry-<profile>": ("admin:made-up", methodcaller("registry", "a"), ("admin", "made-up")),
    "secret-<profile>": ("made-up", methodcaller("secret", "a"), "made-up"),
    "seed": (base64.b64encode(SEEDS[0]).decode(), methodcaller("seed"), SEEDS[0]),
    "seed-<number>": (base64.b64encode(SEEDS[1]).decode(), methodcaller("seed", 2), SEEDS[1]),
    "ssh-<profile>": (PUBLIC_KEY, lambda found: found.ssh_key("a").strip(), PUBLIC_KEY),
}
"""For each kind of secret: a stored text, how it is read, and the result."""

pytestmark = pytest.mark.parametrize("release", RELEASES)


@pytest.fixture(scope="module")
def today():
    return find_surface()


def test_the_record_has_every_kind(release, today):
    assert RELEASES[release].keys() == {*today, "commit", "stack outputs"}


@pytest.mark.parametrize("kind", ["environment", "labels", "make"])
def test_each_released_name_exists(release, today, kind):
    assert {*RELEASES[release][kind]} - {*today[kind]} == set()


@pytest.mark.parametrize("kind", ["commands", "metrics", "outputs", "settings"])
def test_each_released_owner_has_its_members(release, today, kind):
    offered = RELEASES[release][kind]
    assert offered.keys() - today[kind].keys() == set()
    assert [(owner, name) for owner in offered for name in offered[owner] if name not in today[kind][owner]] == []


def test_each_released_value_is_allowed(release, today):
    def is_allowed(name, value):
        if name not in today["values"]:  # the entries of a setting that has become unrestricted
            return "<any>" in today["values"].get(re.sub(r"(\[\]|\.\*)$", "", name), ())
        allowed = today["values"][name]
        is_choice = isinstance(value, str) and not value.startswith("<")
        wider = "<string>" if is_choice else "<number>" if value == "<integer>" else value
        return value in allowed or wider in allowed or "<any>" in allowed

    offered = [(name, value) for name, values in RELEASES[release]["values"].items() for value in values]
    assert [(name, value) for name, value in offered if not is_allowed(name, value)] == []


def test_each_released_component_takes_its_arguments(release):
    for name, arguments in RELEASES[release]["components"].items():
        module, _, function = name.rpartition(".")
        assert {*arguments} <= arguments_of(getattr(importlib.import_module(module), function)), name


def test_each_released_secret_comes_from_the_stack_a_variable_or_a_file(release, tmp_path):
    keys = {kind: f"metalswarm:{kind}".replace("<profile>", "a").replace("<number>", "2") for kind in SECRETS}
    for kind in (key.removeprefix("metalswarm:") for key in RELEASES[release]["secrets"]):
        text, read, result = SECRETS[kind]
        # A passphrase needs its key, and a later seed the first one.
        others = {keys[other]: SECRETS[other][0] for other in SECRETS if other != kind}
        variable = keys[kind].upper().replace(":", "_").replace("-", "_")
        (tmp_path / "secret").write_text(text)
        sources = [({keys[kind]: text}, {}), ({}, {variable: text}), ({}, {f"{variable}_FILE": f"{tmp_path}/secret"})]
        for config, environment in sources:
            assert read(Credentials.from_config(others | config, environment)) == result, (config, environment)


def test_the_released_settings_give_the_same_stack_outputs(release, tmp_path):
    document = yaml.safe_load((RELEASED / release / "Pulumi.dev.yaml").read_text())["config"]["metalswarm:fleet"]
    (tmp_path / "inventory").mkdir()
    shutil.copy(RELEASED / release / "lab.yaml", tmp_path / "inventory")
    fleet = load_fleet(document, root=tmp_path, owner="metalswarm/dev")
    assert RELEASES[release]["stack outputs"].items() <= fleet_outputs(fleet).items()
