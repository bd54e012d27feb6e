"""What a host knows about the error of a task."""

import subprocess
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from metalswarm.context import Context
from metalswarm.errors import HostError, HostFault
from metalswarm.masking import keep_stack_secrets
from metalswarm.model.node import Node
from metalswarm.model.task import Task
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.swarm.tasks.task_errors import TaskErrors
from metalswarm.wait import Run
from tests.unit.small_fleet import document, small_fleet

NODES = [Node("id4", "n4", "worker")]
TOKEN = "made-up" * 40
PULL = (
    r'time="2026-12-23T18:00:00Z" level=error msg="pulling image failed" '
    r'error="Get \"https://r.test/v2/\": no such host" '
    "module=node/agent/taskmanager task.id=t1"
)
OTHER = PULL.replace("t1", "t9").replace("no such host", "manifest unknown")


def task(message: str, state: str = "rejected", *, number: int = 1) -> Task:
    return Task(f"t{number}", "web", 1, "id4", state, "shutdown", str(number), message)


@pytest.fixture
def ask(tmp_path: Path) -> Callable[..., tuple[str, int]]:
    """Return a function that explains tasks on a host with the given programs, and counts the questions."""

    def ask(*tasks: Task, programs: dict[str, str], is_silent: bool = False, output: bool = False) -> tuple[str, int]:
        asked: list[str] = []
        for name, text in programs.items():
            (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
            (tmp_path / name).chmod(0o755)

        def script(text: str, *arguments: str, **_: Any) -> SimpleNamespace:
            asked.append(arguments[0])
            if is_silent:
                raise HostError("no answer", fault=HostFault.UNREACHABLE)
            command = ["sh", "-euc", text, "sh", *arguments]
            path = {"PATH": f"{tmp_path}:/usr/bin:/bin"}
            return SimpleNamespace(stdout=subprocess.run(command, env=path, capture_output=True, text=True).stdout)

        ssh = SimpleNamespace(script=script)
        fleet = SimpleNamespace(facts=lambda _: SimpleNamespace(hold=None), hosts={}, clusters=["blue"])
        ctx: Any = SimpleNamespace(run=Run(), fleet=fleet, ssh=SimpleNamespace(connect=lambda *_, **__: ssh))
        ctx.access = lambda _: None
        keep_stack_secrets("blue", {TOKEN: "TOKEN"})
        errors = TaskErrors(ctx)
        if output:
            return " ".join(errors.last_output(tasks, NODES)), len(asked)
        if tasks[-1].message:  # a wait sees the first failure before the others
            errors.explain({"web": tasks[:1]}, NODES)
        found = errors.explain({"web": tasks}, NODES)["web"]
        return found[0].message, len(asked)

    return ask


def test_the_answer_of_the_registry_is_shown(ask: Callable[..., tuple[str, int]]) -> None:
    journal = {"journalctl": f"cat <<'END'\n{PULL}\n{OTHER}\nEND"}
    again = task("No such image: shop:2", number=2)
    assert ask(task("No such image: shop:2"), again, programs=journal) == (
        'No such image: shop:2 (Get "https://r.test/v2/": no such host)',
        1,
    )


def test_the_program_that_uses_a_port_is_named(ask: Callable[..., tuple[str, int]]) -> None:
    error = "Error starting userland proxy: listen tcp4 0.0.0.0:82: bind: address already in use"
    listens = """echo 'tcp LISTEN 0 5 0.0.0.0:82 0.0.0.0:* users:(("python3",pid=7,fd=3))'"""
    unit = 'case "$*" in *comm*) echo python3 ;; *) echo proxy.service ;; esac'
    programs = {"docker": "true", "ss": listens, "ps": unit}
    assert ask(task(error), programs=programs)[0] == f"{error} (python3 (proxy.service) on n4)"
    assert ask(task(error), programs={"docker": "echo web"})[0] == f"{error} (container web on n4)"


def test_the_last_output_of_a_container_is_shown(ask: Callable[..., tuple[str, int]]) -> None:
    docker = 'case "$1" in ps) echo c1 ;; logs) echo starting; echo "no database" >&2 ;; esac'
    assert ask(task("task: non-zero exit (1)", "failed"), programs={"docker": docker})[0] == (
        "task: non-zero exit (1) (no database)"
    )


def test_the_output_is_not_that_of_an_earlier_release(ask: Callable[..., tuple[str, int]]) -> None:
    docker = 'case "$*" in ps*t1) echo old ;; ps*t2) echo new ;; logs*) echo "$4 reason" ;; esac'
    exits = [task("task: non-zero exit (1)", "failed", number=number) for number in (1, 2)]
    assert ask(*exits, programs={"docker": docker}) == ("task: non-zero exit (1) (new reason)", 2)


def test_a_secret_is_hidden_before_its_line_is_shortened(ask: Callable[..., tuple[str, int]]) -> None:
    programs = {"docker": f"echo refused {TOKEN}"}
    assert ask(task("task: non-zero exit (1)", "failed"), programs=programs)[0].endswith("(refused ${TOKEN})")


def test_a_failed_release_gets_the_last_ten_lines(ask: Callable[..., tuple[str, int]]) -> None:
    failed = task("task: non-zero exit (1)", "failed")
    assert ask(failed, programs={"docker": "seq 12"}, output=True)[0] == "3 4 5 6 7 8 9 10 11 12"


def test_colour_codes_do_not_crowd_out_the_reason(ask: Callable[..., tuple[str, int]]) -> None:
    coloured = r"\033[90m\033[0m" * 30 + r"\033[1;31mFTL\033[0m no database\n\033[0m\n"
    docker = f"""case "$1" in ps) echo c1 ;; logs) printf '{coloured}' ;; esac"""
    assert ask(task("task: non-zero exit (1)", "failed"), programs={"docker": docker})[0].endswith("(FTL no database)")


def test_a_service_that_runs_again_and_a_silent_host_are_left_alone(ask: Callable[..., tuple[str, int]]) -> None:
    error = task("task: non-zero exit (1)", "failed")
    assert ask(error, task("", "running", number=2), programs={}) == (error.message, 0)
    assert ask(error, programs={}, is_silent=True) == (error.message, 1)


STACK = """
services:
  web: {image: shop, env_file: web.env, environment: {DB: "${DB}"}, secrets: [key]}
secrets:
  key: {file: key.pem}
"""


def explained(project: Path, config: dict[str, str], error: str) -> str:
    """Return what `status` says about a task."""
    wanted = document()
    wanted["clusters"]["blue"]["stacks"] = {"shop": {"files": "shop.yml", "secrets": {"DB": "db"}}}
    for name, text in {"shop.yml": STACK, "web.env": "PASSWORD=horse\n", "key.pem": "first line\nsecond\n"}.items():
        (project / name).write_text(text)
    with Context.open(small_fleet(project, wanted), Credentials(config, {}), Run(), folder=project) as ctx:
        return TaskErrors(ctx).explain({"web": [task(error, "failed")]}, NODES)["web"][0].message


@pytest.mark.parametrize(
    ("config", "shown"),
    [
        ({"metalswarm:secret-db": f"{TOKEN}\n"}, "refused ${DB} ${PASSWORD} ${key}"),
        ({}, "output not shown, because its secrets are unknown here: metalswarm:secret-db: is missing"),
    ],
)
def test_status_and_host_checks_hide_the_secrets_of_the_configuration_and_of_files(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, config: dict[str, str], shown: str
) -> None:
    monkeypatch.setattr(TaskErrors, "_ask", lambda *_: f"refused {TOKEN} horse second")
    assert explained(tmp_path, config, "task: non-zero exit (1)") == f"task: non-zero exit (1) ({shown})"


def test_status_hides_a_password_in_a_command_that_cannot_start(tmp_path: Path) -> None:
    error = 'starting container failed: exec: "redis-server --requirepass {}": executable file not found'
    assert explained(tmp_path, {"metalswarm:secret-db": TOKEN}, error.format("horse")) == error.format("${PASSWORD}")
