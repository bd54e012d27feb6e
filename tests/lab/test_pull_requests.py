"""Pull requests of a team that has the package, on a Gitea with its runner and virtual servers.

From the push to the deploy, and a forged approval.
"""

import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import yaml

from metalswarm.commands.review.approval import LABEL
from tests.lab.gitea import Gitea, gitea
from tests.lab.labs import host_identity
from tests.lab.stack import MANAGER_KEY, SEED, LabStack
from tests.package import build, copy_sources, make_environment
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = (
    "metalswarm/cli/ci.py",
    "metalswarm/project/workflows",
    "metalswarm/commands/review",
    "metalswarm/cli/plan.py",
)

REPOSITORY = "acme/metal"
CHECK = "Preview / preview (pull_request)"


@dataclass
class Team:
    """A repository with the settings of a running stack, and the people who work on it.

    dev writes changes, ann approves and merges them, and eve may read and comment.

    :ivar runner: the runner of the repository's jobs.
    :ivar environment: of the runner.
    """

    forge: Gitea
    stack: LabStack
    folder: Path
    environment: dict[str, str]
    runner: ExitStack

    def restart_runner(self) -> None:
        """Stop the runner, with the jobs that run, and start it again."""
        self.runner.close()
        self.runner.enter_context(self.forge.runner(self.environment))

    def git(self, *arguments: str) -> str:
        command = ["git", "-c", "user.name=dev", "-c", "user.email=dev@example.net", *arguments]
        done = subprocess.run(command, cwd=self.folder, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()

    def commit(self, **settings: Any) -> str:
        """Commit a change of the fleet document, or none; return the commit."""
        path = self.folder / "Pulumi.dev.yaml"
        document = yaml.safe_load(path.read_text())
        document["config"]["metalswarm:fleet"] |= settings
        path.write_text(yaml.safe_dump(document))
        self.git("add", "--all")
        self.git("commit", "--quiet", "--allow-empty", "--message", f"Change {' and '.join(settings) or 'nothing'}")
        return self.git("rev-parse", "HEAD")

    def push(self, branch: str) -> None:
        """Push the newest commit as dev."""
        self.git("push", "--quiet", self.forge.remote(REPOSITORY, "dev"), f"HEAD:refs/heads/{branch}")

    def update(self) -> None:
        """Check out what `main` has on the server."""
        self.git("fetch", "--quiet", self.forge.remote(REPOSITORY, "dev"), "main")
        self.git("checkout", "--quiet", "--detach", "FETCH_HEAD")

    def propose(self, branch: str, **settings: Any) -> tuple[int, str]:
        """Open a pull request as dev; return its number and its commit."""
        self.update()
        commit = self.commit(**settings)
        self.push(branch)
        request = {"head": branch, "base": "main", "title": branch}
        return self.forge.ask("POST", f"repos/{REPOSITORY}/pulls", by="dev", json=request)["number"], commit

    def comments(self, pull: int) -> list[tuple[str, str]]:
        """Return the authors and texts of all comments."""
        found = self.forge.ask("GET", f"repos/{REPOSITORY}/issues/{pull}/comments")
        return [(one["user"]["login"], one["body"]) for one in found]

    def approve(self, pull: int) -> None:
        """Add the label for erased disks as ann."""
        self.forge.ask("POST", f"repos/{REPOSITORY}/issues/{pull}/labels", by="ann", json={"labels": [LABEL]})

    def merge(self, pull: int, *, by: str = "ann", **options: Any) -> str:
        """Merge a pull request; return the new commit of `main`."""
        self.forge.ask("POST", f"repos/{REPOSITORY}/pulls/{pull}/merge", by=by, json={"Do": "merge", **options})
        return str(self.forge.ask("GET", f"repos/{REPOSITORY}/branches/main")["commit"]["id"])

    def run(self, commit: str, *, after: int = 0) -> dict[str, Any]:
        """Return the newest run of a commit; an empty map if there is none yet.

        :param after: an earlier run.
        """
        found = self.forge.ask("GET", f"repos/{REPOSITORY}/actions/runs", params={"head_sha": commit})
        return next((one for one in found["workflow_runs"] if one["id"] > after), {})

    def ended(self, commit: str, conclusion: str, *, after: int = 0) -> dict[str, Any]:
        """Wait for the end of a run, whose last job must have a conclusion; see :meth:`run`."""

        def last_job() -> dict[str, Any]:
            found = self.run(commit, after=after)
            jobs = self.forge.jobs(REPOSITORY, found["id"]) if found else {}
            return jobs.get("preview") or jobs.get("result") or {}

        has_ended = f"a run for {commit[:8]} ends"
        wait_for(has_ended, lambda: last_job().get("status") == "completed", seconds=400, interval=1)
        run = self.run(commit, after=after)
        assert last_job()["conclusion"] == conclusion, self.forge.log(REPOSITORY, run["id"])
        return run


@pytest.fixture(scope="module")
def team(small_stack: LabStack, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Team]:
    pool = {"cluster": "blue", "generation": 1, "on_destroy": "off"}
    small_stack.fleet["pools"] = {
        "core": {**pool, "hosts": ["n1"]},
        "web": {**pool, "hosts": ["n2"]},
        "spare": {"purpose": "free", "hosts": ["n3"], "generation": 1, "power": "off", "on_destroy": "off"},
    }
    folder = small_stack.lab.spec.directory
    (folder / "data").mkdir(exist_ok=True)
    small_stack.fleet["folder"] = str(folder / "data")
    small_stack.up().expect()
    environment = {
        "METALSWARM_CACHE": str(folder / "packages"),
        "PATH": f"{small_stack.project.pulumi.parent}:{os.environ['PATH']}",
        "PULUMI_HOME": str(folder / "pulumi"),
    }
    shutil.rmtree(folder / "gitea", ignore_errors=True)  # of a lab that was kept
    with gitea(folder / "gitea") as forge, ExitStack() as runner:
        # A new project has the name of its folder. Below this checkout, it would be no new one.
        team = Team(forge, small_stack, tmp_path_factory.mktemp("team") / "metalswarm", environment, runner)
        _create_repository(team)
        team.restart_runner()
        team.ended(team.git("rev-parse", "HEAD"), "success")
        yield team


def _create_repository(team: Team) -> None:
    forge, stack = team.forge, team.stack
    for name in ("dev", "ann", "eve"):
        forge.add_user(name)
    forge.ask("POST", "orgs", json={"username": "acme"})
    forge.ask("POST", "orgs/acme/repos", json={"name": "metal", "default_branch": "main"})
    for name in ("dev", "ann"):
        forge.ask("PUT", f"repos/{REPOSITORY}/collaborators/{name}", json={"permission": "write"})
    # As docs/operations/pull-requests.md says it.
    forge.ask("POST", f"repos/{REPOSITORY}/labels", json={"name": LABEL, "color": "#ff0000"})
    required = {"enable_status_check": True, "status_check_contexts": [CHECK], "enable_push": True}
    forge.ask("POST", f"repos/{REPOSITORY}/branch_protections", json={"rule_name": "main", **required})
    backend = stack.project.variables["PULUMI_BACKEND_URL"]
    for name, value in {"METALSWARM_STACKS": "dev", "PULUMI_BACKEND_URL": backend}.items():
        forge.ask("POST", f"repos/{REPOSITORY}/actions/variables/{name}", json={"value": value})
    passphrase = stack.project.variables["PULUMI_CONFIG_PASSPHRASE"]
    forge.ask("PUT", f"repos/{REPOSITORY}/actions/secrets/PULUMI_CONFIG_PASSPHRASE", json={"data": passphrase})

    make_environment(team.folder / ".venv", build("wheel", copy_sources(team.folder.with_name("sources"))))
    shutil.copy(stack.project.folder / "inventory.yaml", team.folder)
    init = [".venv/bin/metalswarm", "init", "--ci", "--stack=dev", "--inventory=inventory.yaml"]
    subprocess.run(init, cwd=team.folder, env={**os.environ, "PYTHONPATH": ""}, check=True)
    for workflow in team.folder.glob(".github/workflows/*.yml"):
        # This Gitea has no commits of GitHub's own action.
        workflow.write_text(re.sub(r"(?<=actions/checkout@)\S+", "main", workflow.read_text()))
    shutil.copy(stack.project.folder / "Pulumi.dev.yaml", team.folder)
    login = stack.lab.bmc_login
    secrets = {
        "seed": SEED,
        "bmc-default": f"{login.user}:{login.password}",
        "ssh-default": stack.lab.ssh_key.read_text(),
        "manager-default": MANAGER_KEY,
    }
    for name, value in secrets.items():
        subprocess.run(
            stack.project.command("config", "set", "--secret", f"metalswarm:{name}", "--stack", "dev"),
            cwd=team.folder,
            env=stack.project.variables,
            input=value,
            text=True,
            check=True,
            capture_output=True,
        )
    team.git("init", "--quiet", "--initial-branch=main")
    team.commit()
    team.push("main")


def pools(stack: LabStack, **hosts: list[str]) -> dict[str, Any]:
    """Return the pools with other hosts."""
    return {name: {**pool, "hosts": hosts.get(name, pool["hosts"])} for name, pool in stack.fleet["pools"].items()}


@pytest.mark.job("repair")
def test_the_nightly_job_proposes_a_free_server_for_a_dead_one(team: Team) -> None:
    dead = team.stack.lab.host("n2")
    dead.unplug()
    dead.kill()
    team.update()
    commit = team.git("rev-parse", "HEAD")
    last = team.run(commit)["id"]
    request = {"ref": "refs/heads/main", "inputs": {"task": "nightly"}}
    team.forge.ask("POST", f"repos/{REPOSITORY}/actions/workflows/deploy.yml/dispatches", json=request)
    ended = team.ended(commit, "failure", after=last)
    pulls = team.forge.ask("GET", f"repos/{REPOSITORY}/pulls", params={"state": "open"})
    assert len(pulls) == 1, team.forge.log(REPOSITORY, ended["id"])
    (pull,) = pulls
    assert pull["title"] == "Heal dev: n2 does not answer, power: no answer"
    ((author, comment),) = team.comments(pull["number"])
    assert (author, "The disks of 1 host will be erased: n3" in comment) == ("gitea-actions", True)

    (check,) = team.forge.ask("GET", f"repos/{REPOSITORY}/commits/{pull['head']['sha']}/statuses")
    assert (check["context"], check["status"]) == (CHECK, "failure")

    team.approve(pull["number"])
    team.ended(pull["head"]["sha"], "success")
    team.ended(team.merge(pull["number"]), "success")
    assert {name: node["state"] for name, node in team.stack.swarm_nodes().items()} == {"n1": "ready", "n3": "ready"}


def test_a_push_leads_to_a_comment_an_approval_a_merge_and_a_deploy(team: Team) -> None:
    pull, commit = team.propose("grow", pools=pools(team.stack, web=["n2", "n3"], spare=[]))
    refused = team.ended(commit, "failure")
    ((author, comment),) = team.comments(pull)
    assert (author, "The disks of 1 host will be erased: n3" in comment) == ("gitea-actions", True)
    with pytest.raises(AssertionError, match="Not all required status checks successful"):
        team.merge(pull)

    team.approve(pull)
    team.ended(commit, "success", after=refused["id"])
    ((_, comment),) = team.comments(pull)
    assert "ann" in comment
    merged = team.merge(pull)
    wait_for("the deploy runs", lambda: team.run(merged).get("status") == "in_progress")
    team.update()
    next_ = team.commit()
    team.push("main")
    deployed = team.ended(merged, "success")
    assert list(Path(team.stack.fleet["folder"]).rglob("n3*")), "the host records outlive the runner's checkout"
    assert team.stack.swarm_nodes()["n3"]["state"] == "ready"
    waited = team.ended(next_, "success")
    assert team.forge.jobs(REPOSITORY, deployed["id"])["deploy"]["completed_at"] <= waited["started_at"]


@pytest.mark.job("maintenance")
def test_a_run_by_hand_undoes_manual_changes(team: Team) -> None:
    file = "/etc/docker/daemon.json"
    before = team.stack.ssh("n2", f"cat {file}")
    team.stack.ssh("n2", f"""sed -i '1a "debug": true,' {file} && systemctl restart docker""")
    team.update()
    commit = team.git("rev-parse", "HEAD")
    last = team.run(commit)["id"]
    workflow = f"repos/{REPOSITORY}/actions/workflows/deploy.yml/dispatches"
    for task, conclusion in (("drift", "failure"), ("correct", "success"), ("drift", "success")):
        team.forge.ask("POST", workflow, json={"ref": "refs/heads/main", "inputs": {"task": task}})
        last = team.ended(commit, conclusion, after=last)["id"]
    assert team.stack.ssh("n2", f"cat {file}") == before


@pytest.mark.job("maintenance")
def test_the_check_of_a_stopped_runner_fails(team: Team) -> None:
    _, commit = team.propose("nothing")
    jobs = team.forge.folder / "runner" / "jobs"
    wait_for("the preview runs", lambda: any(jobs.glob("*/*/.venv")))
    team.restart_runner()
    team.ended(commit, "failure")


def test_a_copied_comment_approves_no_other_host(team: Team) -> None:
    before = host_identity(team.stack.lab, "n2")
    pull, commit = team.propose("reinstall", hosts={"n2": {"generation": 2}})
    refused = team.ended(commit, "failure")
    team.approve(pull)
    approved = team.ended(commit, "success", after=refused["id"])
    ((_, comment),) = team.comments(pull)

    both = pools(team.stack, web=["n2", "n3"], spare=[])
    new = team.commit(hosts={"n2": {"generation": 2}, "n3": {"generation": 2}}, pools=both)
    forged = comment.replace(commit, new).replace("erases n2", "erases n2 n3")
    team.forge.ask("POST", f"repos/{REPOSITORY}/issues/{pull}/comments", by="eve", json={"body": forged})
    team.push("reinstall")
    team.ended(new, "failure", after=approved["id"])
    written = dict(team.comments(pull))
    assert written["eve"] == forged
    assert "The disks of 2 hosts will be erased: n2, n3" in written["gitea-actions"]
    assert team.forge.ask("GET", f"repos/{REPOSITORY}/issues/{pull}/labels") == []

    # An administrator can merge without the check.
    merged = team.merge(pull, by="boss", force_merge=True)
    deployed = team.ended(merged, "failure")
    assert "the disks of n2, n3 would be erased without approval" in team.forge.log(REPOSITORY, deployed["id"])
    assert host_identity(team.stack.lab, "n2") == before
