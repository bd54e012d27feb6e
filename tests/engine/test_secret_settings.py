"""Secret arguments of components and encrypted values in the stack file, on Pulumi's engine."""

import json
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.engine.fakemetal.stack import create_stack
from tests.engine.project import CHECKOUT, Outcome, Project
from tests.unit.small_fleet import document, write_inventory
from tests.waiting import gone, wait_for

pytestmark = pytest.mark.engine

SECRETS = {"TOKEN": "token-4711", "WORD": 'pass"word-0815', "LOGS": "logs-1234", "ADDRESS": "10.0.0.77"}
# A hook's commands really run, on this machine.
HOOKS = """
from metalswarm.host.job import Job, run_local_job
from metalswarm.providers import hook
from metalswarm.runtime.provider.process import process
from tests.engine.fakemetal import links  # replaces all hosts
from tests.engine.fakemetal.world import step


class Hook(hook.HookProvider):
    def apply(self, props, before):
        run_local_job(process.ctx(props["owner"]), props["host"], Job("hook", props["run"], 60))
        step(props["host"], "hook has run")
        return {}

    def delete_remote(self, props):
        run_local_job(process.ctx(props["owner"]), props["host"], Job("hook", props["delete"], 60))
        step(props["host"], "hook has ended")


hook.HookProvider = Hook
"""
# With PLAIN, the state gets what release 0.3 made of secret arguments.
HEAD = """
import os

import hooks
import metalswarm
import pulumi


def secret(name):
    return os.environ[name] if "PLAIN" in os.environ else pulumi.Output.secret(os.environ[name])


run = pulumi.Output.concat(os.environ.get("COMMAND", "echo"), " >>enrolled ", secret("TOKEN"))
agent = {"after": "ready", "run": run, "delete": pulumi.Output.concat("echo >>left ", secret("TOKEN"))}
of_hosts = {
    "generation": 1,
    "hooks": {} if "NO_HOOK" in os.environ else {"agent": agent},
    "labels": {"logs": secret("LOGS")},
}
stacks = {"shop": {"files": "shop.yml", "environment": {"WORD": secret("WORD")}}}
"""
COMPONENTS = """
n1 = metalswarm.DockerHost("n1", address=secret("ADDRESS"), bmc="10.9.0.1", blank=True, **of_hosts)
consul = metalswarm.ConsulCluster("blue", servers=[n1])
blue = metalswarm.SwarmCluster("blue", consul=consul, managers=[n1], address_pool="172.30.0.0/16", stacks=stacks)
pulumi.export("endpoints", blue.endpoints)
pulumi.export("nodes", blue.nodes)
"""
SWARM = """
blue = metalswarm.Swarm(
    "blue",
    hosts={"n1": {"address": secret("ADDRESS"), "bmc": "10.9.0.1", "blank": True}},
    pools={"all": {"hosts": ["n1"], **of_hosts}},
    managers=["n1"],
    swarm={"address_pool": "172.30.0.0/16"},
    stacks=stacks,
)
pulumi.export("endpoints", blue.endpoints)
pulumi.export("nodes", blue.nodes)
"""
READ = """
from metalswarm.project.stack import open_last_update

last = open_last_update("dev")
print(last.note, last.killed, last.fleet.hosts["n1"].hooks["agent"].run, last.fleet.hosts["n1"].access.address)
"""


@pytest.fixture
def stack(tmp_path: Path, pulumi_bin: Path) -> Project:
    project = create_stack(tmp_path / "project", pulumi_bin)
    project.environment |= {**SECRETS, "FAKE_PLAN": "true", "PULUMI_RUN_PROGRAM": "true"}
    (project.folder / "hooks.py").write_text(HOOKS)
    (project.folder / "shop.yml").write_text("services: {db: {image: 'redis:7', environment: {WORD: '${WORD}'}}}")
    project.config({"metalswarm:fleet": json.dumps({name: document()[name] for name in ("docker", "consul")})})
    project.write(HEAD + SWARM)
    return project


def readable(stack: Project, *outcomes: Outcome) -> list[str]:
    """Return the secrets in the state, the data directory, and the output and events of commands."""
    files = [path.read_text() for path in (stack.folder / ".metalswarm").rglob("*") if path.is_file()]
    text = "\n".join([stack.state_text(), *files, *(one.output + json.dumps(one.events) for one in outcomes)])
    # The end of a secret is the same with any quoting.
    return [name for name, value in SECRETS.items() if value[-9:] in text]


def steps(stack: Project) -> list[str]:
    """Return what was done to hosts since the last call."""
    log = stack.folder / "steps"
    lines = log.read_text().splitlines() if log.exists() else []
    log.unlink(missing_ok=True)
    return lines


