"""First settings of a stack: valid at once, nothing is erased, no file is replaced."""

import json
import os
import re
import subprocess
import sys
from importlib.metadata import Distribution
from pathlib import Path

import pytest
import yaml
from typer.testing import CliRunner

from metalswarm.cli.init import app
from metalswarm.cli.validate import app as validate
from metalswarm.commands.discover.write import write_down
from metalswarm.errors import HostError, SettingsError
from metalswarm.local.local_files import create_files
from metalswarm.project.ci_files import ci_files
from metalswarm.project.new_project import complete_project, new_project
from metalswarm.project.setup.ssh import choose_key
from metalswarm.settings.load import load_stack_file
from metalswarm.settings.spec import Fleet
from tests.unit.discover.test_write import FOUND, discovery
from tests.unit.ssh.loopback_sshd import make_key

A, B, C, D = (f"r{rack}-0{n}=10.77.{rack}.{n},bmc=10.9.{rack}.{n},rack=r{rack}" for rack, n in ("11", "12", "21", "31"))

CHECKOUT = Path(__file__).resolve().parents[3]
PROJECT = """\
name: metalswarm
runtime: python
plugins:
  providers:
    - {name: pulumi-python, path: ./plugin}
"""


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    (tmp_path / "Pulumi.yaml").write_text(PROJECT)
    (tmp_path / "plugin").mkdir()
    (tmp_path / "plugin" / "pulumi-resource-pulumi-python").touch()
    (tmp_path / "inventory").mkdir()
    (tmp_path / "schema").symlink_to(CHECKOUT / "schema")
    monkeypatch.chdir(tmp_path / "inventory")
    return tmp_path


def written(project: Path, *arguments: str) -> tuple[Fleet, str]:
    """Run the command below the project's folder, and check that `metalswarm validate` accepts every file."""
    done = CliRunner().invoke(app, list(arguments), catch_exceptions=False)
    assert done.exit_code == 0, done.output
    files = [*project.glob("Pulumi.*.yaml"), *project.glob("inventory/*.yaml")]
    checked = CliRunner().invoke(validate, list(map(str, files)))
    assert checked.exit_code == 0, checked.output
    for file in files:
        schema = file.read_text().splitlines()[0].removeprefix("# yaml-language-server: $schema=")
        assert (file.parent / schema).is_file()
    fleet = load_stack_file(project / "Pulumi.prod.yaml", root=project, owner="metalswarm/prod")
    assert {(host.generation, host.blank, host.on_leave, host.on_destroy) for host in fleet.hosts.values()} == {
        (0, False, "keep", "keep")
    }
    return fleet, done.output


def test_public_servers_get_a_private_network_without_a_setting(project):
    fleet, said = written(project, "a=root@203.0.113.1", "--cluster=blue")
    assert fleet.clusters["blue"].private_network
    assert "gets a private network" in said
    assert not re.search("private_network|firewall", (project / "Pulumi.prod.yaml").read_text())


def test_one_server(project: Path) -> None:
    fleet, said = written(project, "r1-01=10.77.1.11,bmc=10.9.1.11", "--user=ops")
    access, bmc = fleet.hosts["r1-01"].access, fleet.hosts["r1-01"].bmc
    assert (access.address, access.user, bmc and bmc.address) == ("10.77.1.11", "ops", "10.9.1.11")
    assert "wrote ../Pulumi.prod.yaml" in said
    assert "config set --secret metalswarm:bmc-default" in said
    assert "ERASES ITS DISKS" in said


def test_a_host_can_have_its_own_user_and_its_bmc_any_protocol(project: Path) -> None:
    fleet, _ = written(project, "a=ops@10.77.1.11,bmc=10.9.1.11", "b=root@fd00::1")
    found = [(host.access.user, host.bmc and host.bmc.protocol) for host in fleet.hosts.values()]
    assert found == [("ops", "auto"), ("root", None)]


