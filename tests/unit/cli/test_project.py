"""Errors around the Pulumi CLI. A person in a shell types what they say, with the real CLI and a local backend."""

import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

CHECKOUT = Path(__file__).resolve().parents[3]
PASSPHRASE = "correct horse"
COMMAND = "metalswarm known_hosts"


class Shell:
    """Shell in a project of its own, as a person opens it. Variables and the folder stay from command to command."""

    def __init__(self, root: Path, pulumi: Path) -> None:
        self.home, self.folder = root / "home", root / "checkout"
        for folder in (self.home, self.folder / "deep"):
            folder.mkdir(parents=True)
        for name in ("Pulumi.yaml", ".envrc"):
            (self.folder / name).write_bytes((CHECKOUT / name).read_bytes())
        (self.folder / ".venv").symlink_to(Path(sys.prefix))
        cache = self.folder / ".metalswarm" / "cache"
        cache.mkdir(parents=True)
        (cache / pulumi.parent.name).symlink_to(pulumi.parent)
        hosts = "hosts:\n  n1: {address: 127.0.0.1, bmc: none}\n"
        (self.folder / "inventory.yaml").write_text(hosts)
        fleet = "{inventory: [inventory.yaml], pools: {core: {purpose: free, hosts: [n1]}}}"
        (self.folder / "Pulumi.prod.yaml").write_text(f"config:\n  metalswarm:fleet: {fleet}\n")
        environment = {
            "HOME": str(self.home),
            # Pulumi takes the user's home from the system, not from HOME.
            "PULUMI_HOME": str(self.home / "pulumi"),
            "PATH": f"{Path(sys.prefix, 'bin')}:/usr/bin:/bin",
            "PULUMI_SKIP_UPDATE_CHECK": "true",
        }
        self.bash = subprocess.Popen(
            ["bash"],
            cwd=self.folder / "deep",
            env=environment,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    def type(self, command: str) -> tuple[int, str]:
        """Type a command, and the passphrase if the command asks for it. Return the exit code and the output."""
        assert self.bash.stdin
        assert self.bash.stdout
        typed = f"{PASSPHRASE}\n" if command.startswith("read ") else ""
        self.bash.stdin.write(f'{command}\n{typed}printf "\\nended %s\\n" "$?"\n')
        self.bash.stdin.flush()
        output = ""
        while not (ended := re.search(r"\nended (\d+)\n$", output)):
            line = self.bash.stdout.readline()
            assert line, output
            output += line
        return int(ended[1]), output[: ended.start()]

    def follow(self, command: str, *, expect: str) -> None:
        """Type a command that fails, and then the commands of the advice's first choice."""
        code, output = self.type(command)
        assert code, output
        commands = re.findall(r"`([^`]+)`", output.rpartition("next: ")[2].partition("; or ")[0])
        assert expect in " ".join(commands), output
        for each in commands:
            assert self.type(each)[0] == 0, each


@pytest.fixture
def shell(tmp_path: Path, pulumi_bin: Path) -> Iterator[Shell]:
    shell = Shell(tmp_path, pulumi_bin)
    yield shell
    shell.bash.kill()
    shell.bash.wait()


def test_each_advice_leads_a_new_shell_to_a_working_command(shell: Shell) -> None:
    shell.follow(COMMAND, expect=f"cd {shell.folder} && . ./.envrc")
    shell.follow(COMMAND, expect="pulumi login ")
    shell.follow(COMMAND, expect="pulumi stack init prod")
    assert shell.type(COMMAND) == (0, "")
    written = {path.name for path in (shell.home / "metalswarm-state").rglob("*.json*")}
    assert written == {"prod.json", "prod.json.bak"}, "without a file of attributes, a kill can damage none"


def test_a_missing_selection_and_a_wrong_passphrase_are_cured_as_the_error_says(shell: Shell) -> None:
    shell.type("cd .. && . ./.envrc && export PULUMI_BACKEND_URL=file://$HOME")
    shell.type(f"export PULUMI_CONFIG_PASSPHRASE='{PASSPHRASE}'; pulumi stack init prod")
    assert shell.type("echo secret | pulumi config set --secret metalswarm:seed")[0] == 0
    shell.type("pulumi stack unselect; unset PULUMI_CONFIG_PASSPHRASE")
    shell.follow(COMMAND, expect="pulumi stack select prod")
    shell.follow(COMMAND, expect="read -rs PULUMI_CONFIG_PASSPHRASE")
    assert shell.type(COMMAND) == (0, "")
    shell.type("PULUMI_CONFIG_PASSPHRASE=wrong")
    shell.follow(COMMAND, expect="read -rs PULUMI_CONFIG_PASSPHRASE")
    assert shell.type(COMMAND) == (0, "")


def test_a_state_that_a_power_cut_has_damaged_is_repaired_as_the_error_says(shell: Shell) -> None:
    shell.type("cd .. && . ./.envrc && mkdir ~/state && pulumi login file://$HOME/state")
    shell.type("export PULUMI_CONFIG_PASSPHRASE=a; pulumi stack init prod; pulumi stack tag set a b")
    state = shell.home / "state" / ".pulumi" / "stacks" / "metalswarm" / "prod.json"
    state.with_name("prod.json.bak").write_bytes(state.read_bytes())
    whole = state.read_bytes()
    state.with_name("prod.json.attrs").write_text("")
    shell.follow(COMMAND, expect=f"rm {state}.attrs")
    assert shell.type(COMMAND) == (0, "")
    state.write_bytes(whole[:99])
    shell.follow(COMMAND, expect=f"cp {state}.bak {state}")
    assert shell.type(COMMAND) == (0, "")

    newest = shell.home / "state" / ".pulumi" / "backups" / "metalswarm" / "prod" / "prod.2.json"
    newest.parent.mkdir(parents=True, exist_ok=True)
    newest.write_bytes(whole)
    newest.with_name("prod.3.json").write_bytes(whole[:99])
    state.write_text("")
    shell.type("pulumi stack unselect")
    shell.follow(COMMAND, expect=f"cp {newest} {state}")
    assert state.read_bytes() == whole


def test_outside_a_project_the_checkout_is_named(shell: Shell) -> None:
    shell.type("cd /")
    shell.follow(COMMAND, expect=f"cd {CHECKOUT}")
    assert shell.type("pwd") == (0, f"{CHECKOUT}\n")


def test_an_unknown_stack_is_not_created(shell: Shell) -> None:
    shell.type("cd .. && . ./.envrc && export PULUMI_BACKEND_URL=file://$HOME")
    for name in ("prdo", "'my stack'", '"o\'clock"'):
        code, output = shell.type(f"{COMMAND} --stack {name}")
        assert code == 2
        assert "next: name a stack that exists: prod" in output
