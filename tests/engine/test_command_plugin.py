"""Pulumi's plugin `command`: one suite for the stand-in of this checkout and for the official one, if it is on PATH."""

import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import grpc
import pytest

from tests.engine.command_plugin import STAND_IN, UNKNOWN, CommandPlugin, secret, started_plugin
from tests.engine.project import Project
from tests.unit.ssh.loopback_sshd import Sshd, need_sshd

pytestmark = pytest.mark.engine

_FOUND = shutil.which("pulumi-resource-command")
OFFICIAL = Path(_FOUND) if _FOUND and Path(_FOUND).resolve() != STAND_IN else None


@pytest.fixture(
    scope="module",
    params=[STAND_IN, *([OFFICIAL] if OFFICIAL else [])],
    ids=["stand-in", "official"][: 1 + bool(OFFICIAL)],
)
def binary(request: pytest.FixtureRequest) -> Path:
    return request.param


@pytest.fixture(scope="module")
def plugin(binary: Path) -> Iterator[CommandPlugin]:
    with started_plugin(binary) as plugin:
        yield plugin


@pytest.fixture(scope="module")
def sshd(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Sshd]:
    need_sshd()
    server = Sshd.make(tmp_path_factory.mktemp("sshd") / "a", "AcceptEnv HOOK_* PULUMI_COMMAND_*")
    server.start()
    yield server
    server.stop()