def test_an_empty_folder_without_hosts_is_for_a_program(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    assert "  pulumi stack init prod\n" in CliRunner().invoke(app, [], catch_exceptions=False).output
    assert yaml.safe_load(Path("Pulumi.prod.yaml").read_text())["config"]["metalswarm:fleet"] == {}
    assert "metalswarm.run()" not in Path("__main__.py").read_text()


def test_arguments_have_the_same_spellings_as_lists(project: Path) -> None:
    fleet, said = written(project, "R1-01.example.net=10.77.1.11/24,bmc=10.9.1.11:6230", "r1-02=10.77.1.12,bmc=None")
    bmc = fleet.hosts["r1-01"].bmc
    assert (fleet.hosts["r1-01"].access.address, bmc and (bmc.address, bmc.port)) == ("10.77.1.11", ("10.9.1.11", 6230))
    assert fleet.hosts["r1-02"].bmc is None
    assert "shortened names: R1-01.example.net (r1-01)" in said


def test_a_stack_that_pulumi_has_made_before_gets_its_settings_and_keeps_its_secrets(project: Path) -> None:
    salt = "encryptionsalt: v1:abc=:v1:def\n"
    (project / "Pulumi.prod.yaml").write_text(salt)
    fleet, output = written(project, "r1-01=10.77.1.11,bmc=none")
    assert list(fleet.hosts) == ["r1-01"]
    assert (project / "Pulumi.prod.yaml").read_text().endswith(f"\n{salt}")
    assert "  pulumi stack select --create prod\n" in output
    assert "stack init" not in output


def test_secrets_that_were_stored_before_the_settings_stay_and_are_not_asked_for_again(project: Path) -> None:
    seed, salt = "  metalswarm:seed:\n    secure: v1:x\n", "encryptionsalt: v1:abc=:v1:def\n"
    (project / "Pulumi.prod.yaml").write_text(f"{salt}config:\n{seed}")
    _, output = written(project, "r1-01=10.77.1.11,bmc=none")
    stack_file = project / "Pulumi.prod.yaml"
    assert stack_file.read_text().endswith(f"\n{seed}{salt}")
    assert yaml.safe_load(stack_file.read_text())["config"]["metalswarm:seed"] == {"secure": "v1:x"}
    assert "metalswarm:seed" not in output
    assert "metalswarm:ssh-default" in output


@pytest.mark.parametrize(
    "before",
    [
        "",
        "config:\n",
        "config: {}\n",
        "config:\n  metalswarm:fleet:\n",
        "config:\n    fleet: {}\n    metalswarm:seed:\n        secure: v1:x\n",
        "# of rack 1\nconfig:\n  metalswarm:seed:\n    secure: v1:x\n\nencryptionsalt: v1:abc=:v1:def\n",
    ],
)
def test_the_advice_for_a_stack_file_without_settings_writes_them(project: Path, before: str) -> None:
    stack_file = project / "Pulumi.prod.yaml"
    stack_file.write_text(before)
    refused = CliRunner().invoke(validate, [str(stack_file)])
    advised = re.search(r"metalswarm init (--stack \S+) (\S+)\.", refused.output)
    assert advised, refused.output
    written(project, *advised[1].split(), advised[2])
    old, new = (yaml.safe_load(text) or {} for text in (before, stack_file.read_text()))
    assert new["config"].pop("metalswarm:fleet")["inventory"] == ["inventory/prod.yaml"]
    secrets = {key: value for key, value in (old.pop("config", None) or {}).items() if key == "metalswarm:seed"}
    assert new.pop("config") == secrets
    assert new == old
    assert "# of rack 1" not in before or "# of rack 1" in stack_file.read_text()


def test_a_server_without_a_bmc_needs_no_login_for_one(project: Path) -> None:
    _, said = written(project, "vm-01=fd00::1,bmc=none")
    assert "bmc-default" not in said
    assert "ERASES" not in said


@pytest.mark.parametrize(
    ("hosts", "managers"),
    [
        ([A], ("r1-01",)),
        ([A, B], ("r1-01",)),
        ([A, B, C, D], ("r1-01", "r2-01", "r3-01")),
        ([B, C, A], ("r1-01", "r1-02", "r2-01")),
    ],
)
def test_a_cluster_has_three_managers_in_different_racks(project: Path, hosts, managers) -> None:
    fleet, _ = written(project, *hosts, "--cluster=blue")
    assert fleet.clusters["blue"].managers == managers
    assert len(fleet.clusters["blue"].hosts) == len(hosts)
    assert fleet.clusters["blue"].safe_updates


def test_the_networks_of_a_cluster_hold_no_host(project: Path) -> None:
    fleet, _ = written(project, "n1=172.30.0.1,bmc=none", "--cluster=blue")
    assert fleet.clusters["blue"].swarm.address_pool == "10.200.0.0/16"


def test_discovered_servers_stay_on_hold_until_their_addresses_are_set(project: Path) -> None:
    rack = project / "inventory" / "rack1.yaml"
    write_down(discovery(FOUND), to=rack, profile="dell")
    rack.write_text(rack.read_text() + "  n1: {address: 10.0.0.1, bmc: none}\n")
    fleet, said = written(project, "--inventory=rack1.yaml", "--cluster=blue")
    assert len(fleet.hosts) == 7
    assert "n1" in fleet.clusters["blue"].managers
    assert "On hold: bmc-10-9-1-12, bmc-10-9-1-13, " in said
    assert "inventory/rack1.yaml, then remove `hold`" in said
    assert "metalswarm:bmc-dell" in said


@pytest.mark.parametrize(
    ("arguments", "told"),
    [
        ([], "HOST: is missing"),
        (["a=10.0.0.1,bmc=none", "--inventory=x"], "allowed: one of the three"),
        (["a"], "HOST = a: is not a host; allowed: NAME=ADDRESS,bmc=ADDRESS"),
        (["a=10.0.0.1"], "HOST = a=10.0.0.1: is not a host"),
        (["a=10.0.0.1,bmc=none,bmc=none"], "is not a host"),
        (["a=10.0.0.1,bmc=none,rakc=r1"], "is not a host"),
        (["a=10.0.0.1,bmc=none", "a=10.0.0.2,bmc=none"], "HOST = a=10.0.0.2,bmc=none: a is given twice"),
        (["a=10.0.0.999,bmc=none"], "(a): address = 10.0.0.999: is not an address; allowed: an IPv4"),
        (["a=10.0.0.1,bmc=x y"], "(a): bmc = x y: is neither an address nor a host name"),
        (["a=10.0.0.1,bmc=none", "b=10.0.0.1,bmc=none"], "HOST: hosts.b.address = 10.0.0.1: is also used by a"),
        (["a=10.0.0.1,bmc=none", "--cluster=A B"], "--cluster = A B: is not a name; allowed: lower-case"),
        (["a=10.0.0.1,bmc=none", "--user=a b"], "user = a b: is not a login name"),
        (["--inventory=nowhere.yaml"], "nowhere.yaml: cannot be read"),
        (["--inventory=empty.yaml"], "empty.yaml: contains no hosts"),
        (["--inventory=empty.yaml", "--user=ops"], "--user = ops: has no effect with --inventory"),
        (["a=10.0.0.1,bmc=none", "--stack=dev"], "Pulumi.dev.yaml: exists already"),
    ],
)
def test_wrong_input_is_named_and_nothing_is_written(project: Path, arguments: list[str], told: str) -> None:
    settings = "config:\n  metalswarm:fleet: {inventory: [a.yaml]}\nencryptionsalt: v1:abc\n"
    (project / "Pulumi.dev.yaml").write_text(settings)
    (project / "inventory" / "empty.yaml").write_text("hosts: {}\n")
    before = sorted(project.rglob("*"))
    done = CliRunner().invoke(app, arguments)
    assert isinstance(done.exception, SettingsError)
    assert told in str(done.exception)
    assert sorted(project.rglob("*")) == before
    assert (project / "Pulumi.dev.yaml").read_text() == settings


def make_project(folder: Path, monkeypatch: pytest.MonkeyPatch) -> str:
    """Run the command in a folder without a project, and return its output."""
    monkeypatch.chdir(folder)
    done = CliRunner().invoke(app, ["r1-01=10.77.1.11,bmc=none"], catch_exceptions=False)
    assert done.exit_code == 0, done.output
    return done.output


NEW_ENVIRONMENT = "python3.15 -m venv .venv && .venv/bin/pip install -r requirements.txt"


@pytest.fixture
def named_python(tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch) -> None:
    programs = tmp_path_factory.mktemp("programs")
    (programs / "python3.15").symlink_to(sys.executable)
    monkeypatch.setenv("PATH", str(programs), prepend=":")


@pytest.mark.usefixtures("named_python")
def test_an_empty_folder_becomes_a_project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    folder = tmp_path / "our servers"
    folder.mkdir()
    said = make_project(folder, monkeypatch)
    assert f"Next:\n  {NEW_ENVIRONMENT}\n  . ./.envrc\n  pulumi stack init" in said
    assert set((folder / ".envrc").read_text().splitlines()) <= set((CHECKOUT / ".envrc").read_text().splitlines())
    project = yaml.safe_load((folder / "Pulumi.yaml").read_text())
    assert project["name"] == "our-servers"
    assert "metalswarm.run()" in (folder / "__main__.py").read_text()
    assert "/.metalswarm/" in (folder / ".gitignore").read_text()
    (server,) = project["plugins"]["providers"]
    launcher = folder / server["path"] / "pulumi-resource-pulumi-python"
    failed = subprocess.run([launcher], cwd=folder, capture_output=True, text=True, check=False)
    assert NEW_ENVIRONMENT in failed.stderr
    python = folder / ".venv" / "bin" / "python"
    python.parent.mkdir(parents=True)
    python.write_text('#!/bin/sh\necho "$*"\n')
    python.chmod(0o755)
    started = subprocess.run([launcher, "127.0.0.1:7"], cwd=folder, capture_output=True, text=True, check=True)
    assert started.stdout == "-u -P -m metalswarm.providers.server 127.0.0.1:7\n"


def test_lists_of_a_folder_stay_and_get_missing_lines_by_command(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "requirements.txt").write_text("metalswarm==0.1.0\n")
    (tmp_path / ".gitignore").write_text("secrets/\n.venv")
    said = make_project(tmp_path, monkeypatch)
    assert (tmp_path / ".gitignore").read_text() == "secrets/\n.venv"
    (add,) = re.findall(r"^  (printf .*)$", said, re.MULTILINE)
    subprocess.run(add, shell=True, check=True)
    assert (tmp_path / ".gitignore").read_text() == "secrets/\n.venv\n/.metalswarm/\n__pycache__/\n"


def test_another_pulumi_project_gets_what_it_lacks(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "Pulumi.yaml").write_text("name: shop\nruntime: python")
    said = make_project(tmp_path, monkeypatch)
    assert not (tmp_path / "__main__.py").exists()
    assert (tmp_path / "plugin" / "pulumi-resource-pulumi-python").exists()
    (add,) = re.findall(r"^  (printf .*)$", said, re.MULTILINE)
    subprocess.run(add, shell=True, check=True)
    assert yaml.safe_load((tmp_path / "Pulumi.yaml").read_text()) == {**yaml.safe_load(PROJECT), "name": "shop"}


def test_a_program_of_its_own_needs_no_host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "Pulumi.yaml").write_text("name: shop\nruntime: python\n")
    monkeypatch.chdir(tmp_path)
    done = CliRunner().invoke(app, [], catch_exceptions=False)
    assert done.output.startswith("wrote plugin/pulumi-resource-pulumi-python\n")
    assert "\nNext:\n  printf " in done.output


