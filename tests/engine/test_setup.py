"""`metalswarm init --setup` with the Pulumi CLI and simulated BMCs, for a user with a new home directory."""

import json
import shutil
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import asyncssh
import pytest
import yaml

from lab.bmc.responder import Responder
from tests.bmc.ipmi.conftest import PASSWORD, USER
from tests.bmc.redfish.conftest import certificate as certificate  # the fixture
from tests.bmc.redfish.conftest import redfish as redfish  # the fixture
from tests.bmc.redfish.test_auto import dead
from tests.engine.project import CHECKOUT
from tests.unit.docs.test_readme import README

pytestmark = pytest.mark.engine
COVERS = ("metalswarm/cli/init.py", "metalswarm/project")

SETUP = "metalswarm init --setup"


class User:
    """A user with an SSH key and an empty project directory. `~/arguments` has those of each Pulumi command."""

    def __init__(self, home: Path, pulumi: Path, compose: Path) -> None:
        self.home, self.folder = home, home / "servers"
        self.stack_file, self.passphrase = self.folder / "Pulumi.prod.yaml", home / ".metalswarm-passphrase"
        for name in ("servers", ".ssh", "bin"):
            (home / name).mkdir()
        (self.folder / ".venv").symlink_to(sys.prefix)
        asyncssh.generate_private_key("ssh-ed25519").write_private_key(home / ".ssh" / "id_ed25519")
        (home / "bin" / "pulumi").write_text(f'#!/bin/sh\necho "$*" >>~/arguments\nexec {pulumi} "$@"\n')
        (home / "bin" / "pulumi").chmod(0o755)
        (home / "bin" / "docker-compose").symlink_to(compose)  # so that nothing is downloaded
        self.variables = {
            "HOME": str(home),
            "PULUMI_HOME": str(home / ".pulumi"),  # Pulumi ignores HOME
            "PATH": f"{home}/bin:{pulumi.parent}:{sys.prefix}/bin:/usr/bin:/bin",
            "PYTHONPATH": str(CHECKOUT),
            "PULUMI_SKIP_UPDATE_CHECK": "true",
            "PULUMI_DISABLE_AUTOMATIC_PLUGIN_ACQUISITION": "true",
        }

    def types(self, line: str, answers: str = "", code: int = 0) -> str:
        done = subprocess.run(
            ["/bin/sh", "-ec", line],
            cwd=self.folder,
            env=self.variables,
            input=answers,
            capture_output=True,
            text=True,
            start_new_session=True,  # without the terminal of pytest
        )
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout + done.stderr

    def files(self) -> list[str]:
        return [file.read_text() for file in (self.stack_file, self.passphrase, self.folder / ".envrc")]


@pytest.fixture
def user(tmp_path: Path, pulumi_bin: Path, compose_bin: Path) -> User:
    return User(tmp_path, pulumi_bin, compose_bin)


def test_the_program_of_the_readme_has_a_preview_after_one_command(user: User) -> None:
    assert f"`{SETUP}` without hosts" in README.text
    user.types(SETUP)
    (program,) = [block.text for block in README.blocks if block.language == "python"]
    (user.folder / "__main__.py").write_text(program)
    assert "blue: n4, n5 join as worker" in user.types(". ./.envrc; pulumi preview")


def test_a_colleague_with_an_older_python3_gets_a_working_environment(user: User) -> None:
    user.types(SETUP)
    (user.folder / ".venv").unlink()
    (user.folder / "requirements.txt").write_text("")
    (user.home / "bin" / "python3").write_text("#!/bin/sh\necho 'too old' >&2; exit 1\n")
    (user.home / "bin" / "python3").chmod(0o755)
    assert "too old" in user.types("pulumi install --no-plugins || exit 1", code=1)
    assert user.types(". ./.envrc; pulumi install --no-plugins >&2; python --version").startswith("Python 3.15")
    assert (user.folder / ".venv" / "bin" / "python").exists()


def test_an_encrypted_login_is_used_and_never_replaced(user: User, pulumi_bin: Path) -> None:
    credentials = user.home / ".pulumi" / "credentials.json"
    credentials.parent.mkdir()
    envelope = json.dumps({"$pulumiSecureStore": 1, "backend": "x", "algo": "x", "nonce": "x", "data": "x"})
    credentials.write_text(envelope)
    assert "cannot be decrypted" in user.types(SETUP, code=2)
    assert credentials.read_text() == envelope

    # No key store runs here, so this Pulumi finds the decrypted login in another directory.
    (user.home / "bin" / "pulumi").write_text(f'#!/bin/sh\nPULUMI_HOME=~/decrypted exec {pulumi_bin} "$@"\n')
    user.types("mkdir ~/team; pulumi login file://$HOME/team")
    assert f"the state: {user.home}/team" in user.types(SETUP)
    assert not (user.home / "metalswarm-state").exists()