def read_as_status_does(stack: Project) -> str:
    done = subprocess.run(
        [sys.executable, "-c", READ], cwd=stack.folder, env=stack.variables, capture_output=True, text=True, timeout=120
    )
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


def kill_at(stack: Project, step: str) -> None:
    (stack.folder / "reached").unlink(missing_ok=True)
    stack.environment |= {"KILL": "engine", "KILL_AT": step}
    stack.up().expect(ok=False)
    del stack.environment["KILL_AT"]
    wait_for("the provider has ended", lambda: gone(stack.folder / "reached"), seconds=60)
    stack.run("cancel", "--yes", "--stack", "dev").expect()


@pytest.mark.parametrize("program", [COMPONENTS, SWARM], ids=["components", "Swarm"])
def test_the_first_update_encrypts_the_secrets_of_an_old_state_and_touches_no_host(stack, program) -> None:
    stack.write(HEAD + program)
    stack.environment["PLAIN"] = "true"
    stack.up().expect()
    assert readable(stack) == [*SECRETS]
    assert steps(stack)

    del stack.environment["PLAIN"]
    assert set(stack.up().expect().changes) == {"same"}
    assert steps(stack) == []
    assert readable(stack, stack.preview("--diff", "--show-sames", "--debug").expect()) == []
    assert read_as_status_does(stack) == "() echo >>enrolled token-4711 10.0.0.77"
    outputs = json.loads(stack.run("stack", "output", "--json", "--stack", "dev").expect().output)
    assert (outputs["endpoints"], [*outputs["nodes"]]) == ("[secret]", ["n1"])


def test_no_command_shows_or_stores_a_secret_argument(stack) -> None:
    said = [stack.preview("--diff").expect(), stack.up("--diff").expect()]
    assert (stack.folder / "enrolled").read_text() == "token-4711\n"
    assert readable(stack, *said) == []

    stack.environment |= {"TOKEN": "other-9999", "LOGS": "logs-9999", "COMMAND": "false"}
    shown, failed = stack.preview("--diff", "--debug").expect(), stack.up("--diff").expect(ok=False)
    assert '"hooks.agent.run": ["[secret]", "[secret]"]' in shown.output
    assert "cannot be read" not in shown.output
    assert "tried: [secret]" in failed.output
    assert readable(stack, shown, failed) == []
    assert "-9999" not in shown.output + failed.output + stack.state_text()

    assert readable(stack, stack.destroy("--diff").expect()) == []
    assert stack.resources() == {}


def test_the_journal_of_a_killed_update_is_encrypted_and_still_undoes_its_changes(stack) -> None:
    kill_at(stack, "blue stacks are deployed: shop")
    (journal,) = (stack.folder / ".metalswarm" / "run").glob("unsaved-*")
    assert "/hook/agent" in journal.read_text()
    assert readable(stack) == []

    stack.environment["NO_HOOK"] = "true"
    assert "the last run was killed while it changed n1" in stack.up().expect().output
    assert (stack.folder / "left").read_text() == "token-4711\n"


def test_encrypted_values_of_the_stack_file_stay_secret(stack) -> None:
    stack.write("import hooks\nimport metalswarm\n\nmetalswarm.run()\n")
    write_inventory(stack.folder, n1={"blank": True}, n2={"blank": True})
    fleet = document()
    fleet["pools"] = {"core": fleet["pools"]["core"]}
    fleet["hooks"] = {"agent": {"after": "ready", "run": "true token-4711", "delete": "true"}}
    stack.config({"metalswarm:fleet": fleet})
    stack.up().expect()
    assert (readable(stack), bool(steps(stack))) == (["TOKEN"], True)

    path = "metalswarm:fleet.hooks.agent.run"
    stack.run("config", "set", "--stack", "dev", "--secret", "--path", path, "true token-4711").expect()
    assert set(stack.up().expect().changes) == {"same"}
    assert (readable(stack), steps(stack)) == ([], [])
    assert read_as_status_does(stack) == "() true token-4711 10.0.0.1"
    assert stack.resources()["n1.agent"]["inputs"]["delete"] == "true", "other settings stay readable"

    # The program no longer has the secret, but the deleted resource does.
    del fleet["hooks"]
    stack.config({"metalswarm:fleet": fleet})
    kill_at(stack, "n1 hook has ended")
    assert readable(stack) == []


def test_a_policy_reads_the_secret_settings(stack) -> None:
    shutil.copytree(CHECKOUT / "examples" / "policies", stack.folder / "policies")
    (stack.folder / ".venv").symlink_to(sys.prefix)
    shown = stack.preview("--policy-pack", "policies").expect(ok=False)
    assert "cluster blue: n1 in no rack" in shown.output
    assert readable(stack, shown) == []