def test_a_project_that_names_the_plugin_gets_it_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "Pulumi.yaml").write_text(PROJECT)
    monkeypatch.chdir(tmp_path)
    done = CliRunner().invoke(app, [], catch_exceptions=False)
    assert done.output.startswith("wrote plugin/pulumi-resource-pulumi-python\n")
    assert "Pulumi.yaml" not in done.output
    assert complete_project(tmp_path) == ({}, [])


@pytest.mark.parametrize("toolchain", ["poetry", "uv"])
def test_a_project_with_its_own_toolchain_gets_no_second_environment(tmp_path: Path, toolchain: str) -> None:
    runtime = {"name": "python", "options": {"toolchain": toolchain}}
    (tmp_path / "Pulumi.yaml").write_text(yaml.safe_dump({"name": "shop", "runtime": runtime}))
    texts, commands = complete_project(tmp_path)
    assert tmp_path / "requirements.txt" not in texts
    assert [command.split()[:2] for command in commands[2:-1]] == [[toolchain, "add"]]
    assert ("poetry env info" in texts[tmp_path / ".envrc"]) == (toolchain == "poetry")


@pytest.mark.parametrize(
    ("locks", "options", "edits", "tool"),
    [
        (["poetry.lock"], {}, ["toolchain: poetry"], "poetry"),
        (["infra/uv.lock"], {}, ["toolchain: uv"], "uv"),
        (["uv.lock", "infra/poetry.lock"], {}, ["toolchain: uv", "virtualenv: ../.venv"], "uv"),
        (["uv.lock"], {"virtualenv": "venv"}, ["toolchain: uv"], "uv"),
        (["poetry.lock"], {"toolchain": "pip"}, [], "python3.15"),
    ],
)
@pytest.mark.usefixtures("named_python")
def test_a_project_gets_metalswarm_with_the_tool_that_pulumi_detects(
    tmp_path: Path, locks: list[str], options: dict[str, str], edits: list[str], tool: str
) -> None:
    folder = tmp_path / "infra"
    folder.mkdir()
    (folder / "Pulumi.yaml").write_text(yaml.safe_dump({"runtime": {"name": "python", "options": options}}))
    for lock in locks:
        (tmp_path / lock).touch()
    _, commands = complete_project(folder)
    assert [command.split("`")[1] for command in commands if "runtime.options" in command] == edits
    assert commands[-2].split()[0] == tool