@pytest.fixture(params=["local", "remote"])
def kind(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture
def place(kind: str, request: pytest.FixtureRequest) -> dict[str, Any]:
    """Give the inputs that say where a command runs."""
    return {"connection": login(request.getfixturevalue("sshd"))} if kind == "remote" else {}


def login(sshd: Sshd, **changes: Any) -> dict[str, Any]:
    key = secret((sshd.folder / "login").read_text())
    here = {"host": "127.0.0.1", "port": sshd.port, "privateKey": key, "hostKey": sshd.host_key, "dialErrorLimit": 1}
    return {name: value for name, value in {**here, **changes}.items() if value is not None}


def failure(act: Any, *args: Any) -> str:
    with pytest.raises(grpc.RpcError) as caught:
        act(*args)
    return str(caught.value.details())


@pytest.mark.parametrize(
    ("kind", "inputs", "refused"),
    [("local", {}, set()),
     ("local", {"create": "true", "triggers": [1, {"a": UNKNOWN}], "environment": {"A": "b"}, "dir": "/"}, set()),
     ("local", {"create": 3, "update": "true"}, {"create"}),
     ("local", {"creat": "true"}, {"creat"}),
     ("local", {"connection": {"host": "a"}}, {"connection"}),
     ("remote", {"create": "true"}, {"connection"}),
     ("remote", {"connection": {"port": 22}}, {"connection"}),
     ("remote", {"connection": secret({"host": "a", "proxy": {"host": "b"}})}, set()),
     ("remote", {"connection": secret({"host": "a", "hostkey": "b"})}, {"connection"}),
     ("remote", {"connection": UNKNOWN}, set())],
)  # fmt: skip
def test_inputs_are_checked_without_running_anything(plugin, kind, inputs, refused) -> None:
    assert plugin.check(kind, inputs)[1] == refused


def test_a_connection_is_secret_and_complete(plugin) -> None:
    checked, _ = plugin.check("remote", {"connection": {"host": "a", "proxy": {"host": "b", "user": "ops"}}})
    usual = {"user": "root", "port": 22, "dialErrorLimit": 10, "perDialTimeout": 15}
    assert checked["connection"] == secret({**usual, "host": "a", "proxy": {**usual, "host": "b", "user": "ops"}})


BEFORE = {"create": "a", "triggers": [1, 2], "environment": {"A": "b"}, "stdin": secret("token")}


@pytest.mark.parametrize(
    ("change", "paths"),
    [({}, {}),
     ({"create": "b"}, {"create": "UPDATE"}),
     ({"delete": "b"}, {"delete": "ADD"}),
     ({"stdin": secret("other")}, {"stdin": "UPDATE"}),
     ({"triggers": [1, 3]}, {"triggers[1]": "UPDATE"}),
     ({"triggers": [1, UNKNOWN]}, {"triggers[1]": "UPDATE"}),
     ({"triggers": [1, 2, 3]}, {"triggers[2]": "ADD"}),
     ({"environment": {"A": "c"}}, {"environment.A": "UPDATE"}),
     ({"environment": None}, {"environment": "DELETE"})],
)  # fmt: skip
def test_a_difference_names_its_path(plugin, change, paths) -> None:
    after = {name: value for name, value in {**BEFORE, **change}.items() if value is not None}
    assert plugin.diff("local", BEFORE, after) == paths


@pytest.mark.parametrize(
    ("inputs", "stdout", "stderr"),
    [({}, "", ""),
     ({"create": "echo one; echo two; echo bad >&2"}, "one\ntwo", "bad"),
     ({"create": "printf 'one\\n\\n'"}, "one\n", ""),
     ({"create": "cat; echo $HOOK_A", "stdin": secret("token\n"), "environment": {"HOOK_A": "b c"}}, "token\nb c", ""),
     ({"create": "head -c 200000 /dev/zero | tr '\\0' x", "logging": "none"}, "x" * 200000, "")],
    ids=["nothing", "both streams", "last line end", "stdin and environment", "a long line"],
)  # fmt: skip
def test_a_command_runs_once_at_create(plugin, kind, place, inputs, stdout, stderr) -> None:
    inputs = {**place, **inputs}
    shown = plugin.create(kind, inputs, preview=True)
    assert shown["stdout"] == UNKNOWN
    made = plugin.create(kind, inputs)
    assert (made["stdout"], made["stderr"]) == (stdout, stderr)
    assert made.get("stdin") == inputs.get("stdin"), "still marked as secret"


def test_an_update_sees_the_last_output_and_falls_back_to_create(plugin, kind, place) -> None:
    first = {**place, "create": "echo first"}
    made = plugin.create(kind, first)
    with_update = {**first, "update": "echo after $PULUMI_COMMAND_STDOUT"}
    assert plugin.update(kind, made, with_update, preview=True)["stdout"] == "first"
    assert plugin.update(kind, made, with_update)["stdout"] == "after first"
    assert plugin.update(kind, made, {**with_update, "addPreviousOutputInEnv": False})["stdout"] == "after"
    assert plugin.update(kind, made, {**place, "create": "echo second"})["stdout"] == "second"


def test_a_delete_runs_its_command_or_nothing(plugin, kind, place, tmp_path) -> None:
    mark = tmp_path / "mark"
    made = plugin.create(kind, {**place, "create": f"touch {mark}", "delete": f"rm {mark}"})
    assert mark.exists()
    plugin.delete(kind, made)
    assert not mark.exists()
    plugin.delete(kind, plugin.create(kind, {**place, "create": "true"}))


@pytest.mark.parametrize("step", ["create", "update", "delete"])
def test_a_failure_shows_status_command_and_output(plugin, kind, place, step) -> None:
    wrong = {**place, step: "echo out; echo 'no space' >&2; exit 3"}
    if step == "create":
        text = failure(plugin.create, kind, wrong)
    elif step == "update":
        text = failure(plugin.update, kind, plugin.create(kind, place), wrong)
    else:
        text = failure(plugin.delete, kind, plugin.create(kind, wrong))
    assert "status 3" in text
    assert "exit 3" in text
    assert sorted(text.splitlines()[1:3]) == ["no space", "out"]


@pytest.mark.parametrize(
    ("logging", "logged"),
    [(None, {"out", "err"}), ("stdoutAndStderr", {"out", "err"}), ("stdout", {"out"}), ("stderr", {"err"}),
     ("none", set())],
)  # fmt: skip
def test_lines_are_logged_as_asked(plugin, kind, place, logging, logged) -> None:
    plugin.lines.clear()
    plugin.create(kind, {**place, "create": "echo out; echo err >&2", **({"logging": logging} if logging else {})})
    assert {line for line in plugin.lines if line in ("out", "err")} == logged


def test_a_local_command_has_its_folder_and_interpreter(plugin, tmp_path) -> None:
    inputs = {"create": "pwd; echo ${BASH_VERSION:+bash}", "dir": str(tmp_path), "interpreter": ["bash", "-c"]}
    assert plugin.create("local", inputs)["stdout"] == f"{tmp_path}\nbash"


def test_another_host_key_is_refused_and_so_is_a_silent_host(plugin, sshd, tmp_path) -> None:
    other = Sshd.make(tmp_path / "other")
    for connection in (login(sshd, hostKey=other.host_key), login(other)):
        assert "after 1 failed attempts" in failure(
            plugin.create, "remote", {"connection": connection, "create": "true"}
        )
    plugin.create("remote", {"connection": login(sshd, hostKey=None), "create": "true"})


def test_a_jump_host_and_an_agent_have_their_own_keys(plugin, sshd, tmp_path) -> None:
    own = Sshd.make(tmp_path / "own")
    own.start()
    socket = tmp_path / "agent"
    with subprocess.Popen(["ssh-agent", "-D", "-a", str(socket)], stdout=subprocess.DEVNULL) as agent:
        try:
            while not socket.exists():
                assert agent.poll() is None
            add = ["ssh-add", "-q", str(own.folder / "login")]
            subprocess.run(add, env={"SSH_AUTH_SOCK": str(socket)}, check=True)
            proxy = login(sshd)
            connection = login(own, privateKey=None, agentSocketPath=str(socket), proxy=proxy)
            before = sshd.connections()
            made = plugin.create("remote", {"connection": connection, "create": "echo there"})
            assert (made["stdout"], sshd.connections()) == ("there", before + 1)
            proxy["hostKey"] = own.host_key
            assert "proxy" in failure(plugin.create, "remote", {"connection": connection, "create": "true"})
        finally:
            agent.terminate()
            own.stop()


PROGRAM = """
import os
import pulumi
from pulumi_command import local, remote
from metalswarm.components.connection import connection
from metalswarm.settings.access import Access

port = int(os.environ["SSHD_PORT"])
access = Access("n1", "127.0.0.9", port, ssh_address="127.0.0.1", host_key=os.environ["HOST_KEY"])
stdin = pulumi.Output.secret("s3cr3t")
again = {"triggers": [os.environ["AGAIN"]]}
here = local.Command("here", create="wc -c", stdin=stdin, logging=local.Logging.NONE, **again)
there = remote.Command("there", connection=connection(access, None), create="wc -c", stdin=stdin, **again)
pulumi.export("sizes", pulumi.Output.all(here.stdout, there.stdout))
"""


def test_the_engine_runs_commands_over_the_connection_of_a_host(project: Project, binary: Path, sshd: Sshd) -> None:
    project.create(PROGRAM)
    key = (sshd.folder / "login").read_text()
    project.environment |= {"SSHD_PORT": str(sshd.port), "HOST_KEY": sshd.host_key, "METALSWARM_SSH_DEFAULT": key}
    project.environment |= {"AGAIN": "1", "PATH": f"{binary.parent}:{project.variables['PATH']}"}
    assert project.preview().expect().changes == {"create": 3}
    assert project.up().expect().changes == {"create": 3}
    state = project.state_text()
    assert "s3cr3t" not in state
    assert key.splitlines()[1] not in state
    assert project.up().expect().changes == {"same": 3}
    project.environment["AGAIN"] = "2"
    assert project.up().expect().changes == {"same": 1, "replace": 2}
    assert project.destroy().expect().changes == {"delete": 3}
