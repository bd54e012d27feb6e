"""`metalswarm adopt` without a swarm: what it refuses before it dials, and the project that it creates."""

import os
import shlex
from pathlib import Path

import pytest
from typer.testing import CliRunner

from metalswarm.cli.adopt import app
from metalswarm.errors import HostError, SettingsError
from metalswarm.project.pulumi_cli import project_name
from tests.unit.adopt.test_documents import by_hand
from tests.unit.ssh.loopback_sshd import Sshd, make_key

HOST_KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIEwHZ9Ap+5lKtX0eb3rVvbFoYv0Rld3r8Wq3Ws0fYQ0e"


@pytest.fixture
def project(tmp_path: Path) -> Path:
    (tmp_path / "Pulumi.yaml").write_text("name: metalswarm\nruntime: python\n")
    return tmp_path


def refused(root: Path, *arguments: str) -> str:
    before = sorted(root.rglob("*"))
    done = CliRunner().invoke(app, [*arguments, f"--root={root}", "--key=/nowhere"])
    assert isinstance(done.exception, SettingsError), done.output
    assert sorted(root.rglob("*")) == before, "nothing was written"
    return str(done.exception)


def test_a_folder_that_is_no_project(project: Path) -> None:
    (project / "stacks").mkdir()
    said = refused(project / "stacks", "ssh://10.0.0.1")
    assert "is not a Pulumi project" in said
    assert f"`--root {project}`" in said
    assert "is not a directory" in refused(project / "missing", "ssh://10.0.0.1")


def test_a_refusal_leaves_no_new_project(tmp_path):
    assert "--key = /nowhere" in refused(tmp_path, "ssh://10.0.0.1")
    (tmp_path / "__main__.py").write_text("print('mine')\n")
    assert "__main__.py: exists already" in refused(tmp_path, "ssh://10.0.0.1")


@pytest.fixture
def adopt(tmp_path, monkeypatch):
    """Give a function that adopts a recorded swarm, and returns the next steps."""
    (tmp_path / "key").write_text("unused")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("metalswarm.cli.adopt.observe_swarm", lambda ctx, access: by_hand())

    def run(*options):
        arguments = ["ssh://10.0.0.1", f"--key={os.path.relpath(tmp_path / 'key')}", *options]
        done = CliRunner().invoke(app, arguments, catch_exceptions=False)
        return [line.strip() for line in done.output.partition("Next:\n")[2].splitlines()]

    return run


@pytest.mark.parametrize("is_inside", [True, False])
def test_an_empty_directory_becomes_a_project_that_runs_the_stack_file(tmp_path, monkeypatch, adopt, is_inside):
    root = tmp_path / "my servers"
    root.mkdir()
    monkeypatch.chdir(root if is_inside else tmp_path)
    steps = adopt() if is_inside else adopt("--root=my servers")
    assert project_name(root) == "my-servers"
    assert "metalswarm.run()" in (root / "__main__.py").read_text()
    assert "inventory/main.yaml" in (root / "Pulumi.prod.yaml").read_text()
    assert (steps[0] == f"cd '{root}'") != is_inside
    assert steps.index(". ./.envrc") < steps.index("pulumi stack init prod")
    (validate,) = [shlex.split(step)[2:] for step in steps if step.startswith("metalswarm validate")]
    (key,) = [shlex.split(step, comments=True)[-1] for step in steps if "ssh-default" in step]
    assert all((root / file).is_file() for file in (*validate, key))


@pytest.mark.parametrize("name", ["2026", "2026-12-30", "true", "x" * 120])
def test_any_directory_gives_a_name_that_pulumi_accepts(tmp_path, adopt, name):
    (tmp_path / name).mkdir()
    adopt(f"--root={name}")
    assert project_name(tmp_path / name) == name[:100]


def test_a_project_without_metalswarm_gets_the_steps_that_add_it(project, adopt):
    (project / "__main__.py").write_text("import pulumi\n")
    (project / "requirements.txt").write_text("# later: metalswarm\npulumi\n")
    steps = "\n".join(adopt())
    for words in (">> Pulumi.yaml", ">> requirements.txt", "`metalswarm.run()`"):
        assert words in steps