def test_a_project_below_the_lock_file_of_an_application_keeps_pip(tmp_path: Path) -> None:
    (tmp_path / "poetry.lock").touch()
    folder = tmp_path / "infra"
    create_files(new_project(folder)[0])
    text = (folder / "Pulumi.yaml").read_text()
    assert yaml.safe_load(text)["runtime"]["options"] == {"toolchain": "pip", "virtualenv": ".venv"}
    assert "export PULUMI_OPTION_SKIP_PLUGIN_PRE_INSTALL=true\n" in (folder / ".envrc").read_text()
    # Release 0.5 named no toolchain.
    (folder / "Pulumi.yaml").write_text(text.replace("toolchain: pip, ", ""))
    _, commands = complete_project(folder, repair=True)
    assert "# In Pulumi.yaml, add `toolchain: pip` to runtime.options" in commands
    assert not [command for command in commands if "poetry " in command]


def test_a_project_in_another_language_is_refused_unchanged(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "Pulumi.yaml").write_text("name: shop\nruntime: {name: nodejs}\n")
    with pytest.raises(SettingsError, match=r"Pulumi\.yaml: runtime = nodejs"):
        make_project(tmp_path, monkeypatch)
    assert [path.name for path in tmp_path.iterdir()] == ["Pulumi.yaml"]


