"""A team without a checkout: from an empty folder to a swarm and back, with what documents and commands say."""

import json
import os
import re
import shutil
import subprocess
import textwrap
from collections.abc import Callable
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from lab.api import Lab
from lab.mirror import CONSUL_VERSION
from tests.lab.fleets import reinstall_all
from tests.lab.labs import small_lab, ssh
from tests.lab.terminal import Terminal
from tests.package import build, copy_sources
from tests.unit.docs.markdown import CHECKOUT, Document
from tools.packages import LOCK

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = (
    "metalswarm/cli/init.py",
    "metalswarm/project/launcher",
    "metalswarm/project/new_project.py",
    "metalswarm/project/setup",
    "pyproject.toml",
)

YES = {"Do you want to perform this": "yes"}
"""Answer to Pulumi's question before it changes anything."""


def files(kind: str, folder: Path) -> list[str]:
    """Build two versions, and return what `pip install` takes for each."""
    sources = copy_sources(folder)
    return [build(kind, sources, version=version).as_uri() for version in ("1001.0", "1002.0")]


def repository(folder: Path) -> list[str]:
    """Make a repository of the working tree, and return what `pip install` takes for two of its branches."""
    git = ["git", "-C", str(copy_sources(folder)), "-c", "user.name=tests", "-c", "user.email=tests@localhost"]
    for command in (
        "init --quiet --initial-branch=main",
        "add --all",
        "commit --quiet --message=first",
        "checkout --quiet -b next",
        "commit --quiet --message=second --allow-empty",
    ):
        subprocess.run([*git, *command.split()], check=True)
    return [f"git+{folder.as_uri()}@{branch}" for branch in ("main", "next")]


def documented(file: str, section: str, word: str = "") -> list[str]:
    """Return the shell commands of the first block with `word` in a section."""
    document = Document(CHECKOUT / file, (CHECKOUT / file).read_text(encoding="utf-8"))
    blocks = Document(document.path, document.section(section)).blocks
    return next(block.text.splitlines() for block in blocks if block.language == "sh" and word in block.text)


def environment(home: Path, pulumi: Path) -> dict[str, str]:
    """Return the variables of a user who has only Pulumi and the settings of this machine's package sources."""
    ours = ("DOCKER_", "METALSWARM_", "PULUMI_", "PYTHON", "VIRTUAL_ENV", "XDG_")
    kept = {name: value for name, value in os.environ.items() if not name.startswith(ours)}
    path = [folder for folder in kept["PATH"].split(":") if not Path(folder).is_relative_to(CHECKOUT)]
    # As new as in the checkout's own environment, so that a new release cannot fail the test.
    pinned = re.findall(r"^(\S+==.+?) \\$", LOCK.read_text(), re.MULTILINE)
    constraint = home / "constraint.txt"
    constraint.write_text("\n".join(pinned))
    caches = {"PIP_CACHE_DIR": str(Path.home() / ".cache" / "pip"), "PIP_CONSTRAINT": str(constraint)}
    homes = {"HOME": str(home), "PULUMI_HOME": str(home / ".pulumi")}  # Pulumi ignores HOME
    return {**kept, **caches, **homes, "PATH": ":".join([str(pulumi.parent), *path])}


def use_mirror(lab: Lab, settings: Path) -> None:
    """Name the lab's Consul and registry in a stack file or an included file, because the hosts have no internet."""
    url = f"{lab.spec.mirror_url}/consul/{CONSUL_VERSION}/consul"
    file = lab.spec.directory / "mirror" / "www" / url.removeprefix(f"{lab.spec.mirror_url}/")
    digest = file.with_name("consul.sha256").read_text().split()[0]
    consul = f"consul: {{version: {CONSUL_VERSION}, url: '{url}', sha256: '{digest}'}}\n"
    keys = f"{consul}docker: {{daemon: {{registry-mirrors: ['{lab.spec.mirror_url}']}}}}\n"
    text, fleet = settings.read_text(), "  metalswarm:fleet:\n"
    if consul not in text:
        settings.write_text(
            text.replace(fleet, fleet + textwrap.indent(keys, "    ")) if fleet in text else text + keys
        )


def logins(lab: Lab) -> list[int]:
    """Count the logins on each host, with this one."""
    count = "journalctl --quiet --unit ssh --output cat | grep --count Accepted"
    return [int(ssh(lab, machine.name, count)) for machine in lab.spec.machines]


@pytest.mark.job
@pytest.mark.parametrize(
    ("source", "hosts"),
    [
        pytest.param(partial(files, "wheel"), 1, id="wheel"),
        pytest.param(partial(files, "sdist"), 3, id="sdist", marks=pytest.mark.full),
        pytest.param(repository, 4, id="git", marks=pytest.mark.full),
    ],
)
def test_an_empty_folder_becomes_a_swarm(source: Callable[[Path], list[str]], hosts: int, pulumi_bin: Path) -> None:
    enter, make, install = documented("README.md", "## Quick start", "pip install")
    with TemporaryDirectory(prefix="metalswarm-team-") as home, small_lab(hosts=hosts, bmc_port=623) as lab:
        first, later = source(Path(home, "package"))
        machines = lab.spec.machines
        names = [machine.name for machine in machines]
        reinstall_all(lab, names)
        folder, key = Path(home, "servers"), Path(home, ".ssh", "id_ed25519")
        folder.mkdir()
        key.parent.mkdir(mode=0o700)
        shutil.copy(lab.ssh_key, key)
        with Terminal(folder, environment(Path(home), pulumi_bin)) as terminal:
            terminal.type(enter)
            terminal.type(make)
            terminal.type(install.replace("$clone", first))
            named = " ".join(f"{machine.name}={machine.address},bmc={machine.bmc}" for machine in machines)
            login = {"BMC user": lab.bmc_login.user, "BMC password:": lab.bmc_login.password}
            terminal.type(f"metalswarm init {named} --cluster blue --setup", login)
            use_mirror(lab, folder / "Pulumi.prod.yaml")
            terminal.type(". ./.envrc")
            terminal.type("pulumi up", YES)
            terminal.type("metalswarm status")
            terminal.type("metalswarm context blue")
            nodes = terminal.type("docker --context blue node ls --format '{{.Hostname}} {{.Status}}'")
            assert sorted(re.findall(r"^(\w+) Ready$", nodes, re.MULTILINE)) == names

            old, seen = terminal.type("metalswarm --version"), logins(lab)
            (folder / "requirements.txt").write_text(f"{later}\n")
            terminal.type("pip install -r requirements.txt")
            terminal.type("pulumi preview --expect-no-changes")
            assert terminal.type("metalswarm --version") != old
            assert logins(lab) == [number + 1 for number in seen]

            terminal.type("pulumi destroy", YES)
        for name in names:
            assert json.loads(ssh(lab, name, "cat /var/lib/metalswarm/marker.json"))["state"] == "released"