def test_a_second_swarm_needs_another_cluster_name(adopt):
    adopt()
    with pytest.raises(SettingsError, match="choose another name with --cluster"):
        adopt("--stack=two")
    assert adopt("--stack=two", "--cluster=two")[0] == "pulumi stack init two"


@pytest.mark.parametrize(
    ("file", "content", "said"),
    [
        ("Pulumi.yml", b"name: mine\n", "allowed: Pulumi.yaml"),
        ("Pulumi.yaml", b"name: mine\nruntime: nodejs\n", "allowed: python"),
        ("requirements.txt", "pulumi\n".encode("utf-16"), "allowed: UTF-8"),
    ],
)
def test_a_project_that_cannot_be_completed(tmp_path, file, content, said):
    (tmp_path / file).write_bytes(content)
    assert said in refused(tmp_path, "ssh://10.0.0.1")


def test_a_stack_file_that_is_there(project: Path) -> None:
    (project / "Pulumi.prod.yaml").write_text("config:\n  metalswarm:fleet: {inventory: [a.yaml]}\n")
    assert "Pulumi.prod.yaml: exists" in refused(project, "ssh://10.0.0.1")


@pytest.mark.parametrize("text", ["http://10.0.0.1", "ssh://", "ssh://root:pw@10.0.0.1", "ssh://10.0.0.1:x", "a/b"])
def test_what_is_no_ssh_address(project: Path, text: str) -> None:
    said = refused(project, text)
    assert "is not an SSH address" in said
    assert "pw" not in said


def test_a_jump_host_without_its_key(project: Path) -> None:
    assert "--jump.host_key" in refused(project, "ssh://10.0.0.1", "--jump=ssh://10.0.0.9")


def test_an_inventory_that_is_wrong(project: Path, tmp_path: Path) -> None:
    (tmp_path / "rack.yaml").write_text("hosts: {n1: {adress: 10.0.0.1}}\n")
    assert "did you mean address?" in refused(project, "ssh://10.0.0.1", f"--inventory={tmp_path / 'rack.yaml'}")


def test_a_key_that_is_not_there(project: Path) -> None:
    said = refused(project, "ops@10.0.0.1:2222", "--jump=ssh://10.0.0.9", f"--jump-host-key={HOST_KEY}")
    assert "--key = /nowhere: No such file or directory" in said
    assert "METALSWARM_SSH" not in said


@pytest.mark.parametrize("option", ["--stack=../x", "--cluster=A B", "--profile="])
def test_a_name_that_is_no_file_name(project: Path, option: str) -> None:
    done = CliRunner().invoke(app, ["ssh://10.0.0.1", option, f"--root={project}", "--key=/nowhere"])
    assert done.exit_code == 2


@pytest.mark.root
def test_a_manager_that_refuses_the_key_or_does_not_answer(project: Path, own: Sshd, tmp_path: Path) -> None:
    make_key(tmp_path / "stranger")
    arguments = [f"ssh://{own.address}:{own.port}", f"--root={project}", f"--key={tmp_path / 'stranger'}"]
    done = CliRunner().invoke(app, arguments)
    assert isinstance(done.exception, HostError)
    assert done.exception.next_step.startswith(
        f"`ssh-copy-id -i {tmp_path / 'stranger'} -p {own.port} root@{own.address}`; or "
    )
    own.stop()
    done = CliRunner().invoke(app, arguments)
    assert isinstance(done.exception, HostError)
    assert f"`ssh -p {own.port} root@{own.address}` must work" in done.exception.next_step
    assert "pulumi" not in str(done.exception), "no stack can start this host yet"


def test_no_project_is_created_inside_one_with_pulumi_yml(tmp_path: Path) -> None:
    (tmp_path / "Pulumi.yml").write_text("name: mine\n")
    (tmp_path / "stacks").mkdir()
    assert "Pulumi.yml: is not read by Metalswarm" in refused(tmp_path / "stacks", "ssh://10.0.0.1")


def test_an_unwritable_directory_is_refused_before_the_login(project: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    # No mode keeps root from writing.
    monkeypatch.setattr("os.access", lambda path, mode, **_: not mode & os.W_OK)
    assert "allowed: a writable directory for the stack file" in refused(project, "ssh://10.0.0.1")