def test_seed_and_passphrase_are_made_once_and_never_replaced(user: User) -> None:
    init, state = f"{SETUP} n1=root@127.0.9.1 --cluster blue", user.home / "metalswarm-state"
    (user.folder / ".gitignore").write_text("notes\n")
    user.passphrase.touch()
    assert "has no passphrase" in user.types(init, code=2)
    user.passphrase.unlink()
    said = user.types(init)
    assert "BMC" not in said
    assert "/.metalswarm/" in (user.folder / ".gitignore").read_text()
    kept = said.partition("Keep copies")[2]
    assert all(str(one) in kept for one in (user.passphrase, state, "`pulumi config get metalswarm:seed`"))
    assert user.passphrase.stat().st_mode & 0o777 == 0o600
    seed = user.types(". ./.envrc; pulumi config get metalswarm:seed").strip()
    public = said + (user.home / "arguments").read_text() + user.stack_file.read_text()
    assert not any(secret in public for secret in (seed, user.passphrase.read_text().strip(), "PRIVATE KEY"))

    before = user.files()
    user.types(init)
    assert "not with these hosts" in user.types(f"{init} root@127.0.9.2", code=2)
    assert "incorrect passphrase" in user.types(f"PULUMI_CONFIG_PASSPHRASE=other {init}", code=2)
    assert "state is not in this backend" in user.types(f"PULUMI_HOME=~/other {init}", code=2)
    twin = f"mkdir -p ~/twin/servers; cp -P .venv ~/twin/servers; cd ~/twin/servers; {init}"
    assert "which another directory created" in user.types(twin, code=2)
    copy = user.passphrase.rename(user.home / "copy")
    assert "restore that file" in user.types(init, code=2)
    assert not user.passphrase.exists()
    shutil.copy(copy, user.passphrase)
    assert user.files() == before

    kind = "pulumi-python:dynamic/metalswarm:FleetPlan"
    exported = json.loads(user.types("pulumi stack export"))
    exported["deployment"]["resources"] = [{"urn": f"urn:pulumi:prod::servers::{kind}::prod", "type": kind}]
    user.types(". ./.envrc; pulumi stack import; pulumi config rm metalswarm:seed", json.dumps(exported))
    assert "already has hosts" in user.types(init, code=2)
    assert "metalswarm:seed" not in user.stack_file.read_text()


def test_bmcs_are_detected_and_confirmed_with_the_users_own_backend(user: User, redfish, certificate) -> None:
    user.variables |= {"PULUMI_BACKEND_URL": f"file://{user.folder}", "PULUMI_CONFIG_PASSPHRASE": "own"}
    init, web, inventory = f"{SETUP} --inventory rack.yaml", redfish(), user.folder / "rack.yaml"
    with closing(Responder(USER, PASSWORD)) as ipmi:
        defaults = {"protocol": "auto", "credentials": "default", "port": dead(), "redfish_port": web.port}
        hosts = {
            "n1": {"address": "127.0.9.1", "bmc": "127.0.0.1"},
            "n2": {"address": "127.0.9.2", "bmc": {"address": "127.0.0.1", "port": ipmi.port, "redfish_port": dead()}},
        }
        inventory.write_text(yaml.safe_dump({"defaults": {"bmc": defaults}, "hosts": hosts}))
        declined = user.types(init, f"{USER}\n{PASSWORD}\nn\n", code=1)
        assert f"has the fingerprint\n  {certificate.fingerprint}" in declined
        assert "n2: logged in to its BMC with ipmi" in declined
        assert {entry[2] for entry in web.log} == {""}, "no credentials were sent"
        assert "fingerprint" not in inventory.read_text()
        assert "n1: logged in to its BMC with redfish" in user.types(init, "y\n")
    assert yaml.safe_load(inventory.read_text())["hosts"]["n1"]["bmc"]["fingerprint"] == certificate.fingerprint
    assert PASSWORD not in declined + (user.home / "arguments").read_text()
    assert not list(user.home.glob("*metalswarm*"))


@pytest.mark.full
def test_the_logins_of_a_list_are_not_asked_for(user: User) -> None:
    with closing(Responder(USER, PASSWORD)) as ipmi:
        row = f"n1,127.0.9.1,127.0.0.1:{ipmi.port},{USER},{PASSWORD}"
        (user.folder / "list.csv").write_text(f"name,ip,bmc,bmc_user,bmc_password\n{row}\n")
        assert "n1: logged in to its BMC with ipmi" in user.types(f"{SETUP} --from list.csv")
