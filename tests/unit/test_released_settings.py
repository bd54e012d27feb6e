"""The secrets and stack files of each release are read as they were."""

import base64
import shutil
from operator import methodcaller
from pathlib import Path

import pytest
import yaml
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from metalswarm.components.internal.outputs import fleet_outputs
from metalswarm.settings.load import load_fleet
from metalswarm.settings.secrets.credentials import Credentials

RELEASED = Path(__file__).parents[1] / "released"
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


def test_each_secret_comes_from_the_stack_a_variable_or_a_file(tmp_path):
    keys = {kind: f"metalswarm:{kind}".replace("<profile>", "a").replace("<number>", "2") for kind in SECRETS}
    for kind, (text, read, result) in SECRETS.items():
        # A passphrase needs its key, and a later seed the first one.
        others = {keys[other]: SECRETS[other][0] for other in SECRETS if other != kind}
        variable = keys[kind].upper().replace(":", "_").replace("-", "_")
        (tmp_path / "secret").write_text(text)
        sources = [({keys[kind]: text}, {}), ({}, {variable: text}), ({}, {f"{variable}_FILE": f"{tmp_path}/secret"})]
        for config, environment in sources:
            assert read(Credentials.from_config(others | config, environment)) == result, (config, environment)


@pytest.mark.parametrize("release", sorted(path.name for path in RELEASED.iterdir()))
def test_the_released_settings_give_the_same_stack_outputs(release, tmp_path):
    document = yaml.safe_load((RELEASED / release / "Pulumi.dev.yaml").read_text())["config"]["metalswarm:fleet"]
    (tmp_path / "inventory").mkdir()
    shutil.copy(RELEASED / release / "lab.yaml", tmp_path / "inventory")
    fleet = load_fleet(document, root=tmp_path, owner="metalswarm/dev")
    assert fleet_outputs(fleet)["blue"] == "tcp://10.77.0.11:2475 tcp://10.77.0.12:2475 tcp://10.77.0.13:2475"