@pytest.mark.parametrize(
    ("origin", "line"),
    [
        (None, "metalswarm==0.2.0"),
        ({"url": "file:///a/b.whl", "archive_info": {}}, "metalswarm @ file:///a/b.whl"),
        (
            {"url": "ssh://git@a/b", "vcs_info": {"vcs": "git", "requested_revision": "v0.2.0", "commit_id": "1a2b"}},
            "git+ssh://git@a/b@v0.2.0",
        ),
        (
            {"url": "https://a/b", "vcs_info": {"vcs": "git", "requested_revision": "main", "commit_id": "1a2b"}},
            "git+https://a/b@1a2b",
        ),
    ],
    ids=["index", "wheel", "tag", "branch"],
)
def test_a_project_requires_the_version_that_made_it(tmp_path: Path, monkeypatch, origin, line: str) -> None:
    installed = tmp_path / "metalswarm-0.2.0.dist-info"
    installed.mkdir()
    (installed / "METADATA").write_text("Name: metalswarm\nVersion: 0.2.0\n")
    if origin:
        (installed / "direct_url.json").write_text(json.dumps(origin))
    monkeypatch.setattr("metalswarm.project.new_project.distribution", lambda name: Distribution.at(installed))
    make_project(tmp_path, monkeypatch)
    assert (tmp_path / "requirements.txt").read_text() == f"{line}\n"


def workflows(*arguments: str) -> str:
    """Run `init --ci`, and return its output."""
    done = CliRunner().invoke(app, ["--ci", *arguments], catch_exceptions=False)
    assert done.exit_code == 0, done.output
    return done.output


def test_a_project_gets_workflows_once(project: Path) -> None:
    (project / "Pulumi.dev.yaml").touch()
    said = workflows()
    assert [line for line in said.splitlines() if line.startswith("wrote")] == [
        "wrote ../.github/workflows/preview.yml",
        "wrote ../.github/workflows/deploy.yml",
        "wrote ../tools/ci.sh",
    ]
    assert "METALSWARM_STACKS to `dev`" in said
    assert os.access(project / "tools" / "ci.sh", os.X_OK)
    assert "wrote" not in workflows()


