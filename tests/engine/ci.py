"""A stack of the real program on fake metal in a git repository, and `tools/ci.sh` run on it as a CI would."""

import json
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.engine.fakemetal.stack import create_stack
from tests.engine.project import CHECKOUT, Project
from tests.lab.scenario import base, patched, write_inventory
from tests.unit.review.github import TOKEN, Github

_IGNORED = "*\n!.gitignore\n!__main__.py\n!Pulumi*.yaml\n!inventory.yaml\n"


@dataclass(frozen=True)
class Ended:
    """Result of a run.

    :ivar summary: what the run has written for the page of the job.
    """

    code: int
    output: str
    summary: str


@dataclass(frozen=True)
class Checkout:
    """A clone, in which `main` has the settings of the dev stack."""

    project: Project

    @classmethod
    def create(cls, folder: Path, pulumi: Path) -> Checkout:
        """Create the stack and its hosts, and commit the settings."""
        found = cls(create_stack(folder, pulumi))
        for name in (".envrc", ".venv", "tools"):
            (folder / name).symlink_to(CHECKOUT / name)
        (folder / ".gitignore").write_text(_IGNORED)
        write_inventory(folder)
        found.git("init", "--quiet", "--initial-branch=main")
        found.commit({})
        found.project.up().expect()
        return found

    def git(self, *arguments: str) -> str:
        command = ["git", "-c", "user.name=CI", "-c", "user.email=ci@example.net", *arguments]
        done = subprocess.run(command, cwd=self.project.folder, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()

    def commit(self, edit: Mapping[str, Any], *, program: str = "") -> str:
        """Commit an edit of the dev stack's document, and return the commit.

        :param program: statement to add to the Pulumi program.
        """
        self.project.config({"metalswarm:fleet": json.dumps(patched(base(), edit))})
        if program:
            entry = self.project.folder / "__main__.py"
            own = f"def own(built):\n    {program}\n\n\nmetalswarm.run(own)"
            entry.write_text(entry.read_text().replace("metalswarm.run()", own))
        self.git("add", ".")
        self.git("commit", "--quiet", "--allow-empty", "--message=edit")
        return self.git("rev-parse", "HEAD")

    def branch(self, name: str) -> None:
        """Begin a branch at `main`."""
        self.git("checkout", "--quiet", "-B", name, "main")

    def run(self, task: str, github: Github | None = None, pull: int = 0, **variables: str) -> Ended:
        """Run a task to its end; see :meth:`start`."""
        summary = self.project.folder / "summary.md"
        summary.unlink(missing_ok=True)
        with self.start(task, github, pull, **variables) as process:
            output, _ = process.communicate(timeout=120)
        return Ended(process.returncode, output, summary.read_text() if summary.exists() else "")

    def start(self, task: str, github: Github | None = None, pull: int = 0, **variables: str) -> subprocess.Popen[str]:
        """Start `tools/ci.sh`, which becomes `metalswarm ci`.

        :param github: where the pull requests are; None for another CI.
        :param pull: number of the pull request that the run is about.
        """
        folder = self.project.folder
        event = folder / "event.json"
        head = {"sha": self.git("rev-parse", "HEAD")}
        about = {"number": pull, "head": head, "base": {"ref": "main"}}
        event.write_text(json.dumps({"pull_request": about} if pull else {}))
        self.git("update-ref", "refs/remotes/origin/main", "main")
        given = {"GITHUB_API_URL": "", "GITHUB_EVENT_PATH": "", "GITHUB_STEP_SUMMARY": "", "GITHUB_BASE_REF": ""}
        if github:
            given = {
                "GITHUB_API_URL": github.url,
                "GITHUB_REPOSITORY": "acme/metal",
                "GITHUB_GRAPHQL_URL": f"{github.url}/graphql",
                "GITHUB_TOKEN": TOKEN,
                "GITHUB_BASE_REF": "main" if pull else "",
                "GITHUB_EVENT_PATH": str(event),
                "GITHUB_STEP_SUMMARY": str(folder / "summary.md"),
            }
        return subprocess.Popen(
            ["tools/ci.sh", task],
            cwd=folder,
            env={**self.project.variables, "METALSWARM_STACKS": '["dev"]', **given, **variables},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
