"""A Gitea on the loopback interface, with a runner that works on this machine, built from their Go modules."""

import base64
import json
import os
import signal
import socket
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import httpx

from tests.waiting import wait_for
from tools import __main__ as tools
from tools.cache import ROOT
from tools.golang import go_variables

_GITEA = ROOT / "tools" / "go" / "gitea"
_SETTINGS = """\
I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true
RUN_USER = root
WORK_PATH = {folder}
[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = {port}
ROOT_URL = http://127.0.0.1:{port}/
STATIC_ROOT_PATH = {static}
OFFLINE_MODE = true
DISABLE_SSH = true
[database]
DB_TYPE = sqlite3
[security]
INSTALL_LOCK = true
[actions]
DEFAULT_ACTIONS_URL = self
[cron.update_checker]
ENABLED = false
"""
_RUNNER_SETTINGS = """\
runner:
  labels: ["self-hosted:host", "ubuntu-24.04:host"]
  capacity: 2
  fetch_interval: 1s
cache:
  enabled: false
host:
  workdir_parent: {folder}/jobs
"""
# What the workflows ask of actions/checkout, which is not here.
_CHECKOUT = """\
name: Checkout
inputs:
  fetch-depth: {default: "1"}
  clean: {default: "true"}
  persist-credentials: {default: "true"}
runs:
  using: composite
  steps:
    - shell: bash
      run: |
        git init --quiet .
        git fetch --quiet "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" '+refs/heads/*:refs/remotes/origin/*' "$GITHUB_REF"
        git checkout --quiet --force "$GITHUB_SHA"
"""


@dataclass
class Gitea:
    """The server, asked through its API.

    :ivar tokens: of each user.
    """

    folder: Path
    url: str
    tokens: dict[str, str] = field(default_factory=dict)

    def ask(self, method: str, path: str, *, by: str = "boss", **kw: Any) -> Any:
        """Send a request as a user, and return the answer."""
        headers = {"Authorization": f"token {self.tokens[by]}"}
        answer = httpx.request(method, f"{self.url}/api/v1/{path}", headers=headers, timeout=30, **kw)
        assert answer.is_success, f"{method} {path}: {answer.status_code} {answer.text}"
        return answer.json() if answer.headers.get("Content-Type", "").startswith("application/json") else answer.text

    def add_user(self, name: str) -> None:
        """Create a user with a token; the first one is the administrator `boss`."""
        mail = f"{name}@example.net"
        options = ["--username", name, "--email", mail, "--random-password", "--must-change-password=false"]
        admin = ["--admin"] if not self.tokens else []
        token = ["--access-token", "--access-token-scopes", "all"]
        told = self.command("admin", "user", "create", *options, *admin, *token)
        self.tokens[name] = told.split()[-1]

    def command(self, *arguments: str) -> str:
        """Run a command of Gitea's own program."""
        command = [str(tools.gitea()), "--config", str(self.folder / "app.ini"), *arguments]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout.strip()

    def remote(self, repository: str, user: str) -> str:
        """Return the address from which and to which a user's git works."""
        return self.url.replace("://", f"://{user}:{self.tokens[user]}@") + f"/{repository}.git"

    def jobs(self, repository: str, run: int) -> dict[str, dict[str, Any]]:
        """Return the jobs of a run by their names."""
        found = self.ask("GET", f"repos/{repository}/actions/runs/{run}/jobs")["jobs"]
        return {job["name"]: job for job in found}

    def log(self, repository: str, run: int) -> str:
        """Return the logs of all jobs of a run."""
        jobs = self.jobs(repository, run).values()
        return "\n".join(self.ask("GET", f"repos/{repository}/actions/jobs/{job['id']}/logs") for job in jobs)

    @contextmanager
    def runner(self, environment: Mapping[str, str]) -> Iterator[subprocess.Popen[bytes]]:
        """Run jobs on this machine, in folders that the runner deletes after each job."""
        program, folder = str(tools.gitea_runner()), self.folder / "runner"
        folder.mkdir(exist_ok=True)
        config = folder / "config.yaml"
        config.write_text(_RUNNER_SETTINGS.format(folder=folder))
        if not (folder / ".runner").exists():
            token = self.command("actions", "generate-runner-token").split()[-1]
            command = [program, "register", "--no-interactive", "--instance", self.url, "--token", token]
            subprocess.run([*command, "--config", config], cwd=folder, check=True, capture_output=True)
        command = [program, "daemon", "--config", str(config)]
        with _started(command, folder, {**os.environ, **environment}, seconds=60) as process:
            yield process


@contextmanager
def gitea(folder: Path) -> Iterator[Gitea]:
    """Run the server in a folder, with the administrator `boss` and an action that checks out a repository."""
    folder.mkdir(parents=True)
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    # Templates and texts, which the program reads from its sources.
    download = ["go", "mod", "download", "-json", "code.gitea.io/gitea"]
    told = subprocess.run(download, cwd=_GITEA, env=os.environ | go_variables(_GITEA), check=True, capture_output=True)
    settings = _SETTINGS.format(folder=folder, port=port, static=json.loads(told.stdout)["Dir"])
    (folder / "app.ini").write_text(settings)
    found = Gitea(folder, f"http://127.0.0.1:{port}")
    found.command("migrate")
    command = [str(tools.gitea()), "--config", str(folder / "app.ini"), "web"]
    with ExitStack() as stack:
        stack.enter_context(_started(command, folder, os.environ, seconds=30))
        wait_for("Gitea answers", lambda: _answers(found.url))
        found.add_user("boss")
        found.ask("POST", "orgs", json={"username": "actions"})
        found.ask("POST", "orgs/actions/repos", json={"name": "checkout", "auto_init": True, "default_branch": "main"})
        content = base64.b64encode(_CHECKOUT.encode()).decode()
        found.ask("POST", "repos/actions/checkout/contents/action.yml", json={"content": content})
        yield found


def _answers(url: str) -> bool:
    try:
        return httpx.get(f"{url}/api/v1/version").is_success
    except httpx.TransportError:
        return False


@contextmanager
def _started(
    command: list[str], folder: Path, environment: Mapping[str, str], *, seconds: float
) -> Iterator[subprocess.Popen[bytes]]:
    """Run a server; its output is in a file of its name."""
    with (folder / "server.log").open("ab") as log:
        process = subprocess.Popen(
            command, cwd=folder, env={**environment}, stdin=subprocess.DEVNULL, stdout=log, stderr=log
        )
        try:
            yield process
        finally:
            process.send_signal(signal.SIGTERM)
            try:
                process.wait(timeout=seconds)
            finally:
                process.kill()