def test_a_new_project_can_have_workflows_from_the_start(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    assert "METALSWARM_STACKS to `prod`" in workflows("r1-01=10.77.1.11,bmc=none")
    assert (tmp_path / ".github" / "workflows" / "deploy.yml").exists()
    assert (tmp_path / "Pulumi.prod.yaml").exists()


def test_a_changed_workflow_stays_until_its_owner_moves_it(project: Path) -> None:
    workflows()
    changed = project / ".github" / "workflows" / "deploy.yml"
    changed.write_text("name: Ours\n")
    with pytest.raises(SettingsError, match=r"deploy\.yml: exists already") as refused:
        workflows()
    assert changed.read_text() == "name: Ours\n"
    advised = re.match(r"`(.+?)`", refused.value.next_step)
    assert advised
    subprocess.run(advised[1], shell=True, check=True)
    assert workflows().count("wrote") == 1


def test_the_workflows_of_a_project_in_a_larger_repository_are_where_forges_look(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    project = tmp_path / "our servers"
    project.mkdir()
    (tmp_path / ".git").mkdir()
    (project / "Pulumi.yaml").touch()
    monkeypatch.chdir(project)
    workflows()
    preview = yaml.safe_load((tmp_path / ".github" / "workflows" / "preview.yml").read_text())
    (step,) = [step for step in preview["jobs"]["plan"]["steps"] if step.get("id") == "plan"]
    assert step["run"] == "exec 'our servers/tools/ci.sh' preview"
    assert (project / "tools" / "ci.sh").exists()

    second = tmp_path / "second"
    second.mkdir()
    (second / "Pulumi.yaml").touch()
    monkeypatch.chdir(second)
    with pytest.raises(SettingsError, match=r"preview\.yml: runs another project of this repository"):
        workflows()


def test_a_checkout_has_its_own_script() -> None:
    assert {path.name for path in ci_files(CHECKOUT)} == {"preview.yml", "deploy.yml"}


def test_a_new_stack_file_repeats_no_default(project: Path) -> None:
    written(project, "n1=10.0.0.1,bmc=none", "--cluster=blue")
    (file,) = project.glob("Pulumi.*.yaml")
    fleet = yaml.safe_load(file.read_text())["config"]["metalswarm:fleet"]
    assert "docker" not in fleet
    assert fleet["clusters"]["blue"].keys() == {"managers", "swarm"}


def test_a_project_of_pulumi_new_is_told_its_edit_and_keeps_its_environment(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("Pulumi.yaml").write_text("name: own\nruntime: {name: python, options: {virtualenv: venv}}\n")
    Path("__main__.py").write_text("import pulumi\n")
    Path("venv/bin").mkdir(parents=True)
    Path("venv/bin/pip").touch()
    said = CliRunner().invoke(app, ["root@127.0.9.1", "--cluster", "blue"]).output
    assert "\n  venv/bin/pip install -r requirements.txt\n" in said
    assert "`metalswarm.run()`" in said
    assert "Replace host-127-0-9-1 with the servers' host names" in said
    assert '"$PWD/venv/bin:' in Path(".envrc").read_text()


@pytest.mark.usefixtures("named_python")
def test_a_second_setup_finishes_the_environment(project):
    (project / ".venv").mkdir()
    texts, commands = complete_project(project, repair=True)
    assert {file.name for file in texts} == {".envrc", ".gitignore", "requirements.txt"}
    assert NEW_ENVIRONMENT in commands


def test_setup_chooses_the_key_that_the_hosts_accept(sshd, tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / ".ssh").mkdir()
    make_key(tmp_path / ".ssh/id_ed25519")
    (tmp_path / ".ssh/id_rsa").write_text((sshd.folder / "login").read_text())
    assert choose_key([sshd.access()]).source.endswith("id_rsa")


def test_a_refused_setup_names_the_keys_that_it_has_tried(sshd, tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / ".ssh").mkdir()
    make_key(tmp_path / ".ssh/id_ed25519")
    make_key(tmp_path / ".ssh/id_rsa")
    with pytest.raises(HostError, match=r"(?s)refuses the SSH login.*/id_ed25519.*/id_rsa.*correct the user"):
        choose_key([sshd.access()])


@pytest.mark.usefixtures("named_python")
def test_pulumi_install_in_a_clone_takes_the_python_of_the_project(tmp_path: Path, monkeypatch) -> None:
    folder = tmp_path / "servers"
    folder.mkdir()
    make_project(folder, monkeypatch)
    monkeypatch.delenv("PULUMI_PYTHON_CMD", raising=False)
    command = ["bash", "-c", '. ./.envrc; "$PULUMI_PYTHON_CMD" --version']
    assert subprocess.run(command, cwd=folder, capture_output=True, text=True, check=True).stdout.startswith(
        "Python 3.15"
    )
