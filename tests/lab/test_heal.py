"""A dead worker, replaced by an edit that `metalswarm heal` proposes and `pulumi up` carries out."""

import re
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import yaml

from metalswarm.local.local_files import is_locked
from tests.lab.stack import LabStack
from tests.unit.review.github import TOKEN, Github, serve
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = (
    "metalswarm/commands/proposals",
    "metalswarm/cli/heal.py",
    "metalswarm/cli/scale.py",
    "metalswarm/project/settings_edit.py",
)

POOLS = {
    "core": {"cluster": "blue", "hosts": ["n1"], "generation": 1, "on_destroy": "off"},
    "web": {"cluster": "blue", "hosts": ["n2"], "generation": 1, "on_destroy": "off"},
    "spare": {"purpose": "free", "hosts": ["n3"], "generation": 1, "power": "off", "on_destroy": "off"},
}


@pytest.fixture(scope="module")
def stack(small_stack: LabStack) -> LabStack:
    small_stack.fleet["pools"] = POOLS
    small_stack.up().expect()
    return small_stack


def git(folder: Path, *arguments: str) -> str:
    command = ["git", "-c", "user.name=ada", "-c", "user.email=ada@example.net", *arguments]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, check=True).stdout.strip()


@pytest.fixture
def forge(stack: LabStack, tmp_path: Path) -> Iterator[Github]:
    """Put the settings into a repository with a remote, and give the API of its pull requests."""
    folder, remote = stack.project.folder, tmp_path / "remote.git"
    (folder / ".gitignore").write_text("*\n!.gitignore\n!__main__.py\n!Pulumi*.yaml\n!inventory.yaml\n")
    git(tmp_path, "init", "--quiet", "--bare", str(remote))
    git(folder, "init", "--quiet", "--initial-branch=main")
    git(folder, "add", ".")
    git(folder, "commit", "--quiet", "--message=settings")
    git(folder, "remote", "add", "origin", str(remote))
    git(folder, "push", "--quiet", "origin", "main")
    with serve(Github(pushed_commit=lambda branch: git(remote, "rev-parse", branch))) as github:
        before = dict(stack.project.environment)
        stack.project.environment |= {
            "GITHUB_API_URL": github.url,
            "GITHUB_REPOSITORY": "acme/metal",
            "GITHUB_GRAPHQL_URL": f"{github.url}/graphql",
            "GITHUB_TOKEN": TOKEN,
            "GITHUB_REF_NAME": "main",
        }
        yield github
        stack.project.environment = before


def test_a_dead_worker_is_replaced_after_a_merge(stack: LabStack, forge: Github) -> None:
    folder = stack.project.folder
    assert stack.metalswarm("heal", "--stack", "dev").stdout == "nothing to heal\n"
    stack.lab.host("n2").unplug()
    stack.lab.host("n2").kill()

    before = (folder / "Pulumi.dev.yaml").read_text()
    done = stack.metalswarm("heal", "--pull-request", "--stack", "dev")
    assert done.returncode == 0, done.stderr
    (pull,) = forge.proposed
    assert pull["title"] == "Heal dev: n2 does not answer, power: no answer"
    assert "n3: WILL BE INSTALLED, the disks are erased" in pull["body"]
    (comment,) = forge.texts(pull["number"])
    assert "blue: n3 joins as worker" in comment
    assert forge.checks == {pull["head"]["sha"]: ("preview", "failure")}, "erasing n3 needs an approval"
    # The checkout of the job stays as it was.
    assert (folder / "Pulumi.dev.yaml").read_text() == before
    assert git(folder, "status", "--porcelain") == ""

    again = stack.metalswarm("heal", "--pull-request", "--stack", "dev")
    assert again.stdout == f"{pull['html_url']} is open. Merge or close it before another one\n"
    pull["state"] = "closed"
    declined = stack.metalswarm("heal", "--pull-request", "--stack", "dev")
    assert "was closed without a merge, so it is not opened again" in declined.stdout
    assert len(forge.proposed) == 1

    git(folder, "fetch", "--quiet", "origin", pull["head"]["ref"])
    merged = yaml.safe_load(git(folder, "show", "FETCH_HEAD:Pulumi.dev.yaml"))
    stack.fleet = merged["config"]["metalswarm:fleet"]
    with ThreadPoolExecutor() as pool:
        update = pool.submit(stack.up)
        wait_for("the update changes hosts", lambda: is_locked(folder / ".metalswarm/run/server-metalswarm.dev.lock"))
        watched = stack.metalswarm("status", "--watch", "--stack", "dev", timeout=300)
        update.result().expect()
    assert watched.returncode == 0, watched.stdout
    # First what the hosts wait for, then the usual table.
    assert re.search(r"^n3: DockerEngine: .+$", watched.stdout, re.MULTILINE)
    assert re.search(r"^n3: done after \d+ s$", watched.stdout, re.MULTILINE)
    assert re.search(r"^n3 +\S+ +swarm blue +on +ready", watched.stdout, re.MULTILINE)
    assert {name: node["state"] for name, node in stack.swarm_nodes().items()} == {"n1": "ready", "n3": "ready"}

    assert stack.metalswarm("report", "--stack", "dev").stdout == "wrote dev.html\n"
    page = (folder / "dev.html").read_text()
    assert "2 of 3 servers in order, 1 on hold" in page
    assert "n2: on hold: does not answer" in page


def test_a_pool_changes_its_size_by_an_edit(stack: LabStack) -> None:
    stack.preview()  # writes the settings
    file = stack.project.folder / "Pulumi.dev.yaml"
    before = file.read_text()
    done = stack.metalswarm("scale", "web", "-1", "--stack", "dev")
    assert done.returncode == 0, done.stderr
    assert "web: n3 leaves" in done.stdout
    assert yaml.safe_load(file.read_text())["config"]["metalswarm:fleet"]["pools"]["spare"]["hosts"] == ["n3"]
    # n3 has a system of the pool's generation, and its hardware is known since it was in service.
    done = stack.metalswarm("scale", "web", "+1", "--cpus", "1", "--stack", "dev")
    assert "web: n3 joins" in done.stdout
    assert "INSTALLED" not in done.stdout
    assert yaml.safe_load(file.read_text()) == yaml.safe_load(before)
    refused = stack.metalswarm("scale", "web", "+1", "--stack", "dev")
    assert (refused.returncode, "web lacks 1 hosts" in refused.stderr) == (2, True)
