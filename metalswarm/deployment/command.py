"""Docker's own `docker stack` command on a manager, with its files in memory only."""

import base64
import json
import re
import shlex
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from metalswarm.compose.deployment import Deployment
from metalswarm.compose.normal_form import config_command, read_config
from metalswarm.compose.source import Source
from metalswarm.compose.syntax.document import write_document
from metalswarm.host.script import HostScript
from metalswarm.ssh.session import Ssh

_RUN = HostScript.load(__package__, "run_with_files.sh")
# `docker stack deploy` has the flag since version 26, and newer ones may wait for the services without it.
_DEPLOY = """
name=$1; shift
case $(docker stack deploy --help) in *--detach*) set -- --detach=true "$@" ;; esac
exec docker --host unix:///var/run/docker.sock stack deploy "$@" --compose-file stack.json "$name"
"""
# The command asks registries for each image, and a silent one costs half a minute.
_SECONDS = 300.0
# Docker Hub has this name in the client's settings.
_HUB, _HUB_NAMES = "https://index.docker.io/v1/", ("docker.io", "index.docker.io", "registry-1.docker.io")
# Older commands need `version`. Newer ones know more keys without it.
_WITHOUT_VERSION = 23


@dataclass(frozen=True)
class Answer:
    """Result of a command.

    :ivar folder: temporary folder on the manager, which is gone.
    """

    status: int
    output: str
    errors: str
    folder: str


def normalise_on(ssh: Ssh) -> Callable[[Source], Mapping[str, Any]]:
    """Return a function that reads Compose files with the `docker` command of a manager.

    :raises SettingsError: Docker refuses the files.
    """

    def normalise(source: Source) -> Mapping[str, Any]:
        command = config_command(source)
        variables = {name: value for name, value in command.environment.items() if re.fullmatch(r"[A-Za-z_]\w*", name)}
        values = "".join(f"{name}={shlex.quote(value)}\n" for name, value in variables.items())
        answer = _run(ssh, {**command.files, "environment": values.encode()}, command.folder, command.arguments)
        return read_config(source, answer.status, answer.output, answer.errors, folder=answer.folder)

    return normalise


def deploy_on(
    ssh: Ssh, deployment: Deployment, *, engine: str, resolve: str, logins: Mapping[str, tuple[str, str]]
) -> Answer:
    """Run `docker stack deploy`, which returns before the tasks run. Other services of the stack stay as they are.

    :param engine: version of the manager's engine.
    :param resolve: `changed` asks the registry for new images, `never` takes what the hosts have.
    :param logins: user and password by registry.
    """
    files = {f"stack/{path}": content for path, content in deployment.files.items()}
    files["stack/stack.json"] = write_document(versioned_document(deployment.document, engine)).encode()
    options = [f"--resolve-image={resolve}"]
    if logins:
        files["client/config.json"] = client_settings(logins)
        options.append("--with-registry-auth")
    return _run(ssh, {**files, "environment": b""}, "stack", ["sh", "-euc", _DEPLOY, "sh", deployment.name, *options])


def versioned_document(document: Mapping[str, Any], engine: str) -> dict[str, Any]:
    """Return the Compose document with the `version` that the manager's command accepts."""
    plain = {key: value for key, value in document.items() if key != "version"}
    major = engine.partition(".")[0]
    return {"version": "3.9", **plain} if major.isdigit() and int(major) < _WITHOUT_VERSION else plain


def client_settings(logins: Mapping[str, tuple[str, str]]) -> bytes:
    """Return the content of Docker's `config.json` with the login of each registry."""
    auths = {
        _HUB if registry in _HUB_NAMES else registry: {"auth": base64.b64encode(f"{user}:{word}".encode()).decode()}
        for registry, (user, word) in logins.items()
    }
    return json.dumps({"auths": auths}).encode()


def framed(files: Mapping[str, bytes]) -> bytes:
    """Return the files as the script on the manager reads them."""
    return b"".join(f"{len(content)} {path}\n".encode() + content for path, content in files.items()) + b"\n"


def _run(ssh: Ssh, files: Mapping[str, bytes], folder: str, command: Sequence[str]) -> Answer:
    done = _RUN.call(ssh, folder, *command, stdin=framed(files), timeout=_SECONDS)
    made, _, output = done.stdout.partition("\n")
    return Answer(done.rc, output, done.stderr.strip(), made)
